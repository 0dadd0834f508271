"""Lines of stdin to a topic, or records of a topic to stdout, by kafka-python as its users have it.

`send` and `follow` go on for as long as there are lines, or until they are ended, with nothing set but the addresses.
`transact` runs the transactions that tools-transactions.sh describes.
"""

import sys

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.errors import InvalidProducerEpochError, ProducerFencedError
from security import security


def produce(bootstrap, topic, codec):
    producer = KafkaProducer(
        bootstrap_servers=bootstrap,
        compression_type=None if codec == "none" else codec,
        **security(),
    )
    sent = [producer.send(topic, line.rstrip(b"\n")) for line in sys.stdin.buffer]
    for future in sent:
        future.get(timeout=60)
    producer.close()


def consume(bootstrap, topic, group, count):
    consumer = KafkaConsumer(
        topic,
        bootstrap_servers=bootstrap,
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        **security(),
    )
    for _, message in zip(range(int(count)), consumer):
        sys.stdout.buffer.write(message.value + b"\n")
    consumer.commit()
    consumer.close()


def send(bootstrap, topic):
    def tell(line):
        return lambda _: print(line.decode(), flush=True)

    def tell_failure(line):
        return lambda error: print("not sent:", line.decode(), error, file=sys.stderr, flush=True)

    producer = KafkaProducer(bootstrap_servers=bootstrap.split(","))
    for line in map(bytes.rstrip, sys.stdin.buffer):
        producer.send(topic, line).add_callback(tell(line)).add_errback(tell_failure(line))
    producer.close()


def follow(bootstrap, topic, group):
    for message in KafkaConsumer(topic, bootstrap_servers=bootstrap.split(","), group_id=group):
        print(message.value.decode(), flush=True)


def transact(bootstrap, name):
    def start_producer():
        producer = KafkaProducer(bootstrap_servers=bootstrap, transactional_id=name)
        producer.init_transactions()
        return producer

    def begin(producer, value, offset=None):
        producer.begin_transaction()
        producer.send(f"{name}-out", value).get()
        if offset is not None:
            offsets = {TopicPartition(f"{name}-in", 0): OffsetAndMetadata(offset, "", -1)}
            producer.send_offsets_to_transaction(offsets, name)

    producer = start_producer()
    begin(producer, b"first", 1)
    producer.commit_transaction()
    begin(producer, b"aborted", 2)
    producer.abort_transaction()
    begin(producer, b"zombie")
    successor = start_producer()
    try:
        producer.commit_transaction()
    except (InvalidProducerEpochError, ProducerFencedError):
        print("fenced")
    begin(successor, b"last")
    successor.commit_transaction()

    for message in KafkaConsumer(
        f"{name}-out",
        bootstrap_servers=bootstrap,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    ):
        print(message.offset, message.value.decode())
        if message.value == b"last":
            break


commands = {
    "produce": produce,
    "consume": consume,
    "send": send,
    "follow": follow,
    "transact": transact,
}
commands[sys.argv[1]](*sys.argv[2:])
