package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func franzTransact(ctx context.Context, bootstrap, name string) error {
	seed, id, output := kgo.SeedBrokers(bootstrap), kgo.TransactionalID(name), kgo.DefaultProduceTopic(name+"-out")
	begin := func(client *kgo.Client, value string) {
		must(client.BeginTransaction())
		must(client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
	}

	// A session sends the offsets of what it has polled when it commits. It sends none when it aborts.
	session, err := kgo.NewGroupTransactSession(seed, id, output, kgo.ConsumerGroup(name), kgo.ConsumeTopics(name+"-in"))
	must(err)
	defer session.Close()
	for _, value := range []string{"first", "aborted"} {
		must(session.PollRecords(ctx, 1).Err())
		must(session.Begin())
		must(session.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		_, err := session.End(ctx, value == "first")
		must(err)
	}

	begin(session.Client(), "zombie")
	successor, err := kgo.NewClient(seed, id, output)
	must(err)
	defer successor.Close()
	begin(successor, "last")
	if err := session.Client().EndTransaction(ctx, kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		return fmt.Errorf("not fenced: %v", err)
	}
	fmt.Println("fenced")
	must(successor.EndTransaction(ctx, kgo.TryCommit))

	reader, err := kgo.NewClient(seed, kgo.ConsumeTopics(name+"-out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must(err)
	defer reader.Close()
	for value := ""; value != "last"; {
		fetches := reader.PollFetches(ctx)
		must(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) {
			value = string(record.Value)
			fmt.Println(record.Offset, value)
		})
	}
	return nil
}
