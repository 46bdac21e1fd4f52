// Checks the behavior that segmentio/kafka-go expects of a Kafka broker.
//
// Usage: kafka-go BOOTSTRAP
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	. "clients/checks"

	"github.com/segmentio/kafka-go"
)

var (
	admin  *kafka.Client
	codecs = map[string]kafka.Compression{"none": 0, "gzip": kafka.Gzip, "snappy": kafka.Snappy,
		"lz4": kafka.Lz4, "zstd": kafka.Zstd}
	// Disables retention for topics with old record timestamps. Otherwise Kafka would delete those
	// records at an unpredictable time.
	noRetention = kafka.ConfigEntry{ConfigName: "retention.ms", ConfigValue: "-1"}
)

func create(ctx context.Context, config kafka.TopicConfig, validate bool) error {
	return Must(admin.CreateTopics(ctx,
		&kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{config},
			ValidateOnly: validate})).Errors[config.Topic]
}

func offsets(ctx context.Context, topicName string,
	requests ...kafka.OffsetRequest) []kafka.PartitionOffsets {
	return Must(admin.ListOffsets(ctx,
		&kafka.ListOffsetsRequest{Topics: map[string][]kafka.OffsetRequest{topicName: requests}})).Topics[topicName]
}

func createTestTopic(ctx context.Context, hint string, partitions int,
	config ...kafka.ConfigEntry) string {
	created := UniqueName("kafka-go", hint)
	ExpectNoError(create(ctx, kafka.TopicConfig{Topic: created, NumPartitions: partitions,
		ReplicationFactor: 1, ConfigEntries: config}, false))
	// Kafka's controller responds before the broker has become the partition leader.
	Eventually("every partition has a leader", func() bool {
		// The transport caches metadata, so the topic is unknown until the cache is refreshed.
		requests := []kafka.OffsetRequest{}
		for p := range partitions {
			requests = append(requests, kafka.LastOffsetOf(p))
		}
		response, err := admin.ListOffsets(ctx,
			&kafka.ListOffsetsRequest{Topics: map[string][]kafka.OffsetRequest{created: requests}})
		if err != nil || len(response.Topics[created]) != partitions {
			return false
		}
		for _, p := range response.Topics[created] {
			if p.Error != nil {
				return false
			}
		}
		return true
	})
	return created
}

func trySend(ctx context.Context, messages []kafka.Message,
	overrides ...func(*kafka.Writer)) error {
	writer := &kafka.Writer{Addr: kafka.TCP(Bootstrap), RequiredAcks: kafka.RequireAll,
		BatchTimeout: 10 * time.Millisecond, BatchBytes: 2_000_000, MaxAttempts: 3,
		Balancer: kafka.BalancerFunc(func(message kafka.Message,
			partitions ...int) int {
			return message.WriterData.(int)
		}),
		// Each writer gets its own transport so that it does not start with stale metadata.
		Transport: &kafka.Transport{MetadataTTL: time.Second}}
	for _, override := range overrides {
		override(writer)
	}
	defer writer.Close()
	err := writer.WriteMessages(ctx, messages...)
	if writeErrors, ok := errors.AsType[kafka.WriteErrors](err); ok {
		for _, one := range writeErrors {
			if one != nil {
				return one
			}
		}
	}
	return err
}

func send(ctx context.Context, messages []kafka.Message, overrides ...func(*kafka.Writer)) {
	ExpectNoError(trySend(ctx, messages, overrides...))
}

func numberedRecords(topicName string, partition, count int) (messages []kafka.Message) {
	for i := range count {
		messages = append(messages, kafka.Message{Topic: topicName, WriterData: partition,
			Key: []byte("k" + strconv.Itoa(i)), Value: []byte("v" + strconv.Itoa(i))})
	}
	return
}

func newReader(topicName string, partition int,
	overrides ...func(*kafka.ReaderConfig)) *kafka.Reader {
	config := kafka.ReaderConfig{Brokers: []string{Bootstrap}, Topic: topicName,
		Partition: partition, MaxWait: 200 * time.Millisecond, MaxBytes: 5_000_000}
	for _, override := range overrides {
		override(&config)
	}
	return kafka.NewReader(config)
}

func poll(ctx context.Context, from *kafka.Reader, count int) (received []kafka.Message) {
	waitCtx, cancel := context.WithTimeout(ctx, WaitTimeout)
	defer cancel()
	for len(received) < count {
		message, err := from.FetchMessage(waitCtx)
		if err != nil {
			panic(fmt.Sprintf("received only %d of %d records: %v", len(received), count, err))
		}
		received = append(received, message)
	}
	return
}

func read(ctx context.Context, topicName string, partition, count int,
	overrides ...func(*kafka.ReaderConfig)) []kafka.Message {
	from := newReader(topicName, partition, overrides...)
	defer from.Close()
	return poll(ctx, from, count)
}

func main() {
	StartSuite("kafka-go", "github.com/segmentio/kafka-go")
	admin = &kafka.Client{Addr: kafka.TCP(Bootstrap), Timeout: 30 * time.Second,
		Transport: &kafka.Transport{MetadataTTL: 200 * time.Millisecond}}
	checkProduce()
	checkFetch()
	checkAdmin()
	checkGroups()
	checkLessCommonAPIs()
}

func checkProduce() {
	for _, compression := range Compressions {
		codec := func(writer *kafka.Writer) { writer.Compression = codecs[compression] }
		RunCheck(compression+": keys, values, headers, timestamps and order are preserved",
			func(ctx context.Context) {
				topicName := createTestTopic(ctx, compression, 1, noRetention)
				sent := []kafka.Message{}
				for i := range 200 {
					message := kafka.Message{Topic: topicName, WriterData: 0,
						Time: time.UnixMilli(1_600_000_000_000 + int64(i*37%101)), Value: append(RandomBytes(i*10+1),
							make([]byte, i*10)...)}
					if i%5 != 1 {
						message.Key = []byte("key" + strconv.Itoa(i))
					}
					if i%5 == 2 {
						message.Value = nil
					}
					for h := range i % 4 {
						// The headers include duplicate keys and are not in alphabetical order.
						message.Headers = append(message.Headers, kafka.Header{Key: []string{"z",
							"a"}[h%2], Value: []byte(fmt.Sprint("h", i, h))})
					}
					sent = append(sent, message)
				}
				send(ctx, sent, codec)
				for i, consumed := range read(ctx, topicName, 0, 200) {
					produced := sent[i]
					Expect("offset", int64(i), consumed.Offset)
					Expect("key", string(produced.Key), string(consumed.Key))
					Expect("value", string(produced.Value), string(consumed.Value))
					Expect("headers", fmt.Sprint(produced.Headers), fmt.Sprint(consumed.Headers))
					Expect("timestamp", produced.Time.UnixMilli(), consumed.Time.UnixMilli())
				}
			})
		RunCheck(compression+": a 1 MB record is consumed unchanged", func(ctx context.Context) {
			topicName := createTestTopic(ctx, compression, 1)
			value := RandomBytes(1_000_000)
			send(ctx, []kafka.Message{{Topic: topicName, WriterData: 0, Value: value}}, codec)
			Expect("the value is unchanged", true,
				bytes.Equal(value, read(ctx, topicName, 0, 1)[0].Value))
		})
	}
	for label, acks := range Sorted(map[string]kafka.RequiredAcks{
		"acks=0": kafka.RequireNone,
		"acks=1": kafka.RequireOne, "acks=all": kafka.RequireAll}) {
		RunCheck(label+": records keep their order across many produce requests",
			func(ctx context.Context) {
				topicName := createTestTopic(ctx, "acks", 1)
				connection := dialForProduce()
				defer connection.Close()
				send(ctx, numberedRecords(topicName, 0, 1_000), func(writer *kafka.Writer) {
					writer.RequiredAcks, writer.BatchSize = acks, 20
					if acks == kafka.RequireNone {
						writer.Transport = orderedTransport{writer.Transport, connection}
					}
				})
				for i, message := range read(ctx, topicName, 0, 1_000) {
					Expect("value", "v"+strconv.Itoa(i), string(message.Value))
				}
			})
	}
	for label, balancer := range Sorted(map[string]kafka.Balancer{
		"CRC32":   kafka.CRC32Balancer{},
		"murmur2": kafka.Murmur2Balancer{}, "hash": &kafka.Hash{}}) {
		RunCheck(label+": each key maps to one partition, and the keys cover all partitions",
			func(ctx context.Context) {
				topicName := createTestTopic(ctx, "keys", 4)
				messages, partitionByKey, used := []kafka.Message{}, map[string]int{}, 0
				for i := range 400 {
					messages = append(messages, kafka.Message{Topic: topicName,
						Key: []byte(fmt.Sprint("key", i%40)), Value: []byte("v")})
				}
				send(ctx, messages, func(writer *kafka.Writer) { writer.Balancer = balancer })
				for _, response := range offsets(ctx, topicName, kafka.LastOffsetOf(0),
					kafka.LastOffsetOf(1), kafka.LastOffsetOf(2), kafka.LastOffsetOf(3)) {
					Expect("ListOffsets error", nil, response.Error)
					if response.LastOffset > 0 {
						used++
						for _, message := range read(ctx, topicName, response.Partition,
							int(response.LastOffset)) {
							if keyPartition, known := partitionByKey[string(message.Key)]; known {
								Expect("partition of the key", keyPartition, message.Partition)
							}
							partitionByKey[string(message.Key)] = message.Partition
						}
					}
				}
				Expect("keys and partitions", "40 4", fmt.Sprint(len(partitionByKey), " ", used))
			})
	}
	RunCheck("a record larger than max.message.bytes fails with MESSAGE_TOO_LARGE",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "large", 1)
			ExpectErrorIs(kafka.MessageSizeTooLarge, trySend(ctx,
				[]kafka.Message{{Topic: topicName, WriterData: 0, Value: RandomBytes(1_100_000)}}))
			Expect("end", int64(0), offsets(ctx, topicName, kafka.LastOffsetOf(0))[0].LastOffset)
		})
	// kafka-go ignores LogAppendTime when it consumes, so only the produce response is checked.
	RunCheck("with LogAppendTime, the produce response carries the broker time",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "append-time", 1,
				kafka.ConfigEntry{ConfigName: "message.timestamp.type", ConfigValue: "LogAppendTime"})
			before := time.Now().Truncate(time.Millisecond)
			conn := Must(kafka.DialLeader(ctx, "tcp", Bootstrap, topicName, 0))
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(WaitTimeout))
			_, _, _, response, err := conn.WriteCompressedMessagesAt(kafka.Lz4.Codec(),
				kafka.Message{Value: []byte("v"), Time: time.UnixMilli(1_000)})
			ExpectNoError(err)
			Expect("the timestamp is the current time", true, !response.Before(before) &&
				!response.After(time.Now()))
		})
	RunCheck("by default, a timestamp two hours ahead fails with INVALID_TIMESTAMP",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "ahead", 1)
			ExpectErrorIs(kafka.InvalidTimestamp, trySend(ctx, []kafka.Message{{Topic: topicName,
				WriterData: 0, Value: []byte("v"), Time: time.Now().Add(2 * time.Hour)}}))
		})
	RunCheck("producing to a missing topic fails with UNKNOWN_TOPIC_OR_PARTITION unless the client allows auto-creation",
		func(ctx context.Context) {
			topicName := UniqueName("kafka-go", "auto-created")
			ExpectErrorIs(kafka.UnknownTopicOrPartition, trySend(ctx, numberedRecords(topicName, 0, 1)))
			Eventually("the topic is auto-created", func() bool {
				return trySend(ctx, numberedRecords(topicName, 0, 1),
					func(writer *kafka.Writer) { writer.AllowAutoTopicCreation = true }) == nil
			})
			Expect("value", "v0", string(read(ctx, topicName, 0, 1)[0].Value))
		})
	RunCheck("a single Conn produces, reports offsets, consumes and honors its read deadline",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "conn", 1)
			conn := Must(kafka.DialLeader(ctx, "tcp", Bootstrap, topicName, 0))
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(WaitTimeout))
			_, partition, offset, _, err := conn.WriteCompressedMessagesAt(nil,
				kafka.Message{Value: []byte("a")}, kafka.Message{Value: []byte("b")})
			ExpectNoError(err)
			Expect("produce result", "0 0", fmt.Sprint(partition, " ", offset))
			first, last, err := conn.ReadOffsets()
			ExpectNoError(err)
			Expect("range", [2]int64{0, 2}, [2]int64{first, last})
			Must(conn.Seek(1, kafka.SeekAbsolute))
			Expect("value", "b", string(Must(conn.ReadMessage(1_000)).Value))
			conn.SetReadDeadline(time.Now().Add(time.Second))
			_, err = conn.ReadMessage(1_000)
			timeout, ok := err.(net.Error)
			Expect("the read timed out", true, ok &&
				timeout.Timeout() || errors.Is(err, kafka.RequestTimedOut))
		})
}

func checkFetch() {
	RunCheck("a reader seeks to the start, mid-batch and to the end, and sees the high watermark",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "offsets", 1)
			send(ctx, numberedRecords(topicName, 0, 100), func(writer *kafka.Writer) {
				writer.Compression = kafka.Gzip
			})
			from := newReader(topicName, 0)
			defer from.Close()
			for _, offset := range []int64{57, 3, 99, 0} {
				ExpectNoError(from.SetOffset(offset))
				message := poll(ctx, from, 1)[0]
				Expect("first record", fmt.Sprintf("%d v%d 100", offset, offset),
					fmt.Sprintf("%d %s %d", message.Offset, message.Value, message.HighWaterMark))
			}

			// The reader looks up the end in the background, and skips what is sent before that.
			ExpectNoError(from.SetOffset(kafka.LastOffset))
			Eventually("a record arrives after seeking to the end", func() bool {
				send(ctx, numberedRecords(topicName, 0, 1))
				waitCtx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				message, err := from.FetchMessage(waitCtx)
				if errors.Is(err, context.DeadlineExceeded) {
					return false
				}
				ExpectNoError(err)
				Expect("the offset is at or after the previous end", true, message.Offset >= 100)
				return true
			})
		})
	RunCheck("a reader can start at a timestamp", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "times", 1, noRetention)
		messages := numberedRecords(topicName, 0, 30)
		for i := range messages {
			messages[i].Time = time.UnixMilli(10_000 + 100*int64(i))
		}
		send(ctx, messages)
		for at, offset := range map[int64]int64{1: 0, 10_000: 0, 10_001: 1, 10_700: 7, 12_900: 29} {
			from := newReader(topicName, 0)
			ExpectNoError(from.SetOffsetAt(ctx, time.UnixMilli(at)))
			Expect(fmt.Sprint("first offset at timestamp ", at), offset,
				poll(ctx, from, 1)[0].Offset)
			from.Close()
		}
		response := offsets(ctx, topicName, kafka.FirstOffsetOf(0), kafka.LastOffsetOf(0),
			kafka.TimeOffsetOf(0, time.UnixMilli(10_700)))[0]
		Expect("first offset, last offset and timestamp of offset 7", "0 30 10700",
			fmt.Sprint(response.FirstOffset, response.LastOffset, response.Offsets[7].UnixMilli()))
	})
	RunCheck("with OffsetOutOfRangeError set, an out-of-range offset fails with OFFSET_OUT_OF_RANGE",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "range", 1)
			from := newReader(topicName, 0, func(config *kafka.ReaderConfig) {
				config.OffsetOutOfRangeError = true
			})
			defer from.Close()
			ExpectNoError(from.SetOffset(1_000))
			waitCtx, cancel := context.WithTimeout(ctx, WaitTimeout)
			defer cancel()
			_, err := from.FetchMessage(waitCtx)
			ExpectErrorIs(kafka.OffsetOutOfRange, err)
		})
	RunCheck("read_committed returns all non-transactional records, and the lag drops to zero",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "committed", 1)
			send(ctx, numberedRecords(topicName, 0, 50))
			from := newReader(topicName, 0, func(config *kafka.ReaderConfig) {
				config.IsolationLevel = kafka.ReadCommitted
			})
			defer from.Close()
			Expect("last offset", int64(49), poll(ctx, from, 50)[49].Offset)
			Expect("lag", int64(0), Must(from.ReadLag(ctx)))
		})
	RunCheck("a fetch response has records, high watermark, log start and last stable offset",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "fetch", 1)
			send(ctx, numberedRecords(topicName, 0, 10))
			response := Must(admin.Fetch(ctx, &kafka.FetchRequest{Topic: topicName, Partition: 0,
				Offset: 4, MinBytes: 1, MaxBytes: 1_000_000, MaxWait: time.Second}))
			ExpectNoError(response.Error)
			Expect("offsets", "10 10 0",
				fmt.Sprint(response.HighWatermark, response.LastStableOffset, response.LogStartOffset))
			// The broker returns the whole batch, including the records before the fetch offset.
			record := Must(response.Records.ReadRecord())
			for record.Offset < 4 {
				record = Must(response.Records.ReadRecord())
			}
			Expect("record", "v4", string(Must(kafka.ReadAll(record.Value))))
		})
	RunCheck("long polling returns a new record well before MaxWait", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "long-poll", 1)
		from := newReader(topicName, 0, func(config *kafka.ReaderConfig) {
			config.MaxWait = 20 * time.Second
		})
		defer from.Close()
		for range 3 {
			send(ctx, numberedRecords(topicName, 0, 1))
			start := time.Now()
			poll(ctx, from, 1)
			Expect("the record arrived within 5 s", true, time.Since(start) < 5*time.Second)
		}
	})
}
