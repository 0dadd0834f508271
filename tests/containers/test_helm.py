"""The Helm chart. Helm installs it, and Kubernetes' own controller creates and replaces its pods."""

import contextlib
import json
import os
import shutil
import tomllib

import pytest
import yaml
from clients import Kafka, check_kept, check_native, check_registry, exchange
from kubernetes import MACHINE_ADDRESS, Cluster, ControlPlane
from machine import REPOSITORY, run, wait_for

CHART = REPOSITORY / "packaging/helm/klamm"
NODE_PORTS = {"enabled": True, "type": "NodePort", "host": "$(HOST_IP)", "authentication": ["none"]}


@pytest.fixture(scope="module")
def control(tmp_path_factory):
    with contextlib.ExitStack() as cleanup:
        yield ControlPlane(tmp_path_factory.mktemp("control"), cleanup)


@pytest.fixture
def cluster(control, network, host, image):
    return Cluster(control, network, host, image)


def template(values, **options):
    return run("helm", "template", "klamm", CHART, "--values=-", input=json.dumps(values), **options)


def helm(cluster, *arguments, **options):
    return run("helm", "--kubeconfig", cluster.control.config, "--namespace", cluster.namespace, *arguments, **options)


def install(cluster, values, **options):
    return helm(cluster, "upgrade", "--install", "klamm", CHART, "--values=-", input=json.dumps(values), **options)


def service(cluster):
    return f"klamm.{cluster.namespace}.svc.cluster.local"


def inside(cluster, replicas=3, config=None):
    brokers = [f"klamm-{n}.klamm-headless.{cluster.namespace}.svc.cluster.local:9092" for n in range(replicas)]
    return Kafka(cluster.network, f"{service(cluster)}:9092", brokers, config)


def outside(cluster, replicas=3):
    brokers = [f"{MACHINE_ADDRESS}:{30090 + n}" for n in range(replicas)]
    return Kafka(cluster.host, ",".join(brokers), brokers)


def test_the_chart_passes_the_lints_and_has_the_version_of_the_broker():
    run("helm", "lint", "--strict", CHART)
    version = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == version


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"replica": 3}, "'replica' not allowed"),
        ({"voters": 2}, "/voters"),
        ({"authentication": ["scram"]}, "needs tls.existingSecret"),
        ({"config": {"log.flush": "os"}}, "log.flush"),
        ({"external": NODE_PORTS | {"authentication": []}}, "/external/authentication"),
        ({"external": NODE_PORTS | {"firstNodePort": 30091}}, "/external/firstNodePort"),
        ({"external": NODE_PORTS, "replicas": 11}, "up to 10 replicas"),
        ({"external": NODE_PORTS | {"type": "LoadBalancer"}}, "its own load balancer"),
    ],
)
def test_mistakes_in_the_values_are_refused(values, message):
    done = template(values, check=False)
    assert done.returncode != 0
    assert message in done.stderr


def test_a_single_node_gets_any_setting(cluster):
    cluster.create_secret("mine", {"secret": "a" * 32})
    config = {
        "node": {"rack": "$(ZONE)"},
        "log": {"segment_bytes": 536870912, "retention_ms": -1},
        "topics": {"auto_create_topics_enable": False},
        "listeners": {"peer": {"tls": "off"}},
    }
    values = {"replicas": 1, "ipv6": True, "clusterSecret": {"existingSecret": "mine"}, "config": config}
    install(cluster, values | {"extraEnv": [{"name": "ZONE", "value": "north"}]})
    cluster.wait_for_rollout()
    exchange(inside(cluster, replicas=1))
    effective = tomllib.loads(cluster.containers["klamm-0"].execute("klamm", "config", "check").stdout)
    assert effective["node"]["rack"] == "north"
    assert effective["listeners"]["kafka"]["bind"] == "[::]:9092"
    assert cluster.probe("klamm-0", "startupProbe")
    assert config["log"].items() <= effective["log"].items()
    assert config["topics"].items() <= effective["topics"].items()
    assert effective["listeners"]["peer"]["tls"] == "off"
    assert "klamm-cluster" not in [secret["metadata"]["name"] for secret in cluster.list("secrets")]


def test_three_nodes_serve_clients_through_an_upgrade_and_a_new_installation(cluster):
    values = {"external": NODE_PORTS}
    assert service(cluster) in install(cluster, values).stdout
    cluster.wait_for_rollout()
    assert all(cluster.probe(pod, "livenessProbe") for pod in cluster.pods)
    written = exchange(inside(cluster), outside(cluster))
    check_native(cluster.network, f"{service(cluster)}:7070", written)
    check_registry(cluster.network, f"{service(cluster)}:8081")
    secret = cluster.secret("klamm-cluster")

    with inside(cluster).writing("inside"), outside(cluster).writing("outside"):
        install(cluster, values | {"config": {"log": {"retention_ms": 86400000}}})
        assert cluster.secret("klamm-cluster") == secret
        cluster.wait_for_rollout()
    assert cluster.started[3:] == ["klamm-2", "klamm-1", "klamm-0"]

    helm(cluster, "uninstall", "klamm")
    # The garbage collector would do this.
    cluster.control.call("DELETE", f"{cluster.core}/pods")
    install(cluster, values)
    assert cluster.secret("klamm-cluster") == secret
    cluster.wait_for_rollout()
    assert len(cluster.started) == 9
    check_kept(outside(cluster), written)


def test_one_node_grows_to_three_voters_and_a_fourth_node_restarts_no_other(cluster):
    def voters():
        status = cluster.containers["klamm-1"].execute("klamm", "cluster", "status", "--output=json").stdout
        return [voter["id"] for voter in (json.loads(status)["quorum"] or {"voters": []})["voters"]]

    install(cluster, {"replicas": 1})
    cluster.wait_for_rollout()
    with inside(cluster, replicas=1).writing("steady"):
        install(cluster, {"replicas": 3})
        cluster.wait_for_rollout()
        wait_for("three voters", lambda: voters() == [0, 1, 2])
        install(cluster, {"replicas": 4})
        cluster.wait_for_rollout()
    assert sorted(cluster.started) == ["klamm-0", "klamm-0", "klamm-1", "klamm-2", "klamm-3"]
    exchange(inside(cluster, replicas=4))

    def evict(pod):
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        return cluster.control.request("POST", f"{cluster.core}/pods/{pod}/eviction", eviction)[0]

    wait_for("the disruption budget to allow an eviction", lambda: evict("klamm-0") == 201)
    assert evict("klamm-1") == 429


def test_the_first_of_two_nodes_founds_no_second_cluster_on_an_empty_volume(cluster):
    install(cluster, {"replicas": 2})
    cluster.wait_for_rollout()
    cluster.control.call("DELETE", f"{cluster.core}/pods/klamm-0")
    cluster.synchronize()
    shutil.rmtree(cluster.network.directory / "data-klamm-0")

    def has_refused():
        cluster.synchronize()
        assert "klamm-0" not in cluster.ready
        return "this node's disk is empty, but node 1 knows it" in cluster.containers["klamm-0"].log.read_text()

    wait_for("the node to recognise its cluster", has_refused)


def test_clients_need_tls_and_a_login_also_behind_load_balancers(cluster, tmp_path):
    def klamm(*arguments, **options):
        return run(*cluster.network.command(os.environ["KLAMM_BINARY"], *arguments), cwd=tmp_path, **options)

    klamm("security", "init", "--host", service(cluster))
    hosts = [service(cluster), f"*.klamm-headless.{cluster.namespace}.svc.cluster.local", "*.kafka.test"]
    klamm("security", "certificate", "--out=pods", *[f"--host={host}" for host in hosts])
    files = {"tls.crt": "pods/node.crt", "tls.key": "pods/node.key", "ca.crt": "security/ca.crt"}
    cluster.create_secret("certificate", {key: (tmp_path / file).read_text() for key, file in files.items()})
    external = {
        "enabled": True,
        "host": "$(POD_NAME).kafka.test",
        "authentication": ["scram"],
        "annotations": {"external-dns.alpha.kubernetes.io/hostname": "$(POD_NAME).kafka.test"},
    }
    install(
        cluster,
        {
            "tls": {"existingSecret": "certificate"},
            "authentication": ["scram", "certificate"],
            "external": external,
            "config": {"security": {"authorization": "acls", "super_users": "User:CN=admin"}},
        },
    )
    cluster.wait_for_rollout()
    assert all(cluster.probe(pod, "livenessProbe") for pod in cluster.pods)

    klamm("user", "create", "shop", "--produce=*", "--consume=*", "--group=*", "--profile=security/admin")
    lines = (tmp_path / "shop/kcat.properties").read_text().splitlines()
    login = dict(line.split("=", 1) for line in lines if line.startswith(("security.", "sasl.", "ssl.")))
    brokers = [f"klamm-{n}.kafka.test:9094" for n in range(3)]
    exchange(inside(cluster, config=login), Kafka(cluster.host, brokers[0], brokers, login))
    klamm("schema", "list", "--profile=shop")
    anonymous = klamm(
        "schema", "list", f"--registry=https://{service(cluster)}:8081", "--tls-ca=security/ca.crt", check=False
    )
    assert "401" in anonymous.stderr
