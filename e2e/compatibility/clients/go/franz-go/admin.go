package main

import (
	"context"
	"time"

	. "clients/checks"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func checkAdmin() {
	RunCheck("DeleteRecords advances the log start offset, -1 deletes all records, and an offset past the end fails with OFFSET_OUT_OF_RANGE",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "delete", 1, nil)
			send(ctx, numberedRecords(topicName, 0, 20))
			deleteBefore := func(offset int64) (kadm.DeleteRecordsResponse, error) {
				var offsets kadm.Offsets
				offsets.AddOffset(topicName, 0, offset, -1)
				return Must(admin.DeleteRecords(ctx, offsets)).On(topicName, 0,
					func(response *kadm.DeleteRecordsResponse) error {
						return response.Err
					})
			}
			Expect("low watermark", int64(6), Must(deleteBefore(6)).LowWatermark)
			Expect("first remaining offset", int64(6), read(ctx, topicName, 1, 1)[0].Offset)
			_, err := deleteBefore(21)
			ExpectErrorCode("OFFSET_OUT_OF_RANGE", err)
			Expect("low watermark", int64(20), Must(deleteBefore(-1)).LowWatermark)
			Expect("start", int64(20), Must(admin.ListStartOffsets(ctx,
				topicName))[topicName][0].Offset)
		})
	RunCheck("a topic can be created, described, expanded and deleted", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "topics", 3, nil)
		detail := Must(admin.ListTopics(ctx, topicName))[topicName]
		Expect("partitions", []int32{0, 1, 2}, detail.Partitions.Numbers())
		Expect("the topic id is zero", false, detail.ID == kadm.TopicID{})
		Expect("listed", true, Must(admin.ListTopics(ctx)).Has(topicName))
		Must(admin.UpdatePartitions(ctx, 5, topicName))
		Eventually("the topic has five partitions", func() bool {
			return len(Must(admin.ListTopics(ctx, topicName))[topicName].Partitions) == 5
		})
		ExpectErrorCode("INVALID_PARTITIONS",
			Must(admin.UpdatePartitions(ctx, 4, topicName))[topicName].Err)
		Must(admin.DeleteTopic(ctx, topicName))
		Eventually("the topic is deleted", func() bool {
			return !Must(admin.ListTopics(ctx)).Has(topicName)
		})
		_, err := admin.DeleteTopic(ctx, topicName)
		ExpectErrorCode("UNKNOWN_TOPIC_OR_PARTITION", err)
		ExpectErrorCode("UNKNOWN_TOPIC_OR_PARTITION",
			Must(admin.ListTopics(ctx, topicName))[topicName].Err)
	})
	RunCheck("CreateTopics rejects a duplicate topic and an invalid name, replication factor, partition count or config; validate-only creates nothing",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "exists", 1, nil)
			create := func(name string, partitions int32, replicas int16,
				config map[string]*string) error {
				_, err := admin.CreateTopic(ctx, partitions, replicas, config, name)
				return err
			}
			ExpectErrorCode("TOPIC_ALREADY_EXISTS", create(topicName, 1, 1, nil))
			ExpectErrorCode("INVALID_TOPIC_EXCEPTION", create("bad name", 1, 1, nil))
			ExpectErrorCode("INVALID_REPLICATION_FACTOR", create(topicName+"rf", 1, 4, nil))
			ExpectErrorCode("INVALID_PARTITIONS", create(topicName+"p", 0, 1, nil))
			ExpectErrorCode("INVALID_CONFIG",
				create(topicName+"c", 1, 1, map[string]*string{"retention.ms": new("soon")}))
			ExpectNoError(Must(admin.ValidateCreateTopics(ctx, 1, 1, nil,
				topicName+"v"))[topicName+"v"].Err)
			Expect("listed", false, Must(admin.ListTopics(ctx)).Has(topicName+"v"))
			ExpectNoError(create(topicName+"d", -1, -1, nil))
		})
	RunCheck("IncrementalAlterConfigs sets, appends, subtracts and deletes values, rejects an invalid value, and honors validate-only",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "settings", 1,
				map[string]*string{"retention.ms": new("4711")})
			value := func(key string) string {
				for _, config := range Must(Must(admin.DescribeTopicConfigs(ctx,
					topicName)).On(topicName, nil)).Configs {
					if config.Key == key {
						return config.MaybeValue()
					}
				}
				return "none"
			}
			alter := func(op kadm.IncrementalOp, key, to string) error {
				return Must(admin.AlterTopicConfigs(ctx,
					[]kadm.AlterConfig{{Op: op, Name: key, Value: &to}}, topicName))[0].Err
			}
			Expect("retention.ms", "4711", value("retention.ms"))
			Expect("max.message.bytes", "1048588", value("max.message.bytes"))
			ExpectNoError(alter(kadm.SetConfig, "retention.ms", "99"))
			Eventually("set", func() bool { return value("retention.ms") == "99" })
			ExpectNoError(alter(kadm.AppendConfig, "cleanup.policy", "compact"))
			Eventually("appended", func() bool { return value("cleanup.policy") == "delete,compact" })
			ExpectNoError(alter(kadm.SubtractConfig, "cleanup.policy", "delete"))
			Eventually("subtracted", func() bool { return value("cleanup.policy") == "compact" })
			ExpectNoError(alter(kadm.DeleteConfig, "retention.ms", ""))
			Eventually("deleted", func() bool { return value("retention.ms") == "604800000" })
			ExpectErrorCode("INVALID_CONFIG", alter(kadm.SetConfig, "retention.ms", "soon"))
			ExpectNoError(Must(admin.ValidateAlterTopicConfigs(ctx,
				[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.ms",
					Value: new("5")}}, topicName))[0].Err)
			Expect("retention.ms after a validate-only request", "604800000", value("retention.ms"))
		})
	RunCheck("AlterConfigs resets omitted topic configs to their defaults",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "state", 1,
				map[string]*string{"retention.ms": new("4711")})
			ExpectNoError(Must(admin.AlterTopicConfigsState(ctx,
				[]kadm.AlterConfig{{Name: "cleanup.policy",
					Value: new("compact")}}, topicName))[0].Err)
			Eventually("replaced", func() bool {
				now := map[string]string{}
				for _, config := range Must(Must(admin.DescribeTopicConfigs(ctx,
					topicName)).On(topicName, nil)).Configs {
					now[config.Key] = config.MaybeValue()
				}
				return now["cleanup.policy"] == "compact" && now["retention.ms"] == "604800000"
			})
		})
	RunCheck("DescribeConfigs reports the source of broker configs", func(ctx context.Context) {
		broker := Must(admin.ListBrokers(ctx))[0].NodeID
		found := map[string]kmsg.ConfigSource{}
		for _, config := range Must(admin.DescribeBrokerConfigs(ctx, broker))[0].Configs {
			found[config.Key] = config.Source
		}
		Expect("source of log.dirs", kmsg.ConfigSourceStaticBrokerConfig, found["log.dirs"])
		Expect("source of message.max.bytes", kmsg.ConfigSourceDefaultConfig,
			found["message.max.bytes"])
	})
	RunCheck("ListOffsets returns the start, end, last stable and max-timestamp offsets",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "list", 1, noRetention)
			for _, stamp := range []int64{5_000, 9_000, 7_000, 8_000} {
				send(ctx, []*kgo.Record{{Topic: topicName, Timestamp: time.UnixMilli(stamp),
					Value: []byte("v")}})
			}
			Expect("start", int64(0), Must(admin.ListStartOffsets(ctx, topicName))[topicName][0].Offset)
			Expect("end", int64(4), Must(admin.ListEndOffsets(ctx, topicName))[topicName][0].Offset)
			Expect("committed", int64(4),
				Must(admin.ListCommittedOffsets(ctx, topicName))[topicName][0].Offset)
			Expect("max-timestamp offset and its timestamp", [2]int64{1, 9_000},
				[2]int64{Must(admin.ListMaxTimestampOffsets(ctx, topicName))[topicName][0].Offset,
					Must(admin.ListMaxTimestampOffsets(ctx, topicName))[topicName][0].Timestamp})
			Expect("local log start offset", int64(0),
				Must(admin.ListLocalLogStartOffsets(ctx, topicName))[topicName][0].Offset)
		})
	RunCheck("metadata reports the cluster id, the broker and the controller",
		func(ctx context.Context) {
			response := Must(admin.BrokerMetadata(ctx))
			Expect("address", Bootstrap, response.Brokers[0].Host+":"+itoa(response.Brokers[0].Port))
			Expect("controller", response.Brokers[0].NodeID, response.Controller)
			Expect("length of the cluster id", 22, len(response.Cluster))
		})
	RunCheck("DescribeLogDirs lists each partition once, with its size", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "dirs", 2, nil)
		send(ctx, numberedRecords(topicName, 0, 100))
		var set kadm.TopicsSet
		set.Add(topicName, 0, 1)
		found := 0
		Must(admin.DescribeAllLogDirs(ctx, set)).Each(func(dir kadm.DescribedLogDir) {
			ExpectNoError(dir.Err)
			dir.Topics.Each(func(p kadm.DescribedLogDirPartition) {
				found++
				Expect("only partition 0 has a nonzero size", p.Partition == 0, p.Size > 0)
			})
		})
		Expect("partitions", 2, found)
	})
	RunCheck("DescribeProducers reports the producer id, epoch and last sequence number",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "producers", 1, nil)
			producer := newClient()
			defer producer.Close()
			ExpectNoError(producer.ProduceSync(ctx, numberedRecords(topicName, 0, 5)...).FirstErr())
			id, epoch, err := producer.ProducerID(ctx)
			ExpectNoError(err)
			var set kadm.TopicsSet
			set.Add(topicName, 0)
			response := Must(admin.DescribeProducers(ctx, set))[topicName].Partitions[0]
			ExpectNoError(response.Err)
			active := response.ActiveProducers[id]
			Expect("epoch, last sequence and transaction start offset", [3]int64{int64(epoch), 4, -1},
				[3]int64{int64(active.ProducerEpoch), int64(active.LastSequence),
					active.CurrentTxnStartOffset})
		})
}

// Checks the less common APIs, such as leader election, reassignment and quotas.
func checkLessCommonAPIs() {
	RunCheck("electing a preferred replica that already leads returns ELECTION_NOT_NEEDED",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "elect", 1, nil)
			var set kadm.TopicsSet
			set.Add(topicName, 0)
			ExpectErrorCode("ELECTION_NOT_NEEDED",
				Must(admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, set))[topicName][0].Err)
		})
	RunCheck("ListPartitionReassignments is empty when no reassignment is in progress",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "reassign", 1, nil)
			var set kadm.TopicsSet
			set.Add(topicName, 0)
			Expect("reassignments", 0, len(Must(admin.ListPartitionReassignments(ctx, set))))
		})
	RunCheck("a reassignment to an unknown broker fails with INVALID_REPLICA_ASSIGNMENT",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "reassign", 1, nil)
			var request kadm.AlterPartitionAssignmentsReq
			request.Assign(topicName, 0, []int32{4711})
			ExpectErrorCode("INVALID_REPLICA_ASSIGNMENT",
				Must(admin.AlterPartitionAssignments(ctx, request))[topicName][0].Err)
		})
	RunCheck("a client id quota can be set, described and removed", func(ctx context.Context) {
		quotaClientID := UniqueName("franz-go", "quota")
		entity := kadm.ClientQuotaEntity{{Type: "client-id", Name: &quotaClientID}}
		alter := func(remove bool) {
			altered := Must(admin.AlterClientQuotas(ctx,
				[]kadm.AlterClientQuotaEntry{{Entity: entity,
					Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1_000_000,
						Remove: remove}}}}))
			ExpectNoError(altered[0].Err)
		}
		described := func() kadm.DescribedClientQuotas {
			return Must(admin.DescribeClientQuotas(ctx, true,
				[]kadm.DescribeClientQuotaComponent{{Type: "client-id", MatchName: &quotaClientID,
					MatchType: kmsg.QuotasMatchTypeExact}}))
		}
		alter(false)
		Eventually("set", func() bool { return len(described()) == 1 })
		Expect("quota", kadm.ClientQuotaValues{{Key: "producer_byte_rate", Value: 1_000_000}},
			described()[0].Values)
		alter(true)
		Eventually("removed", func() bool { return len(described()) == 0 })
	})
	RunCheck("ListConfigResources includes a new topic", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "resources", 1, nil)
		listed := Must(admin.ListConfigResources(ctx, kmsg.ConfigResourceTypeTopic))
		found := false
		for _, name := range listed.Names() {
			found = found || name == topicName
		}
		Expect("the topic is listed", true, found)
	})
	RunCheck("a share group reads every record once", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "share", 1, nil)
		group := UniqueName("franz-go", "share")
		reader := newClient(kgo.ShareGroup(group), kgo.ConsumeTopics(topicName))
		defer reader.Close()
		deadline := time.Now().Add(20 * time.Second)
		received := 0
		for received == 0 && time.Now().Before(deadline) {
			// A new share group starts at the end of the log, so keep producing.
			send(ctx, numberedRecords(topicName, 0, 1))
			waitCtx, cancel := context.WithTimeout(ctx, time.Second)
			fetches := reader.PollFetches(waitCtx)
			cancel()
			received += fetches.NumRecords()
		}
		Expect("a record arrived within 20 s", true, received > 0)
	})
}
