"""Produced records are validated, acknowledged, and read back unchanged."""

import time

import pytest
from confluent_kafka import KafkaError

from .client import COMPRESSIONS, RETAIN_FOREVER, numbered_records, only, random_bytes

CREATE_TIME, LOG_APPEND_TIME = 0, 1
SMALL_BATCHES = {
    "librdkafka": {"batch_num_messages": 20},
    "kafka-python": {"batch_size": 500},
    "aiokafka": {"max_batch_size": 500},
}
DELIVERY_MODES = {
    "acks=1": {"acks": 1, "enable_idempotence": False},
    "acks=all": {"acks": "all", "enable_idempotence": False},
    "idempotent": {"enable_idempotence": True},
    "max.in.flight=5": {"enable_idempotence": True, "max_in_flight": 5},
}


def now_ms():
    return int(time.time() * 1000)


def varied_record(client, number):
    """Returns a record with a null, empty or ordinary key and value, and duplicate header keys."""
    key = b"" if number % 7 == 0 else b"key%d" % number
    value = b"" if number % 13 == 0 else random_bytes(number * 10) + bytes(number * 10)
    # Only librdkafka can send a null header, or a record with neither a key nor a value.
    allows_nulls = client.name == "librdkafka"
    has_key = number % 5 != 0
    has_value = number % 11 != 0 or not (has_key or allows_nulls)
    headers = [("z", b"h%d" % number), ("a", b"second"), ("z", None if allows_nulls else b"third")]
    return {
        "key": key if has_key else None,
        "value": value if has_value else None,
        "headers": headers[: number % 4],
        "timestamp_ms": 1_600_000_000_000 + number * 37 % 101,
    }


def assert_numbered_values(client, topic, count):
    values = [record.value for record in client.read(topic, count)]
    assert values == [record["value"] for record in numbered_records(count)]


@pytest.mark.parametrize("compression", COMPRESSIONS)
def test_keys_values_headers_timestamps_and_order_are_preserved(client, compression):
    topic = client.new_topic(**RETAIN_FOREVER)
    records = [varied_record(client, number) for number in range(200)]
    client.send(topic, records, compression_type=compression, linger_ms=50)
    for offset, (sent, read) in enumerate(zip(records, client.read(topic, 200), strict=True)):
        assert (read.offset, read.key, read.value) == (offset, sent["key"], sent["value"])
        assert list(read.headers) == sent["headers"]
        assert (read.timestamp_type, read.timestamp) == (CREATE_TIME, sent["timestamp_ms"])


@pytest.mark.parametrize("compression", COMPRESSIONS)
def test_megabyte_record_is_read_back_unchanged(client, topic, compression):
    value = random_bytes(1_000_000)
    client.send(topic, [{"value": value}], compression_type=compression, max_request_size=2_000_000)
    assert client.read(topic, 1)[0].value == value


@pytest.mark.parametrize(
    "client, mode",
    [(library, mode) for library in SMALL_BATCHES for mode in ("acks=1", "acks=all", "idempotent")]
    + [("librdkafka", "max.in.flight=5")],
    indirect=["client"],
)
def test_acknowledged_offsets_are_consecutive_and_in_order(client, topic, mode):
    settings = SMALL_BATCHES[client.name] | DELIVERY_MODES[mode]
    acks = client.send(topic, numbered_records(2_000), **settings)
    assert [ack.offset for ack in acks] == list(range(2_000))
    assert_numbered_values(client, topic, 2_000)


def test_unacknowledged_records_are_stored_in_order(client, topic):
    client.send(topic, numbered_records(100), acks=0, enable_idempotence=False)
    assert_numbered_values(client, topic, 100)


@only("aiokafka")
def test_batch_built_by_the_application_is_stored_unchanged(client, topic):
    producer = client.producer()
    batch = producer.create_batch()
    for record in numbered_records(50):
        batch.append(key=b"k", value=record["value"], timestamp=None)
    batch.close()
    delivery = producer.send_batch(batch, topic, partition=0)
    assert client.call(lambda: delivery).offset == 0
    assert_numbered_values(client, topic, 50)


@only("aiokafka")
def test_each_key_has_one_partition_and_the_keys_cover_all(client):
    records = [{"key": b"key%d" % number, "value": b"v"} for number in range(40)]
    partitions = [ack.partition for ack in client.send(client.new_topic(4), records * 10)]
    assert partitions == partitions[:40] * 10
    assert set(partitions) == {0, 1, 2, 3}


def test_record_above_max_message_bytes_is_rejected(client):
    for config, size in [({}, 1_100_000), ({"max_message_bytes": 1_000}, 1_000)]:
        topic = client.new_topic(**config)
        with client.raises(KafkaError.MSG_SIZE_TOO_LARGE):
            client.send(topic, [{"value": random_bytes(size)}], max_request_size=2_000_000)
        assert client.send(topic, [{"value": random_bytes(900)}])[0].offset == 0


def test_log_append_time_replaces_the_timestamp(client):
    topic = client.new_topic(message_timestamp_type="LogAppendTime")
    before = now_ms()
    for codec in COMPRESSIONS:
        (ack,) = client.send(topic, [{"value": b"v", "timestamp_ms": 1000}], compression_type=codec)
        assert before <= ack.timestamp <= now_ms()
        if client.name == "aiokafka":
            assert ack.timestamp_type == LOG_APPEND_TIME
    for record in client.read(topic, len(COMPRESSIONS)):
        assert record.timestamp_type == LOG_APPEND_TIME
        assert before <= record.timestamp <= now_ms()


def test_timestamp_two_hours_ahead_is_rejected(client, topic):
    record = {"value": b"v", "timestamp_ms": now_ms() + 7_200_000}
    with client.raises(KafkaError.INVALID_TIMESTAMP):
        client.send(topic, [record], enable_idempotence=False)


@only("librdkafka")
def test_compacted_topic_rejects_a_record_without_a_key(client):
    topic = client.new_topic(cleanup_policy="compact")
    with client.raises(KafkaError.INVALID_RECORD):
        client.send(topic, [{"value": b"v"}])
    assert client.send(topic, [{"key": b"k", "value": None}])[0].offset == 0


@only("librdkafka", "kafka-python")
def test_topic_compression_preserves_the_records_of_every_codec(client):
    for topic_codec in ("uncompressed", "gzip", "snappy", "lz4", "zstd"):
        topic, sent = client.new_topic(compression_type=topic_codec), []
        for codec in COMPRESSIONS:
            records = [{"key": codec.encode(), "value": b"v%d" % number} for number in range(20)]
            client.send(topic, records, compression_type=codec, linger_ms=50)
            sent += records
        assert [{"key": read.key, "value": read.value} for read in client.read(topic, 100)] == sent


def test_hundred_partitions_each_keep_their_order(client):
    topic = client.new_topic(100)
    records = [{"partition": number % 100, "value": b"%d" % number} for number in range(3_000)]
    codec = "zstd" if client.name == "librdkafka" else "lz4"
    client.send(topic, records, enable_idempotence=True, compression_type=codec)
    values = [[] for _ in range(100)]
    for record in client.read(topic, 3_000, partitions=range(100)):
        assert record.offset == len(values[record.partition])
        values[record.partition].append(int(record.value))
    assert values == [list(range(partition, 3_000, 100)) for partition in range(100)]


def test_producing_creates_a_missing_topic(client, name):
    assert client.send(name, [{"value": b"v"}])[0].offset == 0
    assert client.read(name, 1)[0].value == b"v"
