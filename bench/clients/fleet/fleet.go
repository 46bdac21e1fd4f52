package main

import (
	"errors"
	"log"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// The fleet is deployed gradually. After a restart of the broker, all clients return at once.
	concurrentDeployments = 32
	bystanderInterval     = 10 * time.Millisecond
)

type fleet struct {
	size      int64
	isWorking atomic.Bool
	// The clients that have resumed their roles on their current connections.
	ready atomic.Int64
	// The connections that the broker accepted, and that ended before their clients were ready.
	failures atomic.Int64
}

func (f *fleet) connect(connections, groups, producers int) results {
	createOffsetsTopic()
	started := time.Now()
	f.size = int64(connections)
	for number := range connections {
		var client role = idler{number}
		if number < groups {
			client = newMember(number)
		} else if number < groups+producers {
			client = newProducer(number)
		}

		f.awaitReady(int64(number - concurrentDeployments))
		go f.run(number, client)
	}

	f.awaitReady(f.size)
	return results{"duration, s": time.Since(started).Seconds(), "failed connections": float64(f.failures.Swap(0))}
}

func createOffsetsTopic() {
	c, err := dial(0)
	must(err)
	defer c.Close()
	must(c.retry(func() (int16, error) {
		response, err := call[*kmsg.FindCoordinatorResponse](c, 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: "any"})
		if err != nil {
			return 0, err
		}
		return response.ErrorCode, nil
	}))
}

func (f *fleet) awaitReady(count int64) {
	logged := time.Now()
	for f.ready.Load() < count {
		time.Sleep(2 * time.Millisecond)
		if time.Since(logged) > 5*time.Second {
			log.Printf("%d clients are ready, and %d connections failed", f.ready.Load(), f.failures.Load())
			logged = time.Now()
		}
	}
}

func (f *fleet) awaitDisconnects() {
	for f.ready.Load() > 0 {
		time.Sleep(10 * time.Millisecond)
	}
}

func (f *fleet) awaitReconnects() results {
	started := time.Now()
	f.failures.Store(0)
	f.awaitReady(f.size / 2)
	half := time.Since(started)
	f.awaitReady(f.size)
	return results{
		"half of the clients are back, s": half.Seconds(),
		"all clients are back, s":         time.Since(started).Seconds(),
		"failed connections":              float64(f.failures.Load()),
	}
}

// Keeps one client connected, with the Java client's backoff.
func (f *fleet) run(number int, client role) {
	const minBackoff, maxBackoff = 50 * time.Millisecond, time.Second
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		if f.serve(number, client) {
			backoff = minBackoff
		}
		time.Sleep(backoff*4/5 + rand.N(backoff*2/5))
	}
}

// Runs the client on one connection until that ends, and returns whether the client was ready.
func (f *fleet) serve(number int, client role) bool {
	c, err := dial(number)
	if err == nil {
		defer c.Close()
		err = client.resume(c)
	}
	if err != nil {
		if !errors.Is(err, syscall.ECONNREFUSED) {
			f.failures.Add(1)
		}
		return false
	}

	f.ready.Add(1)
	defer f.ready.Add(-1)
	for pause := rand.N(client.interval()); err == nil; pause = client.interval() {
		if err = c.idle(pause); err == nil {
			err = client.step(c, f.isWorking.Load())
		}
	}
	return true
}

// Writes single records to a topic of its own. A latency counts from the record's scheduled time,
// so a stall also delays the records behind it.
func runBystander(duration time.Duration) results {
	c, err := dial(0)
	must(err)
	defer c.Close()
	bystander := &producer{id: -1, topics: []string{"bystander"}, partitions: 1}
	must(bystander.resume(c))

	var measured latencies
	started := time.Now()
	for due := started; time.Since(started) < duration; due = due.Add(bystanderInterval) {
		time.Sleep(time.Until(due))
		must(bystander.step(c, true))
		measured.add(time.Since(due))
	}

	return results{
		"p50, ms":     measured.percentileMs(50),
		"p99, ms":     measured.percentileMs(99),
		"maximum, ms": measured.percentileMs(100),
	}
}
