"""A worker with confluent-kafka's share consumer. Jobs that end in 000 fail until the file `fixed` exists."""

import sys
import time
from pathlib import Path

from confluent_kafka import AcknowledgeType, ShareConsumer


def work(bootstrap: str, directory: Path) -> None:
    consumer = ShareConsumer(
        {"bootstrap.servers": bootstrap, "group.id": "jobs", "share.acknowledgement.mode": "explicit", "max.poll.records": 50}
    )
    consumer.subscribe(["jobs"])
    while True:
        for message in consumer.poll(1):
            job = (message.value() or b"").decode()
            time.sleep(0.002)
            if job.endswith("000") and not (directory / "fixed").exists():
                consumer.acknowledge(message, AcknowledgeType.RELEASE)
            else:
                print(job, flush=True)
                consumer.acknowledge(message, AcknowledgeType.ACCEPT)


if __name__ == "__main__":
    work(sys.argv[1], Path(sys.argv[2]))
