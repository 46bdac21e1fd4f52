package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

const (
	transactionalProducers = 200
	abortedOneIn           = 10

	backlogRecords = 4096
	tailInterval   = 100 * time.Millisecond
)

var background = context.Background()

func newClient(number int, options ...kgo.Opt) *kgo.Client {
	user, password := credentials(number)
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(*broker),
		kgo.DialTLSConfig(tlsConfig),
		kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()),
		kgo.DefaultProduceTopic(topicName(0)),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0),
	)...)
	must(err)
	return client
}

// Each transaction has one record, whose value says whether the transaction commits.
func runTransactions(count int) results {
	var next, committed atomic.Int64
	var measured latencies
	var producers sync.WaitGroup
	started := time.Now()
	for number := range transactionalProducers {
		producers.Go(func() {
			client := newClient(number, kgo.TransactionalID(fmt.Sprintf("transactions-%d", number)))
			defer client.Close()
			for serial := next.Add(1); serial <= int64(count); serial = next.Add(1) {
				began := time.Now()
				commits := serial%abortedOneIn != 0
				must(client.BeginTransaction())
				must(client.ProduceSync(background, kgo.StringRecord(fmt.Sprint(commits))).FirstErr())
				must(client.EndTransaction(background, kgo.TransactionEndTry(commits)))

				measured.add(time.Since(began))
				if commits {
					committed.Add(1)
				}
			}
		})
	}
	producers.Wait()

	return results{
		"transactions per second":  float64(count) / time.Since(started).Seconds(),
		"p99, ms":                  measured.percentileMs(99),
		"reading the committed, s": readCommitted(committed.Load()).Seconds(),
	}
}

func readCommitted(count int64) time.Duration {
	started := time.Now()
	client := newClient(0, kgo.ConsumeTopics(topicName(0)), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	for count > 0 {
		fetches := client.PollFetches(background)
		must(fetches.Err())
		for record := range fetches.RecordsAll() {
			if count--; string(record.Value) != "true" || count < 0 {
				log.Fatalf("the record at offset %d was not committed once", record.Offset)
			}
		}
	}
	return time.Since(started)
}

// Each consumer reads the whole topic. The first half of the duration is a warm-up.
func runConsumers(count int, duration time.Duration) results {
	producer := newClient(0)
	defer producer.Close()
	// A record begins with the time at which it was sent, or with zero if it is not measured.
	send := func(sentNs int64) {
		record := kgo.SliceRecord(make([]byte, 1024))
		binary.BigEndian.PutUint64(record.Value, uint64(sentNs))
		producer.Produce(background, record, func(_ *kgo.Record, err error) { must(err) })
	}
	for range backlogRecords {
		send(0)
	}
	must(producer.Flush(background))

	tailRecords := int(duration / tailInterval)
	var measured latencies
	var catchingUp, following sync.WaitGroup
	catchingUp.Add(count)
	started := time.Now()
	for number := range count {
		following.Go(func() { consume(number, tailRecords, &catchingUp, &measured) })
	}
	catchingUp.Wait()
	caughtUp := time.Since(started)

	for number := range tailRecords {
		time.Sleep(tailInterval)
		if number < tailRecords/2 {
			send(0)
		} else {
			send(time.Now().UnixNano())
		}
	}
	following.Wait()

	return results{
		"catching up, s":     caughtUp.Seconds(),
		"end-to-end p50, ms": measured.percentileMs(50),
		"end-to-end p99, ms": measured.percentileMs(99),
	}
}

func consume(number, tailRecords int, catchingUp *sync.WaitGroup, measured *latencies) {
	client := newClient(number, kgo.ConsumeTopics(topicName(0)))
	defer client.Close()
	for read := 0; read < backlogRecords+tailRecords; {
		fetches := client.PollFetches(background)
		must(fetches.Err())
		for record := range fetches.RecordsAll() {
			if read++; read == backlogRecords {
				catchingUp.Done()
			}
			if sentNs := int64(binary.BigEndian.Uint64(record.Value)); sentNs != 0 {
				measured.add(time.Since(time.Unix(0, sentNs)))
			}
		}
	}
}
