"""The Dockerfile, and `docker run`."""

import re
import socket
import tomllib

import pytest
from clients import Kafka, check_kept, check_native, check_registry, exchange
from image import in_context, instructions
from machine import REPOSITORY, Container, run, wait_for

WORKSPACE = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]


def docker_run(network, image, mounts):
    container = Container(network, image, "klamm", image.entrypoint + image.arguments, mounts=mounts)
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
