import contextlib
import os

import pytest
from image import Image
from machine import CLONE_NEWNET, Network, Place, run, system_call

pytest.register_assert_rewrite("clients")


def pytest_sessionstart():
    if os.getpid() != 1 and "PYTEST_XDIST_WORKER" not in os.environ:
        pytest.exit("start these tests with tests/containers/run.sh, which isolates them", returncode=1)
    os.umask(0o022)
    # Each worker is a host of its own, since the tests publish the same ports.
    system_call("unshare", CLONE_NEWNET)
    run("ip", "link", "set", "lo", "up")


@pytest.fixture(scope="session")
def image(tmp_path_factory):
    return Image(tmp_path_factory.mktemp("image"))


@pytest.fixture
def network(tmp_path):
    with contextlib.ExitStack() as cleanup:
        yield Network(tmp_path, cleanup)


@pytest.fixture
def host(tmp_path):
    return Place(tmp_path)
