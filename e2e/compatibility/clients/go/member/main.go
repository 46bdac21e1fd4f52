// A consumer group member that reports its events on standard output.
// See groups/member.py for the arguments and the output format.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var stdoutLock sync.Mutex

func report(words ...any) {
	stdoutLock.Lock()
	defer stdoutLock.Unlock()
	fmt.Fprintln(os.Stdout, words...)
}

// assignment tracks the owned partitions, since the callbacks report only changes.
type assignment struct {
	sync.Mutex
	partitions map[string]bool
}

func (o *assignment) change(byTopic map[string][]int32, isOwned bool) string {
	o.Lock()
	defer o.Unlock()
	for topic, partitions := range byTopic {
		for _, partition := range partitions {
			name := fmt.Sprintf("%s:%d", topic, partition)
			if isOwned {
				o.partitions[name] = true
			} else {
				delete(o.partitions, name)
			}
		}
	}
	var all []string
	for name := range o.partitions {
		all = append(all, name)
	}
	return joinSorted(all)
}

func joinSorted(partitions []string) string {
	if len(partitions) == 0 {
		return "-"
	}
	sort.Strings(partitions)
	return strings.Join(partitions, ",")
}

func formatPartitions(byTopic map[string][]int32) string {
	var all []string
	for topic, partitions := range byTopic {
		for _, partition := range partitions {
			all = append(all, fmt.Sprintf("%s:%d", topic, partition))
		}
	}
	return joinSorted(all)
}

func main() {
	bootstrap, group, name, topics := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	assignor, session, instance := os.Args[5], os.Args[6], os.Args[7]
	sessionMs, err := strconv.Atoi(session)
	if err != nil {
		panic(err)
	}
	balancer := kgo.RangeBalancer()
	if assignor == "cooperative-sticky" {
		balancer = kgo.CooperativeStickyBalancer()
	}
	current := &assignment{partitions: map[string]bool{}}
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap),
		kgo.ClientID(name),
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(strings.Split(topics, ",")...),
		kgo.Balancers(balancer),
		kgo.SessionTimeout(time.Duration(sessionMs) * time.Millisecond),
		kgo.HeartbeatInterval(500 * time.Millisecond),
		kgo.MetadataMaxAge(2 * time.Second),
		kgo.MetadataMinAge(time.Second),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.OnPartitionsAssigned(func(_ context.Context, client *kgo.Client, added map[string][]int32) {
			member, generation := client.GroupMetadata()
			report("assigned", generation, member, current.change(added, true))
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, removed map[string][]int32) {
			current.change(removed, false)
			report("revoked", formatPartitions(removed))
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, removed map[string][]int32) {
			current.change(removed, false)
			report("lost", formatPartitions(removed))
		}),
	}
	if instance != "-" {
		options = append(options, kgo.InstanceID(instance))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		panic(err)
	}
	running, leave := context.WithCancel(context.Background())
	go func() {
		bufio.NewReader(os.Stdin).ReadString('\n')
		leave()
	}()
	for running.Err() == nil {
		pollOnce(running, client, name)
	}
	client.CloseAllowingRebalance()
	report("left")
}

func pollOnce(running context.Context, client *kgo.Client, name string) {
	poll, cancel := context.WithTimeout(running, 200*time.Millisecond)
	fetches := client.PollFetches(poll)
	cancel()
	defer client.AllowRebalance()
	for _, failure := range fetches.Errors() {
		if errors.Is(failure.Err, kerr.FencedInstanceID) {
			report("fenced", failure.Err)
			os.Exit(3)
		}
		if !errors.Is(failure.Err, context.DeadlineExceeded) && !errors.Is(failure.Err, context.Canceled) {
			report("refused", strings.ReplaceAll(failure.Err.Error(), "\n", " "))
		}
	}
	_, generation := client.GroupMetadata()
	offsets := map[string]map[int32]kgo.EpochOffset{}
	fetches.EachPartition(func(fetched kgo.FetchTopicPartition) {
		if len(fetched.Records) == 0 {
			return
		}
		last := fetched.Records[len(fetched.Records)-1]
		report("read", generation, fetched.Topic, fetched.Partition, fetched.Records[0].Offset, last.Offset)
		if offsets[fetched.Topic] == nil {
			offsets[fetched.Topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[fetched.Topic][fetched.Partition] = kgo.EpochOffset{Epoch: -1, Offset: last.Offset + 1}
	})
	if len(offsets) > 0 {
		commit(client, name, generation, offsets)
	}
}

func commit(client *kgo.Client, name string, generation int32, offsets map[string]map[int32]kgo.EpochOffset) {
	metadata := "by " + name
	withMetadata := kgo.PreCommitFnContext(context.Background(), func(request *kmsg.OffsetCommitRequest) error {
		for t := range request.Topics {
			for p := range request.Topics[t].Partitions {
				request.Topics[t].Partitions[p].Metadata = &metadata
			}
		}
		return nil
	})
	client.CommitOffsetsSync(withMetadata, offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error) {
		if err != nil {
			report("refused", strings.ReplaceAll(err.Error(), "\n", " "))
			return
		}
		for _, topic := range response.Topics {
			for _, partition := range topic.Partitions {
				if err := kerr.ErrorForCode(partition.ErrorCode); err != nil {
					report("refused", err)
				} else {
					report("committed", generation, topic.Topic, partition.Partition, offsets[topic.Topic][partition.Partition].Offset)
				}
			}
		}
	})
}
