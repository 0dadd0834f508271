#!/usr/bin/env python3
"""Counts the instructions that a broker's own code spends on small requests, as a table in Markdown. It needs Valgrind.

    benches/instructions/main.py BINARY PROFILES

The counts depend much less than times on what else the machine does. They leave out the kernel. Each row leaves a
file in the directory PROFILES, in which `callgrind_annotate` shows the functions.
"""

import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from clients import Consumer, Member, Producer, create_topic

WARM_UP_REQUESTS = 50
SESSION_PARTITIONS = 1_000
BATCH_RECORDS = 500


class Broker:
    def __init__(self, process_id: int, port: int, scratch: Path, profiles: Path) -> None:
        self.process_id, self.port, self.scratch, self.profiles = process_id, port, scratch, profiles

    def control(self, option: str) -> None:
        subprocess.run(["callgrind_control", option, str(self.process_id)], check=True, capture_output=True)

    def count(self, profile: str, step: Callable[[], None], steps: int = 2_000) -> float:
        """The instructions of each step, in all threads."""
        for _ in range(WARM_UP_REQUESTS):
            step()
        self.control("--zero")
        for _ in range(steps):
            step()
        self.control("--dump")
        (dump,) = self.scratch.glob("callgrind.*")
        kept = dump.move(self.profiles / profile)
        return int(re.findall(r"^totals: (\d+)", kept.read_text(), re.MULTILINE)[0]) / steps


@contextmanager
def broker_in_callgrind(binary: str, profiles: Path) -> Iterator[Broker]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory(dir=profiles) as scratch:
        settings = {f"KLAMM__LISTENERS__{name}__BIND": "127.0.0.1:0" for name in ("NATIVE", "PEER", "HTTP")} | {
            "KLAMM__LISTENERS__KAFKA__BIND": f"127.0.0.1:{port}",
            "KLAMM__NODE__DATA_DIR": f"{scratch}/data",
            "KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS": "0",
        }
        log = Path(scratch, "log")
        callgrind = ["valgrind", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={scratch}/callgrind"]
        with log.open("w") as output:
            process = subprocess.Popen([*callgrind, binary, "server"], env=os.environ | settings, stderr=output)
        try:
            while "for Kafka's clients" not in log.read_text():
                if process.poll() is not None:
                    sys.exit(log.read_text())
                time.sleep(0.1)
            broker = Broker(process.pid, port, Path(scratch), profiles)
            broker.control("--instr=on")
            yield broker
        finally:
            process.kill()
            process.wait()


def rows(broker: Broker) -> Iterator[tuple[str, float]]:
    port = broker.port
    topic = create_topic(port, "records")
    produce = broker.count("produce", Producer(port, topic).produce)
    yield "Produce, one record of 100 B", produce
    yield f"Produce, {BATCH_RECORDS} such records", broker.count("batch", Producer(port, topic, BATCH_RECORDS).produce, 500)

    def tailing_fetch(name: str, partitions: int, steps: int) -> float:
        tailed = create_topic(port, name, partitions)
        producer, consumer = Producer(port, tailed), Consumer(port, tailed)
        return broker.count(name, lambda: consumer.tail(producer), steps) - produce

    yield "Fetch of one new record", tailing_fetch("fetch", 1, 2_000)
    member = Member(port, topic)
    yield "Heartbeat", broker.count("heartbeat", member.heartbeat)
    yield "OffsetCommit", broker.count("commit", member.commit)
    yield f"Fetch of one new record, in a session with {SESSION_PARTITIONS:,} partitions", tailing_fetch("session", SESSION_PARTITIONS, 300)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    profiles = Path(sys.argv[2])
    profiles.mkdir(parents=True, exist_ok=True)
    print("| Request | Instructions |\n|---|---|")
    with broker_in_callgrind(sys.argv[1], profiles) as broker:
        for label, instructions in rows(broker):
            print(f"| {label} | {instructions:.0f} |", flush=True)


if __name__ == "__main__":
    main()
