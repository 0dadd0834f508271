package main

import (
	"context"

	"github.com/segmentio/kafka-go"
)

var segmentCodecs = map[string]kafka.Compression{
	"gzip":   kafka.Gzip,
	"snappy": kafka.Snappy,
	"lz4":    kafka.Lz4,
	"zstd":   kafka.Zstd,
}

func segmentProduce(ctx context.Context, bootstrap, topic, codec string, lines [][]byte) error {
	transport, _ := segmentSecurity()
	writer := &kafka.Writer{
		Transport:    transport,
		Addr:         kafka.TCP(bootstrap),
		Topic:        topic,
		Compression:  segmentCodecs[codec],
		RequiredAcks: kafka.RequireAll,
	}
	var messages []kafka.Message
	for _, line := range lines {
		messages = append(messages, kafka.Message{Value: line})
	}
	if err := writer.WriteMessages(ctx, messages...); err != nil {
		return err
	}
	return writer.Close()
}

func segmentConsume(ctx context.Context, bootstrap, topic, group string, count int, each func([]byte)) error {
	_, dialer := segmentSecurity()
	reader := kafka.NewReader(kafka.ReaderConfig{
		Dialer:      dialer,
		Brokers:     []string{bootstrap},
		Topic:       topic,
		GroupID:     group,
		StartOffset: kafka.FirstOffset,
	})
	for count > 0 {
		message, err := reader.FetchMessage(ctx)
		if err != nil {
			return err
		}
		// It delivers the markers of transactions too, from any broker.
		if len(message.Key) == 4 && message.Key[0] == 0 {
			continue
		}
		each(message.Value)
		if count--; count == 0 {
			if err := reader.CommitMessages(ctx, message); err != nil {
				return err
			}
		}
	}
	return reader.Close()
}
