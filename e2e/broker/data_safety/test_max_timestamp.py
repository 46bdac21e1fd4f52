"""ListOffsets with MAX_TIMESTAMP finds a record that still exists."""

import time

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec
from harness import erasure
from harness.clients import TIMEOUT_S, create_topic

pytestmark = pytest.mark.millrace_only("Apache Kafka has no millrace.erase.delay.ms")


def test_batch_emptied_by_compaction_is_ignored(start_cluster):
    cluster = start_cluster(nodes=1, settings=erasure.erasure_settings(3))
    config = {"cleanup.policy": "compact", "max.compaction.lag.ms": "100"}
    create_topic(cluster, "users", config=config)
    now_ms = int(time.time() * 1000)
    # Compaction keeps the header of each idempotent producer's last batch.
    for value, timestamp_ms in ((erasure.REMOVED, now_ms), (b"kept", now_ms - 1)):
        producer = Producer(cluster.client_config() | {"enable.idempotence": True})
        producer.produce("users", value, b"key", timestamp=timestamp_ms)
        assert producer.flush(TIMEOUT_S) == 0
    erasure.wait_until_erased(cluster.nodes.values(), TIMEOUT_S)
    admin = AdminClient(cluster.client_config())
    partition = TopicPartition("users", 0)
    found = admin.list_offsets({partition: OffsetSpec.max_timestamp()})[partition].result(TIMEOUT_S)
    assert (found.offset, found.timestamp) == (1, now_ms - 1)


def test_lookup_during_delete_records_finds_a_record(start_cluster):
    cluster = start_cluster(nodes=1)
    create_topic(cluster, "events")
    now_ms, count = int(time.time() * 1000), 50_000
    # One large batch makes the lookup slow. Each deletion removes the largest timestamp.
    batching = {"linger.ms": 5000, "batch.num.messages": count}
    producer = Producer(cluster.client_config() | batching)
    for offset in range(count):
        producer.produce("events", b"", timestamp=now_ms - offset)
    assert producer.flush(TIMEOUT_S) == 0
    reader, deleter = (AdminClient(cluster.client_config()) for _ in range(2))
    partition = TopicPartition("events", 0)
    for start in range(1, 50):
        (deletion,) = deleter.delete_records([TopicPartition("events", 0, start)]).values()
        lookup = reader.list_offsets({partition: OffsetSpec.max_timestamp()})[partition]
        assert lookup.result(TIMEOUT_S).offset in (start - 1, start)
        deletion.result(TIMEOUT_S)


def test_lookup_during_writes_finds_a_record(start_cluster):
    cluster = start_cluster(nodes=1)
    create_topic(cluster, "events")
    producer = Producer(cluster.client_config() | {"linger.ms": 0})
    producer.produce("events", b"")
    assert producer.flush(TIMEOUT_S) == 0
    admin = AdminClient(cluster.client_config())
    partition = TopicPartition("events", 0)
    now_ms = int(time.time() * 1000)
    for step in range(2000):
        producer.produce("events", b"", timestamp=now_ms + step)
        lookup = admin.list_offsets({partition: OffsetSpec.max_timestamp()})[partition]
        assert lookup.result(TIMEOUT_S).offset >= 0, f"lookup {step}"
