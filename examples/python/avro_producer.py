"""Writes an order in Avro with Confluent's library, which registers its schema.

    pip install 'confluent-kafka[avro]'
    python3 avro_producer.py [BROKERS [REGISTRY]]

The topic `orders` must exist.
"""

import sys

from confluent_kafka import SerializingProducer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer

ORDER = '{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}'


def report(error, record):
    if error:
        sys.exit(f"the order was not delivered: {error.str()}")
    print(f"delivered at offset {record.offset()}")


def main(brokers="127.0.0.1:9092", registry="http://127.0.0.1:8081"):
    serializer = AvroSerializer(SchemaRegistryClient({"url": registry}), ORDER)
    producer = SerializingProducer({"bootstrap.servers": brokers, "value.serializer": serializer})
    producer.produce("orders", value={"id": 7}, on_delivery=report)
    producer.flush()


if __name__ == "__main__":
    main(*sys.argv[1:])
