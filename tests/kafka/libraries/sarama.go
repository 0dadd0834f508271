package main

import (
	"context"

	"github.com/IBM/sarama"
)

var saramaCodecs = map[string]sarama.CompressionCodec{
	"none":   sarama.CompressionNone,
	"gzip":   sarama.CompressionGZIP,
	"snappy": sarama.CompressionSnappy,
	"lz4":    sarama.CompressionLZ4,
	"zstd":   sarama.CompressionZSTD,
}

func saramaProduce(_ context.Context, bootstrap, topic, codec string, lines [][]byte) error {
	config := saramaConfig()
	config.Producer.Return.Successes = true
	config.Producer.Compression = saramaCodecs[codec]
	producer, err := sarama.NewSyncProducer([]string{bootstrap}, config)
	if err != nil {
		return err
	}
	var messages []*sarama.ProducerMessage
	for _, line := range lines {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Value: sarama.ByteEncoder(line)})
	}
	if err := producer.SendMessages(messages); err != nil {
		return err
	}
	return producer.Close()
}

// A member that leaves when it has seen enough.
type saramaMember struct {
	count  int
	each   func([]byte)
	finish context.CancelFunc
}

func (*saramaMember) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*saramaMember) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (member *saramaMember) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		member.each(message.Value)
		session.MarkMessage(message, "")
		member.count--
		if member.count == 0 {
			session.Commit()
			member.finish()
			return nil
		}
	}
	return nil
}

func saramaConsume(ctx context.Context, bootstrap, topic, group string, count int, each func([]byte)) error {
	config := saramaConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	consumers, err := sarama.NewConsumerGroup([]string{bootstrap}, group, config)
	if err != nil {
		return err
	}
	working, finish := context.WithCancel(ctx)
	defer finish()
	member := &saramaMember{count, each, finish}
	for working.Err() == nil {
		if err := consumers.Consume(working, []string{topic}, member); err != nil {
			return err
		}
	}
	if err := consumers.Close(); err != nil {
		return err
	}
	return ctx.Err()
}
