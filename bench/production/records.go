package main

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const keyCount = 1_000_000

var (
	processStart = time.Now()
	random       = rand.New(rand.NewPCG(1, 2))
	text         = orderEvents(8 << 20)
	// The client shares its cores with the brokers, so it avoids work for the garbage collector.
	unusedRecords = sync.Pool{New: func() any { return new(kgo.Record) }}
)

// now reads the monotonic clock that the producer and the consumers share.
func now() time.Duration { return time.Since(processStart) }

// orderEvents returns JSON with repeated names and random values, which lz4 shrinks by about half.
func orderEvents(size int) (events []byte) {
	for len(events) < size {
		events = fmt.Appendf(events,
			`{"order":"%016x%016x","customer":%d,"status":"accepted","cents":%d,"currency":"EUR"}`,
			random.Uint64(), random.Uint64(), random.IntN(keyCount), random.IntN(100_000))
	}
	return events
}

// newProbe returns a record with a random key and an empty value, which no measurement counts.
func newProbe() *kgo.Record {
	record := unusedRecords.Get().(*kgo.Record)
	record.Key = strconv.AppendInt(record.Key, random.Int64N(keyCount), 10)
	return record
}

// newRecord returns a record whose value begins with its sequence number and its scheduled time.
func newRecord(sequence int, due time.Duration) *kgo.Record {
	record, start := newProbe(), random.IntN(len(text)-*valueBytes)
	record.Value = append(record.Value, text[start:start+*valueBytes]...)
	binary.BigEndian.PutUint64(record.Value, uint64(sequence))
	binary.BigEndian.PutUint64(record.Value[8:], uint64(due))
	return record
}

func parseValue(value []byte) (sequence int, due time.Duration) {
	return int(binary.BigEndian.Uint64(value)), time.Duration(binary.BigEndian.Uint64(value[8:]))
}

func recycle(record *kgo.Record) {
	*record = kgo.Record{Key: record.Key[:0], Value: record.Value[:0]}
	unusedRecords.Put(record)
}
