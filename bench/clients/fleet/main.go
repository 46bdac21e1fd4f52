// The clients of fleet.py. The program reads one command from each line of its input, and replies
// to each with a JSON object of results:
//
//	connect CONNECTIONS GROUPS PRODUCERS   starts the fleet, and waits until it has its state
//	work, rest                             makes the fleet start and stop writing and committing
//	bystander SECONDS                      measures the latency of another topic's producer
//	disconnect                             waits until each client has noticed the broker's stop
//	reconnect                              waits until each client is back after a restart
//	transactions COUNT                     runs transactions, and reads the committed ones
//	consumers COUNT SECONDS                lets consumers catch up with a topic, and then follow it
//
// It exits with an error if a result is wrong.
package main

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const partitionsPerTopic = 100

var (
	broker     = flag.String("broker", "", "the address of the broker")
	topics     = flag.Int("topics", 0, "the number of the topics fleet-0, fleet-1, ...")
	principals = flag.Int("principals", 0, "the number of the users app-0, app-1, ...")
	suffix     = flag.String("password-suffix", "", "the text that makes a user's name its password")

	// The clients share their cores with the broker, so they choose the cheapest handshake.
	tlsConfig = &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
)

type results map[string]float64

func credentials(client int) (user, password string) {
	user = fmt.Sprintf("app-%d", client%*principals)
	return user, user + *suffix
}

func topicName(number int) string {
	return fmt.Sprintf("fleet-%d", number%*topics)
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Durations that several goroutines collect.
type latencies struct {
	lock   sync.Mutex
	values []time.Duration
}

func (l *latencies) add(value time.Duration) {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.values = append(l.values, value)
}

func (l *latencies) percentileMs(percent int) float64 {
	l.lock.Lock()
	defer l.lock.Unlock()
	slices.Sort(l.values)
	return l.values[(len(l.values)-1)*percent/100].Seconds() * 1000
}

func main() {
	flag.Parse()
	// Each collection scans the stacks of all clients, on the cores that the broker needs.
	debug.SetGCPercent(800)

	var clients fleet
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		number := func(position int) int {
			value, err := strconv.Atoi(words[position])
			must(err)
			return value
		}

		var reply results
		switch words[0] {
		case "connect":
			reply = clients.connect(number(1), number(2), number(3))
		case "work", "rest":
			clients.isWorking.Store(words[0] == "work")
		case "bystander":
			reply = runBystander(time.Duration(number(1)) * time.Second)
		case "disconnect":
			clients.awaitDisconnects()
		case "reconnect":
			reply = clients.awaitReconnects()
		case "transactions":
			reply = runTransactions(number(1))
		case "consumers":
			reply = runConsumers(number(1), time.Duration(number(2))*time.Second)
		}
		must(json.NewEncoder(os.Stdout).Encode(reply))
	}
}
