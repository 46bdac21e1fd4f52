"""The librdkafka adapter for transaction_checks.py."""

import confluent_kafka
import peer  # Puts the shared modules on sys.path.
import transaction_checks
from confluent_kafka import (
    OFFSET_BEGINNING,
    ConsumerGroupTopicPartitions,
    IsolationLevel,
    KafkaException,
    TopicPartition,
)
from confluent_kafka.admin import OffsetSpec
from statements import TIMEOUT_S, expect


class Producer:
    def __init__(self, transactional_id):
        self.producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": peer.BOOTSTRAP,
                "transactional.id": transactional_id,
                "log.connection.close": False,
            }
        )
        # Without a connection, the coordinator lookup is delayed by a 500 ms retry timer.
        self.producer.list_topics(timeout=TIMEOUT_S)
        self.producer.init_transactions(TIMEOUT_S)

    def begin(self):
        self.producer.begin_transaction()

    def write(self, topic, partition, values):
        outcomes = []
        for value in values:
            self.producer.produce(
                topic,
                value,
                partition=partition,
                on_delivery=lambda error, _: outcomes.append(error),
            )
        # Otherwise librdkafka looks up a new topic only at its next scan, once a second.
        self.producer.list_topics(topic, timeout=TIMEOUT_S)
        expect("records left in the producer", 0, self.producer.flush(TIMEOUT_S))
        for error in outcomes:
            if error:
                raise KafkaException(error)

    def send_offset(self, member, topic, offset):
        self.producer.send_offsets_to_transaction(
            [TopicPartition(topic, 0, offset)], member.consumer.consumer_group_metadata(), TIMEOUT_S
        )

    def commit(self):
        self.producer.commit_transaction(TIMEOUT_S)

    def abort(self):
        self.producer.abort_transaction(TIMEOUT_S)

    def close(self):
        # Dropping the last reference destroys the client.
        self.producer = None


class Reader:
    def __init__(self, **settings):
        self.consumer = peer.consumer(**settings)

    def poll(self, count):
        return [(m.offset(), m.value().decode()) for m in peer.poll(self.consumer, count)]

    def is_idle(self, duration_ms):
        return self.consumer.poll(duration_ms / 1000) is None

    def close(self):
        self.consumer.close()


class Adapter:
    NAME = "librdkafka"
    GROUP_PROTOCOLS = ["classic", "consumer"]
    FENCED_ERRORS = {"commit": "_FENCED", "write": "_FENCED"}
    create_topic = staticmethod(peer.create_topic)
    expect_error = staticmethod(peer.expect_error)

    def producer(self, transactional_id):
        return Producer(transactional_id)

    def reader(self, topic, partition, isolation):
        reader = Reader(isolation_level=isolation)
        reader.consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
        return reader

    def member(self, topic, group, protocol):
        reader = Reader(isolation_level="read_committed", group_id=group, group_protocol=protocol)
        reader.consumer.subscribe([topic])
        return reader

    def send(self, topic, values):
        peer.send([{"topic": topic, "partition": 0, "value": value} for value in values])

    def end_offset(self, topic, partition, isolation):
        request = {TopicPartition(topic, partition): OffsetSpec.latest()}
        level = IsolationLevel[isolation.upper()]
        return peer.result(peer.admin.list_offsets(request, isolation_level=level)).offset

    def committed_offset(self, group, topic):
        request = ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0)])
        (found,) = peer.result(peer.admin.list_consumer_group_offsets([request])).topic_partitions
        expect("error", None, found.error)
        return found.offset if found.offset >= 0 else None


def run():
    transaction_checks.run(Adapter())
