"""A client with librdkafka, which runs inside or outside a network of containers. It prints its result as JSON.

client.py write TOPIC CONFIG     creates the topic, and writes numbers until stdin ends and each partition has some
client.py read TOPIC CONFIG      reads all partitions to their ends
client.py config TOPIC CONFIG    describes the topic's config
"""

import itertools
import json
import logging
import select
import sys

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

PARTITIONS = 6
TIMEOUT_SECONDS = 50
# Nothing answers at the former address of a replaced container. By default the client waits there for up to 30 s.
COMMON = {"socket.connection.setup.timeout.ms": 5000}


class Refusals(logging.Handler):
    """The producer retries these errors, and shows them only in its debug log."""

    def __init__(self):
        super().__init__()
        self.lines = []

    def emit(self, record):
        if record.levelno > logging.DEBUG:
            print(record.getMessage(), file=sys.stderr)
        if "in-sync replicas" in record.getMessage():
            self.lines.append(record.getMessage())


def leaders(client, topic):
    metadata = client.list_topics(topic, TIMEOUT_SECONDS)
    brokers = {metadata.brokers.get(partition.leader) for partition in metadata.topics[topic].partitions.values()}
    return sorted(f"{broker.host}:{broker.port}" for broker in brokers if broker)


def write(topic, config):
    admin = AdminClient(config)
    # A consumer would get the second one created with 50 partitions, which slow down each restart. It may exist already.
    topics = [NewTopic(topic, PARTITIONS), NewTopic("__consumer_offsets", 3)]
    admin.create_topics(topics, request_timeout=TIMEOUT_SECONDS)[topic].result()
    refusals = Refusals()
    logger = logging.getLogger("producer")
    logger.setLevel(logging.DEBUG)
    logger.addHandler(refusals)
    settings = {"acks": "all", "enable.idempotence": True, "message.timeout.ms": TIMEOUT_SECONDS * 1000, "debug": "msg"}
    producer = Producer(config | settings, logger=logger)
    acknowledged, errors = [], []

    def delivered(error, message):
        if error:
            errors.append(str(error))
            return
        acknowledged.append(int(message.value()))
        if len(acknowledged) == PARTITIONS:
            print("writing", flush=True)

    for number in itertools.count():
        producer.produce(topic, str(number), partition=number % PARTITIONS, on_delivery=delivered)
        producer.poll(0)
        if errors or (number + 1 >= PARTITIONS and select.select([sys.stdin], [], [], 0.01)[0]):
            break
    producer.flush()
    return {"numbers": sorted(acknowledged), "errors": errors + refusals.lines, "leaders": leaders(producer, topic)}


def read(topic, config):
    settings = {"group.id": "none", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    consumer = Consumer(config | settings)
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
    numbers, ended = [], set()
    while len(ended) < PARTITIONS:
        message = consumer.poll(TIMEOUT_SECONDS)
        assert message is not None, f"only the partitions {ended} have ended"
        if not message.error():
            numbers.append(int(message.value()))
        else:
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            ended.add(message.partition())
    return {"numbers": sorted(numbers), "leaders": leaders(consumer, topic)}


def describe_config(topic, config):
    admin = AdminClient(config)
    [answer] = admin.describe_configs([ConfigResource("topic", topic)], request_timeout=TIMEOUT_SECONDS).values()
    return {name: entry.value for name, entry in answer.result().items()}


if __name__ == "__main__":
    action, topic, config = sys.argv[1:]
    actions = {"write": write, "read": read, "config": describe_config}
    print(json.dumps(actions[action](topic, COMMON | json.loads(config))))
