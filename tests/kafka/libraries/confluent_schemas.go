package main

import (
	"context"
	"errors"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
)

// confluentCodec uses Confluent's serialisers, which derive a schema from the value and register it.
type confluentCodec struct {
	format, topic string
	writer        serde.Serializer
	reader        serde.Deserializer
}

func newConfluentCodec(format, url, topic string) (codec, error) {
	client, err := schemaregistry.NewClient(schemaregistry.NewConfig(url))
	if err != nil {
		return nil, err
	}
	c := confluentCodec{format: format, topic: topic}
	var writerErr, readerErr error
	switch format {
	case "avro":
		c.writer, writerErr = avrov2.NewSerializer(client, serde.ValueSerde, avrov2.NewSerializerConfig())
		c.reader, readerErr = avrov2.NewDeserializer(client, serde.ValueSerde, avrov2.NewDeserializerConfig())
	case "json":
		c.writer, writerErr = jsonschema.NewSerializer(client, serde.ValueSerde, jsonschema.NewSerializerConfig())
		c.reader, readerErr = jsonschema.NewDeserializer(client, serde.ValueSerde, jsonschema.NewDeserializerConfig())
	default:
		c.writer, writerErr = protobuf.NewSerializer(client, serde.ValueSerde, protobuf.NewSerializerConfig())
		c.reader, readerErr = protobuf.NewDeserializer(client, serde.ValueSerde, protobuf.NewDeserializerConfig())
	}
	return c, errors.Join(writerErr, readerErr)
}

func (c confluentCodec) encode(order *Order) ([]byte, error) {
	if c.format != "protobuf" {
		return c.writer.Serialize(c.topic, order)
	}
	message, err := toMessage(order)
	if err != nil {
		return nil, err
	}
	return c.writer.Serialize(c.topic, message)
}

func (c confluentCodec) decode(value []byte) (*Order, error) {
	if c.format != "protobuf" {
		order := new(Order)
		return order, c.reader.DeserializeInto(c.topic, value, order)
	}
	message, err := newMessage(orderProto)
	if err != nil {
		return nil, err
	}
	err = c.reader.DeserializeInto(c.topic, value, message)
	return fromMessage(message), err
}

// confluentConsume reads values as they are, by the consumer that comes with the serialisers.
func confluentConsume(_ context.Context, bootstrap, topic, group string, count int, each func([]byte)) error {
	config := kafka.ConfigMap{"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"}
	consumer, err := kafka.NewConsumer(&config)
	if err != nil {
		return err
	}
	if err := consumer.Subscribe(topic, nil); err != nil {
		return err
	}
	for ; count > 0; count-- {
		message, err := consumer.ReadMessage(time.Minute)
		if err != nil {
			return err
		}
		each(message.Value)
	}
	return consumer.Close()
}
