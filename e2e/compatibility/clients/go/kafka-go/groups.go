package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	. "clients/checks"

	"github.com/segmentio/kafka-go"
)

func newMember(group, topicName string, overrides ...func(*kafka.ReaderConfig)) *kafka.Reader {
	return newReader("", 0, append([]func(*kafka.ReaderConfig){func(config *kafka.ReaderConfig) {
		config.GroupID, config.GroupTopics, config.StartOffset = group, []string{topicName}, kafka.FirstOffset
		config.HeartbeatInterval, config.SessionTimeout, config.RebalanceTimeout = 500*time.Millisecond, 10*time.Second, 10*time.Second
		config.JoinGroupBackoff = 200 * time.Millisecond
	}}, overrides...)...)
}

func describeGroup(ctx context.Context, group string) kafka.DescribeGroupsResponseGroup {
	return Must(admin.DescribeGroups(ctx,
		&kafka.DescribeGroupsRequest{GroupIDs: []string{group}})).Groups[0]
}

func committed(ctx context.Context, group, topicName string, partition int) string {
	response := Must(admin.OffsetFetch(ctx, &kafka.OffsetFetchRequest{GroupID: group,
		Topics: map[string][]int{topicName: {partition}}})).Topics[topicName][0]
	return fmt.Sprint(response.CommittedOffset, " ", response.Metadata)
}

func assignmentSizes(ctx context.Context, group string) string {
	all := []string{}
	for _, m := range describeGroup(ctx, group).Members {
		for _, t := range m.MemberAssignments.Topics {
			all = append(all, strconv.Itoa(len(t.Partitions)))
		}
	}
	return strings.Join(all, " ")
}

func checkGroups() {
	RunCheck("groups: a new member resumes from the committed offset", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "resume", 1)
		group := UniqueName("kafka-go", "group")
		send(ctx, numberedRecords(topicName, 0, 10))
		one := newMember(group, topicName)
		received := poll(ctx, one, 10)
		ExpectNoError(one.CommitMessages(ctx, received[6]))
		ExpectNoError(one.Close())
		Expect("committed", "7 ", committed(ctx, group, topicName, 0))
		two := newMember(group, topicName)
		defer two.Close()
		Expect("first record", int64(7), poll(ctx, two, 1)[0].Offset)
	})
	for name, balancer := range Sorted(map[string]kafka.GroupBalancer{
		"range":      kafka.RangeGroupBalancer{},
		"roundrobin": kafka.RoundRobinGroupBalancer{}}) {
		RunCheck("groups: "+name+": a second member takes half of the partitions and releases them when it leaves; all records are consumed",
			func(ctx context.Context) {
				topicName := createTestTopic(ctx, "shared", 4)
				group := UniqueName("kafka-go", "group")
				balance := func(config *kafka.ReaderConfig) {
					config.GroupBalancers = []kafka.GroupBalancer{balancer}
				}
				one := newMember(group, topicName, balance)
				defer one.Close()
				Eventually("the member owns four partitions", func() bool {
					return assignmentSizes(ctx, group) == "4"
				})
				two := newMember(group, topicName, balance)
				Eventually("each member owns two partitions", func() bool {
					return assignmentSizes(ctx, group) == "2 2"
				})
				for p := range 4 {
					send(ctx, numberedRecords(topicName, p, 5))
				}
				consumed, produced := poll(ctx, one, 10), poll(ctx, two, 10)
				seen := map[string]bool{}
				for _, message := range append(consumed, produced...) {
					seen[fmt.Sprint(message.Partition, ":", message.Offset)] = true
				}
				Expect("records", 20, len(seen))
				ExpectNoError(two.Close())
				Eventually("the member owns all four partitions again", func() bool {
					return assignmentSizes(ctx, group) == "4"
				})
			})
	}
	RunCheck("groups: WatchPartitionChanges picks up new partitions", func(ctx context.Context) {
		topicName := createTestTopic(ctx, "watch", 1)
		group := UniqueName("kafka-go", "group")
		one := newMember(group, topicName, func(config *kafka.ReaderConfig) {
			config.WatchPartitionChanges, config.PartitionWatchInterval = true, 300*time.Millisecond
		})
		defer one.Close()
		Eventually("the member owns one partition", func() bool {
			return assignmentSizes(ctx, group) == "1"
		})
		ExpectNoError(Must(admin.CreatePartitions(ctx,
			&kafka.CreatePartitionsRequest{Topics: []kafka.TopicPartitionsConfig{{Name: topicName,
				Count: 3}}})).Errors[topicName])
		Eventually("the member owns three partitions", func() bool {
			return assignmentSizes(ctx, group) == "3"
		})
	})
	RunCheck("groups: a group is listed and described, and becomes Empty when its member leaves; an unknown group is Dead",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "describe", 1)
			group := UniqueName("kafka-go", "group")
			one := newMember(group, topicName)
			Eventually("the member owns one partition", func() bool {
				return assignmentSizes(ctx, group) == "1"
			})
			response := describeGroup(ctx, group)
			Expect("state and host", "Stable /127.0.0.1",
				response.GroupState+" "+response.Members[0].ClientHost)
			found := ""
			for _, listed := range Must(admin.ListGroups(ctx, &kafka.ListGroupsRequest{})).Groups {
				if listed.GroupID == group {
					found = listed.ProtocolType
				}
			}
			Expect("listed", "consumer", found)
			ExpectNoError(one.Close())
			Eventually("empty", func() bool { return describeGroup(ctx, group).GroupState == "Empty" })
			Expect("unknown", "Dead", describeGroup(ctx, UniqueName("kafka-go", "unknown")).GroupState)
		})
	RunCheck("groups: the admin client commits and deletes offsets; DeleteGroups deletes an empty group, and otherwise fails with NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "delete", 1)
			group := UniqueName("kafka-go", "group")
			remove := func() error {
				return Must(admin.DeleteGroups(ctx,
					&kafka.DeleteGroupsRequest{GroupIDs: []string{group}})).Errors[group]
			}
			one := newMember(group, topicName)
			Eventually("the member owns one partition", func() bool {
				return assignmentSizes(ctx, group) == "1"
			})
			ExpectErrorIs(kafka.NonEmptyGroup, remove())
			ExpectNoError(one.Close())
			commit := Must(admin.OffsetCommit(ctx,
				&kafka.OffsetCommitRequest{GroupID: group, GenerationID: -1,
					Topics: map[string][]kafka.OffsetCommit{topicName: {{Partition: 0, Offset: 2,
						Metadata: "schön ✓"}}}}))
			ExpectNoError(commit.Topics[topicName][0].Error)
			Expect("committed", "2 schön ✓", committed(ctx, group, topicName, 0))
			response := Must(admin.OffsetDelete(ctx,
				&kafka.OffsetDeleteRequest{GroupID: group, Topics: map[string][]int{topicName: {0}}}))
			ExpectNoError(response.Topics[topicName][0].Error)
			Expect("deleted", "-1 ", committed(ctx, group, topicName, 0))
			ExpectNoError(remove())
			ExpectErrorIs(kafka.GroupIdNotFound, remove())
		})
}
