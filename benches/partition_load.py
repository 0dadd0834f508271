"""The loads of compare-partitions.sh, on any broker that speaks Kafka's protocol.

Usage: partition_load.py ADDRESSES COMMAND ARGUMENT…. Commands that measure something print milliseconds.
"""

import os
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path

from confluent_kafka import (
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

TOPIC_PARTITIONS = 1_000
# Kafka refuses a request that needs more than 10,000 metadata records.
TOPICS_PER_REQUEST = 9
TIMEOUT_S = 600
BUSY_TOPIC = "busy"
BUSY_PARTITIONS = 48

# Short back-offs, so that the brokers are measured and not the client's patience.
CONFIG = {
    "bootstrap.servers": sys.argv[1],
    "log_level": 0,
    "retry.backoff.ms": 20,
    "retry.backoff.max.ms": 100,
    "reconnect.backoff.ms": 20,
    "reconnect.backoff.max.ms": 100,
}


def topics(partitions: int) -> list[str]:
    return [f"topic-{number}" for number in range(max(1, partitions // TOPIC_PARTITIONS))]


def retry(holds: Callable[[], bool], interval_s: float) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        try:
            if holds():
                return
        except KafkaException:
            pass
        time.sleep(interval_s)
    sys.exit("timed out")


def await_served(names: list[str]) -> None:
    """Waits until the last partition of each topic tells its end."""
    asked = {TopicPartition(name, TOPIC_PARTITIONS - 1): OffsetSpec.latest() for name in names}

    def holds() -> bool:
        # A client that has once seen a partition without its leader may keep failing.
        admin = AdminClient(CONFIG)
        answers = admin.list_offsets(asked, request_timeout=10).values()
        return all(it.result().offset >= 0 for it in answers)

    retry(holds, 0.05)


def create_topics(admin: AdminClient, names: list[str], partitions: int) -> None:
    request = [NewTopic(name, partitions, -1) for name in names]
    for created in admin.create_topics(request, request_timeout=TIMEOUT_S, operation_timeout=TIMEOUT_S).values():
        created.result()


def create(partitions: int) -> None:
    admin, names = AdminClient(CONFIG), topics(partitions)
    for first in range(0, len(names), TOPICS_PER_REQUEST):
        create_topics(admin, names[first : first + TOPICS_PER_REQUEST], TOPIC_PARTITIONS)
    await_served(names)


def served(partitions: int) -> None:
    await_served(topics(partitions))


def in_sync() -> None:
    admin = AdminClient(CONFIG)

    def holds() -> bool:
        partitions = (it for topic in admin.list_topics(timeout=30).topics.values() for it in topic.partitions.values())
        return all(len(it.isrs) == len(it.replicas) for it in partitions)

    retry(holds, 0.5)


def check(error: KafkaError | None, _: Message) -> None:
    if error:
        # The client garbles an exception that leaves its callback.
        print(f"a write failed: {error}", file=sys.stderr, flush=True)
        os._exit(1)


def new_producer() -> Producer:
    return Producer({**CONFIG, "enable.idempotence": True, "linger.ms": 0, "on_delivery": check})


def write_to_each(producer: Producer, topic: str) -> None:
    for partition in range(TOPIC_PARTITIONS):
        producer.produce(topic, b"value", partition=partition)
    producer.flush()


def write_all(partitions: int) -> None:
    for topic in topics(partitions):
        write_to_each(new_producer(), topic)


def failover(process_id: int) -> None:
    """Kills a node, and measures the time until each partition of one topic has acknowledged another record."""
    producer = new_producer()
    for _ in range(10):
        write_to_each(producer, "topic-0")
    began = time.monotonic()
    os.kill(process_id, signal.SIGKILL)
    write_to_each(producer, "topic-0")
    print(round(1000 * (time.monotonic() - began)))


def fill(mebibytes: int) -> None:
    create_topics(AdminClient(CONFIG), [BUSY_TOPIC], BUSY_PARTITIONS)
    producer, value = new_producer(), os.urandom(256 << 10)
    for number in range(4 * mebibytes):
        producer.produce(BUSY_TOPIC, value, partition=number % BUSY_PARTITIONS)
        if number % BUSY_PARTITIONS == 0:
            producer.flush()
    producer.flush()


def latency(stop: Path) -> None:
    """Writes 1,000 records of 1 KiB a second until the file exists, and prints the 99th percentile of their latencies."""
    producer, value = new_producer(), os.urandom(1024)
    latencies: list[float] = []

    def delivered(error: KafkaError | None, message: Message) -> None:
        check(error, message)
        latencies.append(message.latency() or 0)

    producer.produce(BUSY_TOPIC, value)
    producer.flush()
    began, sent = time.monotonic(), 0
    while not stop.exists():
        while sent < 1000 * (time.monotonic() - began):
            producer.produce(BUSY_TOPIC, value, partition=sent % BUSY_PARTITIONS, on_delivery=delivered)
            sent += 1
        producer.poll(0.001)
    producer.flush()
    print(f"{1000 * sorted(latencies)[len(latencies) * 99 // 100]:.1f}")


match sys.argv[2:]:
    case ["create", count]:
        create(int(count))
    case ["served", count]:
        served(int(count))
    case ["write-all", count]:
        write_all(int(count))
    case ["in-sync"]:
        in_sync()
    case ["failover", process_id]:
        failover(int(process_id))
    case ["fill", count]:
        fill(int(count))
    case ["latency", stop_file]:
        latency(Path(stop_file))
    case _:
        sys.exit(__doc__)
