package main

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	. "clients/checks"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func itoa(n int32) string { return strconv.Itoa(int(n)) }

// A member is a group consumer that polls in the background, because a franz-go client takes up
// its assignment only when it polls.
type member struct {
	*kgo.Client
	sync.Mutex
	owned    map[string]bool
	received []*kgo.Record
	stop     context.CancelFunc
	ended    chan bool
}

func join(ctx context.Context, protocol, group, topicName string, options ...kgo.Opt) *member {
	m := &member{owned: map[string]bool{}, ended: make(chan bool)}
	trackAssignment := func(assigned bool) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, changed map[string][]int32) {
			m.Lock()
			defer m.Unlock()
			for topic, partitions := range changed {
				for _, p := range partitions {
					if name := topic + ":" + itoa(p); assigned {
						m.owned[name] = true
					} else {
						delete(m.owned, name)
					}
				}
			}
		}
	}
	base := []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(topicName),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(),
		kgo.SessionTimeout(10 * time.Second), kgo.HeartbeatInterval(500 * time.Millisecond),
		kgo.OnPartitionsAssigned(trackAssignment(true)), kgo.OnPartitionsRevoked(trackAssignment(false)), kgo.OnPartitionsLost(trackAssignment(false))}
	if protocol == "consumer" {
		base = append(base, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	}
	m.Client = newClient(append(base, options...)...)
	var pollCtx context.Context
	pollCtx, m.stop = context.WithCancel(ctx)
	go func() {
		defer close(m.ended)
		for pollCtx.Err() == nil {
			records := m.PollFetches(pollCtx).Records()
			m.Lock()
			m.received = append(m.received, records...)
			m.Unlock()
		}
	}()
	return m
}

func (m *member) ownedCount() int {
	m.Lock()
	defer m.Unlock()
	return len(m.owned)
}

func (m *member) records() []*kgo.Record {
	m.Lock()
	defer m.Unlock()
	return append([]*kgo.Record{}, m.received...)
}

func (m *member) waitForPartitions(partitions int) {
	Eventually(fmt.Sprint("the number of assigned partitions is ", partitions), func() bool {
		return m.ownedCount() == partitions
	})
}

func (m *member) leave() {
	m.stop()
	<-m.ended
	m.CloseAllowingRebalance()
}

func checkGroups(protocol string) {
	describe := func(what string) string { return "groups, " + protocol + ": " + what }
	RunCheck(describe("a new member resumes from the committed offset"), func(ctx context.Context) {
		topicName := createTestTopic(ctx, "resume", 2, nil)
		group := UniqueName("franz-go", "group")
		send(ctx, numberedRecords(topicName, 0, 10))
		one := join(ctx, protocol, group, topicName)
		Eventually("all records are consumed", func() bool { return len(one.records()) == 10 })
		ExpectNoError(one.CommitRecords(ctx, one.records()[6]))
		one.leave()
		committed := Must(admin.FetchOffsets(ctx, group))
		Expect("committed", int64(7), committed[topicName][0].At)
		_, known := committed.Lookup(topicName, 1)
		Expect("offset committed for the other partition", false, known)
		two := join(ctx, protocol, group, topicName)
		defer two.leave()
		Eventually("the remaining records are consumed", func() bool {
			return len(two.records()) == 3
		})
		Expect("first record", int64(7), two.records()[0].Offset)
	})
	RunCheck(describe("a second member takes half of the partitions and releases them when it leaves"),
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "shared", 4, nil)
			group := UniqueName("franz-go", "group")
			one := join(ctx, protocol, group, topicName)
			defer one.leave()
			one.waitForPartitions(4)
			two := join(ctx, protocol, group, topicName)
			one.waitForPartitions(2)
			two.waitForPartitions(2)
			for p := range int32(4) {
				send(ctx, numberedRecords(topicName, p, 5))
			}
			Eventually("all records are consumed", func() bool {
				return len(one.records())+len(two.records()) >= 20
			})
			seen := map[string]bool{}
			for _, record := range append(one.records(), two.records()...) {
				seen[fmt.Sprint(record.Partition, ":", record.Offset)] = true
			}
			Expect("number of records consumed", 20, len(seen))
			two.leave()
			one.waitForPartitions(4)
		})
	RunCheck(describe("a regex subscription picks up topics that are created later"),
		func(ctx context.Context) {
			base, group := UniqueName("franz-go", "pattern"), UniqueName("franz-go", "group")
			create := func(name string) { Must(admin.CreateTopic(ctx, 1, 1, nil, name)) }
			create(base + "a")
			one := join(ctx, protocol, group, "^"+base+".*$", kgo.ConsumeRegex())
			defer one.leave()
			one.waitForPartitions(1)
			create(base + "b")
			one.waitForPartitions(2)
		})
	RunCheck(describe("ListGroups filters by state and type"), func(ctx context.Context) {
		topicName := createTestTopic(ctx, "list", 1, nil)
		group := UniqueName("franz-go", "group")
		one := join(ctx, protocol, group, topicName)
		one.waitForPartitions(1)
		for state, listed := range map[string]bool{"Stable": true, "Empty": false} {
			for _, kind := range []string{"classic", "consumer"} {
				Eventually(fmt.Sprint("listed among ", state, " ", kind, " groups: ", listed &&
					kind == protocol), func() bool {
					_, found := Must(admin.ListGroupsByType(ctx, []string{kind}, state))[group]
					return found == (listed && kind == protocol)
				})
			}
		}
		one.leave()
		Eventually("empty", func() bool {
			return Must(admin.ListGroups(ctx))[group].State == "Empty"
		})
	})
	RunCheck(describe("offsets and the group can be changed or deleted once the group is empty; until then DeleteGroups fails with NON_EMPTY_GROUP"),
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "alter", 2, nil)
			group := UniqueName("franz-go", "group")
			one := join(ctx, protocol, group, topicName)
			one.waitForPartitions(2)
			_, err := admin.DeleteGroup(ctx, group)
			ExpectErrorCode("NON_EMPTY_GROUP", err)
			var set kadm.TopicsSet
			set.Add(topicName, 1)
			ExpectErrorCode("GROUP_SUBSCRIBED_TO_TOPIC",
				Must(admin.DeleteOffsets(ctx, group, set))[topicName][1])
			one.leave()
			var offsets kadm.Offsets
			offsets.Add(kadm.Offset{Topic: topicName, Partition: 0, At: 3, LeaderEpoch: -1,
				Metadata: "schön ✓"})
			offsets.Add(kadm.Offset{Topic: topicName, Partition: 1, At: 4, LeaderEpoch: -1})
			Eventually("the commit succeeds after the member has left", func() bool {
				return admin.CommitAllOffsets(ctx, group, offsets) == nil
			})
			Expect("metadata", "3 schön ✓",
				fmt.Sprint(Must(admin.FetchOffsets(ctx, group))[topicName][0].At, " ",
					Must(admin.FetchOffsets(ctx, group))[topicName][0].Metadata))
			ExpectNoError(Must(admin.DeleteOffsets(ctx, group, set))[topicName][1])
			Expect("remaining committed offsets", 1,
				len(Must(admin.FetchOffsets(ctx, group))[topicName]))
			Must(admin.DeleteGroup(ctx, group))
			_, err = admin.DeleteGroup(ctx, group)
			ExpectErrorCode("GROUP_ID_NOT_FOUND", err)
		})
	if protocol == "consumer" {
		RunCheck(describe("ConsumerGroupDescribe reports the state, epochs, assignor and members"),
			func(ctx context.Context) {
				topicName := createTestTopic(ctx, "describe", 3, nil)
				group := UniqueName("franz-go", "group")
				one := join(ctx, protocol, group, topicName, kgo.ClientID("described"))
				defer one.leave()
				one.waitForPartitions(3)
				Eventually("the assignment is reconciled", func() bool {
					response := Must(admin.DescribeConsumerGroups(ctx, group))[group]
					ExpectNoError(response.Err)
					return response.State == "Stable" && len(response.Members) == 1 &&
						len(response.Members[0].Assignment[topicName]) == 3
				})
				response := Must(admin.DescribeConsumerGroups(ctx, group))[group]
				Expect("group", "uniform true",
					fmt.Sprint(response.AssignorName, " ", response.Epoch == response.AssignmentEpoch))
				Expect("member", fmt.Sprint("described /127.0.0.1 ", response.Epoch,
					[1]string{topicName}), fmt.Sprint(response.Members[0].ClientID, " ", response.Members[0].ClientHost, " ", response.Members[0].MemberEpoch, response.Members[0].SubscribedTopics))
			})
	}
}

// Checks that run only with the classic group protocol.
func checkClassicGroups() {
	RunCheck("groups, classic: a static member keeps its assignment when it rejoins",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "static", 4, nil)
			group := UniqueName("franz-go", "group")
			one := join(ctx, "classic", group, topicName, kgo.InstanceID("one"))
			two := join(ctx, "classic", group, topicName, kgo.InstanceID("two"))
			defer func() { two.leave() }()
			defer func() { one.leave() }()
			Eventually("each member owns two partitions", func() bool {
				return one.ownedCount() == 2 && two.ownedCount() == 2
			})
			previousAssignment := fmt.Sprint(two.owned)
			two.leave()
			two = join(ctx, "classic", group, topicName, kgo.InstanceID("two"))
			two.waitForPartitions(2)
			Expect("assignment of the rejoined member", previousAssignment, fmt.Sprint(two.owned))
			Expect("partitions owned by the other member", 2, one.ownedCount())
		})
	RunCheck("groups, classic: lag is the end offset minus the committed offset",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "lag", 1, nil)
			group := UniqueName("franz-go", "group")
			send(ctx, numberedRecords(topicName, 0, 10))
			one := join(ctx, "classic", group, topicName)
			defer one.leave()
			Eventually("all records are consumed", func() bool { return len(one.records()) == 10 })
			ExpectNoError(one.CommitRecords(ctx, one.records()[3]))
			lags := Must(admin.Lag(ctx, group))[group]
			ExpectNoError(lags.Error())
			Expect("state and lag", "Stable 6", fmt.Sprint(lags.State, " ", lags.Lag[topicName][0].Lag))
		})
	for name, balancer := range Sorted(map[string]kgo.GroupBalancer{
		"range":      kgo.RangeBalancer(),
		"roundrobin": kgo.RoundRobinBalancer(), "sticky": kgo.StickyBalancer(), "cooperative-sticky": kgo.CooperativeStickyBalancer()}) {
		RunCheck("groups, classic: "+name+" spreads the partitions of two topics evenly over three members",
			func(ctx context.Context) {
				one := createTestTopic(ctx, "assignor", 3, nil)
				two := createTestTopic(ctx, "assignor", 3, nil)
				group := UniqueName("franz-go", "group")
				members := []*member{}
				for range 3 {
					m := join(ctx, "classic", group, one, kgo.ConsumeTopics(one, two),
						kgo.Balancers(balancer))
					defer m.leave()
					members = append(members, m)
				}
				Eventually("each member owns two partitions", func() bool {
					return members[0].ownedCount() == 2 && members[1].ownedCount() == 2 &&
						members[2].ownedCount() == 2
				})
				response := Must(admin.DescribeGroups(ctx, group))[group]
				Expect("state, assignor, members", "Stable "+name+" 3",
					fmt.Sprint(response.State, " ", response.Protocol, " ", len(response.Members)))
			})
	}
	RunCheck("groups, classic: a static member can be removed by its instance id",
		func(ctx context.Context) {
			topicName := createTestTopic(ctx, "remove", 1, nil)
			group := UniqueName("franz-go", "group")
			one := join(ctx, "classic", group, topicName, kgo.InstanceID("one"))
			one.waitForPartitions(1)
			one.leave()
			Expect("members", 1, len(Must(admin.DescribeGroups(ctx, group))[group].Members))
			left := Must(admin.LeaveGroup(ctx, kadm.LeaveGroup(group).InstanceIDs("one")))
			ExpectNoError(left.Error())
			Expect("state", "Empty", Must(admin.DescribeGroups(ctx, group))[group].State)
		})
	RunCheck("groups, classic: an unknown group is described as Dead", func(ctx context.Context) {
		response := Must(admin.DescribeGroups(ctx, UniqueName("franz-go", "unknown")))
		for _, group := range response {
			Expect("state", "Dead", group.State)
		}
	})
}
