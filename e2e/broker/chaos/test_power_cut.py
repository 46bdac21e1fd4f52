"""No acknowledged record is lost if all brokers lose their power at once, during sealing.

The cuts alternate between two moments: while a broker writes files that it has not committed, and
right after a commit, when it ingests files and releases segments of its log.
"""

import itertools
import os
import random
import threading
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import NamedTuple

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from harness import wait_until
from harness.clients import create_topic
from harness.wire_admin import WireAdmin

from .cluster import ChaosCluster
from .expected_warnings import NODE_FAILED
from .power import (
    cut_power,
    restore_power,
    sealed_bytes,
    wait_for_commit,
    wait_for_uncommitted_files,
)

pytestmark = pytest.mark.millrace_only("Apache Kafka acknowledges records before it syncs them")

MIB = 1 << 20
BRIEF_CUTS, LONG_CUTS = 4, 12
DISK_BYTES = 4 << 30
TIMEOUT_S = 120
MAX_UNACKNOWLEDGED_RECORDS = 200


class Topic(NamedTuple):
    partitions: int
    max_value_bytes: int
    # The topic gets a record in one of this many steps of the producer.
    period: int = 1
    replicas: int = 3
    segment_bytes: int = 1 << 30


# A round of sealing covers about 64 MiB, which is 700 steps.
TOPICS = {
    "heavy": Topic(2, 100_000),
    # Each round closes and ingests several files.
    "small-segments": Topic(2, 60_000, segment_bytes=MIB),
    "light": Topic(12, 2000),
    # Each round appends a few hundred bytes to each partition.
    "trickle": Topic(24, 200, period=10),
    # No other replica can hide a loss here.
    "unreplicated": Topic(6, 60_000, replicas=1, segment_bytes=4 * MIB),
}


@contextmanager
def writing(cluster, acknowledged):
    """Adds (topic, partition, offset, checksum) to the set for each acknowledged record."""
    stopping = threading.Event()

    def on_delivery(error, message):
        if not error:
            acknowledged.add(identify(message))

    def write():
        config = {"enable.idempotence": True, "on_delivery": on_delivery, "log_level": 2}
        producer = Producer(cluster.client_config() | config)
        steps = itertools.count()
        while not stopping.is_set():
            if len(producer) > MAX_UNACKNOWLEDGED_RECORDS:
                producer.poll(0.05)
                continue
            step = next(steps)
            for name, topic in TOPICS.items():
                if step % topic.period == 0:
                    value = os.urandom(random.randint(8, topic.max_value_bytes))
                    producer.produce(name, value, partition=step // topic.period % topic.partitions)

        # Collect the last acknowledgments. No retry may replace a lost record after the restart.
        producer.purge()
        producer.flush(TIMEOUT_S)

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stopping.set()
    writer.result()


def identify(message):
    return message.topic(), message.partition(), message.offset(), zlib.crc32(message.value())


def all_partitions():
    return {(name, number) for name, topic in TOPICS.items() for number in range(topic.partitions)}


def read_all(cluster):
    records, unfinished = set(), all_partitions()

    def poll():
        for message in consumer.consume(1000, timeout=0.1):
            if message.error():
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                unfinished.discard((message.topic(), message.partition()))
            else:
                records.add(identify(message))
        return not unfinished

    config = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
    config |= {"auto.offset.reset": "error", "fetch.queue.backoff.ms": 10}
    with closing(Consumer(cluster.client_config() | config)) as consumer:
        consumer.assign([TopicPartition(*partition, 0) for partition in unfinished])
        wait_until("every partition is read to its end", poll, TIMEOUT_S, interval_s=0)
    return records


@pytest.mark.timeout(1200, func_only=True)
@pytest.mark.parametrize("file_system", ["ext4", "xfs"])
@pytest.mark.expect_warnings(*NODE_FAILED)
def test_acknowledged_records_survive_power_cuts(start_cluster, file_system, is_long):
    cluster = start_cluster(
        ChaosCluster,
        nodes=3,
        settings={"millrace.balancer.enabled": "false"},
        disk_options={"size_bytes": DISK_BYTES, "file_system": file_system},
    )
    for name, topic in TOPICS.items():
        config = {"segment.bytes": topic.segment_bytes, "min.insync.replicas": 1}
        create_topic(cluster, name, topic.partitions, config, replication_factor=topic.replicas)

    acknowledged = set()
    nodes = itertools.cycle(cluster.nodes.values())
    waits = itertools.cycle([wait_for_uncommitted_files, wait_for_commit])
    for cut in range(1, (LONG_CUTS if is_long else BRIEF_CUTS) + 1):
        earlier = len(acknowledged)
        with writing(cluster, acknowledged):
            # Each broker first appends to the files that it has recovered.
            wait_until(
                "every broker has sealed records since its start",
                lambda: all(map(sealed_bytes, cluster.nodes.values())),
                TIMEOUT_S,
            )
            next(waits)(next(nodes))
            cut_power(cluster)
        print(f"cut {cut}: {len(acknowledged) - earlier} more records were acknowledged")

        restore_power(cluster)
        WireAdmin(cluster).wait_until_in_sync(TOPICS)
        lost = sorted(acknowledged - read_all(cluster))
        assert not lost, f"cut {cut} lost {len(lost)} acknowledged records: {lost[:10]}"

    assert {record[:2] for record in acknowledged} == all_partitions()
