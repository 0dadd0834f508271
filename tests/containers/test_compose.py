"""The Compose files, as `docker-compose config` renders them."""

import json
import re
import socket

import pytest
from clients import Kafka, check_kept, check_native, check_registry, exchange
from machine import REPOSITORY, Container, in_parallel, numbers, run, wait_for

FILES = REPOSITORY / "packaging/compose"
FILES_FOR_KAFKA = REPOSITORY / "tests/containers/for_kafka"
# A service with another key might behave differently under Docker than here.
KNOWN_KEYS = {"image", "pull_policy", "command", "entrypoint", "environment", "networks", "ports", "volumes"}
KNOWN_KEYS |= {"healthcheck", "stop_grace_period", "restart", "read_only", "cap_drop", "hostname", "container_name"}


def render(file, directory, **options):
    files = [f"--file={path}" for path in [FILES / file, *directory.glob("compose.override.yaml")]]
    command = ["docker-compose", *files, "--project-directory", directory, "config", "--format=json"]
    return run(*command, **options)


def seconds(duration):
    return sum(int(number) * {"h": 3600, "m": 60, "s": 1}[unit] for number, unit in re.findall(r"(\d+)(.)", duration))


class Project:
    def __init__(self, file, network, image):
        self.network = network
        self.image = image
        self.containers = {}
        (network.directory / ".env").write_text(f"KLAMM_CLUSTER_SECRET={run('openssl', 'rand', '-base64', 32).stdout}")
        self.services = json.loads(render(file, network.directory).stdout)["services"]
        for name, service in self.services.items():
            assert set(service) <= KNOWN_KEYS
            assert service["image"] == "klamm"
            for port in service["ports"]:
                if (FILES / file).parent == FILES:
                    assert port.get("host_ip") == "127.0.0.1", f"{name} publishes a port to other machines"
                self._publish(name, port)

    def _publish(self, name, port):
        def target():
            container = self.containers[name]
            return container.process.poll() is None and (container.address, port["target"])

        self.network.forward(socket.socket(), ("127.0.0.1", int(port["published"])), target)

    def up(self, *names):
        """Like `docker compose up --wait`."""
        for name in names or self.services:
            service = self.services[name]
            mounts = {}
            for volume in service["volumes"]:
                assert volume["type"] == "volume"
                mounts[volume["target"]] = directory = self.network.directory / f"volume-{volume['source']}"
                if not directory.exists():
                    self.image.new_volume(directory, volume["target"])
            for target in set(self.image.volumes) - set(mounts):
                mounts[target] = self.image.new_volume(self.network.directory / f"anonymous-{next(numbers)}", target)
            command = (service["entrypoint"] or self.image.entrypoint) + (service["command"] or self.image.arguments)
            self.containers[name] = Container(
                self.network, self.image, name, command, service["environment"], mounts, dns_names=self._dns_names(name)
            )
        for name in names or self.services:
            wait_for(f"the health check of {name}", lambda name=name: self._healthy(name))

    def _dns_names(self, name):
        service = self.services[name]
        # Docker's default is the container's id.
        return [service.get("hostname", f"id-of-{name}"), service.get("container_name", name), name]

    def _healthy(self, name):
        form, *command = self.services[name]["healthcheck"]["test"]
        command = {"CMD": [], "CMD-SHELL": ["/bin/sh", "-c"]}[form] + [word.replace("$$", "$") for word in command]
        return self.containers[name].execute(*command, check=False).returncode == 0

    def stop(self, name):
        self.containers[name].stop(seconds(self.services[name].get("stop_grace_period", "10s")))
        for dns_name in self._dns_names(name):
            self.network.hosts.set(dns_name, None)

    def down(self):
        in_parallel(self.stop, self.services)


@pytest.mark.parametrize(
    ("file", "nodes"),
    [
        ("single.yaml", {"klamm": (9092, 7070, 8081)}),
        ("cluster.yaml", {f"klamm-{n}": (9090 + n, 7070 + n, 8080 + n) for n in (1, 2, 3)}),
    ],
    ids=["single", "cluster"],
)
def test_clients_inside_and_outside_use_all_nodes_whose_data_outlives_them(file, nodes, network, host, image):
    project = Project(file, network, image)
    project.up()
    inside = [f"{name}:9092" for name in nodes]
    outside = [f"127.0.0.1:{kafka}" for kafka, _, _ in nodes.values()]
    client = Kafka(host, outside[0], outside)
    written = exchange(Kafka(network, inside[0], inside), client)
    for name, (_, native, http) in nodes.items():
        check_native(host, f"127.0.0.1:{native}", written)
        check_registry(host, f"127.0.0.1:{http}")
        project.containers[name].execute("klamm", "cluster", "status")

    project.down()
    project.up()
    check_kept(client, written)


def test_a_rolling_update_that_waits_for_the_health_check_fails_no_write(network, host, image):
    project = Project("cluster.yaml", network, image)
    project.up()
    brokers = [f"127.0.0.1:909{node}" for node in (1, 2, 3)]
    with Kafka(host, ",".join(brokers), brokers).writing("steady"):
        for name in project.services:
            project.stop(name)
            project.up(name)


def test_the_cluster_has_no_default_secret(tmp_path):
    done = render("cluster.yaml", tmp_path, check=False)
    assert done.returncode != 0
    assert "openssl rand" in done.stderr


@pytest.mark.parametrize(
    ("file", "nodes", "retention_ms"),
    [
        ("apache-single", {"broker": ("broker:19092", "localhost:9092")}, -1),
        ("apache-cluster", {f"kafka-{n}": (f"kafka-{n}:19092", f"localhost:{n}9094") for n in (1, 2, 3)}, -1),
        ("confluent", {"kafka": ("events:29092", "localhost:9092")}, 90 * 24 * 3600_000),
        ("bitnami", {"kafka": ("kafka:9092", "127.0.0.1:9094")}, -1),
    ],
    ids=["apache-single", "apache-cluster", "confluent", "bitnami"],
)
def test_a_file_for_kafka_runs_with_only_its_image_replaced(file, nodes, retention_ms, network, host, image):
    changes = {"image": "klamm"}
    if len(nodes) > 1:
        changes["environment"] = {"KLAMM__CLUSTER__SECRET": "${KLAMM_CLUSTER_SECRET}"}
    (network.directory / "compose.override.yaml").write_text(json.dumps({"services": dict.fromkeys(nodes, changes)}))
    project = Project(FILES_FOR_KAFKA / f"{file}.yaml", network, image)
    project.up()
    inside, outside = zip(*nodes.values(), strict=True)
    client = Kafka(host, outside[0], outside)
    written = exchange(Kafka(network, inside[0], inside), client)
    assert client.topic_config(next(iter(written)))["retention.ms"] == str(retention_ms)

    # The new containers get only the named volumes.
    project.down()
    project.up()
    check_kept(client, written)
