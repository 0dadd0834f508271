"""Reads records with Confluent's deserialisers, and writes them again with its serialisers.

Each line of stdin is a record in hexadecimal. The answer is the value as JSON, a tab, and the new record.
"""

import base64
import json
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.common.protobuf import _init_pool
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    json_format,
    message_factory,
)


def message_class(url, schema_id):
    # A client of its own, since a client remembers one format of each schema.
    serialized = SchemaRegistryClient({"url": url}).get_schema(schema_id, fmt="serialized").schema_str
    file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(serialized))
    file.name = "peer.proto"
    pool = descriptor_pool.DescriptorPool()
    _init_pool(pool)
    pool.Add(file)
    messages = pool.FindFileByName(file.name).message_types_by_name
    return message_factory.GetMessageClass(messages[file.message_type[0].name])


def main(url, topic=None):
    for number, line in enumerate(sys.stdin):
        record = bytes.fromhex(line)
        schema_id = int.from_bytes(record[1:5], "big")
        registry = SchemaRegistryClient({"url": url})
        schema = registry.get_schema(schema_id)
        context = SerializationContext(topic or f"peer{number}", MessageField.VALUE)
        # The first client would take the schema that it has read for one that is registered under this topic.
        target = SchemaRegistryClient({"url": url})
        if schema.schema_type == "PROTOBUF":
            kind = message_class(url, schema_id)
            value = ProtobufDeserializer(kind, {})(record, context)
            shown = json_format.MessageToDict(value, preserving_proto_field_name=True)
            written = ProtobufSerializer(kind, target, {})(value, context)
        elif schema.schema_type == "JSON":
            shown = JSONDeserializer(None, schema_registry_client=registry)(record, context)
            written = JSONSerializer(schema, target)(shown, context)
        else:
            shown = AvroDeserializer(registry)(record, context)
            written = AvroSerializer(target, schema)(shown, context)
        print(json.dumps(shown, default=str), written.hex(), sep="\t")


main(*sys.argv[1:])
