package main

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"log"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	topicsPerGroup    = 2
	topicsPerProducer = 10

	heartbeatInterval   = 5 * time.Second
	heartbeatsPerCommit = 12
	produceInterval     = 20 * time.Second
	metadataInterval    = time.Minute

	firstValueBytes = 512
	valueBytes      = 2048
)

// What one client of the fleet does with its connection.
type role interface {
	// Creates the client's state in the broker, or checks that the broker still has it.
	resume(c connection) error
	// Sends the client's periodic requests. It writes only while the fleet is working.
	step(c connection, isWorking bool) error
	interval() time.Duration
}

// A client that only refreshes its metadata.
type idler struct{ number int }

func (i idler) interval() time.Duration { return metadataInterval }

func (i idler) resume(c connection) error { return i.step(c, false) }

func (i idler) step(c connection, _ bool) error {
	topic := kmsg.MetadataRequestTopic{Topic: new(topicName(i.number))}
	_, err := call[kmsg.Response](c, 12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{topic}})
	return err
}

// The only member of a consumer group. It commits an offset for each partition of its topics.
type member struct {
	group, id    string
	topics       []string
	epoch        int32
	heartbeats   int
	hasCommitted bool
}

func newMember(number int) *member {
	m := &member{group: fmt.Sprintf("group-%d", number), id: rand.Text()[:22], heartbeats: number}
	for topic := range topicsPerGroup {
		m.topics = append(m.topics, topicName(number+topic))
	}
	return m
}

func (m *member) interval() time.Duration { return heartbeatInterval }

func (m *member) resume(c connection) error {
	if err := m.heartbeat(c); err != nil {
		return err
	}
	if !m.hasCommitted {
		return m.commit(c)
	}

	return c.retry(func() (int16, error) {
		response, err := call[*kmsg.OffsetFetchResponse](c, 7, &kmsg.OffsetFetchRequest{Group: m.group})
		if err != nil {
			return 0, err
		}
		offsets := 0
		for _, topic := range response.Topics {
			offsets += len(topic.Partitions)
		}
		if response.ErrorCode == 0 && offsets != topicsPerGroup*partitionsPerTopic {
			log.Fatalf("%s has only %d offsets", m.group, offsets)
		}
		return response.ErrorCode, nil
	})
}

func (m *member) step(c connection, isWorking bool) error {
	m.heartbeats++
	if err := m.heartbeat(c); err != nil || !isWorking || m.heartbeats%heartbeatsPerCommit != 0 {
		return err
	}
	return m.commit(c)
}

func (m *member) heartbeat(c connection) error {
	return c.retry(func() (int16, error) {
		request := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		request.Group, request.MemberID, request.MemberEpoch = m.group, m.id, m.epoch
		if m.epoch == 0 {
			request.RebalanceTimeoutMillis = 300_000
			request.SubscribedTopicNames = m.topics
			request.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		}
		response, err := call[*kmsg.ConsumerGroupHeartbeatResponse](c, 1, request)
		if err != nil {
			return 0, err
		}

		switch response.ErrorCode {
		case 0:
			m.epoch = response.MemberEpoch
		case kerr.UnknownMemberID.Code, kerr.FencedMemberEpoch.Code:
			// The session has expired, so the member joins again.
			m.epoch = 0
			return kerr.CoordinatorLoadInProgress.Code, nil
		}
		return response.ErrorCode, nil
	})
}

func (m *member) commit(c connection) error {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.MemberID = m.group, m.id
	for _, name := range m.topics {
		topic := kmsg.OffsetCommitRequestTopic{Topic: name}
		for index := range int32(partitionsPerTopic) {
			offset := kmsg.OffsetCommitRequestTopicPartition{Partition: index, LeaderEpoch: -1}
			topic.Partitions = append(topic.Partitions, offset)
		}
		request.Topics = append(request.Topics, topic)
	}

	return c.retry(func() (int16, error) {
		request.Generation = m.epoch
		response, err := call[*kmsg.OffsetCommitResponse](c, 9, request)
		if err != nil {
			return 0, err
		}
		code := response.Topics[0].Partitions[0].ErrorCode
		if code == kerr.UnknownMemberID.Code || code == kerr.StaleMemberEpoch.Code {
			return kerr.CoordinatorLoadInProgress.Code, m.heartbeat(c)
		}
		m.hasCommitted = m.hasCommitted || code == 0
		return code, nil
	})
}

// An idempotent producer. Each of its requests has one batch for every partition of one topic.
type producer struct {
	topics     []string
	partitions int32
	id         int64
	// The number of requests that were acknowledged, and the offsets of the last one.
	written     int
	lastOffsets []int64
}

func newProducer(number int) *producer {
	p := &producer{id: -1, partitions: partitionsPerTopic}
	for topic := range min(topicsPerProducer, *topics) {
		p.topics = append(p.topics, topicName(number*topicsPerProducer+topic))
	}
	return p
}

func (p *producer) interval() time.Duration { return produceInterval }

func (p *producer) resume(c connection) error {
	if p.written >= len(p.topics) {
		// The broker must recognize a retry of the last request.
		offsets, err := p.send(c, p.written-1)
		if err == nil && !slices.Equal(offsets, p.lastOffsets) {
			log.Fatalf("a retry of producer %d was appended again", p.id)
		}
		return err
	}

	err := p.initialize(c)
	for err == nil && p.written < len(p.topics) {
		err = p.step(c, true)
	}
	return err
}

func (p *producer) initialize(c connection) error {
	if p.id >= 0 {
		return nil
	}
	return c.retry(func() (int16, error) {
		response, err := call[*kmsg.InitProducerIDResponse](c, 4, kmsg.NewPtrInitProducerIDRequest())
		if err != nil {
			return 0, err
		}
		if response.ErrorCode == 0 {
			p.id = response.ProducerID
		}
		return response.ErrorCode, nil
	})
}

func (p *producer) step(c connection, isWorking bool) error {
	if !isWorking {
		return nil
	}
	offsets, err := p.send(c, p.written)
	if err == nil {
		p.written++
		p.lastOffsets = offsets
	}
	return err
}

// Sends the producer's request with this number, and returns the offsets of its batches.
func (p *producer) send(c connection, number int) (offsets []int64, err error) {
	sequence := number / len(p.topics)
	size := valueBytes
	if sequence == 0 {
		size = firstValueBytes
	}
	batch := encodeBatch(p.id, int32(sequence), size)
	topic := kmsg.ProduceRequestTopic{Topic: p.topics[number%len(p.topics)]}
	for index := range p.partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: index, Records: batch})
	}
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{topic}}

	err = c.retry(func() (int16, error) {
		response, err := call[*kmsg.ProduceResponse](c, 9, request)
		if err != nil {
			return 0, err
		}
		offsets = make([]int64, p.partitions)
		for _, partition := range response.Topics[0].Partitions {
			if partition.ErrorCode != 0 {
				return partition.ErrorCode, nil
			}
			offsets[partition.Partition] = partition.BaseOffset
		}
		return 0, nil
	})
	return offsets, err
}

func encodeBatch(producerID int64, sequence int32, valueBytes int) []byte {
	record := kmsg.Record{Value: make([]byte, valueBytes)}
	// The encoding begins with the length, which takes one byte while it is zero.
	record.Length = int32(len(record.AppendTo(nil)) - 1)

	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: producerID, FirstSequence: sequence, NumRecords: 1, Records: record.AppendTo(nil),
	}
	encoded := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[8:], uint32(len(encoded)-12))
	binary.BigEndian.PutUint32(encoded[17:], crc32.Checksum(encoded[21:], crc32.MakeTable(crc32.Castagnoli)))
	return encoded
}
