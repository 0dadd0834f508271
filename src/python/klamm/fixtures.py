"""The pytest plugin. Each test gets nodes of its own, so tests can run in any order and in parallel."""

from collections.abc import Iterator

import pytest

from . import Cluster, Settings

_LOG_LINES_MAX = 30


@pytest.fixture
def klamm_settings() -> Settings:
    """Keys of the config file for `klamm_broker` and `klamm_cluster`. Override or parametrize it."""
    return {}


@pytest.fixture
def klamm_broker(klamm_settings: Settings, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A new broker with its Schema Registry."""
    with Cluster(1, klamm_settings) as broker:
        yield broker
        _attach_logs(broker, request)


@pytest.fixture
def klamm_cluster(klamm_settings: Settings, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Three new nodes, which the test can kill, pause and restart."""
    with Cluster(3, klamm_settings) as cluster:
        yield cluster
        _attach_logs(cluster, request)


def _attach_logs(cluster: Cluster, request: pytest.FixtureRequest) -> None:
    """pytest shows them if the test has failed."""
    for node in cluster.nodes:
        if node.log_file.exists():
            lines = node.log_file.read_text("utf-8", "replace").splitlines()[-_LOG_LINES_MAX:]
            request.node.add_report_section("teardown", f"log of Klamm node {node.id}", "\n".join(lines))
