"""Helpers that connect aiokafka to the broker under test.

The broker's address and name come from the command line: PROGRAM BOOTSTRAP PEER.
"""

import asyncio
import logging
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))
import aiokafka
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition, errors
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from statements import TIMEOUT_S, expect, name
from statements import states as sync_states

BOOTSTRAP, PEER = sys.argv[1:3]
CHECK_TIMEOUT_S = 180
# The checks assert on the errors they provoke, so the client does not need to log them.
logging.basicConfig(level=logging.CRITICAL)
print(f"# aiokafka {aiokafka.__version__} against {PEER}")
loop = asyncio.new_event_loop()
asyncio.set_event_loop(loop)
# Config for topics whose records have old timestamps. With the default retention, Kafka would
# delete those records at an unpredictable time.
RETAIN_FOREVER = {"retention_ms": -1}


def states(description):
    def decorator(body):
        return sync_states(description)(
            lambda: loop.run_until_complete(asyncio.wait_for(body(), CHECK_TIMEOUT_S))
        )

    return decorator


async def eventually(what, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not await condition():
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {TIMEOUT_S} s waiting until {what}")
        await asyncio.sleep(0.05)


async def expect_error(error_type, awaitable):
    try:
        await awaitable
    except errors.KafkaError as error:
        expect("error", error_type.__name__, type(error).__name__)
        return
    raise AssertionError(f"expected {error_type.__name__}, but the call succeeded")


async def start_admin_client():
    client = AIOKafkaAdminClient(bootstrap_servers=BOOTSTRAP)
    await client.start()
    return client


admin = loop.run_until_complete(start_admin_client())


async def create(topic, partitions=1, replicas=1, validate_only=False, **config):
    config = {key.replace("_", "."): str(value) for key, value in config.items()}
    response = await admin.create_topics(
        [NewTopic(topic, partitions, replicas, topic_configs=config)], validate_only=validate_only
    )
    for _, code, *_ in response.topic_errors:
        if code:
            raise errors.for_code(code)()


async def create_topic(label, partitions=1, **config):
    topic = name("aiokafka", label)
    await create(topic, partitions, **config)

    async def has_leaders():
        # Kafka's controller responds before the broker has become the leader of the partitions.
        reader = AIOKafkaConsumer(bootstrap_servers=BOOTSTRAP)
        await reader.start()
        try:
            ends = await asyncio.wait_for(
                reader.end_offsets([TopicPartition(topic, p) for p in range(partitions)]), 5
            )
            return all(e == 0 for e in ends.values())
        except (errors.KafkaError, asyncio.TimeoutError):
            return False
        finally:
            await reader.stop()

    await eventually("every partition has a leader", has_leaders)
    return topic


async def send(records, **settings):
    """Produces records and returns their acknowledgments in order.

    Each record is a dict of arguments for AIOKafkaProducer.send.
    """
    producer = AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, **settings)
    await producer.start()
    try:
        sent = [await producer.send(**record) for record in records]
        return [await asyncio.wait_for(future, TIMEOUT_S) for future in sent]
    finally:
        await producer.stop()


async def consumer(*partitions, **settings):
    base = {"auto_offset_reset": "earliest", "enable_auto_commit": False, "fetch_max_wait_ms": 100}
    reader = AIOKafkaConsumer(bootstrap_servers=BOOTSTRAP, **{**base, **settings})
    await reader.start()
    if partitions:
        reader.assign(list(partitions))
    return reader


async def poll(reader, count):
    received = []
    deadline = time.monotonic() + TIMEOUT_S
    while len(received) < count:
        if time.monotonic() > deadline:
            raise AssertionError(
                f"received only {len(received)} of {count} records in {TIMEOUT_S} s"
            )
        for records in (await reader.getmany(timeout_ms=200)).values():
            received.extend(records)
    return received


async def read(topic, count, partitions=1, offset=0, **settings):
    reader = await consumer(*[TopicPartition(topic, p) for p in range(partitions)], **settings)
    try:
        for partition in reader.assignment():
            reader.seek(partition, offset)
        return await poll(reader, count)
    finally:
        await reader.stop()


def numbered_records(topic, count, partition=0):
    return [
        {"topic": topic, "partition": partition, "key": b"k%d" % i, "value": b"v%d" % i}
        for i in range(count)
    ]
