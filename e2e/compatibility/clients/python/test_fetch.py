"""Consumers outside a group: seeking, offset lookups, and the limits and delays of a fetch."""

import time

import pytest
from confluent_kafka import OFFSET_END, KafkaError, TopicPartition
from harness.clients import TIMEOUT_S

from .client import RETAIN_FOREVER, numbered_records, only, random_bytes

SEEK_OFFSETS = (57, 3, 99, 0)
TIMESTAMPS = range(10_000, 13_000, 100)
OFFSETS_BY_TIMESTAMP = {0: 0, 10_000: 0, 10_001: 1, 10_700: 7, 12_900: 29}


@pytest.fixture
def filled_topic(client, topic):
    """A topic with 100 records in a compressed batch."""
    client.send(topic, numbered_records(100), linger_ms=100, compression_type="gzip")
    return topic


@pytest.fixture
def timestamped_topic(client):
    """A topic whose partition 0 has the TIMESTAMPS, and whose partition 1 is empty."""
    topic = client.new_topic(2, **RETAIN_FOREVER)
    records = [{"partition": 0, "value": b"v", "timestamp_ms": stamp} for stamp in TIMESTAMPS]
    client.send(topic, records, linger_ms=50)
    return topic


@only("librdkafka")
def test_assign_and_seek_start_in_the_middle_of_a_batch(client, filled_topic):
    for offset in SEEK_OFFSETS:
        (record,) = client.read(filled_topic, 1, offset=offset)
        assert (record.offset, record.value) == (offset, b"v%d" % offset)
    consumer = client.reader(filled_topic, offset=10)
    assert client.poll(consumer, 1)[0].offset == 10
    consumer.seek(TopicPartition(filled_topic, 0, 80))
    assert client.poll(consumer, 1)[0].offset == 80
    assert consumer.position([TopicPartition(filled_topic, 0)])[0].offset == 81


@only("kafka-python", "aiokafka")
def test_seek_moves_into_a_batch_and_to_both_ends(client, filled_topic):
    consumer, partition = client.reader(filled_topic), client.partition(filled_topic, 0)
    for offset in SEEK_OFFSETS:
        consumer.seek(partition, offset)
        record = client.poll(consumer, 1)[0]
        assert (record.offset, record.value) == (offset, b"v%d" % offset)
    consumer.seek_to_end(partition)
    assert consumer.position(partition) == 100
    consumer.seek_to_beginning(partition)
    assert consumer.position(partition) == 0


@only("librdkafka")
def test_consumer_looks_up_watermarks_and_timestamps(client, timestamped_topic):
    consumer, topic = client.consumer(), timestamped_topic
    assert consumer.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT_S) == (0, 30)
    assert consumer.get_watermark_offsets(TopicPartition(topic, 1), TIMEOUT_S) == (0, 0)
    for timestamp, offset in (OFFSETS_BY_TIMESTAMP | {TIMESTAMPS[-1] + 1: OFFSET_END}).items():
        (found,) = consumer.offsets_for_times([TopicPartition(topic, 0, timestamp)], TIMEOUT_S)
        assert (found.error, found.offset) == (None, offset)


@only("kafka-python", "aiokafka")
def test_consumer_looks_up_both_ends_and_timestamps(client, timestamped_topic):
    consumer = client.reader(timestamped_topic, partitions=(0, 1))
    filled, empty = sorted(consumer.assignment())
    assert consumer.beginning_offsets([filled, empty]) == {filled: 0, empty: 0}
    assert consumer.end_offsets([filled, empty]) == {filled: 30, empty: 0}
    for timestamp, offset in OFFSETS_BY_TIMESTAMP.items():
        found = consumer.offsets_for_times({filled: timestamp})[filled]
        assert (found.offset, found.timestamp) == (offset, TIMESTAMPS[offset])
    assert consumer.offsets_for_times({filled: TIMESTAMPS[-1] + 1}) == {filled: None}


def test_offset_out_of_range_is_an_error_or_resets(client, filled_topic):
    if client.name == "librdkafka":
        policy, error = "error", KafkaError._AUTO_OFFSET_RESET
    else:
        policy, error = "none", KafkaError.OFFSET_OUT_OF_RANGE
    with client.raises(error):
        client.read(filled_topic, 1, offset=1_000, auto_offset_reset=policy)
    assert client.read(filled_topic, 1, offset=1_000, auto_offset_reset="earliest")[0].offset == 0


@only("aiokafka")
def test_reset_to_latest_reads_only_new_records(client, filled_topic):
    consumer = client.reader(filled_topic, auto_offset_reset="latest")
    (partition,) = consumer.assignment()
    assert consumer.position(partition) == 100
    client.send(filled_topic, [{"value": b"new"}])
    (record,) = client.poll(consumer, 1)
    assert (record.offset, record.value) == (100, b"new")
    assert consumer.highwater(partition) == 101


@only("aiokafka")
def test_paused_partition_waits_while_others_continue(client):
    topic = client.new_topic(2)
    consumer = client.reader(topic, partitions=(0, 1))
    consumer.pause(client.partition(topic, 0))
    client.send(topic, numbered_records(5, partition=0) + numbered_records(5, partition=1))
    assert {record.partition for record in client.poll(consumer, 5)} == {1}
    consumer.resume(client.partition(topic, 0))
    assert {record.partition for record in client.poll(consumer, 5)} == {0}


def test_read_committed_returns_all_records_outside_transactions(client, filled_topic):
    consumer = client.reader(filled_topic, isolation_level="read_committed")
    assert client.poll(consumer, 100)[-1].offset == 99
    if client.name == "aiokafka":
        assert consumer.last_stable_offset(client.partition(filled_topic, 0)) == 100


@only("librdkafka")
def test_end_of_partition_is_reported(client, filled_topic):
    consumer = client.reader(filled_topic, enable_partition_eof=True)
    client.poll(consumer, 100)
    with client.raises(KafkaError._PARTITION_EOF):
        client.poll(consumer, 1)


def test_new_record_completes_a_waiting_fetch(client, topic):
    consumer = client.reader(topic, fetch_max_wait_ms=20_000)
    assert client.poll_once(consumer, 2_000) == []
    for record in numbered_records(3):
        client.send(topic, [record])
        start = time.monotonic()
        assert client.poll(consumer, 1)[0].value == record["value"]
        assert time.monotonic() - start < 5


@only("librdkafka", "kafka-python")
def test_fetch_below_min_bytes_waits_for_its_timeout(client, filled_topic):
    start = time.monotonic()
    client.poll(client.reader(filled_topic, fetch_min_bytes=1_000_000, fetch_max_wait_ms=3_000), 3)
    assert time.monotonic() - start >= 2.9


def test_batch_above_every_fetch_limit_is_delivered(client):
    topic = client.new_topic(3)
    client.send(topic, [{"partition": n, "value": random_bytes(50_000)} for n in range(3)])
    limits = {"max_partition_fetch_bytes": 1, "fetch_max_bytes": 1}
    if client.name == "librdkafka":
        # These are the lowest values that librdkafka accepts.
        limits |= {"message_max_bytes": 1_000, "fetch_max_bytes": 1_000}
    records = client.read(topic, 3, partitions=range(3), **limits)
    assert {record.partition for record in records} == {0, 1, 2}
