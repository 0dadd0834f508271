"""Runs client.py and Klamm's command line at a place, and checks what they report."""

import contextlib
import json
import os
import subprocess
import sys
from pathlib import Path

from machine import PATIENCE_SECONDS, in_parallel, numbers, run


class Kafka:
    """`brokers` are the addresses through which its records must go."""

    def __init__(self, place, bootstrap, brokers, config=None):
        self.place = place
        self.brokers = sorted(brokers)
        self.config = {"bootstrap.servers": bootstrap} | (config or {})

    def _command(self, action, topic):
        client = Path(__file__).with_name("client.py")
        return self.place.command(sys.executable, client, action, topic, json.dumps(self.config))

    def write(self, topic):
        result = json.loads(run(*self._command("write", topic), input="").stdout.splitlines()[-1])
        assert result["errors"] == []
        assert result["leaders"] == self.brokers
        return result["numbers"]

    def read(self, topic):
        return json.loads(run(*self._command("read", topic)).stdout)["numbers"]

    def topic_config(self, topic):
        return json.loads(run(*self._command("config", topic)).stdout)

    @contextlib.contextmanager
    def writing(self, topic):
        """Writes throughout the block. No write may fail, lack in-sync replicas, or be missing afterwards."""
        command = self._command("write", topic)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            try:
                assert process.stdout.readline() == "writing\n"
                yield
                result = json.loads(process.communicate(timeout=PATIENCE_SECONDS)[0])
            finally:
                process.kill()
        assert result["errors"] == []
        assert self.read(topic) == result["numbers"]


def exchange(*clients):
    """Each client writes a topic through all of its brokers, and each reads all of them. Returns what they have."""
    topics = {f"topic-{next(numbers)}": client for client in clients}
    written = dict(zip(topics, in_parallel(lambda topic: topics[topic].write(topic), topics), strict=True))
    in_parallel(lambda client: check_kept(client, written), clients)
    return written


def check_kept(client, written):
    assert {topic: client.read(topic) for topic in written} == written


def check_native(place, bootstrap, written):
    """Klamm's own client reads the topics."""
    for topic, expected in written.items():
        output = run(*place.command(os.environ["KLAMM_BINARY"], "consume", topic, "--bootstrap", bootstrap)).stdout
        assert sorted(map(int, output.split())) == expected


def check_registry(place, address):
    run(*place.command(os.environ["KLAMM_BINARY"], "schema", "list", "--registry", f"http://{address}"))
