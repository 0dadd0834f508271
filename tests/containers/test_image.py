"""The Dockerfile, and `docker run`."""

import re
import socket
import tomllib

import pytest
from clients import Kafka, check_kept, check_native, check_registry, exchange
from image import in_context, instructions
from machine import REPOSITORY, Container, run, wait_for

WORKSPACE = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]


def docker_run(network, image, mounts, environment=None):
    container = Container(network, image, "klamm", image.entrypoint + image.arguments, environment, mounts)
    wait_for("the health check", lambda: container.execute(*image.health_check, check=False).returncode == 0)
    return container


@pytest.fixture
def volumes(image, tmp_path):
    [target] = image.volumes
    return {target: image.new_volume(tmp_path / "volume", target)}


def test_the_build_is_locked_and_has_a_compiler_that_is_new_enough():
    def version(text):
        return [int(number) for number in re.search(r"(\d+)\.(\d+)", text).groups()]

    assert version(instructions()[0][1]) >= version(WORKSPACE["package"]["rust-version"])
    assert any("cargo build --locked --release " in text for _, text in instructions())


def test_the_context_has_what_cargo_reads_and_no_keys_or_data():
    manifests = [path for member in WORKSPACE["members"] for path in REPOSITORY.glob(f"{member}/Cargo.toml")]
    sources = [
        path for folder in ["src", "tests", "benches", "examples"] for path in (REPOSITORY / folder).rglob("*.rs")
    ]
    needed = [path.relative_to(REPOSITORY) for path in manifests + sources] + ["Cargo.toml", "Cargo.lock"]
    assert [path for path in needed if not in_context(path) and "/target/" not in str(path)] == []
    unwanted = [".git/config", "target/debug/klamm", "data/metadata/x", "security/ca.key", "packaging/compose/.env"]
    assert [path for path in unwanted if in_context(path)] == []


def test_clients_on_the_host_use_a_container_whose_data_outlives_it(network, host, image, volumes):
    assert image.user[0] != 0
    container = docker_run(network, image, volumes)
    for port in image.ports:
        network.forward(socket.socket(), ("127.0.0.1", port), lambda port=port: (container.address, port))
    client = Kafka(host, "127.0.0.1:9092", ["127.0.0.1:9092"])
    written = exchange(client)
    check_native(host, "127.0.0.1:7070", written)
    check_registry(host, "127.0.0.1:8081")
    assert next(iter(written)) in container.execute("klamm", "topic", "list").stdout
    assert container.execute("klamm", "sql", "serve").stdout.strip() == "serve"
    assert "Rust's standard library" in image.path("/usr/share/doc/klamm/THIRD-PARTY-LICENSES").read_text()

    # The default of `docker stop`.
    container.stop(grace_seconds=10)
    container = docker_run(network, image, volumes)
    check_kept(client, written)


def test_a_mounted_config_replaces_all_settings_of_the_image(network, image, volumes, tmp_path):
    security = tmp_path / "security"
    run(image.path("/usr/local/bin/klamm"), "security", "init", "--host", "broker.test", "--out", security)
    run("chown", "--recursive", "65532:65532", security)
    container = docker_run(network, image, volumes | {"/etc/klamm": security / "node-1"})
    network.hosts.set("broker.test", container.address)

    topic_list = network.command(image.path("/usr/local/bin/klamm"), "topic", "list")
    run(*topic_list, "--profile", security / "admin")
    anonymous = run(*topic_list, "--bootstrap", "broker.test", "--tls-ca", security / "ca.crt", check=False)
    assert anonymous.returncode != 0
    assert re.search("log in|login|authenticat", anonymous.stderr)
    assert list(volumes["/var/lib/klamm"].rglob("metadata"))


@pytest.mark.parametrize(
    "target",
    [
        "/var/lib/kafka",
        "/var/lib/kafka/data",
        "/bitnami",
        "/bitnami/kafka",
        "/bitnami/kafka/data",
        "/kafka",
        "/tmp/kraft-combined-logs",
        "/tmp/kafka-logs",
    ],
)
def test_the_data_is_on_a_volume_that_was_meant_for_kafka(target, network, image, volumes, tmp_path):
    volume = image.new_volume(tmp_path / "for-kafka", target)
    docker_run(network, image, volumes | {target: volume})
    assert list(volume.rglob("metadata"))
    assert not list(volumes["/var/lib/klamm"].iterdir())


def test_a_volume_with_data_of_kafka_is_refused(network, image, volumes, tmp_path):
    volume = tmp_path / "of-kafka"
    volume.mkdir()
    (volume / "meta.properties").write_text("version=1\nnode.id=1\ncluster.id=5fQn0yUbTkCm3Zx7Lw2aHg\n")
    (volume / "__cluster_metadata-0").mkdir()
    (volume / "__cluster_metadata-0/00000000000000000000.log").touch()
    # The user of Apache's and Confluent's images.
    run("chown", "--recursive", "1000:1000", volume)
    before = sorted(volume.rglob("*"))
    mounts = volumes | {"/var/lib/kafka/data": volume}
    with pytest.raises(AssertionError, match="has the data of Apache Kafka"):
        docker_run(network, image, mounts)
    assert sorted(volume.rglob("*")) == before


def shell(container, command):
    return container.execute("/bin/sh", "-c", command, check=False)


def test_kafkas_scripts_answer_health_checks_and_refuse_the_rest(network, image, volumes):
    container = docker_run(network, image, volumes, {"KAFKA_CREATE_TOPICS": "orders:1:1,users:1:1"})
    other = docker_run(network, image, {"/var/lib/klamm": image.new_volume(network.directory / "b", "/var/lib/klamm")})
    cluster_id = container.execute("klamm", "cluster", "status").stdout.split()[1]
    answers = {
        "nc -z localhost 9092": "",
        "kafka-topics --bootstrap-server localhost:9092 --list": "orders\nusers\n",
        f"kafka-topics.sh --list --bootstrap-server={container.address}:9092": "orders\nusers\n",
        f"/usr/bin/kafka-topics --list --bootstrap-server {other.address}:9092,localhost:9092": "orders\nusers\n",
        "/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 | grep -c ready": "1\n",
        "/opt/bitnami/kafka/bin/kafka-cluster.sh cluster-id -b localhost:9092": f"Cluster ID: {cluster_id}\n",
    }
    for command, answer in answers.items():
        done = shell(container, command)
        assert (done.returncode, done.stdout) == (0, answer), f"{command}: {done.stderr}"

    refusals = {
        "nc -z localhost 9093": "",
        "kafka-topics --bootstrap-server localhost:9092 --create --topic new": "KAFKA_CREATE_TOPICS",
        "kafka-topics --bootstrap-server localhost:9092 --list --topic orders": "klamm topic",
        "kafka-topics --bootstrap-server localhost:9092": "klamm topic",
        "kafka-topics --list --bootstrap-server": "klamm topic",
        "kafka-cluster unregister --id 1 --bootstrap-server localhost:9092": "klamm cluster",
        "kafka-broker-api-versions --bootstrap-server localhost:9092 --command-config /dev/null": "klamm health",
        "kafka-broker-api-versions --bootstrap-server localhost:7070": "no listener",
        f"kafka-broker-api-versions --bootstrap-server {other.address}:9092": "no listener",
    }
    for command, hint in refusals.items():
        done = shell(container, command)
        assert (done.returncode, done.stdout) == (1, ""), command
        assert hint in done.stderr, command


def test_kafkas_scripts_fail_while_the_broker_is_not_ready(network, image, volumes):
    environment = {
        "KAFKA_NODE_ID": "1",
        "KAFKA_LISTENERS": "PLAINTEXT://localhost:9092,CONTROLLER://:9093",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        # The other voters never start.
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@one:9093,2@two:9093,3@three:9093",
        "KLAMM__CLUSTER__SECRET": run("openssl", "rand", "-hex", 32).stdout.strip(),
    }
    command = image.entrypoint + image.arguments
    container = Container(network, image, "klamm", command, environment, volumes, dns_names=["one"])
    wait_for("an answer", lambda: "not ready" in container.execute(*image.health_check, check=False).stderr)
    for tool in ["kafka-topics --list", "kafka-broker-api-versions", "kafka-cluster cluster-id"]:
        done = shell(container, f"{tool} --bootstrap-server localhost:9092")
        assert (done.returncode, done.stdout) == (1, "")
        assert "not ready" in done.stderr


def test_the_health_check_needs_no_login_where_all_listeners_do(network, image, volumes):
    environment = {
        "CLUSTER_ID": "5fQn0yUbTkCm3Zx7Lw2aHg",
        "KAFKA_LISTENERS": "SASL_PLAINTEXT://:9092",
        "KAFKA_ADVERTISED_LISTENERS": "SASL_PLAINTEXT://localhost:9092",
        "KAFKA_SECURITY_INTER_BROKER_PROTOCOL": "SASL_PLAINTEXT",
        "KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN",
        "KAFKA_CLIENT_USERS": "app",
        "KAFKA_CLIENT_PASSWORDS": "only-for-this-test",
    }
    container = docker_run(network, image, volumes, environment)
    done = shell(container, "kafka-cluster cluster-id --bootstrap-server localhost:9092")
    assert done.stdout == f"Cluster ID: {environment['CLUSTER_ID']}\n", done.stderr
    done = shell(container, "kafka-topics --list --bootstrap-server localhost:9092")
    assert (done.returncode, done.stdout) == (1, "")
    assert "klamm health" in done.stderr


def test_the_shell_comes_with_its_licences_and_the_place_of_its_source(image):
    assert "GNU GENERAL PUBLIC LICENSE" in image.path("/usr/share/doc/busybox/GPL-2").read_text()
    assert re.search(r"/package/busybox/\d\S+/", image.path("/usr/share/doc/busybox/SOURCE").read_text())
    for package in ["busybox", "netcat-traditional"]:
        assert "Copyright" in image.path(f"/usr/share/doc/{package}/copyright").read_text()
