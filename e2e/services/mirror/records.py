"""Writes the kinds of logs that are hard to mirror, and reads whole topics for a comparison."""

from contextlib import closing
from typing import NamedTuple

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.clients import TIMEOUT_S, consume, create_topic, produce

# A broker setting that `create_compacted_topic` needs.
FAST_CLEANER = {"log.cleaner.backoff.ms": 200}
COMPACTED = {"cleanup.policy": "compact", "segment.ms": 100, "min.cleanable.dirty.ratio": 0.01}


class Record(NamedTuple):
    partition: int
    offset: int
    timestamp: tuple
    key: bytes | None
    value: bytes | None
    headers: list | None


def read_all(cluster, topic, isolation="read_committed"):
    """Returns the records of a topic, ordered by partition and offset."""
    config = {"isolation.level": isolation, "enable.partition.eof": True, "check.crcs": True}
    records = []

    def poll():
        for message in consumer.consume(10_000, 0.1):
            if not message.error():
                records.append(Record(*(getattr(message, field)() for field in Record._fields)))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unfinished.discard(message.partition())
            else:
                raise KafkaException(message.error())
        return not unfinished

    with closing(_consumer(cluster, "unused", config)) as consumer:
        unfinished = set(consumer.list_topics(timeout=TIMEOUT_S).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in unfinished])
        wait_until(f"{topic} is read to its end", poll)
    return sorted(records)


def values(cluster, topic):
    return [record.value for record in read_all(cluster, topic)]


def assert_same_records(source, target, topic):
    for isolation in ("read_committed", "read_uncommitted"):
        expected = read_all(source, topic, isolation)
        assert expected
        assert read_all(target, topic, isolation) == expected


def assert_read_only(cluster, topic):
    errors = []
    producer = Producer(cluster.client_config())
    producer.produce(topic, b"rejected", on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_S)
    assert [error and error.code() for error in errors] == [KafkaError.POLICY_VIOLATION]


def latest_records(cluster, topic):
    return {record.key: record for record in read_all(cluster, topic)}


def read_in_group(cluster, group, topics, count, protocol="classic"):
    """Returns the values of a group's next `count` records, and commits their offsets."""
    with closing(_consumer(cluster, group, {"group.protocol": protocol})) as consumer:
        consumer.subscribe(topics)
        records = consume(consumer, count)
        consumer.commit(asynchronous=False)
    return [value for _, value in records]


def committed_position(cluster, group, topic):
    """Returns a group's `TopicPartition` for partition 0, without joining the group."""
    with closing(_consumer(cluster, group, {})) as consumer:
        return consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)[0]


def numbered(numbers):
    return [(None, b"%d" % number) for number in numbers]


def create_compacted_topic(cluster, topic):
    """Returns once the topic has a tombstone, and the cleaner has left gaps between its offsets."""
    create_topic(cluster, topic, config=COMPACTED)
    produce(cluster, topic, [(b"constant", b"1"), (b"deleted", b"1"), (b"deleted", None)])

    def has_gaps():
        # Only a write rolls the active segment, which the cleaner skips.
        update_keys(cluster, topic)
        records = read_all(cluster, topic)
        return records[-1].offset >= len(records)

    wait_until(f"{topic} is compacted", has_gaps)


def update_keys(cluster, topic):
    updates = [(b"key-%d" % (number % 7), b"%d" % number) for number in range(50)]
    produce(cluster, topic, updates, {"compression.type": "gzip"})


def create_trimmed_topic(cluster, topic):
    """Creates a topic whose log starts in the middle of a batch."""
    create_topic(cluster, topic)
    produce(cluster, topic, numbered(range(100)), {"linger.ms": 1000})

    admin = AdminClient(cluster.client_config())
    for future in admin.delete_records([TopicPartition(topic, 0, 30)]).values():
        future.result(TIMEOUT_S)


class TransactionalWriter:
    """Writes unique values in transactions, and lists the committed ones in `committed`."""

    def __init__(self, cluster, topic, partitions=1):
        self.committed, self._pending = [], []
        self._topic, self._partitions = topic, partitions
        self._count = 0
        self.connect(cluster)

    def connect(self, cluster):
        # A transaction stays open while brokers restart.
        config = {"transactional.id": self._topic, "transaction.timeout.ms": 600_000}
        self._producer = Producer(cluster.client_config() | config)
        self._producer.init_transactions(TIMEOUT_S)

    def close(self):
        # A producer keeps reconnecting until its last reference is gone.
        self._producer = None

    def begin(self):
        """Opens a transaction, and writes records to every partition."""
        self._count += 1
        self._pending = [b"transaction-%d-%d" % (self._count, number) for number in range(12)]

        self._producer.begin_transaction()
        for number, value in enumerate(self._pending):
            partition = number % self._partitions
            self._producer.produce(self._topic, value, partition=partition, headers={"id": value})
        assert self._producer.flush(TIMEOUT_S) == 0

    def commit(self):
        self._producer.commit_transaction(TIMEOUT_S)
        self.committed += self._pending

    def abort_one_and_commit_one(self):
        self.begin()
        self._producer.abort_transaction(TIMEOUT_S)
        self.begin()
        self.commit()


def _consumer(cluster, group, config):
    defaults = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    return Consumer(cluster.client_config() | defaults | config)
