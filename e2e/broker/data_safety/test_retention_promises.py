"""Retention and compaction keep and remove what their settings promise, as in Apache Kafka."""

import time
from contextlib import closing

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from harness import assert_stays, wait_until
from harness.clients import TIMEOUT_S, create_topic, produce

FREQUENT_CHECKS = {
    "log.initial.task.delay.ms": 0,
    "log.retention.check.interval.ms": 250,
    "log.cleaner.backoff.ms": 250,
}
EAGER_COMPACTION = {
    "cleanup.policy": "compact",
    "segment.ms": "500",
    "min.cleanable.dirty.ratio": "0",
}


class Topic:
    """A new topic with one partition."""

    def __init__(self, cluster, config):
        create_topic(cluster, "t", config=config)
        self._config = cluster.client_config()
        self._producer = Producer(self._config)

    def send(self, key, value, **options):
        errors = []
        self._producer.produce(
            "t", value, key, on_delivery=lambda error, _: errors.append(error), **options
        )
        self._producer.flush(TIMEOUT_S)
        assert errors == [None]

    def messages(self):
        config = {
            "group.id": "unused",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "earliest",
            "fetch.wait.max.ms": 10,
        }
        messages = []
        with closing(Consumer(self._config | config)) as consumer:
            consumer.assign([TopicPartition("t", 0, 0)])
            while True:
                message = consumer.poll(TIMEOUT_S)
                assert message is not None, "the consumer did not reach the end of the log"
                if message.error():
                    assert message.error().code() == KafkaError._PARTITION_EOF
                    return messages
                messages.append(message)

    def has_after_write(self, value, **options):
        """Writes another key, which lets Kafka roll its active segment, and looks for `value`."""
        self.send(b"trickle", b"", **options)
        return any(message.value() == value for message in self.messages())

    def wait_until_compacted(self, value, timeout_s, **options):
        wait_until(
            f"{value} is compacted away",
            lambda: not self.has_after_write(value, **options),
            timeout_s,
            interval_s=0.25,
        )


def test_retention_bytes_counts_only_record_batches(start_cluster):
    cluster = start_cluster(settings=FREQUENT_CHECKS)
    topic = Topic(cluster, {"retention.bytes": "100000"})
    # 1,200 batches of 78 bytes are 93,600 bytes. One request at a time makes one raft entry each.
    single_batches = {"batch.num.messages": 1, "max.in.flight": 1}
    produce(cluster, "t", [(None, b"0123456789")] * 1200, single_batches)
    assert_stays("all records are kept", lambda: len(topic.messages()) == 1200, 3)


def test_records_without_a_timestamp_expire(start_cluster):
    topic = Topic(start_cluster(settings=FREQUENT_CHECKS), {"retention.ms": "10000"})
    topic.send(b"key", b"value", timestamp=-1)
    assert [message.timestamp()[1] for message in topic.messages()] == [-1]
    assert_stays("the record is kept", topic.messages, 3)
    wait_until("the record has expired", lambda: not topic.messages(), 20, interval_s=0.5)


def test_records_without_a_timestamp_wait_for_the_minimum_lag(start_cluster):
    config = EAGER_COMPACTION | {"min.compaction.lag.ms": "12000"}
    topic = Topic(start_cluster(settings=FREQUENT_CHECKS), config)
    topic.send(b"key", b"old", timestamp=-1)
    topic.send(b"key", b"new", timestamp=-1)
    assert_stays("the old value is kept", lambda: topic.has_after_write(b"old", timestamp=-1), 6)
    topic.wait_until_compacted(b"old", 30, timestamp=-1)


def test_a_trickle_of_writes_does_not_extend_the_maximum_lag(start_cluster):
    config = {
        "cleanup.policy": "compact",
        "min.compaction.lag.ms": "5000",
        "max.compaction.lag.ms": "30000",
    }
    topic = Topic(start_cluster(settings=FREQUENT_CHECKS), config)
    # A large clean part keeps the dirty ratio from starting the compaction.
    long_ago_ms = int(time.time() * 1000) - 600_000
    for value in (b"replaced", bytes(500_000)):
        topic.send(b"ballast", value, timestamp=long_ago_ms)
    topic.wait_until_compacted(b"replaced", 60)
    topic.send(b"key", b"secret")
    topic.send(b"key", None)
    # Kafka rolls the segment after the maximum lag, and then waits for the minimum lag.
    topic.wait_until_compacted(b"secret", 45)


def test_the_cleaner_backoff_changes_at_runtime(start_cluster):
    cluster = start_cluster(settings={"log.cleaner.backoff.ms": 3_600_000})
    topic = Topic(cluster, EAGER_COMPACTION)
    topic.send(b"key", b"old")
    topic.send(b"key", b"new")
    assert_stays("the cleaner is idle", lambda: topic.has_after_write(b"old"), 2)
    change = ConfigEntry(
        "log.cleaner.backoff.ms", "250", incremental_operation=AlterConfigOpType.SET
    )
    broker = ConfigResource("broker", "1", incremental_configs=[change])
    admin = AdminClient(cluster.client_config())
    admin.incremental_alter_configs([broker])[broker].result(TIMEOUT_S)
    topic.wait_until_compacted(b"old", 20)
