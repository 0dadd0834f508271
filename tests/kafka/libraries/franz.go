package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

var franzCodecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

func franzProduce(ctx context.Context, bootstrap, topic, codec string, lines [][]byte) error {
	client, err := franzClient(
		kgo.SeedBrokers(bootstrap),
		kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(franzCodecs[codec]),
	)
	if err != nil {
		return err
	}
	defer client.Close()
	var records []*kgo.Record
	for _, line := range lines {
		records = append(records, kgo.SliceRecord(line))
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

func franzConsume(ctx context.Context, bootstrap, topic, group string, count int, each func([]byte)) error {
	client, err := franzClient(
		kgo.SeedBrokers(bootstrap),
		kgo.ConsumeTopics(topic),
		kgo.ConsumerGroup(group),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(),
	)
	if err != nil {
		return err
	}
	defer client.Close()
	for count > 0 {
		fetches := client.PollRecords(ctx, count)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(record *kgo.Record) {
			each(record.Value)
			count--
		})
	}
	return client.CommitUncommittedOffsets(ctx)
}

func franzShare(ctx context.Context, bootstrap, topic, group string, count int, each func([]byte)) error {
	client, err := franzClient(kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(topic), kgo.ShareGroup(group))
	if err != nil {
		return err
	}
	defer client.Close()
	for count > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(record *kgo.Record) {
			each(record.Value)
			record.Ack(kgo.AckAccept)
			count--
		})
	}
	return client.FlushAcks(ctx)
}
