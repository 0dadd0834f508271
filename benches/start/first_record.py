"""For each line of bootstrap servers on stdin: writes a record, reads it in a group, and prints the milliseconds."""

import sys
import time

from confluent_kafka import Consumer, Producer

TIMEOUT_SECONDS = 60


def measure(servers: str) -> float:
    began = time.monotonic()
    producer = Producer({"bootstrap.servers": servers})
    producer.produce("greetings", b"hello")
    producer.flush(TIMEOUT_SECONDS)
    with Consumer({"bootstrap.servers": servers, "group.id": "test", "auto.offset.reset": "earliest"}) as consumer:
        consumer.subscribe(["greetings"])
        record = consumer.poll(TIMEOUT_SECONDS)
        if record is None or record.value() != b"hello":
            sys.exit("the record didn't arrive")
        return time.monotonic() - began


for line in sys.stdin:
    print(round(1000 * measure(line.strip())), flush=True)
