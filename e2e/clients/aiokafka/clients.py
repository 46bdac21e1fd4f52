"""Compatibility checks for aiokafka.

Usage: clients.py BOOTSTRAP PEER
"""

import asyncio
import time

import groups  # Imports peer, which puts the statements module on sys.path.
import transactions
from aiokafka import AIOKafkaProducer, TopicPartition, errors
from aiokafka.admin import NewPartitions, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from peer import (
    BOOTSTRAP,
    RETAIN_FOREVER,
    admin,
    consumer,
    create,
    create_topic,
    eventually,
    expect_error,
    loop,
    numbered_records,
    poll,
    read,
    send,
    states,
)
from statements import COMPRESSIONS, TIMEOUT_S, end, expect, name, noise

for compression in COMPRESSIONS:
    codec = None if compression == "none" else compression

    @states(f"{compression}: keys, values, headers, timestamps and order are preserved")
    async def contents():
        topic = await create_topic(compression, **RETAIN_FOREVER)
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
        await send(sent, compression_type=codec, linger_ms=50)
        for i, (expected, actual) in enumerate(zip(sent, await read(topic, 200))):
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
    async def megabyte():
        topic = await create_topic(compression)
        value = noise(1_000_000)
        await send(
            [{"topic": topic, "value": value}], compression_type=codec, max_request_size=2_000_000
        )
        expect("value is unchanged", True, (await read(topic, 1))[0].value == value)


for settings in ({"acks": 1}, {"acks": "all"}, {"enable_idempotence": True}):

    @states(
        ", ".join(f"{k}={v}" for k, v in settings.items())
        + ": acknowledged offsets are consecutive and records are read in order"
    )
    async def acknowledged():
        topic = await create_topic("acks")
        acks = await send(numbered_records(topic, 1_000), max_batch_size=500, **settings)
        expect("acknowledged offsets", list(range(1_000)), [m.offset for m in acks])
        expect(
            "values",
            [b"v%d" % i for i in range(1_000)],
            [m.value for m in await read(topic, 1_000)],
        )


@states("acks=0: records are stored in order")
async def unacknowledged():
    topic = await create_topic("acks")
    await send(numbered_records(topic, 100), acks=0)
    expect("values", [b"v%d" % i for i in range(100)], [m.value for m in await read(topic, 100)])


@states("a batch built by the application is stored unchanged")
async def prebuilt_batch():
    topic = await create_topic("built")
    producer = AIOKafkaProducer(bootstrap_servers=BOOTSTRAP)
    await producer.start()
    try:
        batch = producer.create_batch()
        for i in range(50):
            batch.append(key=b"k", value=b"v%d" % i, timestamp=None)
        batch.close()
        ack = await (await producer.send_batch(batch, topic, partition=0))
        expect("base offset", 0, ack.offset)
    finally:
        await producer.stop()
    expect("values", [b"v%d" % i for i in range(50)], [m.value for m in await read(topic, 50)])


@states("each key maps to one partition, and many keys cover all partitions")
async def partitioned():
    topic = await create_topic("keys", 4)
    acks = await send(
        [{"topic": topic, "key": b"key%d" % (i % 40), "value": b"v"} for i in range(400)]
    )
    partitions_by_key = {}
    for i, ack in enumerate(acks):
        partitions_by_key.setdefault(i % 40, set()).add(ack.partition)
    expect("partitions of each key", {1}, {len(p) for p in partitions_by_key.values()})
    expect(
        "partitions",
        {0, 1, 2, 3},
        {p for partitions in partitions_by_key.values() for p in partitions},
    )


@states("a record above max.message.bytes is rejected with MessageSizeTooLargeError")
async def too_large():
    topic = await create_topic("large")
    await expect_error(
        errors.MessageSizeTooLargeError,
        send([{"topic": topic, "value": noise(1_100_000)}], max_request_size=2_000_000),
    )
    expect(
        "offset of the next record",
        0,
        (await send([{"topic": topic, "value": b"small"}]))[0].offset,
    )


@states("LogAppendTime: the broker sets the timestamp and returns it to the producer")
async def append_time():
    topic = await create_topic("append-time", message_timestamp_type="LogAppendTime")
    before = int(time.time() * 1000)
    for compression in COMPRESSIONS:
        (ack,) = await send(
            [{"topic": topic, "value": b"v", "timestamp_ms": 1_000}],
            compression_type=None if compression == "none" else compression,
        )
        expect(
            "acknowledged timestamp type, and whether the timestamp is current",
            (1, True),
            (ack.timestamp_type, before <= ack.timestamp <= time.time() * 1000),
        )
    for message in await read(topic, len(COMPRESSIONS)):
        expect("type", 1, message.timestamp_type)
        expect("timestamp is current", True, before <= message.timestamp <= time.time() * 1000)


@states("by default, a timestamp two hours ahead is rejected with InvalidTimestampError")
async def future_timestamp():
    topic = await create_topic("ahead")
    await expect_error(
        errors.InvalidTimestampError,
        send(
            [{"topic": topic, "value": b"v", "timestamp_ms": int(time.time() * 1000) + 7_200_000}]
        ),
    )


@states("50 partitions: each preserves order, and no record is lost or duplicated")
async def many_partitions():
    topic = await create_topic("fifty", 50)
    await send(
        [{"topic": topic, "partition": i % 50, "value": b"%d" % i} for i in range(3_000)],
        enable_idempotence=True,
        compression_type="lz4",
    )
    seen = [[] for _ in range(50)]
    for message in await read(topic, 3_000, partitions=50):
        expect("offset", len(seen[message.partition]), message.offset)
        seen[message.partition].append(int(message.value))
    expect("values", [list(range(p, 3_000, 50)) for p in range(50)], seen)


@states("producing to a topic that does not exist creates it")
async def auto_created():
    topic = name("aiokafka", "auto-created")
    expect("offset", 0, (await send([{"topic": topic, "value": b"v"}]))[0].offset)
    expect("value", b"v", (await read(topic, 1))[0].value)


@states("seek: reading resumes at the exact offset, even mid-batch, and the position is updated")
async def seek():
    topic = await create_topic("seek")
    await send(numbered_records(topic, 100), linger_ms=100, compression_type="gzip")
    partition = TopicPartition(topic, 0)
    reader = await consumer(partition)
    try:
        for offset in (57, 3, 99, 0):
            reader.seek(partition, offset)
            first = await asyncio.wait_for(reader.getone(), TIMEOUT_S)
            expect("first record", (offset, b"v%d" % offset), (first.offset, first.value))
        await reader.seek_to_end(partition)
        expect("position at the end", 100, await reader.position(partition))
        await reader.seek_to_beginning(partition)
        expect("position at the beginning", 0, await reader.position(partition))
    finally:
        await reader.stop()


@states("auto_offset_reset=latest: only new records are read, and the high watermark is reported")
async def latest():
    topic = await create_topic("latest")
    await send(numbered_records(topic, 10))
    partition = TopicPartition(topic, 0)
    reader = await consumer(partition, auto_offset_reset="latest")
    try:
        expect("position", 10, await asyncio.wait_for(reader.position(partition), TIMEOUT_S))
        await send([{"topic": topic, "value": b"new"}])
        (message,) = await poll(reader, 1)
        expect("first record", (10, b"new"), (message.offset, message.value))
        expect("high watermark", 11, reader.highwater(partition))
    finally:
        await reader.stop()


@states("a paused partition returns no records until resumed, while other partitions continue")
async def paused():
    topic = await create_topic("pause", 2)
    one, two = TopicPartition(topic, 0), TopicPartition(topic, 1)
    reader = await consumer(one, two)
    try:
        reader.pause(one)
        await send(numbered_records(topic, 5, 0) + numbered_records(topic, 5, 1))
        expect("partitions", {1}, {m.partition for m in await poll(reader, 5)})
        reader.resume(one)
        expect("partitions", {0}, {m.partition for m in await poll(reader, 5)})
    finally:
        await reader.stop()


@states("beginning offsets, end offsets and offsets by timestamp can be queried")
async def offsets():
    topic = await create_topic("times", 2, **RETAIN_FOREVER)
    await send(
        [
            {"topic": topic, "partition": 0, "value": b"v%d" % i, "timestamp_ms": 10_000 + 100 * i}
            for i in range(30)
        ],
        linger_ms=50,
    )
    filled, empty = TopicPartition(topic, 0), TopicPartition(topic, 1)
    reader = await consumer(filled, empty)
    try:
        expect("beginning", {filled: 0, empty: 0}, await reader.beginning_offsets([filled, empty]))
        expect("end", {filled: 30, empty: 0}, await reader.end_offsets([filled, empty]))
        for timestamp, offset in ((0, 0), (10_000, 0), (10_001, 1), (10_700, 7), (12_900, 29)):
            found = (await reader.offsets_for_times({filled: timestamp}))[filled]
            expect(
                f"offset for {timestamp}",
                (offset, 10_000 + 100 * offset),
                (found.offset, found.timestamp),
            )
        expect(
            "offset for a time after the last record",
            None,
            (await reader.offsets_for_times({filled: 12_901}))[filled],
        )
    finally:
        await reader.stop()


@states("offset out of range: auto_offset_reset=none raises an error, earliest resets to the start")
async def out_of_range():
    topic = await create_topic("range")
    await send(numbered_records(topic, 10))
    partition = TopicPartition(topic, 0)
    reader = await consumer(partition, auto_offset_reset="none")
    try:
        reader.seek(partition, 1_000)
        await expect_error(
            errors.OffsetOutOfRangeError, asyncio.wait_for(reader.getone(), TIMEOUT_S)
        )
    finally:
        await reader.stop()
    expect(
        "first offset",
        0,
        (await read(topic, 1, offset=1_000, auto_offset_reset="earliest"))[0].offset,
    )


@states(
    "read_committed returns all non-transactional records, and the last stable offset is the log "
    "end"
)
async def read_committed():
    topic = await create_topic("committed")
    await send(numbered_records(topic, 50))
    partition = TopicPartition(topic, 0)
    reader = await consumer(partition, isolation_level="read_committed")
    try:
        expect("last offset", 49, (await poll(reader, 50))[-1].offset)
        expect("last stable offset", 50, reader.last_stable_offset(partition))
    finally:
        await reader.stop()


@states(
    "long polling: a record produced while a consumer waits arrives well before fetch_max_wait_ms"
)
async def long_poll():
    topic = await create_topic("long-poll")
    reader = await consumer(TopicPartition(topic, 0), fetch_max_wait_ms=20_000)
    try:
        expect("poll result before producing", {}, await reader.getmany(timeout_ms=1_000))
        for i in range(3):
            await send([{"topic": topic, "value": b"v%d" % i}])
            start = time.monotonic()
            expect("value", b"v%d" % i, (await poll(reader, 1))[0].value)
            expect("delivered within 5 s", True, time.monotonic() - start < 5)
    finally:
        await reader.stop()


@states("a batch larger than every fetch limit is still delivered")
async def small_fetch_limits():
    topic = await create_topic("small-limits", 3)
    await send(
        [{"topic": topic, "partition": p, "value": noise(50_000)} for p in range(3)],
        max_request_size=100_000,
    )
    received = await read(topic, 3, partitions=3, max_partition_fetch_bytes=1, fetch_max_bytes=1)
    expect("partitions", {0, 1, 2}, {m.partition for m in received})


@states(
    "DeleteRecords advances the log start, -1 deletes all records, and an offset past the end is "
    "rejected with OffsetOutOfRangeError"
)
async def delete_records():
    topic = await create_topic("delete")
    await send(numbered_records(topic, 20))
    partition = TopicPartition(topic, 0)

    async def delete_before(before):
        return (await admin.delete_records({partition: RecordsToDelete(before)}))[partition]

    expect("low watermark", 6, await delete_before(6))
    expect("first remaining offset", 6, (await read(topic, 1, offset=0))[0].offset)
    await expect_error(errors.OffsetOutOfRangeError, delete_before(21))
    expect("low watermark", 20, await delete_before(-1))


@states("a topic can be created, described, given more partitions and deleted")
async def topics():
    topic = await create_topic("topics", 3)

    async def partitions():
        (described,) = await admin.describe_topics([topic])
        return sorted(p["partition"] for p in described["partitions"])

    expect("partitions", [0, 1, 2], await partitions())
    expect("listed", True, topic in await admin.list_topics())
    await admin.create_partitions({topic: NewPartitions(5)})

    async def has_five_partitions():
        return await partitions() == [0, 1, 2, 3, 4]

    await eventually("the topic has five partitions", has_five_partitions)
    await expect_error(
        errors.InvalidPartitionsError, admin.create_partitions({topic: NewPartitions(4)})
    )
    expect(
        "deleted",
        [0],
        [code for _, code, *_ in (await admin.delete_topics([topic])).topic_error_codes],
    )

    async def deleted():
        return topic not in await admin.list_topics()

    await eventually("the topic is no longer listed", deleted)
    (second_code,) = [
        code for _, code, *_ in (await admin.delete_topics([topic])).topic_error_codes
    ]
    expect(
        "error of a second deletion",
        errors.UnknownTopicOrPartitionError,
        errors.for_code(second_code),
    )


@states(
    "CreateTopics rejects a duplicate, an invalid name, too many replicas, zero partitions and an "
    "invalid config; validate_only creates nothing"
)
async def invalid_topics():
    topic = await create_topic("exists")
    await expect_error(errors.TopicAlreadyExistsError, create(topic))
    await expect_error(errors.InvalidTopicError, create("bad name"))
    await expect_error(errors.InvalidReplicationFactorError, create(topic + "rf", replicas=4))
    await expect_error(errors.InvalidPartitionsError, create(topic + "p", partitions=0))
    await expect_error(errors.InvalidConfigurationError, create(topic + "c", retention_ms="soon"))
    await create(topic + "v", validate_only=True)
    expect("listed", False, topic + "v" in await admin.list_topics())


@states("topic configs can be described and replaced (AlterConfigs); invalid values are rejected")
async def topic_configs():
    topic = await create_topic("settings", retention_ms=4711)

    async def values():
        (response,) = await admin.describe_configs(
            [ConfigResource(ConfigResourceType.TOPIC, topic)]
        )
        (resource,) = response.resources
        return {entry[0]: entry[1] for entry in resource[4]}

    async def alter(**configs):
        (response,) = await admin.alter_configs(
            [
                ConfigResource(
                    ConfigResourceType.TOPIC,
                    topic,
                    {k.replace("_", "."): v for k, v in configs.items()},
                )
            ]
        )
        return errors.for_code(response.resources[0][0])

    expect("retention.ms", "4711", (await values())["retention.ms"])
    expect("max.message.bytes", "1048588", (await values())["max.message.bytes"])
    expect("error", errors.NoError, await alter(cleanup_policy="compact"))

    async def replaced():
        configs = await values()
        return (configs["cleanup.policy"], configs["retention.ms"]) == ("compact", "604800000")

    await eventually("omitted configs revert to their defaults", replaced)
    expect("error", errors.InvalidConfigurationError, await alter(retention_ms="soon"))


@states("DescribeCluster returns the broker and the controller")
async def cluster():
    described = await admin.describe_cluster()
    (node,) = described["brokers"]
    expect("address", BOOTSTRAP, f"{node['host']}:{node['port']}")
    expect("controller", node["node_id"], described["controller_id"])


groups.run()
transactions.run()
loop.run_until_complete(admin.close())
end()
