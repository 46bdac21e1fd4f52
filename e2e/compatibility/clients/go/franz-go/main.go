// Checks the behavior that franz-go expects of a Kafka broker.
//
// Usage: franz-go BOOTSTRAP
package main

import (
	"bytes"
	"context"
	"fmt"
	"sort"
	"strconv"
	"time"

	. "clients/checks"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	admin  *kadm.Client
	codecs = map[string]kgo.CompressionCodec{"none": kgo.NoCompression(),
		"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	// Disables retention for topics with old record timestamps. Otherwise Kafka would delete those
	// records at an unpredictable time.
	noRetention = map[string]*string{"retention.ms": new("-1")}
)

func newClient(options ...kgo.Opt) *kgo.Client {
	base := []kgo.Opt{kgo.SeedBrokers(Bootstrap), kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.MetadataMaxAge(2 * time.Second), kgo.RetryTimeout(20 * time.Second)}
	return Must(kgo.NewClient(append(base, options...)...))
}

func createTestTopic(ctx context.Context, hint string, partitions int32,
	config map[string]*string) string {
	created := UniqueName("franz-go", hint)
	Must(admin.CreateTopic(ctx, partitions, 1, config, created))
	// Kafka's controller responds before the broker has become the partition leader.
	Eventually("every partition has a leader", func() bool {
		ends, err := admin.ListEndOffsets(ctx, created)
		return err == nil && ends.Error() == nil && len(ends[created]) == int(partitions)
	})
	return created
}

func send(ctx context.Context, records []*kgo.Record, options ...kgo.Opt) []*kgo.Record {
	sent, err := trySend(ctx, records, options...)
	ExpectNoError(err)
	return sent
}

func trySend(ctx context.Context, records []*kgo.Record, options ...kgo.Opt) ([]*kgo.Record,
	error) {
	producer := newClient(append([]kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())},
		options...)...)
	defer producer.Close()
	results := producer.ProduceSync(ctx, records...)
	sent := []*kgo.Record{}
	for _, result := range results {
		sent = append(sent, result.Record)
	}
	return sent, results.FirstErr()
}

func numberedRecords(topicName string, partition int32, count int) (records []*kgo.Record) {
	for i := range count {
		records = append(records, &kgo.Record{Topic: topicName, Partition: partition,
			Key: []byte("k" + strconv.Itoa(i)), Value: []byte("v" + strconv.Itoa(i))})
	}
	return
}

func values(records []*kgo.Record) (all []string) {
	for _, record := range records {
		all = append(all, string(record.Value))
	}
	return
}

func numberedValues(count int, prefix string) (all []string) {
	for i := range count {
		all = append(all, prefix+strconv.Itoa(i))
	}
	return
}

func startAt(topicName string, partitions int32, offset kgo.Offset) kgo.Opt {
	all := map[int32]kgo.Offset{}
	for p := range partitions {
		all[p] = offset
	}
	return kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topicName: all})
}

func poll(ctx context.Context, reader *kgo.Client, count int) (received []*kgo.Record) {
	waitCtx, cancel := context.WithTimeout(ctx, WaitTimeout)
	defer cancel()
	for len(received) < count {
		fetches := reader.PollFetches(waitCtx)
		if err := fetches.Err(); err != nil {
			panic(fmt.Sprintf("received only %d of %d records: %v", len(received), count, err))
		}
		received = append(received, fetches.Records()...)
	}
	return
}

func read(ctx context.Context, topicName string, partitions int32, count int,
	options ...kgo.Opt) []*kgo.Record {
	reader := newClient(append([]kgo.Opt{startAt(topicName, partitions, kgo.NewOffset().AtStart())},
		options...)...)
	defer reader.Close()
	return poll(ctx, reader, count)
}

func first[T any](value T, _ error) T { return value }

func main() {
	StartSuite("franz-go", "github.com/twmb/franz-go")
	base := newClient()
	admin = kadm.NewClient(base)
	checkProduce()
	checkFetch()
	checkAdmin()
	checkGroups("classic")
	checkGroups("consumer")
	checkClassicGroups()
	checkTransactions()
	checkLessCommonAPIs()
	checkShareGroups()
	checkShareOrdering()
	base.Close()
}

func checkProduce() {
	for _, compression := range Compressions {
		RunCheck(compression+": keys, values, headers, timestamps and order are preserved",
			func(ctx context.Context) {
				topicName := createTestTopic(ctx, compression, 1, noRetention)
				sent := []*kgo.Record{}
				for i := range 200 {
					record := &kgo.Record{Topic: topicName,
						Timestamp: time.UnixMilli(1_600_000_000_000 + int64(i*37%101)), Value: append(RandomBytes(i*10),
							make([]byte, i*10)...)}
					if i%5 != 1 {
						record.Key = []byte("key" + strconv.Itoa(i))
					}
					if i%7 == 0 {
						record.Key = []byte{}
					}
					if i%5 == 2 {
						record.Value = nil
					}
					for h := range i % 4 {
						// The headers include duplicate keys and are not in alphabetical order.
						record.Headers = append(record.Headers, kgo.RecordHeader{Key: []string{"z",
							"a"}[h%2], Value: []byte(fmt.Sprint("h", i, h))})
					}
					sent = append(sent, record)
				}
				send(ctx, sent, kgo.ProducerBatchCompression(codecs[compression]))
				for i, consumed := range read(ctx, topicName, 1, 200) {
					produced := sent[i]
					Expect("offset", int64(i), consumed.Offset)
					Expect("key", produced.Key, consumed.Key)
					Expect("value", produced.Value, consumed.Value)
					Expect("headers", produced.Headers, consumed.Headers)
					Expect("timestamp", produced.Timestamp.UnixMilli(), consumed.Timestamp.UnixMilli())
					Expect("timestamp type", int8(0), consumed.Attrs.TimestampType())
				}
			})
		RunCheck(compression+": a 1 MB record is consumed unchanged", func(ctx context.Context) {
			topicName := createTestTopic(ctx, compression, 1, nil)
			value := RandomBytes(990_000)
			send(ctx, []*kgo.Record{{Topic: topicName, Value: value}},
				kgo.ProducerBatchCompression(codecs[compression]))
			Expect("the value is unchanged", true,
				bytes.Equal(value, read(ctx, topicName, 1, 1)[0].Value))
		})
	}
	for label, options := range Sorted(map[string][]kgo.Opt{
		"acks=1": {kgo.RequiredAcks(kgo.LeaderAck()),
			kgo.DisableIdempotentWrite()},
		"acks=all": {kgo.RequiredAcks(kgo.AllISRAcks()),
			kgo.DisableIdempotentWrite()},
		"idempotent":                        {},
		"idempotent, one request in flight": {kgo.MaxProduceRequestsInflightPerBroker(1)},
	}) {
		RunCheck(label+": reported offsets are consecutive and records keep their order",
			func(ctx context.Context) {
				topicName := createTestTopic(ctx, "acks", 1, nil)
				response := send(ctx, numberedRecords(topicName, 0, 2_000),
					append(options, kgo.ProducerBatchMaxBytes(1_000))...)
				for i, record := range response {
					Expect("reported offset", int64(i), record.Offset)
				}
				Expect("values", numberedValues(2_000, "v"), values(read(ctx, topicName, 1, 2_000)))
			})
	}
	RunCheck("acks=0: records are stored in order", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "acks", 1, nil)
		send(ctx, numberedRecords(topicName, 0, 100), kgo.RequiredAcks(kgo.NoAck()),
			kgo.DisableIdempotentWrite())
		Expect("values", numberedValues(100, "v"), values(read(ctx, topicName, 1, 100)))
	})
	RunCheck("each key maps to one partition, and the keys cover all partitions",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "keys", 4, nil)
			records, partitionByKey, used := []*kgo.Record{}, map[string]int32{}, map[int32]bool{}
			for i := range 400 {
				records = append(records, &kgo.Record{Topic: topicName,
					Key: []byte(strconv.Itoa(i % 40)), Value: []byte("v")})
			}
			for _, record := range send(ctx, records,
				kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil))) {
				if keyPartition, known := partitionByKey[string(record.Key)]; known {
					Expect("partition of the key", keyPartition, record.Partition)
				}
				partitionByKey[string(record.Key)], used[record.Partition] = record.Partition, true
			}
			Expect("partitions", 4, len(used))
		})
	RunCheck("a record larger than max.message.bytes fails with MESSAGE_TOO_LARGE",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "large", 1, nil)
			_, err := trySend(ctx, []*kgo.Record{{Topic: topicName, Value: RandomBytes(1_100_000)}},
				kgo.ProducerBatchMaxBytes(2_000_000))
			ExpectErrorCode("MESSAGE_TOO_LARGE", err)
			Expect("offset of the next record", int64(0),
				send(ctx, []*kgo.Record{{Topic: topicName, Value: []byte("small")}})[0].Offset)
		})
	RunCheck("LogAppendTime replaces the record timestamp with the broker time",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "append-time", 1,
				map[string]*string{"message.timestamp.type": new("LogAppendTime")})
			before := time.Now().Truncate(time.Millisecond)
			for _, compression := range Compressions {
				send(ctx, []*kgo.Record{{Topic: topicName, Value: []byte("v"),
					Timestamp: time.UnixMilli(1_000)}}, kgo.ProducerBatchCompression(codecs[compression]))
			}
			for _, record := range read(ctx, topicName, 1, len(Compressions)) {
				Expect("type", int8(1), record.Attrs.TimestampType())
				Expect("the timestamp is the current time", true, !record.Timestamp.Before(before) &&
					!record.Timestamp.After(time.Now()))
			}
		})
	RunCheck("by default, a timestamp two hours ahead fails with INVALID_TIMESTAMP",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "ahead", 1, nil)
			_, err := trySend(ctx, []*kgo.Record{{Topic: topicName, Value: []byte("v"),
				Timestamp: time.Now().Add(2 * time.Hour)}})
			ExpectErrorCode("INVALID_TIMESTAMP", err)
		})
	RunCheck("a keyless record in a compacted topic fails with INVALID_RECORD",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "compact", 1,
				map[string]*string{"cleanup.policy": new("compact")})
			_, err := trySend(ctx, []*kgo.Record{{Topic: topicName, Value: []byte("v")}})
			ExpectErrorCode("INVALID_RECORD", err)
			Expect("offset", int64(0), send(ctx,
				[]*kgo.Record{{Topic: topicName, Key: []byte("k")}})[0].Offset)
		})
	RunCheck("producing to a missing topic fails with UNKNOWN_TOPIC_OR_PARTITION unless the client allows auto-creation",
		func(ctx context.Context) {
			topicName := UniqueName("franz-go", "auto-created")
			_, err := trySend(ctx, numberedRecords(topicName, 0, 1), kgo.UnknownTopicRetries(0))
			ExpectErrorCode("UNKNOWN_TOPIC_OR_PARTITION", err)
			Expect("offset", int64(0), send(ctx, numberedRecords(topicName, 0, 1),
				kgo.AllowAutoTopicCreation())[0].Offset)
			Expect("values", []string{"v0"}, values(read(ctx, topicName, 1, 1)))
		})
	RunCheck("50 partitions each keep their order, with no lost or duplicate records",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "fifty", 50, nil)
			records := []*kgo.Record{}
			for i := range 5_000 {
				records = append(records, &kgo.Record{Topic: topicName, Partition: int32(i % 50),
					Value: []byte(strconv.Itoa(i))})
			}
			send(ctx, records, kgo.ProducerBatchCompression(kgo.Lz4Compression()))
			next := make([]int, 50)
			for _, record := range read(ctx, topicName, 50, 5_000) {
				p := record.Partition
				Expect("offset and value", fmt.Sprintf("%d %d", next[p], next[p]*50+int(p)),
					fmt.Sprintf("%d %s", record.Offset, record.Value))
				next[p]++
			}
		})
}

func checkFetch() {
	RunCheck("a consumer starts at the beginning, mid-batch, or relative to the start or end",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "offsets", 1, nil)
			send(ctx, numberedRecords(topicName, 0, 100),
				kgo.ProducerBatchCompression(kgo.GzipCompression()))
			for label, from := range map[string]struct {
				offset kgo.Offset
				first  int64
			}{"start": {kgo.NewOffset().AtStart(), 0}, "57": {kgo.NewOffset().At(57),
				57}, "99": {kgo.NewOffset().At(99), 99},
				"start+3": {kgo.NewOffset().AtStart().Relative(3),
					3}, "end-10": {kgo.NewOffset().AtEnd().Relative(-10), 90}} {
				reader := newClient(startAt(topicName, 1, from.offset))
				record := poll(ctx, reader, 1)[0]
				reader.Close()
				Expect("first record when starting at "+label, fmt.Sprintf("%d v%d", from.first,
					from.first), fmt.Sprintf("%d %s", record.Offset, record.Value))
			}
		})
	RunCheck("a consumer that starts at the end receives only new records",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "latest", 1, nil)
			send(ctx, numberedRecords(topicName, 0, 10))
			reader := newClient(startAt(topicName, 1, kgo.NewOffset().AtEnd()))
			defer reader.Close()
			short, cancel := context.WithTimeout(ctx, 2*time.Second)
			Expect("records received before producing", 0, reader.PollFetches(short).NumRecords())
			cancel()
			send(ctx, numberedRecords(topicName, 0, 1))
			Expect("first record", int64(10), poll(ctx, reader, 1)[0].Offset)
		})
	RunCheck("a consumer can start at a timestamp, including one in the middle of a batch",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "times", 1, noRetention)
			records := numberedRecords(topicName, 0, 30)
			for i, record := range records {
				record.Timestamp = time.UnixMilli(10_000 + 100*int64(i))
			}
			send(ctx, records)
			for _, c := range [][2]int64{{1, 0}, {10_000, 0}, {10_001, 1}, {10_700, 7}, {12_900, 29}} {
				reader := newClient(startAt(topicName, 1, kgo.NewOffset().AfterMilli(c[0])))
				Expect(fmt.Sprint("first offset consumed from timestamp ", c[0]), c[1],
					poll(ctx, reader, 1)[0].Offset)
				reader.Close()
				listed := Must(admin.ListOffsetsAfterMilli(ctx, c[0], topicName))[topicName][0]
				Expect(fmt.Sprint("ListOffsets result for timestamp ", c[0]),
					fmt.Sprint(c[1], 10_000+100*c[1]), fmt.Sprint(listed.Offset, listed.Timestamp))
			}
		})
	RunCheck("after a seek, consumption continues at exactly that offset",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "seek", 1, nil)
			send(ctx, numberedRecords(topicName, 0, 100))
			reader := newClient(startAt(topicName, 1, kgo.NewOffset().AtStart()))
			defer reader.Close()
			poll(ctx, reader, 100)
			for _, offset := range []int64{57, 3, 99, 0} {
				reader.SetOffsets(map[string]map[int32]kgo.EpochOffset{topicName: {0: {Epoch: -1,
					Offset: offset}}})
				Expect("first record", offset, poll(ctx, reader, 1)[0].Offset)
			}
		})
	RunCheck("a paused partition returns no records until resumed, while others continue",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "pause", 2, nil)
			reader := newClient(startAt(topicName, 2, kgo.NewOffset().AtStart()))
			defer reader.Close()
			paused := map[string][]int32{topicName: {0}}
			reader.PauseFetchPartitions(paused)
			send(ctx, append(numberedRecords(topicName, 0, 5), numberedRecords(topicName, 1, 5)...))
			for _, record := range poll(ctx, reader, 5) {
				Expect("partition", int32(1), record.Partition)
			}
			reader.ResumeFetchPartitions(paused)
			for _, record := range poll(ctx, reader, 5) {
				Expect("partition", int32(0), record.Partition)
			}
		})
	RunCheck("an out-of-range offset fails with OFFSET_OUT_OF_RANGE unless a reset offset is configured",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "range", 1, nil)
			send(ctx, numberedRecords(topicName, 0, 10))
			reader := newClient(startAt(topicName, 1, kgo.NewOffset().At(1_000)),
				kgo.ConsumeResetOffset(kgo.NoResetOffset()))
			waitCtx, cancel := context.WithTimeout(ctx, WaitTimeout)
			defer cancel()
			ExpectErrorCode("OFFSET_OUT_OF_RANGE", reader.PollFetches(waitCtx).Errors()[0].Err)
			reader.Close()
			Expect("first record", int64(0),
				read(ctx, topicName, 1, 1, startAt(topicName, 1, kgo.NewOffset().At(1_000)),
					kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))[0].Offset)
		})
	for label, option := range Sorted(map[string]kgo.Opt{
		"read_committed":         kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		"without fetch sessions": kgo.DisableFetchSessions(),
		"regex subscription":     kgo.ConsumeRegex()}) {
		RunCheck(label+": all non-transactional records are returned", func(ctx context.Context) {
			topicName := createTestTopic(ctx, "plain", 3, nil)
			for p := range int32(3) {
				send(ctx, numberedRecords(topicName, p, 50))
			}
			var reader *kgo.Client
			if label == "regex subscription" {
				reader = newClient(option, kgo.ConsumeTopics("^"+topicName+"$"),
					kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()))
			} else {
				reader = newClient(option, startAt(topicName, 3, kgo.NewOffset().AtStart()))
			}
			defer reader.Close()
			Expect("records", 150, len(poll(ctx, reader, 150)))
		})
	}
	RunCheck("long polling returns a new record well before the maximum fetch wait",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "long-poll", 1, nil)
			reader := newClient(startAt(topicName, 1, kgo.NewOffset().AtStart()),
				kgo.FetchMaxWait(20*time.Second))
			defer reader.Close()
			for range 3 {
				send(ctx, numberedRecords(topicName, 0, 1))
				start := time.Now()
				poll(ctx, reader, 1)
				Expect("the record arrived within 5 s", true, time.Since(start) < 5*time.Second)
			}
		})
	RunCheck("a batch larger than every fetch size limit is still delivered",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "tight", 3, nil)
			seen := []int{}
			for p := range int32(3) {
				send(ctx, []*kgo.Record{{Topic: topicName, Partition: p, Value: RandomBytes(50_000)}})
			}
			for _, record := range read(ctx, topicName, 3, 3, kgo.FetchMaxBytes(1),
				kgo.FetchMaxPartitionBytes(1)) {
				seen = append(seen, int(record.Partition))
			}
			sort.Ints(seen)
			Expect("partitions", []int{0, 1, 2}, seen)
		})
	RunCheck("records carry their leader epoch, and OffsetForLeaderEpoch returns its end offset",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "epoch", 1, nil)
			send(ctx, numberedRecords(topicName, 0, 10))
			record := read(ctx, topicName, 1, 10)[9]
			var request kadm.OffsetForLeaderEpochRequest
			request.Add(topicName, 0, record.LeaderEpoch)
			response := Must(admin.OffsetForLeaderEpoch(ctx, request))[topicName][0]
			Expect("leader epoch and end offset", fmt.Sprint(record.LeaderEpoch, 10),
				fmt.Sprint(response.LeaderEpoch, response.EndOffset))
		})
}
