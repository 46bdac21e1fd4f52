// Checks the behavior that Sarama expects of a Kafka broker.
//
// Usage: sarama BOOTSTRAP
package main

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"time"

	. "clients/checks"

	"github.com/IBM/sarama"
)

var (
	admin      sarama.ClusterAdmin
	baseClient sarama.Client
	codecs     = map[string]sarama.CompressionCodec{"none": sarama.CompressionNone,
		"gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy,
		"lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD}
	// Disables retention for topics with old record timestamps. Otherwise Kafka would delete those
	// records at an unpredictable time.
	noRetention = map[string]string{"retention.ms": "-1"}
)

func newConfig(overrides ...func(*sarama.Config)) *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.ClientID = "sarama"
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.MaxMessageBytes = 2_000_000
	config.Consumer.MaxWaitTime = 200 * time.Millisecond
	config.Consumer.Return.Errors = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	config.Metadata.RefreshFrequency = 2 * time.Second
	for _, override := range overrides {
		override(config)
	}
	return config
}

func createTestTopic(hint string, partitions int32, config map[string]string) string {
	created := UniqueName("sarama", hint)
	entries := map[string]*string{}
	for key, value := range config {
		entries[key] = &value
	}
	ExpectNoError(admin.CreateTopic(created, &sarama.TopicDetail{NumPartitions: partitions,
		ReplicationFactor: 1, ConfigEntries: entries}, false))
	// Kafka's controller responds before the broker has become the partition leader.
	Eventually("every partition has a leader", func() bool {
		if baseClient.RefreshMetadata(created) != nil {
			return false
		}
		for p := range partitions {
			if _, err := baseClient.GetOffset(created, p, sarama.OffsetNewest); err != nil {
				return false
			}
		}
		return true
	})
	return created
}

func trySend(messages []*sarama.ProducerMessage, overrides ...func(*sarama.Config)) error {
	producer := Must(sarama.NewSyncProducer([]string{Bootstrap}, newConfig(overrides...)))
	defer producer.Close()
	err := producer.SendMessages(messages)
	if writeErrors, ok := err.(sarama.ProducerErrors); ok {
		return writeErrors[0].Err
	}
	return err
}

func send(messages []*sarama.ProducerMessage, overrides ...func(*sarama.Config)) {
	ExpectNoError(trySend(messages, overrides...))
}

func numberedRecords(topicName string, partition int32,
	count int) (messages []*sarama.ProducerMessage) {
	for i := range count {
		messages = append(messages, &sarama.ProducerMessage{Topic: topicName, Partition: partition,
			Key: sarama.StringEncoder("k" + strconv.Itoa(i)), Value: sarama.StringEncoder("v" + strconv.Itoa(i))})
	}
	return
}

func read(ctx context.Context, topicName string, partition int32, offset int64, count int,
	overrides ...func(*sarama.Config)) (received []*sarama.ConsumerMessage) {
	consumer := Must(sarama.NewConsumer([]string{Bootstrap}, newConfig(overrides...)))
	defer consumer.Close()
	reader := Must(consumer.ConsumePartition(topicName, partition, offset))
	defer reader.Close()
	waitCtx, cancel := context.WithTimeout(ctx, WaitTimeout)
	defer cancel()
	for len(received) < count {
		select {
		case message := <-reader.Messages():
			received = append(received, message)
		case err := <-reader.Errors():
			panic(err)
		case <-waitCtx.Done():
			panic(fmt.Sprintf("received only %d of %d records within %s", len(received), count,
				WaitTimeout))
		}
	}
	return
}

func main() {
	StartSuite("Sarama", "github.com/IBM/sarama")
	baseClient = Must(sarama.NewClient([]string{Bootstrap}, newConfig()))
	admin = Must(sarama.NewClusterAdminFromClient(baseClient))
	checkProduce()
	checkFetch()
	checkAdmin()
	checkGroups()
	checkTransactions()
	checkLessCommonAPIs()
}

func checkProduce() {
	for _, compression := range Compressions {
		codec := func(config *sarama.Config) { config.Producer.Compression = codecs[compression] }
		RunCheck(compression+": keys, values, headers, timestamps and order are preserved",
			func(ctx context.Context) {
				topicName := createTestTopic(compression, 1, noRetention)
				sent := []*sarama.ProducerMessage{}
				for i := range 200 {
					message := &sarama.ProducerMessage{Topic: topicName,
						Timestamp: time.UnixMilli(1_600_000_000_000 + int64(i*37%101)), Value: sarama.ByteEncoder(append(RandomBytes(i*10+1),
							make([]byte, i*10)...))}
					if i%5 != 1 {
						message.Key = sarama.StringEncoder("key" + strconv.Itoa(i))
					}
					if i%5 == 2 {
						message.Value = nil
					}
					for h := range i % 4 {
						// The headers include duplicate keys and are not in alphabetical order.
						message.Headers = append(message.Headers,
							sarama.RecordHeader{Key: []byte([]string{"z", "a"}[h%2]),
								Value: []byte(fmt.Sprint("h", i, h))})
					}
					sent = append(sent, message)
				}
				send(sent, codec)
				for i, consumed := range read(ctx, topicName, 0, 0, 200) {
					produced := sent[i]
					Expect("offset", int64(i), consumed.Offset)
					Expect("reported offset", int64(i), produced.Offset)
					for what, pair := range map[string][2]any{"key": {produced.Key, consumed.Key},
						"value": {produced.Value, consumed.Value}} {
						var expected []byte
						if encoder, ok := pair[0].(sarama.Encoder); ok && encoder != nil {
							expected = Must(encoder.Encode())
						}
						Expect(what, string(expected), string(pair[1].([]byte)))
						Expect(what+" is null", expected == nil, pair[1].([]byte) == nil)
					}
					Expect("headers", len(produced.Headers), len(consumed.Headers))
					for h, header := range consumed.Headers {
						Expect("header", produced.Headers[h], *header)
					}
					Expect("timestamp", produced.Timestamp.UnixMilli(), consumed.Timestamp.UnixMilli())
				}
			})
		RunCheck(compression+": a 1 MB record is consumed unchanged", func(ctx context.Context) {
			topicName := createTestTopic(compression, 1, nil)
			value := RandomBytes(1_000_000)
			send([]*sarama.ProducerMessage{{Topic: topicName, Value: sarama.ByteEncoder(value)}},
				codec)
			Expect("the value is unchanged", true,
				bytes.Equal(value, read(ctx, topicName, 0, 0, 1)[0].Value))
		})
	}
	for label, override := range Sorted(map[string]func(*sarama.Config){
		"acks=1":   func(config *sarama.Config) { config.Producer.RequiredAcks = sarama.WaitForLocal },
		"acks=all": func(config *sarama.Config) {},
		"idempotent": func(config *sarama.Config) {
			config.Producer.Idempotent, config.Net.MaxOpenRequests = true, 1
		},
	}) {
		RunCheck(label+": reported offsets are consecutive and records keep their order",
			func(ctx context.Context) {
				topicName := createTestTopic("acks", 1, nil)
				messages := numberedRecords(topicName, 0, 1_000)
				send(messages, override, func(config *sarama.Config) {
					config.Producer.Flush.MaxMessages = 20
				})
				for i, message := range messages {
					Expect("reported offset", int64(i), message.Offset)
				}
				for i, message := range read(ctx, topicName, 0, 0, 1_000) {
					Expect("value", "v"+strconv.Itoa(i), string(message.Value))
				}
			})
	}
	RunCheck("acks=0: records are stored in order", func(ctx context.Context) {
		topicName := createTestTopic("acks", 1, nil)
		send(numberedRecords(topicName, 0, 100), func(config *sarama.Config) {
			config.Producer.RequiredAcks = sarama.NoResponse
		})
		for i, message := range read(ctx, topicName, 0, 0, 100) {
			Expect("value", "v"+strconv.Itoa(i), string(message.Value))
		}
	})
	for label, version := range Sorted(map[string]sarama.KafkaVersion{
		"2.1": sarama.V2_1_0_0,
		"2.8": sarama.V2_8_0_0, "3.6": sarama.V3_6_0_0}) {
		RunCheck("with the protocol versions of Kafka "+label+": records are consumed unchanged",
			func(ctx context.Context) {
				topicName := createTestTopic("version", 1, nil)
				old := func(config *sarama.Config) { config.Version = version }
				send(numberedRecords(topicName, 0, 100), old)
				for i, message := range read(ctx, topicName, 0, 0, 100, old) {
					Expect("value", "v"+strconv.Itoa(i), string(message.Value))
				}
			})
	}
	RunCheck("each key maps to one partition, and the keys cover all partitions",
		func(ctx context.Context) {
			topicName := createTestTopic("keys", 4, nil)
			messages, partitionByKey, used := []*sarama.ProducerMessage{}, map[int]int32{}, map[int32]bool{}
			for i := range 400 {
				messages = append(messages, &sarama.ProducerMessage{Topic: topicName,
					Key: sarama.StringEncoder(strconv.Itoa(i % 40)), Value: sarama.StringEncoder("v")})
			}
			send(messages, func(config *sarama.Config) {
				config.Producer.Partitioner = sarama.NewHashPartitioner
			})
			for i, message := range messages {
				if keyPartition, known := partitionByKey[i%40]; known {
					Expect("partition of the key", keyPartition, message.Partition)
				}
				partitionByKey[i%40], used[message.Partition] = message.Partition, true
			}
			Expect("partitions", 4, len(used))
		})
	RunCheck("a record larger than max.message.bytes fails with MESSAGE_TOO_LARGE",
		func(ctx context.Context) {
			topicName := createTestTopic("large", 1, nil)
			ExpectErrorIs(sarama.ErrMessageSizeTooLarge,
				trySend([]*sarama.ProducerMessage{{Topic: topicName,
					Value: sarama.ByteEncoder(RandomBytes(1_100_000))}}))
			small := numberedRecords(topicName, 0, 1)
			send(small)
			Expect("offset of the next record", int64(0), small[0].Offset)
		})
	RunCheck("LogAppendTime replaces the record timestamp with the broker time",
		func(ctx context.Context) {
			topicName := createTestTopic("append-time", 1,
				map[string]string{"message.timestamp.type": "LogAppendTime"})
			before := time.Now().Truncate(time.Millisecond)
			for _, compression := range Compressions {
				send([]*sarama.ProducerMessage{{Topic: topicName, Value: sarama.StringEncoder("v"),
					Timestamp: time.UnixMilli(1_000)}}, func(config *sarama.Config) {
					config.Producer.Compression = codecs[compression]
				})
			}
			for _, message := range read(ctx, topicName, 0, 0, len(Compressions)) {
				Expect("the timestamp is the current time", true, !message.Timestamp.Before(before) &&
					!message.Timestamp.After(time.Now()))
			}
		})
	RunCheck("by default, a timestamp two hours ahead fails with INVALID_TIMESTAMP",
		func(ctx context.Context) {
			topicName := createTestTopic("ahead", 1, nil)
			ExpectErrorIs(sarama.ErrInvalidTimestamp,
				trySend([]*sarama.ProducerMessage{{Topic: topicName, Value: sarama.StringEncoder("v"),
					Timestamp: time.Now().Add(2 * time.Hour)}}))
		})
	RunCheck("a keyless record in a compacted topic fails with INVALID_RECORD",
		func(ctx context.Context) {
			topicName := createTestTopic("compact", 1, map[string]string{"cleanup.policy": "compact"})
			ExpectErrorIs(sarama.ErrInvalidRecord, trySend([]*sarama.ProducerMessage{{Topic: topicName,
				Value: sarama.StringEncoder("v")}}))
		})
	RunCheck("producing to a missing topic auto-creates it", func(ctx context.Context) {
		topicName := UniqueName("sarama", "auto-created")
		send(numberedRecords(topicName, 0, 1))
		Expect("value", "v0", string(read(ctx, topicName, 0, 0, 1)[0].Value))
	})
}

func checkFetch() {
	RunCheck("a consumer starts at the oldest offset, mid-batch or at the newest, and sees the high watermark",
		func(ctx context.Context) {
			topicName := createTestTopic("offsets", 1, nil)
			send(numberedRecords(topicName, 0, 100), func(config *sarama.Config) {
				config.Producer.Compression = sarama.CompressionGZIP
			})
			for from, first := range map[int64]int64{sarama.OffsetOldest: 0, 57: 57, 3: 3, 99: 99} {
				message := read(ctx, topicName, 0, from, 1)[0]
				Expect("first record", fmt.Sprintf("%d v%d", first, first),
					fmt.Sprintf("%d %s", message.Offset, message.Value))
			}
			consumer := Must(sarama.NewConsumer([]string{Bootstrap}, newConfig()))
			defer consumer.Close()
			reader := Must(consumer.ConsumePartition(topicName, 0, sarama.OffsetNewest))
			defer reader.Close()
			send(numberedRecords(topicName, 0, 1))
			select {
			case message := <-reader.Messages():
				Expect("first new offset and high watermark", [2]int64{100, 101},
					[2]int64{message.Offset, reader.HighWaterMarkOffset()})
			case <-time.After(WaitTimeout):
				panic("timed out waiting for a record")
			}
		})
	RunCheck("a paused partition returns no records until resumed", func(ctx context.Context) {
		topicName := createTestTopic("pause", 1, nil)
		consumer := Must(sarama.NewConsumer([]string{Bootstrap}, newConfig()))
		defer consumer.Close()
		reader := Must(consumer.ConsumePartition(topicName, 0, sarama.OffsetOldest))
		defer reader.Close()
		reader.Pause()
		send(numberedRecords(topicName, 0, 5))
		select {
		case <-reader.Messages():
			panic("received a record from a paused partition")
		case <-time.After(time.Second):
		}
		reader.Resume()
		select {
		case message := <-reader.Messages():
			Expect("first record", int64(0), message.Offset)
		case <-time.After(WaitTimeout):
			panic("timed out waiting for a record")
		}
	})
	RunCheck("an out-of-range offset fails with OFFSET_OUT_OF_RANGE", func(ctx context.Context) {
		topicName := createTestTopic("range", 1, nil)
		consumer := Must(sarama.NewConsumer([]string{Bootstrap}, newConfig()))
		defer consumer.Close()
		_, err := consumer.ConsumePartition(topicName, 0, 1_000)
		ExpectErrorIs(sarama.ErrOffsetOutOfRange, err)
	})
	RunCheck("read_committed returns all non-transactional records", func(ctx context.Context) {
		topicName := createTestTopic("committed", 1, nil)
		send(numberedRecords(topicName, 0, 50))
		Expect("last offset", int64(49),
			read(ctx, topicName, 0, 0, 50,
				func(config *sarama.Config) { config.Consumer.IsolationLevel = sarama.ReadCommitted })[49].Offset)
	})
	RunCheck("long polling returns a new record well before the maximum fetch wait",
		func(ctx context.Context) {
			topicName := createTestTopic("long-poll", 1, nil)
			consumer := Must(sarama.NewConsumer([]string{Bootstrap},
				newConfig(func(config *sarama.Config) {
					config.Consumer.MaxWaitTime = 20 * time.Second
				})))
			defer consumer.Close()
			reader := Must(consumer.ConsumePartition(topicName, 0, sarama.OffsetOldest))
			defer reader.AsyncClose()
			for range 3 {
				send(numberedRecords(topicName, 0, 1))
				start := time.Now()
				select {
				case <-reader.Messages():
				case <-time.After(WaitTimeout):
					panic("timed out waiting for a record")
				}
				Expect("the record arrived within 5 s", true, time.Since(start) < 5*time.Second)
			}
			send(numberedRecords(topicName, 0,
				1)) // Completes the pending fetch, which would delay Close.
		})
	RunCheck("a batch larger than the fetch size limit is still delivered",
		func(ctx context.Context) {
			topicName := createTestTopic("tight", 1, nil)
			send([]*sarama.ProducerMessage{{Topic: topicName,
				Value: sarama.ByteEncoder(RandomBytes(50_000))}})
			Expect("length", 50_000, len(read(ctx, topicName, 0, 0, 1,
				func(config *sarama.Config) { config.Consumer.Fetch.Default = 1 })[0].Value))
		})
	RunCheck("ListOffsets finds the oldest and newest offsets and looks up timestamps, including one after the last record",
		func(ctx context.Context) {
			topicName := createTestTopic("times", 2, noRetention)
			messages := numberedRecords(topicName, 0, 30)
			for i, message := range messages {
				message.Timestamp = time.UnixMilli(10_000 + 100*int64(i))
			}
			send(messages)
			for at, offset := range map[int64]int64{sarama.OffsetOldest: 0, sarama.OffsetNewest: 30,
				10_000: 0, 10_001: 1, 10_700: 7, 12_900: 29, 12_901: -1} {
				Expect(fmt.Sprint("offset at timestamp ", at), offset,
					Must(baseClient.GetOffset(topicName, 0, at)))
			}
			listed := Must(admin.ListOffsets(map[string]map[int32]int64{topicName: {0: 10_700,
				1: sarama.OffsetNewest}}, nil))[topicName]
			Expect("listed", "7 10700 0",
				fmt.Sprint(listed[0].Offset, listed[0].Timestamp, listed[1].Offset))
		})
}
