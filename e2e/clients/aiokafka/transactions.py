"""The aiokafka adapter for transaction_checks.py. Each call runs the event loop."""

import asyncio
from contextlib import closing

import peer  # Puts the shared modules on sys.path.
import transaction_checks
from aiokafka import AIOKafkaProducer, TopicPartition, errors
from statements import TIMEOUT_S, expect


def wait(awaitable):
    return peer.loop.run_until_complete(asyncio.wait_for(awaitable, TIMEOUT_S))


class Producer:
    def __init__(self, transactional_id):
        async def start():
            self.producer = AIOKafkaProducer(
                bootstrap_servers=peer.BOOTSTRAP, transactional_id=transactional_id
            )
            await self.producer.start()

        wait(start())

    def begin(self):
        wait(self.producer.begin_transaction())

    def write(self, topic, partition, values):
        for value in values:
            wait(self.producer.send_and_wait(topic, value.encode(), partition=partition))

    def send_offset(self, member, topic, offset):
        offsets = {TopicPartition(topic, 0): offset}
        wait(self.producer.send_offsets_to_transaction(offsets, member.group))

    def commit(self):
        wait(self.producer.commit_transaction())

    def abort(self):
        wait(self.producer.abort_transaction())

    def close(self):
        wait(self.producer.stop())


class Reader:
    def __init__(self, *partitions, isolation, group=None):
        self.group = group
        self.consumer = wait(peer.consumer(*partitions, isolation_level=isolation, group_id=group))

    def poll(self, count):
        return [(m.offset, m.value.decode()) for m in wait(peer.poll(self.consumer, count))]

    def is_idle(self, duration_ms):
        return not wait(self.consumer.getmany(timeout_ms=duration_ms))

    def close(self):
        wait(self.consumer.stop())


class Adapter:
    NAME = "aiokafka"
    GROUP_PROTOCOLS = ["classic"]
    FENCED_ERRORS = {"commit": errors.ProducerFenced, "write": errors.ProducerFenced}

    def producer(self, transactional_id):
        return Producer(transactional_id)

    def reader(self, topic, partition, isolation):
        return Reader(TopicPartition(topic, partition), isolation=isolation)

    def member(self, topic, group, protocol):
        reader = Reader(isolation="read_committed", group=group)

        async def subscribe():
            reader.consumer.subscribe([topic])

        wait(subscribe())
        return reader

    def create_topic(self, label, partitions):
        return wait(peer.create_topic(label, partitions))

    def send(self, topic, values):
        wait(peer.send([{"topic": topic, "partition": 0, "value": v.encode()} for v in values]))

    def end_offset(self, topic, partition, isolation):
        target = TopicPartition(topic, partition)
        with closing(Reader(isolation=isolation)) as reader:
            return wait(reader.consumer.end_offsets([target]))[target]

    def committed_offset(self, group, topic):
        found = wait(peer.admin.list_consumer_group_offsets(group)).get(TopicPartition(topic, 0))
        return found.offset if found and found.offset >= 0 else None

    def expect_error(self, error_type, body):
        try:
            body()
        except errors.KafkaError as error:
            expect("error", error_type.__name__, type(error).__name__)
            return
        raise AssertionError(f"expected {error_type.__name__}, but the call succeeded")


def run():
    transaction_checks.run(Adapter())
