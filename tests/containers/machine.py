"""What a container engine does, in namespaces: networks, published ports and containers.

The tests' own network namespace is the "host". It has no route to any network of containers, so its clients can use
only published ports.
"""

import contextlib
import ctypes
import itertools
import os
import select
import shlex
import shutil
import signal
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
CLONE_NEWNET = 0x40000000
# Nothing takes longer, however busy the machine is.
PATIENCE_SECONDS = 180

numbers = itertools.count(1)


def run(*command, check=True, **options):
    command = [str(word) for word in command]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False, **options)
    assert not check or done.returncode == 0, f"{shlex.join(command)}:\n{done.stdout}{done.stderr}"
    return done


def system_call(name, *arguments):
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), name)


def wait_for(what, condition):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.05)
    return result


def in_parallel(function, items):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, items))


class Namespace:
    """A network namespace. It lasts until it is closed and its processes have ended."""

    def __init__(self):
        def create():
            system_call("unshare", CLONE_NEWNET)
            return os.open("/proc/thread-self/ns/net", os.O_RDONLY)

        self.descriptor = self._in_thread(create)
        self.path = f"/proc/{os.getpid()}/fd/{self.descriptor}"
        self.ip("link set lo up")

    def ip(self, *commands):
        run("nsenter", f"--net={self.path}", "ip", "-batch", "-", input="\n".join(commands))

    def socket(self):
        def create():
            system_call("setns", self.descriptor, CLONE_NEWNET)
            return socket.socket()

        return self._in_thread(create)

    def close(self):
        os.close(self.descriptor)

    @staticmethod
    def _in_thread(function):
        with ThreadPoolExecutor(1) as pool:
            return pool.submit(function).result()


class Hosts:
    """The /etc/hosts of some processes, which stands in for DNS."""

    def __init__(self, path):
        self.path = path
        self.addresses = {}
        self.lock = threading.Lock()
        path.touch()
        path.chmod(0o644)
        self.set("localhost", "127.0.0.1")

    def set(self, name, address):
        with self.lock, self.path.open("r+") as file:
            self.addresses[name] = address
            text = "".join(f"{address} {name}\n" for name, address in self.addresses.items() if address)
            # The file is mounted, so it can't be replaced. It is overwritten in one piece, and never empty.
            file.write(text.ljust(4096, "\n"))


class Place:
    """Where clients run: a network namespace with its names."""

    def __init__(self, directory):
        self.hosts = Hosts(directory / f"hosts-{next(numbers)}")
        self.enter = []

    def command(self, *command):
        script = 'mount --bind "$0" /etc/hosts && exec "$@"'
        return [*self.enter, "unshare", "--mount", "sh", "-c", script, str(self.hosts.path), *map(str, command)]


class Network(Place):
    """A bridge. Its own namespace is the place of clients inside the network."""

    def __init__(self, directory, cleanup):
        super().__init__(directory)
        self.directory = directory
        self.cleanup = cleanup
        self.namespace = Namespace()
        cleanup.callback(self.namespace.close)
        self.enter = ["nsenter", f"--net={self.namespace.path}"]
        # Without a fixed MAC address, a bridge takes that of one of its ports, which come and go.
        bridge = "link add name net address 02:00:00:00:00:01 type bridge"
        self.namespace.ip(bridge, "address add 10.88.0.1/24 dev net", "link set net up")
        self.addresses = (f"10.88.0.{number}" for number in range(2, 255))

    def forward(self, listener, address, target):
        """Connects those who reach the address with the one that `target()` returns, like Docker's proxy."""
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(address)
        listener.listen()

        def accept():
            with listener, contextlib.suppress(OSError):
                while True:
                    threading.Thread(target=relay, args=[listener.accept()[0]], daemon=True).start()

        def relay(client):
            with client, contextlib.suppress(OSError), self.namespace.socket() as server:
                if not (destination := target()):
                    return
                server.connect(destination)
                other = {client: server, server: client}
                for end in other:
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while True:
                    for end in select.select(list(other), [], [])[0]:
                        if not (data := end.recv(65536)):
                            return
                        other[end].sendall(data)

        thread = threading.Thread(target=accept, daemon=True)
        thread.start()
        self.cleanup.callback(thread.join)
        self.cleanup.callback(listener.shutdown, socket.SHUT_RDWR)


class Container:
    """Process 1 of new namespaces, with a new address, that sees only the image and the mounts.

    `dns_names` lead to it before it starts. The first is its host name.
    """

    def __init__(self, network, image, name, command, environment=None, mounts=None, user=None, dns_names=()):
        self.network = network
        self.name = name
        self.workdir = image.workdir
        self.user, self.group = user or image.user
        self.environment = image.environment | (environment or {})
        self.link = f"veth{next(numbers)}"
        self.address = next(network.addresses)
        self.namespace = Namespace()
        network.namespace.ip(
            f"link add name {self.link} type veth peer name eth0 netns {self.namespace.path}",
            f"link set {self.link} master net up",
        )
        self.namespace.ip(f"address add {self.address}/24 dev eth0", "link set eth0 up")
        for dns_name in dns_names:
            network.hosts.set(dns_name, self.address)

        root = network.directory / f"{name}-{self.link}"
        run("cp", "--archive", "--link", image.root, root)
        (root / "proc").mkdir()
        steps = [["mount", "--bind", "--read-only", root, root]]
        if dns_names:
            steps.append(["hostname", dns_names[0]])
        devices = {path: Path(path) for path in ["/dev/null", "/dev/urandom"]}
        for target, source in (devices | {"/etc/hosts": network.hosts.path} | (mounts or {})).items():
            point = root / target.lstrip("/")
            point.parent.mkdir(parents=True, exist_ok=True)
            if not point.exists():
                point.mkdir() if source.is_dir() else point.touch()
            steps.append(["mount", "--bind", source, point])
        unshare = [shutil.which("unshare"), "--pid", "--fork", "--kill-child", "--mount-proc", f"--root={root}"]
        steps.append(["exec", *self._with_identity(*unshare, f"--wd={self.workdir}"), *command])
        script = "\n".join(shlex.join(map(str, step)) for step in steps)

        self.log = network.directory / f"{root.name}.log"
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                ["nsenter", f"--net={self.namespace.path}", "unshare", "--mount", "--uts", "sh", "-ec", script],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        network.cleanup.callback(self._remove)
        self.pid = wait_for(f"the start of {name}", self._started)

    def _with_identity(self, *tool):
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        identity = [f"--setuid={self.user}", f"--setgid={self.group}"]
        return ["setpriv", "--no-new-privs", "env", "-i", *variables, *tool, *identity]

    def _started(self):
        self.check_running()
        with contextlib.suppress(OSError):
            for child in Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split():
                if Path(f"/proc/{child}/comm").read_text() == "klamm\n":
                    return int(child)
        return None

    def check_running(self):
        assert self.process.poll() is None, f"{self.name} has exited:\n{self.log.read_text()}"

    def execute(self, *command, **options):
        self.check_running()
        namespaces = ["--net", "--mount", "--pid", "--uts"]
        enter = [shutil.which("nsenter"), f"--target={self.pid}", *namespaces, "--root", "--wd"]
        return run(*self._with_identity(*enter), *command, **options)

    def stop(self, grace_seconds):
        """SIGTERM alone must end it cleanly."""
        self.check_running()
        os.kill(self.pid, signal.SIGTERM)
        assert self.process.wait(min(grace_seconds, PATIENCE_SECONDS)) == 0, self.log.read_text()
        self.network.namespace.ip(f"link delete {self.link}")

    def _remove(self):
        if self.process.poll() is None:
            with contextlib.suppress(AttributeError, ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)
            self.process.kill()
            self.process.wait()
        self.namespace.close()
        # pytest shows this if the test has failed.
        print(f"--- {self.log.name}", *self.log.read_text().splitlines()[-15:], sep="\n")
