"""A node with default settings, on free ports and a temporary directory."""

import json
import os
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

BINARY = os.environ["KLAMM_BINARY"]


class Node:
    def __init__(self, pid: int, addresses: dict[str, str]) -> None:
        self.pid = pid
        self.native, self.kafka, self.url = addresses["NATIVE"], addresses["KAFKA"], f"http://{addresses['HTTP']}"

    def command(self, line: str) -> list[str]:
        return [BINARY, *line.split(), "--bootstrap", self.native]

    def run(self, line: str, stdin: bytes = b"") -> None:
        subprocess.run(self.command(line), input=stdin, capture_output=True, check=True)

    def api(self, path: str, body: object = None) -> Any:
        """With a body it is a POST."""
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self.url}/api/v1/{path}", data, {"Content-Type": "application/json"})
        with urllib.request.urlopen(request) as answer:
            return json.load(answer)

    def cpu_percent(self, seconds: float) -> float:
        """Of a core, during the next seconds. It reads the clock that clock_getcpuclockid(3) gives."""
        clock = ~self.pid << 3 | 2
        before = time.clock_gettime(clock)
        time.sleep(seconds)
        return 100 * (time.clock_gettime(clock) - before) / seconds


@contextmanager
def background(command: list[str], **variables: str) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command, env=os.environ | variables, stdout=subprocess.DEVNULL) as process:
        try:
            yield process
            assert process.poll() is None, f"{command} has ended"
        finally:
            process.kill()


def free_addresses() -> dict[str, str]:
    with ExitStack() as stack:
        names = ("NATIVE", "KAFKA", "PEER", "HTTP")
        sockets = {name: stack.enter_context(socket.create_server(("127.0.0.1", 0))) for name in names}
        return {name: f"127.0.0.1:{it.getsockname()[1]}" for name, it in sockets.items()}


@contextmanager
def start_node() -> Iterator[Node]:
    addresses = free_addresses()
    binds = {f"KLAMM__LISTENERS__{name}__BIND": address for name, address in addresses.items()}
    with (
        tempfile.TemporaryDirectory() as data,
        background([BINARY, "server"], KLAMM__NODE__DATA_DIR=data, RUST_LOG="error", **binds) as process,
    ):
        node = Node(process.pid, addresses)
        while subprocess.run(node.command("topic list"), capture_output=True, check=False).returncode != 0:
            assert process.poll() is None, "the node has ended"
            time.sleep(0.1)
        yield node
