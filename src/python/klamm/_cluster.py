"""A thin layer over `klamm dev`."""

import json
import os
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import Self

Settings = Mapping[str, str | int | bool | Path]

# With these, the command line would use another cluster's address or credentials.
_LOGIN_VARIABLES = ("KLAMM_CLIENT_PROFILE", "KLAMM_USERNAME", "KLAMM_PASSWORD", "KLAMM_TOKEN")


class KlammError(RuntimeError):
    """A cluster didn't start, or a command failed."""


@dataclass(frozen=True)
class Node:
    """One node's listeners, as `host:port`, and its files."""

    id: int
    kafka: str
    native: str
    http: str
    data_dir: Path
    log_file: Path


class Cluster:
    """One or more nodes on free ports. They run until `stop()`, the end of a `with` block, or the end of this process.

    `settings` has keys of the config file, such as `{"topics.num_partitions": 3}`.
    """

    bootstrap_servers: str
    """`bootstrap.servers` for Kafka's clients."""
    registry_url: str
    """The first node's Schema Registry, which also serves Connect's REST API."""
    nodes: list[Node]
    """In the order of their IDs, which begin at 1."""
    environment: dict[str, str]
    """The variables that a subprocess needs to use the cluster."""

    def __init__(
        self,
        nodes: int = 1,
        settings: Settings | None = None,
        *,
        kafka_address: str | None = None,
        advertise: str | None = None,
    ) -> None:
        self._binary = _find_binary()
        self._owner = os.getpid()
        options = [f"--set={key}={value}" for key, value in (settings or {}).items()]
        if kafka_address is not None:
            options += ["--kafka-address", kafka_address]
        if advertise is not None:
            options += ["--advertise", advertise]
        self._process = subprocess.Popen(
            [self._binary, "dev", "--output=json", f"--nodes={nodes}", *options],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            # After Ctrl-C, other fixtures may still need the cluster for their teardown.
            start_new_session=True,
        )
        try:
            self._read_addresses()
        except BaseException:
            self.stop()
            raise

    def _read_addresses(self) -> None:
        assert self._process.stdout
        line = self._process.stdout.readline()
        if not line:
            message = self._process.communicate()[1].strip()
            raise KlammError(message or f"klamm dev exited with {self._process.returncode}")
        addresses = json.loads(line)
        self.bootstrap_servers = addresses["bootstrap_servers"]
        self.registry_url = addresses["registry_url"]
        self.environment = addresses["environment"]
        self.nodes = [
            Node(it["id"], it["kafka"], it["native"], it["http"], Path(it["data_dir"]), Path(it["log_file"]))
            for it in addresses["nodes"]
        ]

    def run(self, *arguments: str | int | Path, input: str | bytes = "") -> str:
        """Runs `klamm` with these arguments against the cluster, and returns its output."""
        if self._process.returncode is not None:
            raise KlammError("the cluster is stopped")
        inherited = {name: value for name, value in os.environ.items() if name not in _LOGIN_VARIABLES}
        # In text mode, line ends within records would be translated.
        result = subprocess.run(
            [self._binary, *map(str, arguments)],
            input=input.encode(errors="surrogateescape") if isinstance(input, str) else input,
            env=inherited | self.environment,
            capture_output=True,
            check=False,
        )
        if result.returncode != 0:
            raise KlammError(result.stderr.decode(errors="replace").strip())
        return result.stdout.decode(errors="surrogateescape")

    def leader(self, topic: str, partition: int = 0) -> int:
        """Waits until a running node leads the partition, and returns its ID."""
        return int(self.run("dev", "leader", "--", topic, partition))

    def kill(self, node: int) -> None:
        """Ends the node with SIGKILL. It keeps its data and its ports."""
        self.run("dev", "kill", node)

    def pause(self, node: int) -> None:
        """Freezes the node. Its connections stay open, but it answers nothing."""
        self.run("dev", "pause", node)

    def resume(self, node: int) -> None:
        """Lets a paused node continue."""
        self.run("dev", "resume", node)

    def restart(self, node: int) -> None:
        """Shuts the node down if it is running, and starts it. Given a majority, waits until it is in sync."""
        self.run("dev", "restart", node)

    def stop(self) -> None:
        """Ends all nodes, and removes their data. In a forked child, it does nothing."""
        if self._process.returncode is None and os.getpid() == self._owner:
            self._process.terminate()
            sys.stderr.write(self._process.communicate()[1])

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


def _find_binary() -> str:
    """`KLAMM`, or else this package's own, which isn't on the path unless its environment is activated."""
    if binary := os.environ.get("KLAMM"):
        return os.path.abspath(binary) if os.sep in binary else binary
    # Where `pip install --target` puts it.
    candidates = [Path(__file__).parent.parent / "bin/klamm"]
    with suppress(metadata.PackageNotFoundError):
        candidates += [Path(file.locate()) for file in metadata.files("klamm") or [] if file.name == "klamm"]
    return next((str(path) for path in candidates if path.is_file()), "klamm")
