// The client of bench/production.py: one franz-go producer and two consumer groups that
// read the end of the same topic.
//
// The program reads one command from each line of its input, and replies with one line:
//
//	join                waits until both groups receive records from every partition
//	send RECORDS RATE   sends records at RATE per second, or without a limit if RATE is 0, waits
//	                    until both groups have them all, and prints a result in JSON
//
// It exits with an error if a record is rejected, or if a group receives one twice.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const groupCount = 2

var (
	brokers    = flag.String("brokers", "", "the addresses of the TLS listeners")
	caFile     = flag.String("ca", "", "the certificate of the brokers' CA")
	topic      = flag.String("topic", "", "an existing topic")
	partitions = flag.Int("partitions", 0, "the number of its partitions")
	valueBytes = flag.Int("value-bytes", 1024, "the size of each record's value")
	linger     = flag.Duration("linger", 0, "how long the producer waits to fill a batch")
	batchLimit = flag.Int("max-batch-bytes", 1_000_012, "the largest batch, before compression")
)

type result struct {
	Seconds    float64 `json:"seconds"`
	CPUSeconds float64 `json:"cpu_s"`
	Batches    int64   `json:"batches"`
	BatchBytes int64   `json:"batch_bytes"`
	// The percentiles of the time until a record is consumed, over both groups.
	LatencyMs map[string]float64 `json:"latency_ms"`
}

// batchCounter is a hook that counts the acknowledged batches, and their size after compression.
type batchCounter struct{ batches, bytes atomic.Int64 }

func (counter *batchCounter) OnProduceBatchWritten(
	_ kgo.BrokerMetadata, _ string, _ int32, batch kgo.ProduceBatchMetrics,
) {
	const batchHeaderBytes = 61
	counter.batches.Add(1)
	counter.bytes.Add(int64(batchHeaderBytes + batch.CompressedBytes))
}

type workload struct {
	producer *kgo.Client
	counter  batchCounter
	groups   []*group
}

func newClient(options ...kgo.Opt) *kgo.Client {
	certificate, err := os.ReadFile(*caFile)
	check(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(strings.Split(*brokers, ",")...),
		kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
	)...)
	check(err)
	return client
}

// join sends probes until each group has received one from every partition. An assignment alone
// is not enough, because a consumer looks up the end offsets only after it.
func (load *workload) join() {
	load.producer = newClient(
		kgo.DefaultProduceTopic(*topic),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()),
		kgo.ProducerLinger(*linger),
		kgo.ProducerBatchMaxBytes(int32(*batchLimit)),
		kgo.WithHooks(&load.counter),
	)
	for number := range groupCount {
		load.groups = append(load.groups, newGroup(number))
	}
	for slices.ContainsFunc(load.groups, (*group).isJoining) {
		for range *partitions {
			load.produce(newProbe())
		}
		check(load.producer.Flush(context.Background()))
		time.Sleep(20 * time.Millisecond)
	}
}

func (load *workload) produce(record *kgo.Record) {
	load.producer.Produce(context.Background(), record, func(sent *kgo.Record, err error) {
		check(err)
		recycle(sent)
	})
}

func (load *workload) send(records, rate int) result {
	var receipts []*receipt
	for _, group := range load.groups {
		receipts = append(receipts, group.expect(records))
	}
	batches, batchBytes := load.counter.batches.Load(), load.counter.bytes.Load()
	started, cpuBefore := now(), cpuTime()
	for sequence := range records {
		due := now()
		if rate > 0 {
			// Latency counts from the scheduled time, so that a stalled producer cannot hide it.
			due = started + time.Duration(sequence)*time.Second/time.Duration(rate)
			time.Sleep(due - now())
		}
		load.produce(newRecord(sequence, due))
	}
	check(load.producer.Flush(context.Background()))
	for _, receipt := range receipts {
		<-receipt.complete
	}
	elapsed := now() - started

	// The client's CPU time must include this sort, or it would be charged to the brokers.
	latencyMs := percentilesMs(receipts)
	return result{
		Seconds:    elapsed.Seconds(),
		CPUSeconds: (cpuTime() - cpuBefore).Seconds(),
		Batches:    load.counter.batches.Load() - batches,
		BatchBytes: load.counter.bytes.Load() - batchBytes,
		LatencyMs:  latencyMs,
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	flag.Parse()
	var load workload
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		if commands.Text() == "join" {
			load.join()
			fmt.Println("joined")
			continue
		}
		var records, rate int
		_, err := fmt.Sscanf(commands.Text(), "send %d %d", &records, &rate)
		check(err)
		check(json.NewEncoder(os.Stdout).Encode(load.send(records, rate)))
	}
}
