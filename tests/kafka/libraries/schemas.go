package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"strconv"

	"github.com/jhump/protoreflect/desc/protoparse"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// Order is the record that all clients of the schema registry exchange.
type Order struct {
	ID   int64   `avro:"id" json:"id"`
	Note *string `avro:"note" json:"note,omitempty"`
}

const orderProto = `syntax = "proto3"; message Order { int64 id = 1; string note = 2; }`

// A codec is a registry client for the values of one topic in one format.
type codec interface {
	encode(order *Order) ([]byte, error)
	decode(value []byte) (*Order, error)
}

var codecs = map[string]func(format, url, topic string) (codec, error){
	"confluent-kafka-go": newConfluentCodec,
	"franz-go":           newFranzCodec,
}

func runSchemas(ctx context.Context, args []string) error {
	library, action, format, bootstrap, url, topic := args[0], args[1], args[2], args[3], args[4], args[5]
	count, err := strconv.Atoi(args[6])
	if err != nil {
		return err
	}
	codec, err := codecs[library](format, url, topic)
	if err != nil {
		return err
	}
	if action == "read" {
		return eachValue(ctx, bootstrap, topic, count, func(value []byte) error {
			order, err := codec.decode(value)
			if err != nil {
				return err
			}
			return json.NewEncoder(os.Stdout).Encode(order)
		})
	}
	values := make([][]byte, count)
	for i := range values {
		note := fmt.Sprintf("%d Fässer", i+1)
		if values[i], err = codec.encode(&Order{ID: int64(i + 1), Note: &note}); err != nil {
			return err
		}
	}
	return franzProduce(ctx, bootstrap, topic, "none", values)
}

func runHex(ctx context.Context, args []string) error {
	action, bootstrap, topic := args[0], args[1], args[2]
	if action == "read" {
		count, err := strconv.Atoi(args[3])
		if err != nil {
			return err
		}
		return eachValue(ctx, bootstrap, topic, count, func(value []byte) error {
			_, err := fmt.Printf("%x\n", value)
			return err
		})
	}
	var values [][]byte
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		value, err := hex.DecodeString(lines.Text())
		if err != nil {
			return err
		}
		values = append(values, value)
	}
	return franzProduce(ctx, bootstrap, topic, "none", values)
}

// eachValue reads the first count records of a topic, without a group.
func eachValue(ctx context.Context, bootstrap, topic string, count int, each func([]byte) error) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer client.Close()
	for count > 0 {
		fetches := client.PollRecords(ctx, count)
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, record := range fetches.Records() {
			if err := each(record.Value); err != nil {
				return err
			}
			count--
		}
	}
	return nil
}

// newMessage compiles a Protobuf schema and returns an empty Order of it, so no generated code is needed.
func newMessage(schema string) (*dynamicpb.Message, error) {
	parser := protoparse.Parser{Accessor: protoparse.FileContentsFromMap(map[string]string{"order.proto": schema})}
	files, err := parser.ParseFiles("order.proto")
	if err != nil {
		return nil, err
	}
	return dynamicpb.NewMessage(files[0].UnwrapFile().Messages().ByName("Order")), nil
}

func toMessage(order *Order) (*dynamicpb.Message, error) {
	message, err := newMessage(orderProto)
	if err != nil {
		return nil, err
	}
	fields := message.Descriptor().Fields()
	message.Set(fields.ByName("id"), protoreflect.ValueOfInt64(order.ID))
	message.Set(fields.ByName("note"), protoreflect.ValueOfString(*order.Note))
	return message, nil
}

func fromMessage(message *dynamicpb.Message) *Order {
	fields := message.Descriptor().Fields()
	note := message.Get(fields.ByName("note")).String()
	return &Order{ID: message.Get(fields.ByName("id")).Int(), Note: &note}
}
