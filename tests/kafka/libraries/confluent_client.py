"""Lines of stdin to a topic, or records of a topic to stdout, by confluent-kafka, which is librdkafka.

`send` and `follow` go on for as long as there are lines, or until they are ended, with nothing set but the addresses.
`transact` runs the transactions that tools-transactions.sh describes.
"""

import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, ShareConsumer, TopicPartition


def tell(error, message):
    line = message.value().decode()
    if error is None:
        print(line, flush=True)
    else:
        print("not sent:", line, error, file=sys.stderr, flush=True)


def send(bootstrap, topic):
    producer = Producer({"bootstrap.servers": bootstrap})
    for line in map(bytes.rstrip, sys.stdin.buffer):
        producer.produce(topic, line, on_delivery=tell)
        producer.poll(0)
    producer.flush()


def follow(bootstrap, topic, group):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group})
    consumer.subscribe([topic])
    while True:
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            print(message.error(), file=sys.stderr, flush=True)
        else:
            print(message.value().decode(), flush=True)


def consume(bootstrap, topic, group, count):
    consumer = Consumer(
        {"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"}
    )
    consumer.subscribe([topic])
    for _ in range(int(count)):
        print(consumer.poll().value().decode())
    consumer.close()


def share(bootstrap, topic, group, count):
    consumer = ShareConsumer({"bootstrap.servers": bootstrap, "group.id": group})
    consumer.subscribe([topic])
    left = int(count)
    while left > 0:
        for message in consumer.poll(1):
            print(message.value().decode())
            left -= 1
    consumer.commit_sync()
    consumer.close()


def transact(bootstrap, name):
    def start_producer():
        producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name})
        producer.init_transactions()
        return producer

    def begin(producer, value, consumed=None):
        producer.begin_transaction()
        producer.produce(f"{name}-out", value)
        producer.flush()
        if consumed is not None:
            offsets = [TopicPartition(consumed.topic(), 0, consumed.offset() + 1)]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())

    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": name,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "isolation.level": "read_committed",
        }
    )
    consumer.subscribe([f"{name}-in"])
    producer = start_producer()
    begin(producer, "first", consumer.poll())
    producer.commit_transaction()
    begin(producer, "aborted", consumer.poll())
    producer.abort_transaction()
    begin(producer, "zombie")
    successor = start_producer()
    try:
        producer.commit_transaction()
    except KafkaException as error:
        print("fenced" if error.args[0].code() == KafkaError._FENCED else error)
    begin(successor, "last")
    successor.commit_transaction()

    consumer.assign([TopicPartition(f"{name}-out", 0, 0)])
    value = None
    while value != "last":
        message = consumer.poll()
        value = message.value().decode()
        print(message.offset(), value)
    consumer.close()


commands = {"send": send, "follow": follow, "consume": consume, "share": share, "transact": transact}
commands[sys.argv[1]](*sys.argv[2:])
