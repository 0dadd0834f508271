package main

import (
	"context"
	"encoding/json"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
)

var franzSchemas = map[string]sr.Schema{
	"avro": {Type: sr.TypeAvro, Schema: `{"type": "record", "name": "Order", "doc": "From franz-go", "fields": [
		{"name": "id", "type": "long"},
		{"name": "note", "type": ["null", "string"], "default": null}]}`},
	"json": {Type: sr.TypeJSON, Schema: `{"title": "Order", "description": "From franz-go", "type": "object",
		"properties": {"id": {"type": "integer"}, "note": {"type": "string"}}, "required": ["id"]}`},
	"protobuf": {Type: sr.TypeProtobuf, Schema: orderProto + ` option go_package = "from/franz";`},
}

// franzCodec uses franz-go's sr, which talks to the registry and frames values but leaves their encoding to its user.
type franzCodec struct {
	client  *sr.Client
	header  sr.ConfluentHeader
	subject string
	schema  sr.Schema
}

func newFranzCodec(format, url, topic string) (codec, error) {
	client, err := sr.NewClient(sr.URLs(url))
	return &franzCodec{client: client, subject: topic + "-value", schema: franzSchemas[format]}, err
}

func (c *franzCodec) encode(order *Order) ([]byte, error) {
	registered, err := c.client.CreateSchema(context.Background(), c.subject, c.schema)
	if err != nil {
		return nil, err
	}
	var serde sr.Serde
	switch registered.Type {
	case sr.TypeAvro:
		serde.Register(registered.ID, order, sr.EncodeFn(func(value any) ([]byte, error) {
			return avro.Marshal(avro.MustParse(registered.Schema.Schema), value)
		}))
	case sr.TypeJSON:
		serde.Register(registered.ID, order, sr.EncodeFn(json.Marshal))
	case sr.TypeProtobuf:
		serde.Register(registered.ID, order, sr.Index(0), sr.EncodeFn(func(value any) ([]byte, error) {
			message, err := toMessage(value.(*Order))
			if err != nil {
				return nil, err
			}
			return proto.Marshal(message)
		}))
	}
	return serde.Encode(order)
}

// decode goes by the type and the text that the registry returns for the value's schema id.
func (c *franzCodec) decode(value []byte) (*Order, error) {
	id, payload, err := c.header.DecodeID(value)
	if err != nil {
		return nil, err
	}
	schema, err := c.client.SchemaByID(context.Background(), id)
	if err != nil {
		return nil, err
	}
	order := new(Order)
	switch schema.Type {
	case sr.TypeAvro:
		return order, avro.Unmarshal(avro.MustParse(schema.Schema), payload, order)
	case sr.TypeJSON:
		return order, json.Unmarshal(payload, order)
	}
	if _, payload, err = c.header.DecodeIndex(payload, 1); err != nil {
		return nil, err
	}
	message, err := newMessage(schema.Schema)
	if err != nil {
		return nil, err
	}
	err = proto.Unmarshal(payload, message)
	return fromMessage(message), err
}
