"""Runs Klamm and Apicurio on loopback, and reads how much memory and CPU time they use."""

import os
import re
import secrets
import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import rest

START_SECONDS_MAX = 120
STOP_SECONDS_MAX = 30
LISTENERS = ("native", "kafka", "peer", "http")


def free_ports(count):
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [one.getsockname()[1] for one in sockets]


class Server:
    """A process that runs during a `with` block. The next block starts it again on the same data."""

    def __init__(self, command, environment, log, port, prefix=""):
        self.command, self.log, self.port, self.prefix = command, log, port, prefix
        self.environment = {**os.environ, **environment}
        self.process = self.began = None

    def __enter__(self):
        with self.log.open("w") as log:
            self.began = time.perf_counter()
            self.process = subprocess.Popen(self.command, env=self.environment, stdout=log, stderr=log)
        return self

    def __exit__(self, *_):
        self.process.terminate()
        try:
            self.process.wait(STOP_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def connect(self):
        return rest.Connection(self.port, self.prefix)

    def wait_for(self, path):
        """Returns the seconds from the start of the process until it has answered with status 200."""
        while True:
            try:
                with self.connect() as connection:
                    connection.ask("GET", path)
                return time.perf_counter() - self.began
            except (ConnectionError, rest.Refused) as error:
                waited = time.perf_counter() - self.began
                if self.process.poll() is not None or waited > START_SECONDS_MAX:
                    raise RuntimeError(f"{self.command[0]} doesn't answer:\n{self.log.read_text()}") from error
                time.sleep(max(0.001, waited / 100))

    def memory_mib(self, field="VmRSS"):
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(rf"{field}:\s*(\d+)", status)[1]) / 1024

    def cpu_seconds(self):
        """Reads the clock that clock_getcpuclockid(3) gives. /proc has the same time, but in steps of 10 ms."""
        return time.clock_gettime(~self.process.pid << 3 | 2)


class Klamm(Server):
    def __init__(self, binary, folder, ports, settings):
        folder.mkdir()
        self.ports = ports
        binds = {f"listeners__{name}__bind": f"127.0.0.1:{port}" for name, port in ports.items()}
        settings = {"node__data_dir": folder / "data", "log__flush": "synced", **binds, **settings}
        environment = {f"KLAMM__{key.upper()}": str(value) for key, value in settings.items()}
        super().__init__([binary, "server"], environment, folder / "log", ports["http"])

    def cli(self, *arguments):
        command = [self.command[0], *map(str, arguments)]
        addresses = {
            "KLAMM_BOOTSTRAP": f"127.0.0.1:{self.ports['native']}",
            "KLAMM_REGISTRY": f"http://127.0.0.1:{self.port}",
        }
        done = subprocess.run(command, env={**os.environ, **addresses}, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"{' '.join(command)}: {done.stderr}")


def klamm(setup, count=1):
    """The nodes of a new cluster, not yet started."""
    free = free_ports(count * len(LISTENERS))
    nodes = {number: {name: free.pop() for name in LISTENERS} for number in range(1, count + 1)}
    cluster = {}
    if count > 1:
        peers = ",".join(f"{number}@127.0.0.1:{ports['peer']}" for number, ports in nodes.items())
        cluster = {"cluster__nodes": peers, "cluster__secret": secrets.token_urlsafe(32)}
    return [
        Klamm(setup.klamm, setup.folder / f"node-{number}-of-{count}", ports, {"node__id": number, **cluster})
        for number, ports in nodes.items()
    ]


def apicurio(setup):
    """Apicurio Registry with its in-memory storage and the JVM's defaults, not yet started."""
    install = Path(__file__).resolve().parents[2] / "tests/schema/apicurio/install.sh"
    home = subprocess.check_output([install], text=True).strip()
    [port] = free_ports(1)
    command = ["java", "-Dquarkus.http.host=127.0.0.1", f"-Dquarkus.http.port={port}", "-jar", f"{home}/runner.jar"]
    # By default it logs each registration.
    quiet = {"LOG_LEVEL": "WARN", "REGISTRY_LOG_LEVEL": "WARN"}
    return Server(command, quiet, setup.folder / "apicurio.log", port, "/apis/ccompat/v6")
