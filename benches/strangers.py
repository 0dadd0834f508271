#!/usr/bin/env python3
"""What connections that never log in cost a broker with TLS: its memory, and the latency of a client that is logged in.

    benches/strangers.py [CONNECTIONS]

It prints a table in Markdown. KLAMM_BINARY names a binary instead of a new release build. The default is 20,000
connections, or as many as the limit of open files allows.
"""

import os
import re
import resource
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

# Just below the broker's limits.
HANDSHAKE_BYTES = 24 * 1024 - 64
FRAME_BYTES = 16 * 1024
BYTES_BEFORE_LOGIN = 20 * 1024 - 256
TLS_RECORD_BYTES = 16 * 1024
# SaslHandshake 1 for the mechanism that allows the longest requests.
CHOOSE_TOKEN = b"\x00\x11\x00\x01\x00\x00\x00\x01\x00\x00\x00\x0bOAUTHBEARER"
# For the broker's own files and the client that is logged in.
SPARE_FILES = 200
RATE = 10_000
SECONDS = 5

CLIENT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
CLIENT.check_hostname = False
CLIENT.verify_mode = ssl.CERT_NONE
CLIENT.set_ecdh_curve("X25519")


class Handshake:
    """The client's side of TLS. Only the socket is kept afterwards."""

    def __init__(self, connection):
        self.connection, self.incoming, self.outgoing = connection, ssl.MemoryBIO(), ssl.MemoryBIO()
        self.session = CLIENT.wrap_bio(self.incoming, self.outgoing)

    def exchange(self):
        """Sends what the session has written, and gives it the broker's answer."""
        self.connection.sendall(self.outgoing.read())
        answer = self.connection.recv(65536)
        if not answer:
            raise ConnectionError("the broker has closed the connection")
        self.incoming.write(answer)

    def step(self):
        """Returns whether it is complete."""
        try:
            self.session.do_handshake()
            return True
        except ssl.SSLWantReadError:
            self.exchange()
            return False


def unfinished_hello(size):
    message = b"\x01" + (size + 1).to_bytes(3, "big") + bytes(size)
    parts = [message[at : at + TLS_RECORD_BYTES] for at in range(0, len(message), TLS_RECORD_BYTES)]
    records = b"".join(b"\x16\x03\x01" + len(part).to_bytes(2, "big") + part for part in parts)
    return lambda connection: connection.sendall(records)


def unfinished_handshake(connection):
    Handshake(connection).step()


def unfinished_request(connection):
    handshake = Handshake(connection)
    while not handshake.step():
        pass
    handshake.session.write(len(CHOOSE_TOKEN).to_bytes(4, "big") + CHOOSE_TOKEN)
    handshake.exchange()
    handshake.session.write(FRAME_BYTES.to_bytes(4, "big") + bytes(FRAME_BYTES - 1))
    handshake.session.write(bytes(BYTES_BEFORE_LOGIN - FRAME_BYTES))
    connection.sendall(handshake.outgoing.read()[:-1])


STRANGERS = {
    "the first bytes of a handshake": unfinished_hello(1),
    "the longest handshake, without its end": unfinished_hello(HANDSHAKE_BYTES),
    "a ClientHello, and nothing after the broker's answer": unfinished_handshake,
    "a handshake, and the most that may precede a login, without its end": unfinished_request,
}


@contextmanager
def broker(klamm, work, connections):
    """Yields the process, the port for Kafka's clients, and the options of its administrator."""
    subprocess.run([klamm, "security", "init", "--out", work / "security"], check=True, stdout=subprocess.DEVNULL)
    with socket.create_server(("127.0.0.1", 0)) as kafka, socket.create_server(("127.0.0.1", 0)) as native:
        port, address = kafka.getsockname()[1], f"127.0.0.1:{native.getsockname()[1]}"
    settings = {
        "NODE__DATA_DIR": work / "data",
        "LISTENERS__HTTP__ENABLED": "false",
        "LISTENERS__NATIVE__BIND": address,
        "LISTENERS__NATIVE__ADVERTISED": address,
        "LISTENERS__KAFKA__BIND": f"127.0.0.1:{port}",
        "LISTENERS__KAFKA__CONNECTIONS_MAX": connections + SPARE_FILES,
        "LISTENERS__KAFKA__CONNECTIONS_PER_ADDRESS_MAX": connections + SPARE_FILES,
        "LISTENERS__KAFKA__GREETING_TIMEOUT_MS": 600_000,
        "LISTENERS__KAFKA__FRAME_TIMEOUT_MS": 600_000,
    }
    environment = {**os.environ, **{f"KLAMM__{key}": str(value) for key, value in settings.items()}}
    command = [klamm, "server", "--config", work / "security/node-1/klamm.toml"]
    admin = ["--profile", work / "security/admin", "--bootstrap", address]
    with (work / "log").open("w") as log, subprocess.Popen(command, env=environment, stderr=log) as process:
        try:
            while subprocess.run([klamm, "topic", "list", *admin], capture_output=True, check=False).returncode:
                if process.poll() is not None:
                    sys.exit((work / "log").read_text())
                time.sleep(0.1)
            yield process, port, admin
        finally:
            process.terminate()


def memory_kib(process):
    return int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1])


def p99_ms(klamm, admin):
    load = f"perf latency --record-size 1024 --rate {RATE} --records {RATE * SECONDS} --output json"
    output = subprocess.run([klamm, *load.split(), *admin], check=True, stdout=subprocess.PIPE, text=True).stdout
    return int(re.search(r'"p99_us": ?(\d+)', output)[1]) / 1000


def measure(klamm, work, connections, stranger):
    with broker(klamm, work, connections) as (process, port, admin), ExitStack() as sockets:
        alone = p99_ms(klamm, admin)
        before = memory_kib(process)
        with ThreadPoolExecutor() as threads:
            arriving = threads.submit(p99_ms, klamm, admin)
            began = time.perf_counter()
            for _ in range(connections):
                stranger(sockets.enter_context(socket.create_connection(("127.0.0.1", port))))
            rate = connections / (time.perf_counter() - began)
        waiting = p99_ms(klamm, admin)
        if len(os.listdir(f"/proc/{process.pid}/fd")) < connections:
            sys.exit(f"the broker has closed connections:\n{(work / 'log').read_text()}")
        each = (memory_kib(process) - before) / connections
        return f"{each:.1f} | {rate:,.0f} | {alone:.1f} | {arriving.result():.1f} | {waiting:.1f}"


def main():
    os.chdir(Path(__file__).parent.parent)
    target = Path(os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
    klamm = os.environ.get("KLAMM_BINARY")
    if not klamm:
        subprocess.run(["cargo", "build", "--release", "--bin", "klamm"], check=True)
        klamm = target / "release/klamm"
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    connections = int(sys.argv[1]) if sys.argv[1:] else min(20_000, files_max - SPARE_FILES)
    print(
        f"| Each of {connections:,} connections sends | KiB each | connections a second | p99 without them, ms "
        "| while they arrive | while they wait |\n|---|---|---|---|---|---|"
    )
    target.mkdir(exist_ok=True)
    for name, stranger in STRANGERS.items():
        with tempfile.TemporaryDirectory(dir=target) as work:
            print(f"| {name} | {measure(klamm, Path(work), connections, stranger)} |", flush=True)


if __name__ == "__main__":
    main()
