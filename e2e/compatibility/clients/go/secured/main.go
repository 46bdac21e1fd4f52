// Produces and consumes through a secured listener with franz-go. See round_trip in
// security/programs.py.
//
// Usage: secured SETTINGS_JSON TOPIC COUNT INTERVAL_MS
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// franz-go retries a request whose connection was closed, which would hide an expired session.
type failOnLostProduce struct{}

func (failOnLostProduce) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, result kgo.BrokerE2E) {
	if key == kmsg.Produce.Int16() {
		check(result.Err())
	}
}

func newClient(settings map[string]string, options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(settings["bootstrap.servers"]))
	if strings.HasSuffix(settings["security.protocol"], "SSL") {
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(settings["ssl.ca.location"])))
		if key := settings["ssl.key.location"]; key != "" {
			identity := must(tls.LoadX509KeyPair(settings["ssl.certificate.location"], key))
			config.Certificates = []tls.Certificate{identity}
		}
		options = append(options, kgo.DialTLSConfig(config))
	}
	user, password := settings["sasl.username"], settings["sasl.password"]
	scramLogin := scram.Auth{User: user, Pass: password}
	switch settings["sasl.mechanism"] {
	case "PLAIN":
		options = append(options, kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
	case "SCRAM-SHA-256":
		options = append(options, kgo.SASL(scramLogin.AsSha256Mechanism()))
	case "SCRAM-SHA-512":
		options = append(options, kgo.SASL(scramLogin.AsSha512Mechanism()))
	case "OAUTHBEARER":
		options = append(options, kgo.SASL(oauth.Auth{Token: settings["token"]}.AsMechanism()))
	}
	return must(kgo.NewClient(options...))
}

func main() {
	var settings map[string]string
	check(json.Unmarshal([]byte(os.Args[1]), &settings))
	topic, count := os.Args[2], must(strconv.Atoi(os.Args[3]))
	interval := must(time.ParseDuration(os.Args[4] + "ms"))
	ctx := context.Background()

	producer := newClient(settings, kgo.WithHooks(failOnLostProduce{}))
	for number := range count {
		record := &kgo.Record{Topic: topic, Value: []byte(strconv.Itoa(number))}
		check(producer.ProduceSync(ctx, record).FirstErr())
		time.Sleep(interval)
	}
	producer.Close()

	consumer := newClient(settings, kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic),
		kgo.DisableAutoCommit())
	for read := 0; read < count; {
		fetches := consumer.PollFetches(ctx)
		check(fetches.Err())
		for _, record := range fetches.Records() {
			fmt.Println(string(record.Value))
			read++
		}
	}
	check(consumer.CommitUncommittedOffsets(ctx))
	consumer.Close()
}
