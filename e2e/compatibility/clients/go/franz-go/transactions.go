package main

import (
	"bytes"
	"context"
	"fmt"

	. "clients/checks"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func checkTransactions() {
	CheckTransactions("franz-go", transactionClient{})
	checkTransactionalOffsets("classic")
	checkTransactionalOffsets("consumer")
}

// A GroupTransactSession sends its offsets only when it commits, so the aborted transaction here
// contains none.
func checkTransactionalOffsets(protocol string) {
	RunCheck("transactions: "+protocol+" group: consumed offsets take effect on commit, not on abort",
		func(ctx context.Context) {
			source := createTestTopic(ctx, "source", 1, nil)
			sink := createTestTopic(ctx, "sink", 1, nil)
			group := UniqueName("franz-go", "group")
			send(ctx, numberedRecords(source, 0, 4))
			options := []kgo.Opt{kgo.SeedBrokers(Bootstrap), kgo.ConsumerGroup(group),
				kgo.ConsumeTopics(source), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
				kgo.TransactionalID(UniqueName("franz-go", "transaction"))}
			if protocol == "consumer" {
				options = append(options, kgo.ServerSideBalancer(),
					kgo.Balancers(kgo.StickyBalancer()))
			}
			// Each call starts a new member, which resumes from the committed offset.
			transformTwo := func(firstOffset int64, end kgo.TransactionEndTry) {
				session := Must(kgo.NewGroupTransactSession(options...))
				defer session.Close()
				ExpectNoError(session.Begin())
				for i := range int64(2) {
					fetches := session.PollRecords(ctx, 1)
					ExpectNoError(fetches.Err())
					record := fetches.Records()[0]
					Expect("consumed offset", firstOffset+i, record.Offset)
					output := &kgo.Record{Topic: sink, Value: bytes.ToUpper(record.Value)}
					ExpectNoError(session.ProduceSync(ctx, output).FirstErr())
				}
				Expect("the transaction committed", bool(end), Must(session.End(ctx, end)))
			}
			transformTwo(0, kgo.TryCommit)
			transformTwo(2, kgo.TryAbort)
			transformTwo(2, kgo.TryCommit)
			Eventually("offset 4 is committed", func() bool {
				return Must(admin.FetchOffsets(ctx, group))[source][0].At == 4
			})
			ExpectRecords(ctx, transactionClient{}, sink, 0, ReadCommitted,
				"0:V0", "1:V1", "6:V2", "7:V3")
		})
}

type transactionClient struct{}

func (transactionClient) CreateTopic(ctx context.Context, hint string, partitions int32) string {
	return createTestTopic(ctx, hint, partitions, nil)
}

func (transactionClient) Send(ctx context.Context, topic, value string) {
	send(ctx, []*kgo.Record{{Topic: topic, Value: []byte(value)}})
}

func (transactionClient) EndOffset(ctx context.Context, topic string, partition int32,
	isolation Isolation) int64 {
	list := admin.ListEndOffsets
	if isolation == ReadCommitted {
		list = admin.ListCommittedOffsets
	}
	listed := Must(list(ctx, topic))[topic][partition]
	ExpectNoError(listed.Err)
	return listed.Offset
}

func (transactionClient) NewProducer(ctx context.Context, id string) TransactionalProducer {
	client := newClient(kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	_, _, err := client.ProducerID(ctx)
	ExpectNoError(err)
	return transactionalProducer{client}
}

func (transactionClient) NewReader(topic string, partition int32,
	isolation Isolation) PartitionReader {
	level := kgo.ReadUncommitted()
	if isolation == ReadCommitted {
		level = kgo.ReadCommitted()
	}
	start := map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}
	return partitionReader{newClient(kgo.ConsumePartitions(start), kgo.FetchIsolationLevel(level))}
}

func (transactionClient) FencedErrors() (commit, write error) {
	return kerr.ProducerFenced, kerr.InvalidProducerEpoch
}

type transactionalProducer struct{ *kgo.Client }

func (p transactionalProducer) Begin() error { return p.BeginTransaction() }

func (p transactionalProducer) Write(ctx context.Context, topic string, partition int32,
	values ...string) error {
	var records []*kgo.Record
	for _, value := range values {
		records = append(records,
			&kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
	}
	return p.ProduceSync(ctx, records...).FirstErr()
}

func (p transactionalProducer) Commit(ctx context.Context) error {
	return p.EndTransaction(ctx, kgo.TryCommit)
}

func (p transactionalProducer) Abort(ctx context.Context) error {
	return p.EndTransaction(ctx, kgo.TryAbort)
}

type partitionReader struct{ *kgo.Client }

func (r partitionReader) Next(ctx context.Context) (string, bool) {
	for ctx.Err() == nil {
		fetches := r.PollRecords(ctx, 1)
		if records := fetches.Records(); len(records) > 0 {
			return fmt.Sprintf("%d:%s", records[0].Offset, records[0].Value), true
		}
		if ctx.Err() == nil {
			ExpectNoError(fetches.Err())
		}
	}
	return "", false
}
