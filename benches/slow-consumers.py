#!/usr/bin/env python3
"""Measures a broker's peak memory while many consumers read a topic of 96 MB. It needs Linux and kcat.

    benches/slow-consumers.py BINARY [SLOW_CONSUMERS]

Each row has a new broker. Slow consumers fetch 1 MiB of each partition, and read 40 kB a second.
"""

import contextlib
import os
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

PARTITIONS = 12
RECORDS = 8_000  # of each partition
RECORD_BYTES = 1_000


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def kcat(port: int, *arguments: str) -> list[str]:
    return ["kcat", "-q", "-b", f"127.0.0.1:{port}", "-t", "t", *arguments]


@contextlib.contextmanager
def filled_broker(binary: str) -> Iterator[tuple[int, int]]:
    """Yields the process id, and the port for Kafka's clients."""
    port = free_port()
    with tempfile.TemporaryDirectory() as data:
        settings = {f"KLAMM__LISTENERS__{name}__BIND": "127.0.0.1:0" for name in ("NATIVE", "PEER", "HTTP")} | {
            "KLAMM__LISTENERS__KAFKA__BIND": f"127.0.0.1:{port}",
            "KLAMM__NODE__DATA_DIR": f"{data}/data",
            "KLAMM__TOPICS__NUM_PARTITIONS": str(PARTITIONS),
        }
        log = Path(data, "log")
        with log.open("w") as output:
            broker = subprocess.Popen([binary, "server"], env=os.environ | settings, stderr=output)
        try:
            while "for Kafka's clients" not in log.read_text():
                if broker.poll() is not None:
                    sys.exit(log.read_text())
                time.sleep(0.1)
            lines = (b"x" * RECORD_BYTES + b"\n") * RECORDS
            for partition in range(PARTITIONS):
                subprocess.run(kcat(port, "-P", "-p", str(partition)), input=lines, check=True)
            yield broker.pid, port
        finally:
            broker.kill()
            broker.wait()


def slow_consumer(port: int, offset: int) -> socket.socket:
    """Sends a Fetch of version 4."""
    request = struct.pack(">hhihiiiibih1si", 1, 4, 0, -1, -1, 500, 1, 50 << 20, 0, 1, 1, b"t", PARTITIONS)
    request += b"".join(struct.pack(">iqi", partition, offset, 1 << 20) for partition in range(PARTITIONS))
    connection = socket.create_connection(("127.0.0.1", port))
    connection.sendall(struct.pack(">i", len(request)) + request)
    return connection


def read_slowly(connections: list[socket.socket], done: threading.Event) -> None:
    while not done.wait(0.5):
        for connection in connections:
            with contextlib.suppress(BlockingIOError):
                connection.recv(20_000, socket.MSG_DONTWAIT)


def send_buffer_bytes(port: int) -> int:
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
    return sum(int(row[4].split(":")[0], 16) for row in rows if row[1].endswith(f":{port:04X}"))


def measure(binary: str, fast: int, slow: int) -> None:
    with filled_broker(binary) as (pid, port), contextlib.ExitStack() as stack:
        connections = [stack.enter_context(slow_consumer(port, number * 7 % 4_000)) for number in range(slow)]
        for connection in connections:
            connection.recv(1)
        done = threading.Event()
        reader = threading.Thread(target=read_slowly, args=(connections, done))
        reader.start()
        stack.callback(reader.join)
        stack.callback(done.set)
        began = time.monotonic()
        # With a full queue, librdkafka would pause for a second.
        command = kcat(port, "-C", "-c", str(PARTITIONS * RECORDS), "-f", "", "-X", "queued.max.messages.kbytes=200000")
        consumers = [subprocess.Popen(command) for _ in range(fast)]
        codes = [consumer.wait() for consumer in consumers]
        if any(codes):
            sys.exit("kcat has failed")
        seconds = time.monotonic() - began
        peak_kib = int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0])
        print(f"| {fast} | {slow:,} | {peak_kib >> 10:,} | {send_buffer_bytes(port) >> 20:,} | {seconds:.2f} |", flush=True)


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    print("| kcat consumers | slow consumers | peak RSS, MiB | send buffers, MiB | seconds for kcat |\n|---|---|---|---|---|")
    for fast, slow in (1, 0), (60, 0), (1, 80), (1, int(sys.argv[2]) if sys.argv[2:] else 1_000):
        measure(sys.argv[1], fast, slow)


if __name__ == "__main__":
    main()
