package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	. "clients/checks"

	"github.com/segmentio/kafka-go"
)

func checkAdmin() {
	RunCheck("a topic can be created, described, expanded and deleted", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "topics", 3)
		described := func() kafka.Topic {
			return Must(admin.Metadata(ctx,
				&kafka.MetadataRequest{Topics: []string{topicName}})).Topics[0]
		}
		Expect("partitions", 3, len(described().Partitions))
		grow := func(count int32) error {
			return Must(admin.CreatePartitions(ctx,
				&kafka.CreatePartitionsRequest{Topics: []kafka.TopicPartitionsConfig{{Name: topicName,
					Count: count}}})).Errors[topicName]
		}
		ExpectNoError(grow(5))
		Eventually("the topic has five partitions", func() bool {
			return len(described().Partitions) == 5
		})
		ExpectErrorIs(kafka.InvalidPartitionNumber, grow(4))
		remove := func() error {
			return Must(admin.DeleteTopics(ctx,
				&kafka.DeleteTopicsRequest{Topics: []string{topicName}})).Errors[topicName]
		}
		ExpectNoError(remove())
		Eventually("the topic is deleted", func() bool {
			return errors.Is(described().Error, kafka.UnknownTopicOrPartition)
		})
		ExpectErrorIs(kafka.UnknownTopicOrPartition, remove())
	})
	RunCheck("CreateTopics rejects a duplicate topic and an invalid name, replication factor, partition count or config; validate-only creates nothing",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "exists", 1)
			ExpectErrorIs(kafka.TopicAlreadyExists, create(ctx,
				kafka.TopicConfig{Topic: topicName, NumPartitions: 1, ReplicationFactor: 1}, false))
			ExpectErrorIs(kafka.InvalidTopic, create(ctx,
				kafka.TopicConfig{Topic: "bad name", NumPartitions: 1, ReplicationFactor: 1}, false))
			ExpectErrorIs(kafka.InvalidReplicationFactor,
				create(ctx, kafka.TopicConfig{Topic: topicName + "rf", NumPartitions: 1,
					ReplicationFactor: 4}, false))
			ExpectErrorIs(kafka.InvalidPartitionNumber,
				create(ctx, kafka.TopicConfig{Topic: topicName + "p", NumPartitions: 0,
					ReplicationFactor: 1}, false))
			ExpectErrorIs(kafka.InvalidConfiguration,
				create(ctx, kafka.TopicConfig{Topic: topicName + "c", NumPartitions: 1,
					ReplicationFactor: 1, ConfigEntries: []kafka.ConfigEntry{{ConfigName: "retention.ms",
						ConfigValue: "soon"}}}, false))
			ExpectNoError(create(ctx, kafka.TopicConfig{Topic: topicName + "v", NumPartitions: 1,
				ReplicationFactor: 1}, true))
			for _, listed := range Must(admin.Metadata(ctx, &kafka.MetadataRequest{})).Topics {
				Expect("the validate-only topic is listed", false, listed.Name == topicName+"v")
			}
		})
	RunCheck("topic configs can be described, set, appended to, deleted and replaced; an invalid value fails with INVALID_CONFIG",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "settings", 1,
				kafka.ConfigEntry{ConfigName: "retention.ms", ConfigValue: "4711"})
			value := func(key string) string {
				response := Must(admin.DescribeConfigs(ctx,
					&kafka.DescribeConfigsRequest{Resources: []kafka.DescribeConfigRequestResource{{ResourceType: kafka.ResourceTypeTopic,
						ResourceName: topicName, ConfigNames: []string{key}}}}))
				ExpectNoError(response.Resources[0].Error)
				return response.Resources[0].ConfigEntries[0].ConfigValue
			}
			alter := func(op kafka.ConfigOperation, key, to string) error {
				return Must(admin.IncrementalAlterConfigs(ctx,
					&kafka.IncrementalAlterConfigsRequest{Resources: []kafka.IncrementalAlterConfigsRequestResource{{ResourceType: kafka.ResourceTypeTopic,
						ResourceName: topicName,
						Configs: []kafka.IncrementalAlterConfigsRequestConfig{{Name: key, Value: to,
							ConfigOperation: op}}}}})).Resources[0].Error
			}
			Expect("retention.ms", "4711", value("retention.ms"))
			ExpectNoError(alter(kafka.ConfigOperationSet, "retention.ms", "99"))
			Eventually("set", func() bool { return value("retention.ms") == "99" })
			ExpectNoError(alter(kafka.ConfigOperationAppend, "cleanup.policy", "compact"))
			Eventually("appended", func() bool { return value("cleanup.policy") == "delete,compact" })
			ExpectNoError(alter(kafka.ConfigOperationDelete, "retention.ms", ""))
			Eventually("deleted", func() bool { return value("retention.ms") == "604800000" })
			ExpectErrorIs(kafka.InvalidConfiguration,
				alter(kafka.ConfigOperationSet, "retention.ms", "soon"))
			Must(admin.AlterConfigs(ctx,
				&kafka.AlterConfigsRequest{Resources: []kafka.AlterConfigRequestResource{{ResourceType: kafka.ResourceTypeTopic,
					ResourceName: topicName,
					Configs: []kafka.AlterConfigRequestConfig{{Name: "max.message.bytes",
						Value: "5000"}}}}}))
			Eventually("replaced", func() bool {
				return value("max.message.bytes") == "5000" && value("cleanup.policy") == "delete"
			})
		})
	RunCheck("metadata reports the cluster id, the broker and the controller",
		func(ctx context.Context) {
			response := Must(admin.Metadata(ctx, &kafka.MetadataRequest{}))
			Expect("length of the cluster id", 22, len(response.ClusterID))
			Expect("address", Bootstrap,
				fmt.Sprintf("%s:%d", response.Brokers[0].Host, response.Brokers[0].Port))
			Expect("controller", response.Brokers[0].ID, response.Controller.ID)
		})
}

// Checks the less common APIs, such as leader election, reassignment and quotas.
func checkLessCommonAPIs() {
	RunCheck("electing a preferred replica that already leads returns ELECTION_NOT_NEEDED",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "elect", 1)
			response := Must(admin.ElectLeaders(ctx, &kafka.ElectLeadersRequest{Topic: topicName,
				Partitions: []int{0}, Timeout: 10 * time.Second}))
			ExpectErrorIs(kafka.ElectionNotNeeded, response.PartitionResults[0].Error)
		})
	RunCheck("ListPartitionReassignments is empty when no reassignment is in progress",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "reassign", 1)
			response := Must(admin.ListPartitionReassignments(ctx,
				&kafka.ListPartitionReassignmentsRequest{Topics: map[string]kafka.ListPartitionReassignmentsRequestTopic{topicName: {PartitionIndexes: []int{0}}},
					Timeout: 10 * time.Second}))
			ExpectNoError(response.Error)
			Expect("reassignments", 0, len(response.Topics))
		})
	RunCheck("a client id quota can be set, described and removed", func(ctx context.Context) {
		quotaClientID := UniqueName("kafka-go", "quota")
		alter := func(remove bool) {
			response := Must(admin.AlterClientQuotas(ctx,
				&kafka.AlterClientQuotasRequest{Entries: []kafka.AlterClientQuotaEntry{{
					Entities: []kafka.AlterClientQuotaEntity{{EntityType: "client-id",
						EntityName: quotaClientID}},
					Ops: []kafka.AlterClientQuotaOps{{Key: "producer_byte_rate", Value: 1_000_000,
						Remove: remove}}}}}))
			ExpectNoError(response.Entries[0].Error)
		}
		described := func() int {
			response := Must(admin.DescribeClientQuotas(ctx,
				&kafka.DescribeClientQuotasRequest{Strict: true,
					Components: []kafka.DescribeClientQuotasRequestComponent{{EntityType: "client-id",
						Match: quotaClientID}}}))
			ExpectNoError(response.Error)
			return len(response.Entries)
		}
		alter(false)
		Eventually("set", func() bool { return described() == 1 })
		alter(true)
		Eventually("removed", func() bool { return described() == 0 })
	})
}
