// Writes a greeting, and reads the topic in a consumer group until that greeting arrives.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	brokers  = "localhost:9092"
	topic    = "greetings"
	greeting = "hello from Go"
)

func main() {
	ctx := context.Background()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(brokers),
		kgo.ConsumerGroup("hello-go"),
		kgo.ConsumeTopics(topic),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	// ProduceSync waits for the broker's acknowledgment.
	results := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(greeting)})
	if err := results.FirstErr(); err != nil {
		log.Fatal(err)
	}

	for hasArrived := false; !hasArrived; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			log.Fatal(err)
		}
		for _, record := range fetches.Records() {
			fmt.Println(string(record.Value))
			hasArrived = hasArrived || string(record.Value) == greeting
		}
	}

	if err := client.CommitUncommittedOffsets(ctx); err != nil {
		log.Fatal(err)
	}
}
