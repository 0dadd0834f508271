package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/IBM/sarama"
)

func saramaTransact(_ context.Context, bootstrap, name string) error {
	config := sarama.NewConfig()
	config.Producer.Transaction.ID = name
	// Sarama demands these for transactions.
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Net.MaxOpenRequests = 1
	config.Producer.Return.Successes = true
	config.Consumer.IsolationLevel = sarama.ReadCommitted

	begin := func(producer sarama.SyncProducer, value string) {
		must(producer.BeginTxn())
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: name + "-out", Value: sarama.StringEncoder(value)})
		must(err)
	}
	offset := func(offset int64) map[string][]*sarama.PartitionOffsetMetadata {
		return map[string][]*sarama.PartitionOffsetMetadata{name + "-in": {{Offset: offset, LeaderEpoch: -1}}}
	}

	producer, err := sarama.NewSyncProducer([]string{bootstrap}, config)
	must(err)
	begin(producer, "first")
	must(producer.AddOffsetsToTxn(offset(1), name))
	must(producer.CommitTxn())
	begin(producer, "aborted")
	must(producer.AddOffsetsToTxn(offset(2), name))
	must(producer.AbortTxn())

	begin(producer, "zombie")
	successor, err := sarama.NewSyncProducer([]string{bootstrap}, config)
	must(err)
	if err := producer.CommitTxn(); !errors.Is(err, sarama.ErrProducerFenced) && !errors.Is(err, sarama.ErrInvalidProducerEpoch) {
		return fmt.Errorf("not fenced: %v", err)
	}
	fmt.Println("fenced")
	begin(successor, "last")
	must(successor.CommitTxn())

	consumer, err := sarama.NewConsumer([]string{bootstrap}, config)
	must(err)
	partition, err := consumer.ConsumePartition(name+"-out", 0, sarama.OffsetOldest)
	must(err)
	for message := range partition.Messages() {
		fmt.Println(message.Offset, string(message.Value))
		if string(message.Value) == "last" {
			break
		}
	}
	return nil
}
