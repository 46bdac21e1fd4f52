package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	. "clients/checks"

	"github.com/IBM/sarama"
)

type member struct {
	sync.Mutex
	group    sarama.ConsumerGroup
	session  sarama.ConsumerGroupSession
	owned    int
	received []*sarama.ConsumerMessage
	stop     context.CancelFunc
	ended    chan bool
}

func (m *member) Setup(session sarama.ConsumerGroupSession) error {
	m.Lock()
	defer m.Unlock()
	m.session, m.owned = session, 0
	for _, partitions := range session.Claims() {
		m.owned += len(partitions)
	}
	return nil
}

func (m *member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m *member) ConsumeClaim(session sarama.ConsumerGroupSession,
	claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		m.Lock()
		m.received = append(m.received, message)
		m.Unlock()
		session.MarkMessage(message, "by sarama")
	}
	return nil
}

func join(ctx context.Context, group, topicName string, overrides ...func(*sarama.Config)) *member {
	m := &member{ended: make(chan bool),
		group: Must(sarama.NewConsumerGroup([]string{Bootstrap}, group, newConfig(overrides...)))}
	var pollCtx context.Context
	pollCtx, m.stop = context.WithCancel(ctx)
	go func() {
		for range m.group.Errors() {
		}
	}()
	go func() {
		defer close(m.ended)
		for pollCtx.Err() == nil {
			m.group.Consume(pollCtx, []string{topicName}, m)
		}
	}()
	return m
}

func (m *member) counts() (owned, received int) {
	m.Lock()
	defer m.Unlock()
	return m.owned, len(m.received)
}

func (m *member) waitForPartitions(owned int) {
	Eventually(fmt.Sprint("the number of assigned partitions is ", owned),
		func() bool { now, _ := m.counts(); return now == owned })
}

func (m *member) leave() {
	m.stop()
	<-m.ended
	m.group.Close()
}

func committed(group, topicName string, partition int32) string {
	block := Must(admin.ListConsumerGroupOffsets(group,
		map[string][]int32{topicName: {partition}})).GetBlock(topicName, partition)
	return fmt.Sprint(block.Offset, " ", block.Metadata)
}

func checkGroups() {
	for name, strategy := range Sorted(map[string]sarama.BalanceStrategy{
		"range":      sarama.NewBalanceStrategyRange(),
		"roundrobin": sarama.NewBalanceStrategyRoundRobin(), "sticky": sarama.NewBalanceStrategySticky()}) {
		RunCheck("groups: "+name+": a second member takes half of the partitions and releases them when it leaves; all records are consumed",
			func(ctx context.Context) {
				topicName := createTestTopic("shared", 4, nil)
				group := UniqueName("sarama", "group")
				balance := func(config *sarama.Config) {
					config.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{strategy}
				}
				one := join(ctx, group, topicName, balance)
				defer one.leave()
				one.waitForPartitions(4)
				two := join(ctx, group, topicName, balance)
				one.waitForPartitions(2)
				two.waitForPartitions(2)
				for p := range int32(4) {
					send(numberedRecords(topicName, p, 5))
				}
				Eventually("all records are consumed", func() bool {
					_, a := one.counts()
					_, b := two.counts()
					return a+b >= 20
				})
				seen := map[string]bool{}
				for _, message := range append(append([]*sarama.ConsumerMessage{}, one.received...),
					two.received...) {
					seen[fmt.Sprint(message.Partition, ":", message.Offset)] = true
				}
				Expect("records", 20, len(seen))
				two.leave()
				one.waitForPartitions(4)
				response := Must(admin.DescribeConsumerGroups([]string{group}))[0]
				Expect("described", "Stable consumer "+name+" 1", fmt.Sprint(response.State, " ",
					response.ProtocolType, " ", response.Protocol, " ", len(response.Members)))
			})
	}
	RunCheck("groups: a commit keeps its metadata, and a new member resumes from it",
		func(ctx context.Context) {
			topicName := createTestTopic("resume", 2, nil)
			group := UniqueName("sarama", "group")
			send(numberedRecords(topicName, 0, 10))
			one := join(ctx, group, topicName)
			Eventually("all records are consumed",
				func() bool { _, received := one.counts(); return received == 10 })
			one.session.ResetOffset(topicName, 0, 7, "schön ✓")
			one.session.Commit()
			one.leave()
			Expect("committed", "7 schön ✓", committed(group, topicName, 0))
			Expect("offset committed for the other partition", "-1 ", committed(group, topicName, 1))
			two := join(ctx, group, topicName)
			defer two.leave()
			Eventually("the remaining records are consumed",
				func() bool { _, received := two.counts(); return received == 3 })
			Expect("first record", int64(7), two.received[0].Offset)
		})
	RunCheck("groups: auto-commit commits the marked offsets when the member leaves",
		func(ctx context.Context) {
			topicName := createTestTopic("auto", 1, nil)
			group := UniqueName("sarama", "group")
			send(numberedRecords(topicName, 0, 20))
			one := join(ctx, group, topicName, func(config *sarama.Config) {
				config.Consumer.Offsets.AutoCommit.Enable, config.Consumer.Offsets.AutoCommit.Interval = true, time.Hour
			})
			Eventually("all records are consumed",
				func() bool { _, received := one.counts(); return received == 20 })
			one.leave()
			Expect("committed", "20 by sarama", committed(group, topicName, 0))
		})
	RunCheck("groups: a static member stays in the group after closing, until it is removed by its instance id",
		func(ctx context.Context) {
			topicName := createTestTopic("static", 1, nil)
			group := UniqueName("sarama", "group")
			one := join(ctx, group, topicName, func(config *sarama.Config) {
				config.Consumer.Group.InstanceId = "one"
			})
			one.waitForPartitions(1)
			one.leave()
			Expect("members", 1, len(Must(admin.DescribeConsumerGroups([]string{group}))[0].Members))
			left := Must(admin.RemoveMemberFromConsumerGroup(group, []string{"one"}))
			Expect("error", sarama.ErrNoError, left.Err)
			Expect("state", "Empty", Must(admin.DescribeConsumerGroups([]string{group}))[0].State)
		})
	RunCheck("groups: a group is listed, and its offsets can be altered and deleted; DeleteGroups deletes an empty group, and otherwise fails with NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND",
		func(ctx context.Context) {
			topicName := createTestTopic("delete", 1, nil)
			group := UniqueName("sarama", "group")
			send(numberedRecords(topicName, 0, 3))
			one := join(ctx, group, topicName)
			one.waitForPartitions(1)
			Expect("listed", "consumer", Must(admin.ListConsumerGroups())[group])
			ExpectErrorIs(sarama.ErrNonEmptyGroup, admin.DeleteConsumerGroup(group))
			ExpectErrorIs(sarama.ErrGroupSubscribedToTopic,
				admin.DeleteConsumerGroupOffset(group, topicName, 0))
			one.leave()
			Must(admin.AlterConsumerGroupOffsets(group,
				map[string]map[int32]sarama.OffsetAndMetadata{topicName: {0: {Offset: 2,
					Metadata: "by hand", LeaderEpoch: -1}}}, nil))
			Expect("altered", "2 by hand", committed(group, topicName, 0))
			ExpectNoError(admin.DeleteConsumerGroupOffset(group, topicName, 0))
			Expect("deleted", "-1 ", committed(group, topicName, 0))
			ExpectNoError(admin.DeleteConsumerGroup(group))
			ExpectErrorIs(sarama.ErrGroupIDNotFound, admin.DeleteConsumerGroup(group))
		})
}
