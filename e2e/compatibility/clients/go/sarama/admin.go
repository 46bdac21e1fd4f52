package main

import (
	"context"
	"fmt"

	. "clients/checks"

	"github.com/IBM/sarama"
)

func checkAdmin() {
	RunCheck("DeleteRecords advances the log start offset, and an offset past the end fails with OFFSET_OUT_OF_RANGE",
		func(ctx context.Context) {
			topicName := createTestTopic("delete", 1, nil)
			send(numberedRecords(topicName, 0, 20))
			ExpectNoError(admin.DeleteRecords(topicName, map[int32]int64{0: 6}))
			Expect("oldest", int64(6), Must(baseClient.GetOffset(topicName, 0, sarama.OffsetOldest)))
			ExpectErrorIs(sarama.ErrOffsetOutOfRange,
				admin.DeleteRecords(topicName, map[int32]int64{0: 21}))
			ExpectNoError(admin.DeleteRecords(topicName, map[int32]int64{0: -1}))
			Expect("oldest", int64(20), Must(baseClient.GetOffset(topicName, 0, sarama.OffsetOldest)))
		})
	RunCheck("a topic can be created, described, expanded and deleted", func(ctx context.Context) {
		topicName := createTestTopic("topics", 3, map[string]string{"retention.ms": "4711"})
		listed := Must(admin.ListTopics())[topicName]
		Expect("listed", "3 1 4711", fmt.Sprint(listed.NumPartitions, listed.ReplicationFactor, " ",
			*listed.ConfigEntries["retention.ms"]))
		partitions := func() int {
			return len(Must(admin.DescribeTopics([]string{topicName}))[0].Partitions)
		}
		Expect("partitions", 3, partitions())
		ExpectNoError(admin.CreatePartitions(topicName, 5, nil, false))
		Eventually("the topic has five partitions", func() bool { return partitions() == 5 })
		ExpectErrorIs(sarama.ErrInvalidPartitions, admin.CreatePartitions(topicName, 4, nil, false))
		ExpectNoError(admin.DeleteTopic(topicName))
		Eventually("the topic is deleted",
			func() bool { _, exists := Must(admin.ListTopics())[topicName]; return !exists })
		ExpectErrorIs(sarama.ErrUnknownTopicOrPartition, admin.DeleteTopic(topicName))
	})
	RunCheck("CreateTopics rejects a duplicate topic and an invalid name, replication factor, partition count or config; validate-only creates nothing",
		func(ctx context.Context) {
			topicName := createTestTopic("exists", 1, nil)
			soon := "soon"
			create := func(name string, detail sarama.TopicDetail) error {
				return admin.CreateTopic(name, &detail, false)
			}
			ExpectErrorIs(sarama.ErrTopicAlreadyExists,
				create(topicName, sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}))
			ExpectErrorIs(sarama.ErrInvalidTopic,
				create("bad name", sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}))
			ExpectErrorIs(sarama.ErrInvalidReplicationFactor,
				create(topicName+"rf", sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 4}))
			ExpectErrorIs(sarama.ErrInvalidPartitions,
				create(topicName+"p", sarama.TopicDetail{NumPartitions: 0, ReplicationFactor: 1}))
			ExpectErrorIs(sarama.ErrInvalidConfig,
				create(topicName+"c", sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1,
					ConfigEntries: map[string]*string{"retention.ms": &soon}}))
			ExpectNoError(admin.CreateTopic(topicName+"v",
				&sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}, true))
			_, exists := Must(admin.ListTopics())[topicName+"v"]
			Expect("listed", false, exists)
		})
	RunCheck("topic configs can be described, set, appended to, deleted and replaced; an invalid value fails with INVALID_CONFIG",
		func(ctx context.Context) {
			topicName := createTestTopic("settings", 1, map[string]string{"retention.ms": "4711"})
			value := func(key string) string {
				for _, entry := range Must(admin.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource,
					Name: topicName, ConfigNames: []string{key}})) {
					return entry.Value
				}
				return "none"
			}
			alter := func(op sarama.IncrementalAlterConfigsOperation, key, to string) error {
				return admin.IncrementalAlterConfig(sarama.TopicResource, topicName,
					map[string]sarama.IncrementalAlterConfigsEntry{key: {Operation: op,
						Value: &to}}, false)
			}
			Expect("retention.ms", "4711", value("retention.ms"))
			ExpectNoError(alter(sarama.IncrementalAlterConfigsOperationSet, "retention.ms", "99"))
			Eventually("set", func() bool { return value("retention.ms") == "99" })
			ExpectNoError(alter(sarama.IncrementalAlterConfigsOperationAppend, "cleanup.policy",
				"compact"))
			Eventually("appended", func() bool { return value("cleanup.policy") == "delete,compact" })
			ExpectNoError(alter(sarama.IncrementalAlterConfigsOperationDelete, "retention.ms", ""))
			Eventually("deleted", func() bool { return value("retention.ms") == "604800000" })
			ExpectErrorIs(sarama.ErrInvalidConfig,
				alter(sarama.IncrementalAlterConfigsOperationSet, "retention.ms", "soon"))
			bytes := "5000"
			ExpectNoError(admin.AlterConfig(sarama.TopicResource, topicName,
				map[string]*string{"max.message.bytes": &bytes}, false))
			Eventually("replaced", func() bool {
				return value("max.message.bytes") == "5000" && value("cleanup.policy") == "delete"
			})
		})
	RunCheck("the admin client describes the broker, the controller and the log directories",
		func(ctx context.Context) {
			brokers, controller, err := admin.DescribeCluster()
			ExpectNoError(err)
			Expect("address", Bootstrap, brokers[0].Addr())
			Expect("controller", brokers[0].ID(), controller)
			Expect("error code of the log directory", sarama.ErrNoError,
				Must(admin.DescribeLogDirs([]int32{controller}))[controller][0].ErrorCode)
		})
}

// Checks the less common APIs, such as leader election, reassignment and quotas.
func checkLessCommonAPIs() {
	RunCheck("electing a preferred replica that already leads returns ELECTION_NOT_NEEDED",
		func(ctx context.Context) {
			topicName := createTestTopic("elect", 1, nil)
			response, err := admin.ElectLeaders(sarama.PreferredElection,
				map[string][]int32{topicName: {0}})
			ExpectNoError(err)
			Expect("result", sarama.KError(84), response[topicName][0].ErrorCode)
		})
	RunCheck("ListPartitionReassignments is empty when no reassignment is in progress",
		func(ctx context.Context) {
			topicName := createTestTopic("reassign", 1, nil)
			Expect("reassignments", 0, len(Must(admin.ListPartitionReassignments(topicName,
				[]int32{0}))))
		})
	RunCheck("a client id quota can be set, described and removed", func(ctx context.Context) {
		quotaClientID := UniqueName("sarama", "quota")
		entity := []sarama.QuotaEntityComponent{{EntityType: sarama.QuotaEntityClientID,
			MatchType: sarama.QuotaMatchExact, Name: quotaClientID}}
		described := func() []sarama.DescribeClientQuotasEntry {
			return Must(admin.DescribeClientQuotas([]sarama.QuotaFilterComponent{{EntityType: sarama.QuotaEntityClientID,
				MatchType: sarama.QuotaMatchExact, Match: quotaClientID}}, true))
		}
		ExpectNoError(admin.AlterClientQuotas(entity,
			sarama.ClientQuotasOp{Key: "producer_byte_rate", Value: 1_000_000}, false))
		Eventually("set", func() bool {
			return len(described()) == 1 && described()[0].Values["producer_byte_rate"] == 1_000_000
		})
		ExpectNoError(admin.AlterClientQuotas(entity,
			sarama.ClientQuotasOp{Key: "producer_byte_rate", Remove: true}, false))
		Eventually("removed", func() bool { return len(described()) == 0 })
	})
}
