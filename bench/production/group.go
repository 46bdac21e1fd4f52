package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// group is a new consumer group with one member, which starts at the end of the topic.
type group struct {
	mutex            sync.Mutex
	probedPartitions map[int32]bool
	receipt          *receipt
}

// receipt tracks which records of a measurement one group has received.
type receipt struct {
	// The latency for each sequence number, or zero if that record has not arrived.
	latencies []time.Duration
	missing   int
	complete  chan struct{}
}

func newGroup(number int) *group {
	group := &group{probedPartitions: map[int32]bool{}}
	consumer := newClient(
		kgo.ConsumerGroup(fmt.Sprintf("group-%d-%d", processStart.UnixNano(), number)),
		kgo.ConsumeTopics(*topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
	)
	go func() {
		for {
			group.receive(consumer.PollFetches(context.Background()))
		}
	}()
	return group
}

func (group *group) receive(fetches kgo.Fetches) {
	check(fetches.Err())
	received := now()
	group.mutex.Lock()
	defer group.mutex.Unlock()
	fetches.EachRecord(func(record *kgo.Record) {
		if len(record.Value) == 0 {
			group.probedPartitions[record.Partition] = true
			return
		}
		sequence, due := parseValue(record.Value)
		group.receipt.add(sequence, received-due)
	})
}

func (group *group) isJoining() bool {
	group.mutex.Lock()
	defer group.mutex.Unlock()
	return len(group.probedPartitions) < *partitions
}

func (group *group) expect(records int) *receipt {
	group.mutex.Lock()
	defer group.mutex.Unlock()
	group.receipt = &receipt{make([]time.Duration, records), records, make(chan struct{})}
	return group.receipt
}

func (receipt *receipt) add(sequence int, latency time.Duration) {
	if receipt.latencies[sequence] != 0 {
		log.Fatalf("a group received record %d twice", sequence)
	}
	receipt.latencies[sequence] = latency
	if receipt.missing--; receipt.missing == 0 {
		close(receipt.complete)
	}
}

func percentilesMs(receipts []*receipt) map[string]float64 {
	var latencies []time.Duration
	for _, receipt := range receipts {
		latencies = append(latencies, receipt.latencies...)
	}
	slices.Sort(latencies)
	at := func(perMille int) float64 {
		return latencies[len(latencies)*perMille/1000].Seconds() * 1000
	}
	return map[string]float64{"p50": at(500), "p99": at(990), "p999": at(999)}
}
