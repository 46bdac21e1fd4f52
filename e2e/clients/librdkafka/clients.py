"""Compatibility checks for librdkafka, through its Python binding confluent-kafka.

Usage: clients.py BOOTSTRAP PEER
"""

import time

import confluent_kafka
import groups  # Imports peer, which puts the statements module on sys.path.
import transactions
from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_END,
    TIMESTAMP_CREATE_TIME,
    TIMESTAMP_LOG_APPEND_TIME,
    IsolationLevel,
    TopicPartition,
)
from confluent_kafka.admin import (
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    NewPartitions,
    NewTopic,
    OffsetSpec,
    ResourceType,
)
from peer import (
    BOOTSTRAP,
    RETAIN_FOREVER,
    admin,
    consumer,
    create_topic,
    expect_error,
    numbered_records,
    poll,
    read,
    result,
    send,
)
from statements import COMPRESSIONS, TIMEOUT_S, end, eventually, expect, name, noise, states

for compression in COMPRESSIONS:

    @states(f"{compression}: keys, values, headers, timestamps and order are preserved")
    def contents():
        topic = create_topic(compression, **RETAIN_FOREVER)
        sent = []
        for i in range(200):
            # Use duplicate header keys, in non-alphabetical order.
            headers = [
                ("z" if h % 2 == 0 else "a", None if h == 2 else f"h{i}{h}".encode())
                for h in range(i % 4)
            ]
            sent.append(
                {
                    "topic": topic,
                    "partition": 0,
                    "timestamp": 1_600_000_000_000 + i * 37 % 101,
                    "headers": headers,
                    "key": None if i % 5 == 0 else b"" if i % 7 == 0 else f"key{i}".encode(),
                    "value": None
                    if i % 11 == 0
                    else b""
                    if i % 13 == 0
                    else noise(i * 10) + bytes(i * 10),
                }
            )
        send(sent, compression_type=compression, linger_ms=50)
        for i, (expected, actual) in enumerate(zip(sent, read(topic, 200))):
            expect("offset", i, actual.offset())
            expect(f"key of {i}", expected["key"], actual.key())
            expect(f"value of {i}", expected["value"], actual.value())
            expect(f"headers of {i}", expected["headers"], actual.headers() or [])
            expect(
                f"timestamp of {i}",
                (TIMESTAMP_CREATE_TIME, expected["timestamp"]),
                actual.timestamp(),
            )

    @states(f"{compression}: a 1 MB record is read back unchanged")
    def megabyte():
        topic = create_topic(compression)
        value = noise(1_000_000)
        send(
            [{"topic": topic, "value": value}],
            compression_type=compression,
            message_max_bytes=2_000_000,
        )
        expect("value is unchanged", True, read(topic, 1)[0].value() == value)


for settings in (
    {"acks": 1},
    {"acks": "all"},
    {"enable_idempotence": True},
    {"enable_idempotence": True, "max_in_flight": 5},
):
    label = ", ".join(f"{k.replace('_', '.')}={v}" for k, v in settings.items())

    @states(f"{label}: acknowledged offsets are consecutive and records are read in order")
    def acknowledged():
        topic = create_topic("acks")
        response = send(numbered_records(topic, 2_000), batch_num_messages=20, **settings)
        expect("acknowledged offsets", list(range(2_000)), [m.offset() for m in response])
        expect(
            "values",
            [f"v{i}".encode() for i in range(2_000)],
            [m.value() for m in read(topic, 2_000)],
        )


@states("acks=0: records are stored in order")
def unacknowledged():
    topic = create_topic("acks")
    send(numbered_records(topic, 100), acks=0)
    expect("values", [f"v{i}".encode() for i in range(100)], [m.value() for m in read(topic, 100)])


@states("a record above max.message.bytes is rejected with MSG_SIZE_TOO_LARGE")
def too_large():
    topic = create_topic("large")
    expect_error(
        "MSG_SIZE_TOO_LARGE",
        lambda: send([{"topic": topic, "value": noise(1_100_000)}], message_max_bytes=2_000_000),
    )
    expect("offset of the next record", 0, send([{"topic": topic, "value": b"small"}])[0].offset())
    limited = create_topic("large", max_message_bytes=1_000)
    expect_error("MSG_SIZE_TOO_LARGE", lambda: send([{"topic": limited, "value": noise(1_000)}]))
    expect("offset", 0, send([{"topic": limited, "value": noise(900)}])[0].offset())


@states("LogAppendTime: the broker replaces the record's timestamp with its own time")
def append_time():
    topic = create_topic("append-time", message_timestamp_type="LogAppendTime")
    before = int(time.time() * 1000)
    for compression in COMPRESSIONS:
        send([{"topic": topic, "value": "v", "timestamp": 1_000}], compression_type=compression)
    for message in read(topic, len(COMPRESSIONS)):
        timestamp_type, timestamp = message.timestamp()
        expect("type", TIMESTAMP_LOG_APPEND_TIME, timestamp_type)
        expect("timestamp is current", True, before <= timestamp <= time.time() * 1000)


@states("by default, a timestamp two hours ahead is rejected with INVALID_TIMESTAMP")
def future_timestamp():
    topic = create_topic("ahead")
    expect_error(
        "INVALID_TIMESTAMP",
        lambda: send(
            [{"topic": topic, "value": "v", "timestamp": int(time.time() * 1000) + 7_200_000}]
        ),
    )


@states("a compacted topic rejects a record without a key with INVALID_RECORD")
def keyless():
    topic = create_topic("compact", cleanup_policy="compact")
    expect_error("INVALID_RECORD", lambda: send([{"topic": topic, "value": "v"}]))
    expect("offset", 0, send([{"topic": topic, "key": "k", "value": None}])[0].offset())


@states("topic-level compression.type: records of every codec are read back unchanged")
def topic_compression():
    for topic_codec in ("uncompressed", "gzip", "snappy", "lz4", "zstd"):
        topic = create_topic("stored", compression_type=topic_codec)
        for compression in COMPRESSIONS:
            send(
                [{"topic": topic, "key": compression, "value": f"v{i}"} for i in range(20)],
                compression_type=compression,
                linger_ms=50,
            )
        expect(
            f"values of {topic_codec}",
            [(c.encode(), f"v{i}".encode()) for c in COMPRESSIONS for i in range(20)],
            [(m.key(), m.value()) for m in read(topic, 100)],
        )


@states("100 partitions: each preserves order, and no record is lost or duplicated")
def many_partitions():
    topic = create_topic("hundred", 100)
    send(
        [{"topic": topic, "partition": i % 100, "value": str(i)} for i in range(3_000)],
        enable_idempotence=True,
        compression_type="zstd",
    )
    seen = [[] for _ in range(100)]
    for message in read(topic, 3_000, partitions=100):
        expect("offset", len(seen[message.partition()]), message.offset())
        seen[message.partition()].append(int(message.value()))
    expect("values", [list(range(p, 3_000, 100)) for p in range(100)], seen)


@states("producing to a topic that does not exist creates it")
def auto_created():
    topic = name("librdkafka", "auto-created")
    expect("offset", 0, send([{"topic": topic, "value": "v"}])[0].offset())
    expect("value", b"v", read(topic, 1)[0].value())


@states("seek: reading resumes at the exact offset, even mid-batch")
def seek():
    topic = create_topic("seek")
    send(numbered_records(topic, 100), linger_ms=100, compression_type="gzip")
    for offset in (57, 3, 99, 0):
        expect(
            "first record",
            (offset, f"v{offset}".encode()),
            (lambda m: (m.offset(), m.value()))(read(topic, 1, offset=offset)[0]),
        )
    reader = consumer()
    reader.assign([TopicPartition(topic, 0, 10)])
    expect("offset", 10, poll(reader, 1)[0].offset())
    reader.seek(TopicPartition(topic, 0, 80))
    expect("offset", 80, poll(reader, 1)[0].offset())
    expect("position", 81, reader.position([TopicPartition(topic, 0)])[0].offset)
    reader.close()


@states("watermarks and offsets by timestamp can be queried")
def offsets():
    topic = create_topic("times", 2, **RETAIN_FOREVER)
    send(
        [
            {"topic": topic, "partition": 0, "value": f"v{i}", "timestamp": 10_000 + 100 * i}
            for i in range(30)
        ],
        linger_ms=50,
    )
    reader = consumer()
    expect(
        "watermarks",
        (0, 30),
        reader.get_watermark_offsets(TopicPartition(topic, 0), timeout=TIMEOUT_S),
    )
    expect(
        "watermarks when empty",
        (0, 0),
        reader.get_watermark_offsets(TopicPartition(topic, 1), timeout=TIMEOUT_S),
    )
    for timestamp, offset in (
        (0, 0),
        (10_000, 0),
        (10_001, 1),
        (10_700, 7),
        (12_900, 29),
        (12_901, OFFSET_END),
    ):
        (found,) = reader.offsets_for_times(
            [TopicPartition(topic, 0, timestamp)], timeout=TIMEOUT_S
        )
        expect(f"offset for {timestamp}", (None, offset), (found.error, found.offset))
    reader.close()


@states("the admin client lists offsets: earliest, latest, max timestamp and by timestamp")
def list_offsets():
    topic = create_topic("list", **RETAIN_FOREVER)
    timestamps = [5_000, 9_000, 7_000, 8_000]
    send(
        [{"topic": topic, "partition": 0, "value": "v", "timestamp": t} for t in timestamps],
        linger_ms=100,
    )
    for spec, offset in (
        (OffsetSpec.earliest(), 0),
        (OffsetSpec.latest(), 4),
        (OffsetSpec.max_timestamp(), 1),
        (OffsetSpec.for_timestamp(8_500), 1),
    ):
        for level in (IsolationLevel.READ_UNCOMMITTED, IsolationLevel.READ_COMMITTED):
            expect(
                "offset",
                offset,
                result(
                    admin.list_offsets({TopicPartition(topic, 0): spec}, isolation_level=level)
                ).offset,
            )


@states(
    "offset out of range: auto.offset.reset=error raises an error, earliest resets to the start"
)
def out_of_range():
    topic = create_topic("range")
    send(numbered_records(topic, 10))
    expect_error(
        "_AUTO_OFFSET_RESET", lambda: read(topic, 1, offset=1_000, auto_offset_reset="error")
    )
    expect(
        "first offset", 0, read(topic, 1, offset=1_000, auto_offset_reset="earliest")[0].offset()
    )


@states("read_committed returns all non-transactional records")
def read_committed():
    topic = create_topic("committed")
    send(numbered_records(topic, 50))
    expect("last offset", 49, read(topic, 50, isolation_level="read_committed")[-1].offset())


@states("enable.partition.eof: the consumer reports the end of a partition")
def partition_end():
    topic = create_topic("eof")
    send(numbered_records(topic, 3))
    reader = consumer(enable_partition_eof=True)
    reader.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    poll(reader, 3)
    deadline = time.monotonic() + TIMEOUT_S
    message = None
    while message is None and time.monotonic() < deadline:
        message = reader.poll(0.2)
    expect("error", "_PARTITION_EOF", message.error().name())
    reader.close()


@states(
    "long polling: a record produced while a consumer waits arrives well before fetch.wait.max.ms"
)
def long_poll():
    topic = create_topic("long-poll")
    reader = consumer(fetch_wait_max_ms=20_000, socket_timeout_ms=60_000)
    reader.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    expect("poll result before producing", None, reader.poll(2))
    for i in range(3):
        send([{"topic": topic, "value": f"v{i}"}])
        start = time.monotonic()
        expect("value", f"v{i}".encode(), poll(reader, 1)[0].value())
        expect("delivered within 5 s", True, time.monotonic() - start < 5)
    reader.close()


@states("fetch.min.bytes: a smaller response is delayed until fetch.wait.max.ms expires")
def min_bytes():
    topic = create_topic("min-bytes")
    send(numbered_records(topic, 3))
    start = time.monotonic()
    read(topic, 3, fetch_min_bytes=1_000_000, fetch_wait_max_ms=3_000)
    expect("the fetch was delayed", True, time.monotonic() - start >= 2.9)


@states("a batch larger than every fetch limit is still delivered")
def small_fetch_limits():
    topic = create_topic("small-limits", 3)
    send([{"topic": topic, "partition": p, "value": noise(50_000)} for p in range(3)])
    received = read(
        topic,
        3,
        partitions=3,
        message_max_bytes=1_000,
        max_partition_fetch_bytes=1,
        fetch_max_bytes=1_000,
    )
    expect("partitions", {0, 1, 2}, {m.partition() for m in received})


@states(
    "DeleteRecords advances the log start, -1 deletes all records, and an offset past the end is "
    "rejected with OFFSET_OUT_OF_RANGE"
)
def delete_records():
    topic = create_topic("delete")
    send(numbered_records(topic, 20))
    expect(
        "low watermark",
        6,
        result(admin.delete_records([TopicPartition(topic, 0, 6)])).low_watermark,
    )
    expect("first remaining offset", 6, read(topic, 1, offset=0)[0].offset())
    expect_error(
        "OFFSET_OUT_OF_RANGE", lambda: result(admin.delete_records([TopicPartition(topic, 0, 21)]))
    )
    expect(
        "low watermark",
        20,
        result(admin.delete_records([TopicPartition(topic, 0, OFFSET_END)])).low_watermark,
    )


@states("a topic can be created, listed, described, given more partitions and deleted")
def topics():
    topic = create_topic("topics", 3)
    listed = admin.list_topics(topic, timeout=TIMEOUT_S).topics[topic]
    expect("partitions", [0, 1, 2], sorted(listed.partitions))
    expect("replicas", [listed.partitions[0].leader], listed.partitions[0].replicas)
    described = result(admin.describe_topics(confluent_kafka.TopicCollection([topic])))
    expect(
        "described",
        (topic, 3, False),
        (described.name, len(described.partitions), described.is_internal),
    )
    result(admin.create_partitions([NewPartitions(topic, 5)]))
    eventually(
        "the topic has five partitions",
        lambda: len(admin.list_topics(topic, timeout=TIMEOUT_S).topics[topic].partitions) == 5,
    )
    expect_error(
        "INVALID_PARTITIONS", lambda: result(admin.create_partitions([NewPartitions(topic, 4)]))
    )
    result(admin.delete_topics([topic]))
    eventually(
        "the topic is no longer listed",
        lambda: topic not in admin.list_topics(timeout=TIMEOUT_S).topics,
    )
    expect_error("UNKNOWN_TOPIC_OR_PART", lambda: result(admin.delete_topics([topic])))


@states(
    "CreateTopics rejects a duplicate, an invalid name, too many replicas and an invalid config"
)
def invalid_topics():
    topic = create_topic("exists")
    expect_error(
        "TOPIC_ALREADY_EXISTS", lambda: result(admin.create_topics([NewTopic(topic, 1, 1)]))
    )
    expect_error(
        "TOPIC_EXCEPTION", lambda: result(admin.create_topics([NewTopic("bad name", 1, 1)]))
    )
    expect_error(
        "INVALID_REPLICATION_FACTOR",
        lambda: result(admin.create_topics([NewTopic(topic + "rf", 1, 4)])),
    )
    expect_error(
        "INVALID_CONFIG",
        lambda: result(
            admin.create_topics([NewTopic(topic + "c", 1, 1, config={"retention.ms": "soon"})])
        ),
    )
    expect_error(
        "INVALID_CONFIG",
        lambda: result(
            admin.create_topics([NewTopic(topic + "c", 1, 1, config={"no.such.setting": "1"})])
        ),
    )
    result(admin.create_topics([NewTopic(topic + "v", 1, 1)], validate_only=True))
    expect("listed", False, topic + "v" in admin.list_topics(timeout=TIMEOUT_S).topics)


@states(
    "topic configs can be described, set, appended to, subtracted from and deleted; invalid "
    "values are rejected"
)
def topic_configs():
    topic = create_topic("settings", retention_ms=4711)

    def entry(key):
        return result(admin.describe_configs([ConfigResource(ResourceType.TOPIC, topic)]))[key]

    def alter(key, value, operation):
        change = ConfigEntry(key, value, incremental_operation=operation)
        return result(
            admin.incremental_alter_configs(
                [ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[change])]
            )
        )

    expect(
        "retention.ms",
        ("4711", ConfigSource.DYNAMIC_TOPIC_CONFIG.value),
        (entry("retention.ms").value, entry("retention.ms").source),
    )
    expect(
        "default",
        ("1048588", ConfigSource.DEFAULT_CONFIG.value),
        (entry("max.message.bytes").value, entry("max.message.bytes").source),
    )
    alter("retention.ms", "99", AlterConfigOpType.SET)
    eventually("the config is set", lambda: entry("retention.ms").value == "99")
    alter("cleanup.policy", "compact", AlterConfigOpType.APPEND)
    eventually("the value is appended", lambda: entry("cleanup.policy").value == "delete,compact")
    alter("cleanup.policy", "delete", AlterConfigOpType.SUBTRACT)
    eventually("the value is subtracted", lambda: entry("cleanup.policy").value == "compact")
    alter("retention.ms", None, AlterConfigOpType.DELETE)
    eventually("the config is deleted", lambda: entry("retention.ms").value == "604800000")
    expect_error("INVALID_CONFIG", lambda: alter("retention.ms", "soon", AlterConfigOpType.SET))


@states("DescribeCluster returns the cluster id, the broker and the controller")
def cluster():
    described = admin.describe_cluster().result(TIMEOUT_S)
    expect("cluster id", 22, len(described.cluster_id))
    expect("address", BOOTSTRAP, f"{described.nodes[0].host}:{described.nodes[0].port}")
    expect("controller", described.nodes[0].id, described.controller.id)


groups.run(admin, create_topic, send, consumer, poll, result, expect_error)
transactions.run()
end()
