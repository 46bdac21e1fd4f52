package main

import (
	"context"

	. "clients/checks"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type delivery struct {
	Offset int64
	Count  int32
}

// Creates a topic with records, and configures a share group of the same name to read all of them.
func createQueue(ctx context.Context, records int) string {
	name := createTestTopic(ctx, "queue", 1, nil)
	client := newClient()
	defer client.Close()

	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")},
		},
	}}
	response := Must(request.RequestWith(ctx, client))
	ExpectNoError(kerr.ErrorForCode(response.Resources[0].ErrorCode))

	send(ctx, numberedRecords(name, 0, records))
	return name
}

func joinQueue(name string) *kgo.Client {
	return newClient(kgo.ShareGroup(name), kgo.ConsumeTopics(name))
}

// Receives one record for each status, and acknowledges it with that status.
func process(ctx context.Context, worker *kgo.Client, statuses ...kgo.AckStatus) []delivery {
	var deliveries []delivery
	for len(deliveries) < len(statuses) {
		for _, record := range poll(ctx, worker, 1) {
			Expect("another record is due", true, len(deliveries) < len(statuses))
			record.Ack(statuses[len(deliveries)])
			deliveries = append(deliveries, delivery{record.Offset, record.DeliveryCount()})
		}
		ExpectNoError(worker.FlushAcks(ctx))
	}
	return deliveries
}

func checkShareGroups() {
	RunCheck("a share group redelivers only the released record", func(ctx context.Context) {
		queue := createQueue(ctx, 3)
		worker := joinQueue(queue)
		defer worker.Close()

		Expect("deliveries", []delivery{{0, 1}, {1, 1}, {2, 1}, {2, 2}},
			process(ctx, worker, kgo.AckAccept, kgo.AckReject, kgo.AckRelease, kgo.AckAccept))

		send(ctx, numberedRecords(queue, 0, 1))
		Expect("the next delivery", []delivery{{3, 1}}, process(ctx, worker, kgo.AckAccept))
	})
	RunCheck("a share group stops after five deliveries", func(ctx context.Context) {
		queue := createQueue(ctx, 1)
		worker := joinQueue(queue)
		defer worker.Close()

		for count := int32(1); count <= 5; count++ {
			Expect("the delivery", []delivery{{0, count}}, process(ctx, worker, kgo.AckRelease))
		}

		send(ctx, numberedRecords(queue, 0, 1))
		Expect("the next delivery", []delivery{{1, 1}}, process(ctx, worker, kgo.AckAccept))
	})
	RunCheck("a closing share consumer releases its records", func(ctx context.Context) {
		queue := createQueue(ctx, 1)
		leaving := joinQueue(queue)
		process(ctx, leaving, kgo.AckAccept)
		send(ctx, numberedRecords(queue, 0, 1))
		poll(ctx, leaving, 1)
		leaving.Close()

		successor := joinQueue(queue)
		defer successor.Close()
		Expect("the delivery", []delivery{{1, 2}}, process(ctx, successor, kgo.AckAccept))
	})
}
