package checks

// The transaction checks that franz-go and Sarama share.
//
// The coordinator responds to EndTxn before it writes the markers, so the checks wait for the
// effects of a commit or abort. Each marker takes one offset.

import (
	"context"
	"fmt"
	"time"
)

type Isolation string

const (
	ReadCommitted   Isolation = "read_committed"
	ReadUncommitted Isolation = "read_uncommitted"
	// How long a reader polls to show that it receives no records.
	idleDuration = 300 * time.Millisecond
)

// A TransactionClient adapts a client library to CheckTransactions.
type TransactionClient interface {
	CreateTopic(ctx context.Context, hint string, partitions int32) string
	// Send writes to partition 0, outside any transaction.
	Send(ctx context.Context, topic, value string)
	EndOffset(ctx context.Context, topic string, partition int32, isolation Isolation) int64
	// NewProducer returns after InitProducerId has succeeded.
	NewProducer(ctx context.Context, transactionalID string) TransactionalProducer
	NewReader(topic string, partition int32, isolation Isolation) PartitionReader
	// FencedErrors returns the errors of a fenced producer's Commit and Write.
	FencedErrors() (commit, write error)
}

type TransactionalProducer interface {
	Begin() error
	// Write waits for the acknowledgments.
	Write(ctx context.Context, topic string, partition int32, values ...string) error
	Commit(ctx context.Context) error
	Abort(ctx context.Context) error
	Close()
}

type PartitionReader interface {
	// Next returns the next record as "offset:value", or false if ctx ends first.
	Next(ctx context.Context) (string, bool)
	Close()
}

func expectNext(ctx context.Context, what string, reader PartitionReader, expected ...string) {
	ctx, cancel := context.WithTimeout(ctx, WaitTimeout)
	defer cancel()
	var received []string
	for range expected {
		if record, arrived := reader.Next(ctx); arrived {
			received = append(received, record)
		}
	}
	Expect(what, expected, received)
}

// ExpectRecords compares the first records of a partition with "offset:value" strings.
func ExpectRecords(ctx context.Context, client TransactionClient, topic string, partition int32,
	isolation Isolation, expected ...string) {
	reader := client.NewReader(topic, partition, isolation)
	defer reader.Close()
	expectNext(ctx, string(isolation)+" records", reader, expected...)
}

func waitForStableOffset(ctx context.Context, client TransactionClient, topic string,
	partition int32, offset int64) {
	Eventually(fmt.Sprint("the last stable offset is ", offset), func() bool {
		return client.EndOffset(ctx, topic, partition, ReadCommitted) == offset
	})
}

// CheckTransactions runs the checks that need no consumer group.
func CheckTransactions(name string, client TransactionClient) {
	checkVisibility(name, client)
	checkFencing(name, client)
}

func checkVisibility(name string, client TransactionClient) {
	newProducer := func(ctx context.Context) TransactionalProducer {
		return client.NewProducer(ctx, UniqueName(name, "transaction"))
	}
	RunCheck("transactions: a commit makes the records visible in all partitions and topics",
		func(ctx context.Context) {
			one, two := client.CreateTopic(ctx, "commit", 2), client.CreateTopic(ctx, "commit", 1)
			targets := []struct {
				topic     string
				partition int32
			}{{one, 0}, {one, 1}, {two, 0}}
			producer := newProducer(ctx)
			defer producer.Close()
			ExpectNoError(producer.Begin())
			for i, target := range targets {
				ExpectNoError(producer.Write(ctx, target.topic, target.partition,
					fmt.Sprint("a", i), fmt.Sprint("b", i)))
			}
			ExpectNoError(producer.Commit(ctx))
			for i, target := range targets {
				waitForStableOffset(ctx, client, target.topic, target.partition, 3)
				ExpectRecords(ctx, client, target.topic, target.partition, ReadCommitted,
					fmt.Sprint("0:a", i), fmt.Sprint("1:b", i))
			}
		})
	RunCheck("transactions: aborted records are visible only with read_uncommitted",
		func(ctx context.Context) {
			topic := client.CreateTopic(ctx, "abort", 1)
			producer := newProducer(ctx)
			defer producer.Close()
			ExpectNoError(producer.Begin())
			ExpectNoError(producer.Write(ctx, topic, 0, "a", "b"))
			ExpectNoError(producer.Abort(ctx))
			waitForStableOffset(ctx, client, topic, 0, 3)
			client.Send(ctx, topic, "plain")
			ExpectRecords(ctx, client, topic, 0, ReadCommitted, "3:plain")
			ExpectRecords(ctx, client, topic, 0, ReadUncommitted, "0:a", "1:b", "3:plain")
		})
	RunCheck("transactions: an open transaction holds back read_committed and its end offset",
		func(ctx context.Context) {
			topic := client.CreateTopic(ctx, "open", 1)
			client.Send(ctx, topic, "before")
			producer := newProducer(ctx)
			defer producer.Close()
			ExpectNoError(producer.Begin())
			ExpectNoError(producer.Write(ctx, topic, 0, "open"))
			client.Send(ctx, topic, "after")
			Expect("last stable offset", int64(1), client.EndOffset(ctx, topic, 0, ReadCommitted))
			Expect("high watermark", int64(3), client.EndOffset(ctx, topic, 0, ReadUncommitted))
			ExpectRecords(ctx, client, topic, 0, ReadUncommitted, "0:before", "1:open", "2:after")
			reader := client.NewReader(topic, 0, ReadCommitted)
			defer reader.Close()
			expectNext(ctx, "records before the commit", reader, "0:before")
			idleCtx, cancel := context.WithTimeout(ctx, idleDuration)
			defer cancel()
			record, _ := reader.Next(idleCtx)
			Expect("record above the last stable offset", "", record)
			ExpectNoError(producer.Commit(ctx))
			expectNext(ctx, "records after the commit", reader, "1:open", "2:after")
			waitForStableOffset(ctx, client, topic, 0, 4)
		})
	RunCheck("transactions: one producer commits and aborts several transactions in a row",
		func(ctx context.Context) {
			topic := client.CreateTopic(ctx, "sequence", 1)
			producer := newProducer(ctx)
			defer producer.Close()
			var expected []string
			for i, commits := range []bool{true, true, false, false, true, false, true} {
				a, b := fmt.Sprint("a", i), fmt.Sprint("b", i)
				ExpectNoError(producer.Begin())
				ExpectNoError(producer.Write(ctx, topic, 0, a, b))
				if commits {
					ExpectNoError(producer.Commit(ctx))
					expected = append(expected, fmt.Sprint(3*i, ":", a), fmt.Sprint(3*i+1, ":", b))
				} else {
					ExpectNoError(producer.Abort(ctx))
				}
			}
			ExpectRecords(ctx, client, topic, 0, ReadCommitted, expected...)
		})
	RunCheck("transactions: an abort does not hide the interleaved records of another producer",
		func(ctx context.Context) {
			topic := client.CreateTopic(ctx, "interleaved", 1)
			aborting, committing := newProducer(ctx), newProducer(ctx)
			defer aborting.Close()
			defer committing.Close()
			ExpectNoError(aborting.Begin())
			ExpectNoError(committing.Begin())
			for i := range 2 {
				ExpectNoError(aborting.Write(ctx, topic, 0, fmt.Sprint("aborted", i)))
				ExpectNoError(committing.Write(ctx, topic, 0, fmt.Sprint("committed", i)))
			}
			ExpectNoError(committing.Commit(ctx))
			ExpectNoError(aborting.Abort(ctx))
			ExpectRecords(ctx, client, topic, 0, ReadCommitted, "1:committed0", "3:committed1")
		})
}

func checkFencing(name string, client TransactionClient) {
	commitError, writeError := client.FencedErrors()
	for _, action := range []string{"commit", "write"} {
		RunCheck("transactions: a second producer with the same ID aborts the open transaction, "+
			"and the first can no longer "+action, func(ctx context.Context) {
			topic := client.CreateTopic(ctx, "fence", 1)
			transactionalID := UniqueName(name, "transaction")
			first := client.NewProducer(ctx, transactionalID)
			defer first.Close()
			ExpectNoError(first.Begin())
			ExpectNoError(first.Write(ctx, topic, 0, "first"))
			second := client.NewProducer(ctx, transactionalID)
			defer second.Close()
			waitForStableOffset(ctx, client, topic, 0, 2)
			if action == "commit" {
				ExpectErrorIs(commitError, first.Commit(ctx))
			} else {
				ExpectErrorIs(writeError, first.Write(ctx, topic, 0, "zombie"))
			}
			ExpectNoError(second.Begin())
			ExpectNoError(second.Write(ctx, topic, 0, "second"))
			ExpectNoError(second.Commit(ctx))
			ExpectRecords(ctx, client, topic, 0, ReadCommitted, "2:second")
		})
	}
}
