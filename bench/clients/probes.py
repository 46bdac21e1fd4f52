"""The librdkafka clients of the failover benchmark, each of which runs in its own process.

Usage: python -m bench.clients.probes produce|commit|load BOOTSTRAP TOPIC NUMBER

A probe prints `KEY TIME` for each acknowledgment, where KEY is the number of a partition or a
group. It prints `late TIME SECONDS` if it has stalled itself, which is not a cluster outage.
"""

import itertools
import random
import sys
import threading
import time
from contextlib import suppress

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

INTERVAL_S, MIN_STALL_S = 0.02, 0.1
LOAD_PARTITIONS = 6


def emit(key, detail=""):
    # Unlike `print`, a single write cannot interleave with that of another thread.
    sys.stdout.buffer.write(f"{key} {time.monotonic():.4f} {detail}\n".encode())


def produce(config, topic, partitions):
    """Sends a record to each partition in each interval."""

    def on_delivery(error, message):
        if not error:
            emit(message.partition())

    producer = Producer(config | {"enable.idempotence": True, "acks": "all", "linger.ms": 0})
    due = time.monotonic()
    while True:
        # The queue is full only after a long outage, and then enough records are pending.
        with suppress(BufferError):
            for partition in range(partitions):
                producer.produce(topic, b"." * 100, partition=partition, on_delivery=on_delivery)
        due += INTERVAL_S
        while (remaining_s := due - time.monotonic()) > 0:
            producer.poll(min(remaining_s, INTERVAL_S))
        producer.poll(0)
        if -remaining_s > MIN_STALL_S:
            emit("late", -remaining_s)
            due = time.monotonic()
        sys.stdout.buffer.flush()


def commit(config, topic, groups):
    """Commits an offset for each group in each interval."""

    def commit_forever(number):
        # Group IDs that differ only in the last digit hash to consecutive partitions.
        consumer = Consumer(config | {"group.id": f"commits-{number}", "enable.auto.commit": False})
        for offset in itertools.count(1):
            time.sleep(INTERVAL_S)
            # The commit fails while the group has no coordinator.
            with suppress(KafkaException):
                consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)
                emit(number)
                sys.stdout.buffer.flush()

    for number in range(groups):
        threading.Thread(target=commit_forever, args=[number]).start()


def load(config, topic, records_per_s):
    """Sends records of 1 KB as background load, and prints nothing."""
    # With idempotence, librdkafka would busy-wait whenever five requests are in flight.
    config |= {"acks": "all", "linger.ms": 5, "queue.buffering.max.kbytes": 16384}
    producer, value = Producer(config), random.Random(42).randbytes(1000)
    partitions, due = itertools.cycle(range(LOAD_PARTITIONS)), time.monotonic()
    while True:
        with suppress(BufferError):
            for _ in range(int(records_per_s * INTERVAL_S)):
                producer.produce(topic, value, partition=next(partitions))
        producer.poll(0)
        # After a stall, at most one second of missed intervals is made up.
        due = max(due + INTERVAL_S, time.monotonic() - 1)
        time.sleep(max(0, due - time.monotonic()))


if __name__ == "__main__":
    name, bootstrap, topic, number = sys.argv[1:]
    client = {"produce": produce, "commit": commit, "load": load}[name]
    client({"bootstrap.servers": bootstrap, "log_level": 3}, topic, int(number))
