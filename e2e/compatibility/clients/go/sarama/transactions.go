package main

import (
	"context"
	"fmt"
	"strings"

	. "clients/checks"

	"github.com/IBM/sarama"
)

func checkTransactions() {
	CheckTransactions("sarama", transactionClient{})
	// Sarama sends a transaction's offsets only when it commits, so the broker receives none for
	// the aborted transaction.
	RunCheck("transactions: classic group: consumed offsets take effect on commit, not on abort",
		func(ctx context.Context) {
			source, sink := createTestTopic("source", 1, nil), createTestTopic("sink", 1, nil)
			group := UniqueName("sarama", "group")
			send(numberedRecords(source, 0, 4))
			producer := newTransactionalProducer(UniqueName("sarama", "transaction"))
			defer producer.Close()
			// Each call starts a new member, which resumes from the committed offset.
			transformTwo := func(firstOffset int64, end func(context.Context) error) {
				m := join(ctx, group, source, withIsolation(ReadCommitted))
				defer m.leave()
				Eventually("two records are consumed",
					func() bool { _, received := m.counts(); return received >= 2 })
				m.Lock()
				messages, session := m.received[:2], m.session
				m.Unlock()
				Expect("first consumed offset", firstOffset, messages[0].Offset)
				metadata := sarama.NewConsumerGroupMetadataFromSession(session, group, nil)
				ExpectNoError(producer.Begin())
				for _, message := range messages {
					ExpectNoError(producer.Write(ctx, sink, 0, strings.ToUpper(string(message.Value))))
					ExpectNoError(producer.AddMessageToTxnWithGroupMetadata(message, metadata, nil))
				}
				ExpectNoError(end(ctx))
			}
			transformTwo(0, producer.Commit)
			Eventually("offset 2 is committed",
				func() bool { return committed(group, source, 0) == "2 " })
			transformTwo(2, producer.Abort)
			transformTwo(2, producer.Commit)
			Eventually("offset 4 is committed",
				func() bool { return committed(group, source, 0) == "4 " })
			ExpectRecords(ctx, transactionClient{}, sink, 0, ReadCommitted,
				"0:V0", "1:V1", "6:V2", "7:V3")
		})
}

var isolationLevels = map[Isolation]sarama.IsolationLevel{
	ReadCommitted:   sarama.ReadCommitted,
	ReadUncommitted: sarama.ReadUncommitted,
}

func withIsolation(isolation Isolation) func(*sarama.Config) {
	return func(config *sarama.Config) {
		config.Consumer.IsolationLevel = isolationLevels[isolation]
	}
}

type transactionClient struct{}

func (transactionClient) CreateTopic(_ context.Context, hint string, partitions int32) string {
	return createTestTopic(hint, partitions, nil)
}

func (transactionClient) Send(_ context.Context, topic, value string) {
	send([]*sarama.ProducerMessage{{Topic: topic, Value: sarama.StringEncoder(value)}})
}

func (transactionClient) EndOffset(_ context.Context, topic string, partition int32,
	isolation Isolation) int64 {
	request := map[string]map[int32]int64{topic: {partition: sarama.OffsetNewest}}
	options := &sarama.ListOffsetsOptions{IsolationLevel: isolationLevels[isolation]}
	return Must(admin.ListOffsets(request, options))[topic][partition].Offset
}

func (transactionClient) NewProducer(_ context.Context, id string) TransactionalProducer {
	return newTransactionalProducer(id)
}

func (transactionClient) NewReader(topic string, partition int32,
	isolation Isolation) PartitionReader {
	consumer := Must(sarama.NewConsumer([]string{Bootstrap}, newConfig(withIsolation(isolation))))
	return partitionReader{consumer,
		Must(consumer.ConsumePartition(topic, partition, sarama.OffsetOldest))}
}

func (transactionClient) FencedErrors() (commit, write error) {
	return sarama.ErrProducerFenced, sarama.ErrInvalidProducerEpoch
}

type transactionalProducer struct{ sarama.SyncProducer }

func newTransactionalProducer(id string) transactionalProducer {
	config := newConfig()
	config.Producer.Transaction.ID = id
	config.Producer.Idempotent, config.Net.MaxOpenRequests = true, 1
	return transactionalProducer{Must(sarama.NewSyncProducer([]string{Bootstrap}, config))}
}

func (p transactionalProducer) Begin() error                 { return p.BeginTxn() }
func (p transactionalProducer) Commit(context.Context) error { return p.CommitTxn() }
func (p transactionalProducer) Abort(context.Context) error  { return p.AbortTxn() }
func (p transactionalProducer) Close()                       { p.SyncProducer.Close() }

func (p transactionalProducer) Write(_ context.Context, topic string, partition int32,
	values ...string) error {
	for _, value := range values {
		_, _, err := p.SendMessage(&sarama.ProducerMessage{Topic: topic, Partition: partition,
			Value: sarama.StringEncoder(value)})
		if err != nil {
			return err
		}
	}
	return nil
}

type partitionReader struct {
	consumer  sarama.Consumer
	partition sarama.PartitionConsumer
}

func (r partitionReader) Next(ctx context.Context) (string, bool) {
	select {
	case message := <-r.partition.Messages():
		return fmt.Sprintf("%d:%s", message.Offset, message.Value), true
	case err := <-r.partition.Errors():
		panic(err)
	case <-ctx.Done():
		return "", false
	}
}

func (r partitionReader) Close() {
	r.partition.Close()
	r.consumer.Close()
}
