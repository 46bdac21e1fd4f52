// The producer of round_robin.py. It sends random records to all partitions in turn.
//
// The program reads one command from each line of its input, and replies to each with the
// latencies of the records that were acknowledged since its last reply, in microseconds:
//
//	start RECORDS RATE   begins to send at RATE per second, or without a limit if RATE is 0
//	poll                 only replies
//	stop                 stops sending, and waits for the outstanding acknowledgments
//
// It exits with an error if a record is rejected.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	mathrand "math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// The defaults of the Java producer.
	bufferBytes  = 32 << 20
	requestBytes = 1 << 20
	linger       = 5 * time.Millisecond

	// Values are slices of this much random data.
	randomBytes = 16 << 20
)

var (
	brokers    = flag.String("brokers", "", "the bootstrap servers")
	partitions = flag.Int("partitions", 0, "the partitions of the topics load-0, load-1, ...")
	perTopic   = flag.Int("per-topic", 0, "the partitions of each topic but the last")
	valueBytes = flag.Int("value-bytes", 0, "the size of each record's value")
)

type producer struct {
	client        *kgo.Client
	random        []byte
	nextPartition int
	sending       sync.WaitGroup
	isStopping    atomic.Bool

	latenciesLock sync.Mutex
	latenciesUs   []int64
}

func newProducer() *producer {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(*brokers, ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(linger),
		kgo.MaxBufferedBytes(bufferBytes),
		kgo.MaxBufferedRecords(bufferBytes),
		kgo.BrokerMaxWriteBytes(requestBytes),
		// A retry after a timeout would add to the load of a slow broker.
		kgo.ProduceRequestTimeout(2*time.Minute),
		// By default, a change of leaders would stall the producer for seconds.
		kgo.MetadataMinAge(250*time.Millisecond),
		kgo.UnknownTopicRetries(-1),
	)
	check(err)

	random := make([]byte, randomBytes+*valueBytes)
	rand.Read(random)
	return &producer{client: client, random: random, latenciesUs: []int64{}}
}

func (load *producer) send(records int, rate float64) {
	started := time.Now()
	for sequence := 0; sequence < records && !load.isStopping.Load(); sequence++ {
		due := time.Now()
		if rate > 0 {
			// Latency counts from the scheduled time, so that a stalled producer cannot hide it.
			due = started.Add(time.Duration(float64(sequence) / rate * float64(time.Second)))
			time.Sleep(time.Until(due))
		}

		load.client.Produce(context.Background(), load.nextRecord(), func(_ *kgo.Record, err error) {
			check(err)
			load.latenciesLock.Lock()
			defer load.latenciesLock.Unlock()
			load.latenciesUs = append(load.latenciesUs, time.Since(due).Microseconds())
		})
	}
	check(load.client.Flush(context.Background()))
}

func (load *producer) nextRecord() *kgo.Record {
	partition := load.nextPartition
	load.nextPartition = (partition + 1) % *partitions
	return &kgo.Record{
		Topic:     fmt.Sprint("load-", partition / *perTopic),
		Partition: int32(partition % *perTopic),
		Value:     load.random[mathrand.IntN(randomBytes):][:*valueBytes],
	}
}

func (load *producer) takeLatencies() []int64 {
	load.latenciesLock.Lock()
	defer load.latenciesLock.Unlock()
	taken := load.latenciesUs
	load.latenciesUs = []int64{}
	return taken
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	flag.Parse()
	load := newProducer()
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		switch commands.Text() {
		case "poll":
		case "stop":
			load.isStopping.Store(true)
			load.sending.Wait()
			load.isStopping.Store(false)
		default:
			var records int
			var rate float64
			_, err := fmt.Sscanf(commands.Text(), "start %d %g", &records, &rate)
			check(err)
			load.sending.Go(func() { load.send(records, rate) })
		}
		check(json.NewEncoder(os.Stdout).Encode(load.takeLatencies()))
	}
}
