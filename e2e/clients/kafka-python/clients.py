"""Compatibility checks for kafka-python.

Usage: clients.py BOOTSTRAP PEER
"""

import logging
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))
import groups
import kafka
import transactions
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition, errors
from kafka.admin import ConfigResource, ConfigResourceType, OffsetSpec
from statements import COMPRESSIONS, TIMEOUT_S, end, eventually, expect, name, noise, states

BOOTSTRAP, PEER = sys.argv[1:3]
logging.basicConfig(level=logging.ERROR)
print(f"# kafka-python {kafka.__version__} against {PEER}")
admin = KafkaAdminClient(bootstrap_servers=BOOTSTRAP)


def expect_error(error_type, body):
    try:
        body()
    except errors.KafkaError as error:
        expect("error", error_type.__name__, type(error).__name__)
        return
    raise AssertionError(f"expected {error_type.__name__}, but the call succeeded")


# Config for topics whose records have old timestamps. With the default retention, Kafka would
# delete those records at an unpredictable time.
RETAIN_FOREVER = {"retention_ms": -1}


def create_topic(label, partitions=1, **config):
    topic = name("kafka-python", label)
    config = {key.replace("_", "."): str(value) for key, value in config.items()}
    admin.create_topics(
        {topic: {"num_partitions": partitions, "replication_factor": 1, "configs": config}}
    )

    def has_leaders():
        # Kafka's controller responds before the broker has become the leader of the partitions.
        try:
            ends = admin.list_partition_offsets(
                {TopicPartition(topic, p): OffsetSpec.LATEST for p in range(partitions)}
            )
            return all(e.offset == 0 for e in ends.values())
        except errors.KafkaError:
            return False

    eventually("every partition has a leader", has_leaders)
    return topic


def send(records, **settings):
    """Produces records and returns their acknowledgments in order.

    Each record is a dict of arguments for KafkaProducer.send.
    """
    producer = KafkaProducer(bootstrap_servers=BOOTSTRAP, **settings)
    try:
        sent = [producer.send(**record) for record in records]
        producer.flush(TIMEOUT_S)
        return [future.get(TIMEOUT_S) for future in sent]
    finally:
        producer.close(5)


def consumer(*partitions, **settings):
    reader = KafkaConsumer(
        bootstrap_servers=BOOTSTRAP, group_id=None, **{"auto_offset_reset": "earliest", **settings}
    )
    reader.assign(list(partitions))
    return reader


def poll(reader, count):
    received = []
    deadline = time.monotonic() + TIMEOUT_S
    while len(received) < count:
        if time.monotonic() > deadline:
            raise AssertionError(
                f"received only {len(received)} of {count} records in {TIMEOUT_S} s"
            )
        for records in reader.poll(timeout_ms=200).values():
            received.extend(records)
    return received


def read(topic, count, partitions=1, offset=None, **settings):
    reader = consumer(*[TopicPartition(topic, p) for p in range(partitions)], **settings)
    try:
        for partition in reader.assignment():
            reader.seek(partition, offset) if offset is not None else reader.seek_to_beginning(
                partition
            )
        return poll(reader, count)
    finally:
        reader.close()


def numbered_records(topic, count):
    return [
        {"topic": topic, "partition": 0, "key": b"k%d" % i, "value": b"v%d" % i}
        for i in range(count)
    ]


for compression in COMPRESSIONS:
    codec = None if compression == "none" else compression

    @states(f"{compression}: keys, values, headers, timestamps and order are preserved")
    def contents():
        topic = create_topic(compression, **RETAIN_FOREVER)
        sent = []
        for i in range(200):
            # Use duplicate header keys, in non-alphabetical order.
            headers = [("z" if h % 2 == 0 else "a", f"h{i}{h}".encode()) for h in range(i % 4)]
            sent.append(
                {
                    "topic": topic,
                    "partition": 0,
                    "timestamp_ms": 1_600_000_000_000 + i * 37 % 101,
                    "headers": headers,
                    "key": None if i % 5 == 1 else b"" if i % 7 == 0 else b"key%d" % i,
                    "value": None
                    if i % 5 == 2
                    else b""
                    if i % 13 == 0
                    else noise(i * 10) + bytes(i * 10),
                }
            )
        send(sent, compression_type=codec, linger_ms=50)
        for i, (expected, actual) in enumerate(zip(sent, read(topic, 200))):
            expect("offset", i, actual.offset)
            expect(f"key of {i}", expected["key"], actual.key)
            expect(f"value of {i}", expected["value"], actual.value)
            expect(f"headers of {i}", expected["headers"], list(actual.headers))
            expect(
                f"timestamp of {i}",
                (0, expected["timestamp_ms"]),
                (actual.timestamp_type, actual.timestamp),
            )

    @states(f"{compression}: a 1 MB record is read back unchanged")
    def megabyte():
        topic = create_topic(compression)
        value = noise(1_000_000)
        send([{"topic": topic, "value": value}], compression_type=codec, max_request_size=2_000_000)
        expect("value is unchanged", True, read(topic, 1)[0].value == value)


for settings in (
    {"acks": 1, "enable_idempotence": False},
    {"acks": "all", "enable_idempotence": False},
    {"enable_idempotence": True},
):

    @states(
        ", ".join(f"{k}={v}" for k, v in settings.items())
        + ": acknowledged offsets are consecutive and records are read in order"
    )
    def acknowledged():
        topic = create_topic("acks")
        acks = send(numbered_records(topic, 1_000), batch_size=500, **settings)
        expect("acknowledged offsets", list(range(1_000)), [m.offset for m in acks])
        expect("values", [b"v%d" % i for i in range(1_000)], [m.value for m in read(topic, 1_000)])


@states("acks=0: records are stored in order")
def unacknowledged():
    topic = create_topic("acks")
    send(numbered_records(topic, 100), acks=0, enable_idempotence=False)
    expect("values", [b"v%d" % i for i in range(100)], [m.value for m in read(topic, 100)])


@states("a record above max.message.bytes is rejected with MessageSizeTooLargeError")
def too_large():
    topic = create_topic("large")
    expect_error(
        errors.MessageSizeTooLargeError,
        lambda: send([{"topic": topic, "value": noise(1_100_000)}], max_request_size=2_000_000),
    )
    expect("offset of the next record", 0, send([{"topic": topic, "value": b"small"}])[0].offset)


@states("LogAppendTime: the broker sets the timestamp and returns it to the producer")
def append_time():
    topic = create_topic("append-time", message_timestamp_type="LogAppendTime")
    before = int(time.time() * 1000)
    for compression in COMPRESSIONS:
        (ack,) = send(
            [{"topic": topic, "value": b"v", "timestamp_ms": 1_000}],
            compression_type=None if compression == "none" else compression,
        )
        expect(
            "acknowledged timestamp is current", True, before <= ack.timestamp <= time.time() * 1000
        )
    for message in read(topic, len(COMPRESSIONS)):
        expect("type", 1, message.timestamp_type)
        expect("timestamp is current", True, before <= message.timestamp <= time.time() * 1000)


@states("by default, a timestamp two hours ahead is rejected with InvalidTimestampError")
def future_timestamp():
    topic = create_topic("ahead")
    expect_error(
        errors.InvalidTimestampError,
        lambda: send(
            [{"topic": topic, "value": b"v", "timestamp_ms": int(time.time() * 1000) + 7_200_000}],
            retries=0,
            enable_idempotence=False,
        ),
    )


@states("topic-level compression.type: records of every codec are read back unchanged")
def topic_compression():
    for topic_codec in ("uncompressed", "gzip", "snappy", "lz4", "zstd"):
        topic = create_topic("stored", compression_type=topic_codec)
        for compression in COMPRESSIONS:
            send(
                [
                    {"topic": topic, "key": compression.encode(), "value": b"v%d" % i}
                    for i in range(20)
                ],
                compression_type=None if compression == "none" else compression,
                linger_ms=50,
            )
        expect(
            f"values of {topic_codec}",
            [(c.encode(), b"v%d" % i) for c in COMPRESSIONS for i in range(20)],
            [(m.key, m.value) for m in read(topic, 100)],
        )


@states("100 partitions: each preserves order, and no record is lost or duplicated")
def many_partitions():
    topic = create_topic("hundred", 100)
    send(
        [{"topic": topic, "partition": i % 100, "value": b"%d" % i} for i in range(3_000)],
        compression_type="lz4",
    )
    seen = [[] for _ in range(100)]
    for message in read(topic, 3_000, partitions=100):
        expect("offset", len(seen[message.partition]), message.offset)
        seen[message.partition].append(int(message.value))
    expect("values", [list(range(p, 3_000, 100)) for p in range(100)], seen)


@states("producing to a topic that does not exist creates it")
def auto_created():
    topic = name("kafka-python", "auto-created")
    expect("offset", 0, send([{"topic": topic, "value": b"v"}])[0].offset)
    expect("value", b"v", read(topic, 1)[0].value)


@states("seek: reading resumes at the exact offset, even mid-batch, and the position is updated")
def seek():
    topic = create_topic("seek")
    send(numbered_records(topic, 100), linger_ms=100, compression_type="gzip")
    partition = TopicPartition(topic, 0)
    reader = consumer(partition)
    for offset in (57, 3, 99, 0):
        reader.seek(partition, offset)
        first = poll(reader, 1)[0]
        expect("first record", (offset, b"v%d" % offset), (first.offset, first.value))
    reader.seek_to_end(partition)
    expect("position at the end", 100, reader.position(partition))
    reader.seek_to_beginning(partition)
    expect("position at the beginning", 0, reader.position(partition))
    reader.close()


@states("beginning offsets, end offsets and offsets by timestamp can be queried")
def offsets():
    topic = create_topic("times", 2, **RETAIN_FOREVER)
    send(
        [
            {"topic": topic, "partition": 0, "value": b"v%d" % i, "timestamp_ms": 10_000 + 100 * i}
            for i in range(30)
        ],
        linger_ms=50,
    )
    filled, empty = TopicPartition(topic, 0), TopicPartition(topic, 1)
    reader = consumer(filled, empty)
    expect("beginning", {filled: 0, empty: 0}, reader.beginning_offsets([filled, empty]))
    expect("end", {filled: 30, empty: 0}, reader.end_offsets([filled, empty]))
    for timestamp, offset in ((0, 0), (10_000, 0), (10_001, 1), (10_700, 7), (12_900, 29)):
        found = reader.offsets_for_times({filled: timestamp})[filled]
        expect(
            f"offset for {timestamp}",
            (offset, 10_000 + 100 * offset),
            (found.offset, found.timestamp),
        )
    expect(
        "offset for a time after the last record",
        None,
        reader.offsets_for_times({filled: 12_901})[filled],
    )
    reader.close()


@states("the admin client lists offsets: earliest, latest, max timestamp and by timestamp")
def list_offsets():
    topic = create_topic("list", **RETAIN_FOREVER)
    send(
        [
            {"topic": topic, "partition": 0, "value": b"v", "timestamp_ms": t}
            for t in (5_000, 9_000, 7_000, 8_000)
        ],
        linger_ms=100,
    )
    partition = TopicPartition(topic, 0)
    for spec, offset in (
        (OffsetSpec.EARLIEST, 0),
        (OffsetSpec.LATEST, 4),
        (OffsetSpec.MAX_TIMESTAMP, 1),
        (8_500, 1),
    ):
        expect(
            f"offset for {spec}",
            offset,
            admin.list_partition_offsets({partition: spec})[partition].offset,
        )


@states("offset out of range: auto_offset_reset=none raises an error, earliest resets to the start")
def out_of_range():
    topic = create_topic("range")
    send(numbered_records(topic, 10))
    expect_error(
        errors.OffsetOutOfRangeError, lambda: read(topic, 1, offset=1_000, auto_offset_reset="none")
    )
    expect("first offset", 0, read(topic, 1, offset=1_000, auto_offset_reset="earliest")[0].offset)


@states("read_committed returns all non-transactional records")
def read_committed():
    topic = create_topic("committed")
    send(numbered_records(topic, 50))
    expect("last offset", 49, read(topic, 50, isolation_level="read_committed")[-1].offset)


@states(
    "long polling: a record produced while a consumer waits arrives well before fetch_max_wait_ms"
)
def long_poll():
    topic = create_topic("long-poll")
    reader = consumer(TopicPartition(topic, 0), fetch_max_wait_ms=20_000, request_timeout_ms=60_000)
    expect("poll result before producing", {}, reader.poll(timeout_ms=2_000))
    for i in range(3):
        send([{"topic": topic, "value": b"v%d" % i}])
        start = time.monotonic()
        expect("value", b"v%d" % i, poll(reader, 1)[0].value)
        expect("delivered within 5 s", True, time.monotonic() - start < 5)
    reader.close()


@states("fetch_min_bytes: a smaller response is delayed until fetch_max_wait_ms expires")
def min_bytes():
    topic = create_topic("min-bytes")
    send(numbered_records(topic, 3))
    start = time.monotonic()
    read(topic, 3, fetch_min_bytes=1_000_000, fetch_max_wait_ms=3_000)
    expect("the fetch was delayed", True, time.monotonic() - start >= 2.9)


@states("a batch larger than every fetch limit is still delivered")
def small_fetch_limits():
    topic = create_topic("small-limits", 3)
    send([{"topic": topic, "partition": p, "value": noise(50_000)} for p in range(3)])
    received = read(topic, 3, partitions=3, max_partition_fetch_bytes=1, fetch_max_bytes=1)
    expect("partitions", {0, 1, 2}, {m.partition for m in received})


@states(
    "DeleteRecords advances the log start, -1 deletes all records, and an offset past the end is "
    "rejected with OffsetOutOfRangeError"
)
def delete_records():
    topic = create_topic("delete")
    send(numbered_records(topic, 20))
    partition = TopicPartition(topic, 0)

    def delete_before(before):
        response = admin.delete_records({partition: before})[partition]
        return response["low_watermark"] if isinstance(response, dict) else response.low_watermark

    expect("low watermark", 6, delete_before(6))
    expect("first remaining offset", 6, read(topic, 1, offset=0)[0].offset)
    expect_error(errors.OffsetOutOfRangeError, lambda: delete_before(21))
    expect("low watermark", 20, delete_before(-1))


@states("a topic can be created, described, given more partitions and deleted")
def topics():
    topic = create_topic("topics", 3)
    (described,) = admin.describe_topics([topic])
    expect("partitions", [0, 1, 2], sorted(p["partition_index"] for p in described["partitions"]))
    expect("listed", True, topic in admin.list_topics())
    admin.create_partitions({topic: 5})
    eventually(
        "the topic has five partitions",
        lambda: len(admin.describe_topics([topic])[0]["partitions"]) == 5,
    )
    expect_error(errors.InvalidPartitionsError, lambda: admin.create_partitions({topic: 4}))
    admin.delete_topics([topic])
    eventually("the topic is no longer listed", lambda: topic not in admin.list_topics())
    expect_error(errors.UnknownTopicOrPartitionError, lambda: admin.delete_topics([topic]))


@states(
    "CreateTopics rejects a duplicate, an invalid name, too many replicas and an invalid config"
)
def invalid_topics():
    topic = create_topic("exists")

    def create(new_topic, replicas=1, **configs):
        admin.create_topics(
            {new_topic: {"num_partitions": 1, "replication_factor": replicas, "configs": configs}}
        )

    expect_error(errors.TopicAlreadyExistsError, lambda: create(topic))
    expect_error(errors.InvalidTopicError, lambda: create("bad name"))
    expect_error(errors.InvalidReplicationFactorError, lambda: create(topic + "rf", replicas=4))
    expect_error(
        errors.InvalidConfigurationError, lambda: create(topic + "c", **{"retention.ms": "soon"})
    )
    admin.create_topics([topic + "v"], validate_only=True)
    expect("listed", False, topic + "v" in admin.list_topics())


@states("topic configs can be described, set, appended to and deleted; invalid values are rejected")
def topic_configs():
    topic = create_topic("settings", retention_ms=4711)

    def value(key):
        response = admin.describe_configs(
            [ConfigResource(ConfigResourceType.TOPIC, topic)], config_filter="all"
        )
        return response["topic"][topic][key]["value"]

    def alter(key, op):
        return admin.alter_configs(
            [ConfigResource(ConfigResourceType.TOPIC, topic, configs={key: op})]
        )

    expect("retention.ms", "4711", value("retention.ms"))
    expect("max.message.bytes", "1048588", value("max.message.bytes"))
    alter("retention.ms", ("SET", "99"))
    eventually("the config is set", lambda: value("retention.ms") == "99")
    alter("cleanup.policy", ("APPEND", "compact"))
    eventually("the value is appended", lambda: value("cleanup.policy") == "delete,compact")
    alter("retention.ms", ("DELETE", None))
    eventually("the config is deleted", lambda: value("retention.ms") == "604800000")
    # Unlike the other admin calls, alter_configs returns its error instead of raising it.
    expect(
        "error",
        True,
        "InvalidConfigurationError" in str(alter("retention.ms", ("SET", "soon"))),
    )


@states("the cluster and its log directories can be described")
def cluster():
    described = admin.describe_cluster()
    expect("cluster id", 22, len(described["cluster_id"]))
    (broker,) = described["brokers"]
    expect("address", BOOTSTRAP, f"{broker['host']}:{broker['port']}")
    topic = create_topic("size")
    send([{"topic": topic, "value": noise(300_000)}])
    (response,) = admin.describe_log_dirs([topic])
    expect("the topic is in a log dir", True, topic in str(response))


groups.run(BOOTSTRAP, admin, create_topic, send, expect_error)
transactions.run(BOOTSTRAP, admin, create_topic, send, expect_error)
end()
