"""The installed wheel: its fixtures, and the class behind them."""

import subprocess
import sys
import time
from importlib import resources
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from klamm import Cluster, KlammError


@pytest.mark.parametrize("kind", ["int", "string", "boolean"])
def test_each_test_has_a_new_registry(klamm_broker, kind):
    registry = SchemaRegistryClient({"url": klamm_broker.registry_url})
    assert registry.get_subjects() == []
    assert registry.register_schema("orders-value", Schema(f'"{kind}"', "AVRO")) == 1


@pytest.mark.parametrize("nodes", [1, 2, 3, 4])
def test_transactions_and_groups_work_with_any_number_of_nodes(nodes):
    with Cluster(nodes) as cluster:
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "shop"})
        assert len(producer.list_topics(timeout=30).brokers) == nodes
        producer.init_transactions(30)
        producer.begin_transaction()
        producer.produce("orders", "größe\r\n1")
        producer.commit_transaction(30)
        assert cluster.run("consume", "orders", "--group", "billing", "--max", 1) == "größe\r\n1\n"
    assert not cluster.nodes[0].data_dir.parent.exists()


@pytest.mark.parametrize("klamm_settings", [{"topics.num_partitions": 4, "topics.auto_create_topics_enable": False}])
def test_settings_reach_the_broker(klamm_broker):
    klamm_broker.run("topic", "create", "orders")
    producer = Producer({"bootstrap.servers": klamm_broker.bootstrap_servers})
    assert len(producer.list_topics("orders", 30).topics["orders"].partitions) == 4
    assert producer.list_topics("other", 30).topics["other"].error


def test_a_paused_leader_is_replaced_and_returns(klamm_cluster):
    klamm_cluster.run("topic", "create", "orders")
    klamm_cluster.run("produce", "orders", input="first")
    paused = klamm_cluster.leader("orders")
    klamm_cluster.pause(paused)
    assert klamm_cluster.leader("orders") != paused
    klamm_cluster.resume(paused)
    klamm_cluster.restart(paused)
    assert klamm_cluster.run("consume", "orders") == "first\n"


@pytest.mark.parametrize("record", ["größe\udcff", b"gr\xc3\xb6\xc3\x9fe\xff"])
def test_input_is_text_or_bytes(klamm_broker, record):
    klamm_broker.run("topic", "create", "orders")
    klamm_broker.run("produce", "orders", input=record)
    assert klamm_broker.run("consume", "orders") == "größe\udcff\n"


def test_errors_name_their_cause(klamm_broker):
    with pytest.raises(KlammError, match="partitons"):
        Cluster(settings={"topics.partitons": 4})
    with pytest.raises(KlammError, match="no node 2"):
        klamm_broker.kill(2)
    klamm_broker.stop()
    with pytest.raises(KlammError, match="stopped"):
        klamm_broker.kill(1)


def test_a_failed_test_shows_the_brokers_log(pytester):
    pytester.makepyfile("def test_it(klamm_broker): assert False")
    pytester.runpytest_subprocess().stdout.fnmatch_lines(["*log of Klamm node 1*", "*broker 1 listens on*"])


def test_a_killed_interpreter_leaves_nothing_behind():
    script = "import klamm, os; print(klamm.Cluster().nodes[0].data_dir.parent, flush=True); os.kill(os.getpid(), 9)"
    killed = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert "klamm-dev-" in killed.stdout, killed.stderr
    deadline = time.monotonic() + 30
    while Path(killed.stdout.strip()).exists():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_a_forked_child_leaves_the_cluster_running():
    script = """import klamm, os
with klamm.Cluster() as broker:
    if os.fork():
        os.wait()
        print(broker.run("topic", "create", "orders"))"""
    assert "created orders" in subprocess.check_output([sys.executable, "-c", script], text=True, timeout=60)


def test_the_package_is_marked_as_typed():
    assert (resources.files("klamm") / "py.typed").is_file()
