"""No acknowledged record is lost if all brokers lose their power at once, during sealing.

A power cut shuts the file systems down without a flush. It loses the page cache, but not a drive's
own cache. The cuts alternate between two moments: while a broker writes files that it has not
committed, and right after a commit, when it ingests files and releases segments of its log.
"""

import itertools
import os
import random
import signal
import threading
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from harness import wait_until
from harness.clients import create_topic
from harness.metrics import metric
from harness.wire_admin import WireAdmin

from .cluster import ChaosCluster
from .expected_warnings import NODE_FAILED

pytestmark = pytest.mark.millrace_only("Apache Kafka acknowledges records before it syncs them")

MIB = 1 << 20
BRIEF_CUTS, LONG_CUTS = 4, 12
DISK_BYTES = 4 << 30
TIMEOUT_S, POLL_INTERVAL_S = 120, 0.005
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


def sealed_bytes(node):
    return metric(node, "millrace_sealed_bytes_total")


def run_file_bytes(node):
    """Returns the size of the SST files. Ingestion gives a file a second name."""
    sizes = {}
    for path in node.settings["log.dirs"].rglob("*.sst"):
        with suppress(FileNotFoundError):
            status = path.stat()
            sizes[status.st_ino] = status.st_size
    return sum(sizes.values())


def wait_for_commit(node):
    before = sealed_bytes(node)
    description = f"node {node.id} commits sealed records"
    wait_until(description, lambda: sealed_bytes(node) > before, TIMEOUT_S, POLL_INTERVAL_S)


def wait_for_uncommitted_files(node):
    """Waits until the files have grown by several MiB that the metric does not count yet."""
    growth_bytes = random.randint(2 * MIB, 24 * MIB)
    # Maps each value of the metric to the size of the files when it was first seen.
    sizes_at_commit = {}

    def is_writing():
        size_bytes = run_file_bytes(node)
        committed = sealed_bytes(node)
        if committed not in sizes_at_commit:
            sizes_at_commit[committed] = run_file_bytes(node)
        return size_bytes - sizes_at_commit[committed] > growth_bytes

    wait_until(
        f"node {node.id} is in the middle of sealing", is_writing, TIMEOUT_S, POLL_INTERVAL_S
    )


def is_stopping(node):
    """Returns whether the main thread has stopped, after which the others only finish system calls.

    `Node.suspend` would also wait for those calls, so no cut could interrupt a write or a sync.
    """
    return "State:\tT" in Path(f"/proc/{node.process.pid}/status").read_text()


def cut_power(cluster):
    # A broker without power can neither react to I/O errors nor close its files.
    for node in cluster.nodes.values():
        node.process.send_signal(signal.SIGSTOP)
    wait_until(
        "every broker is stopping",
        lambda: all(map(is_stopping, cluster.nodes.values())),
        interval_s=0,
    )

    with ThreadPoolExecutor(len(cluster.disks)) as pool:
        list(pool.map(lambda disk: disk.fail(), cluster.disks.values()))
    for node in cluster.nodes.values():
        node.kill()


def restore_power(cluster):
    for node in cluster.nodes.values():
        cluster.disks[node.id].remount()
        node.start(wait=False)
    for node in cluster.nodes.values():
        node.wait_until_serving()
    WireAdmin(cluster).wait_until_in_sync(TOPICS)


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
        lost = sorted(acknowledged - read_all(cluster))
        assert not lost, f"cut {cut} lost {len(lost)} acknowledged records: {lost[:10]}"

    assert {record[:2] for record in acknowledged} == all_partitions()
