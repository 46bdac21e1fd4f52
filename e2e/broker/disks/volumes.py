"""A cluster on small volumes, and the clients that fill it and check its records."""

import time
from typing import NamedTuple

from broker.chaos.expected_warnings import DISK_FULL
from broker.tiered.support import EARLIEST, KAFKA_STORAGE_ERROR, Partition
from confluent_kafka import Producer, TopicPartition
from harness import Cluster, wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.disk import Disk
from harness.metrics import metric
from harness.protocol import batch
from harness.topic_data import open_consumer
from harness.wire_admin import WireAdmin

WARNINGS = (*DISK_FULL, "cannot ingest closed runs; will retry.*need more disk space")

MIB = 1 << 20
SETTINGS = {
    "auto.create.topics.enable": "false",
    "log.initial.task.delay.ms": 0,
    "log.retention.check.interval.ms": 500,
    "replica.lag.time.max.ms": 3000,
    "millrace.balancer.enabled": "false",
    # The smallest shared log, and the least free space that gives a reserve of the full size.
    "millrace.log.budget.bytes": 128 * MIB,
    "millrace.log.limit.bytes": 192 * MIB,
    "millrace.min.free.bytes": 160 * MIB,
}
# The volumes of brokers 1, 2 and 3, by the number of them that producers fill.
SIZES_MIB = {1: (1500, 1400, 700), 2: (1500, 740, 700), 3: (780, 740, 700)}
# The runs of a broker take less than this once the old records are deleted.
MAX_REMAINING_BYTES = 128 * MIB

# Each broker is the preferred leader of one partition.
ASSIGNMENT = [[1, 2, 3], [2, 3, 1], [3, 1, 2]]
# Small runs let a deletion free nearly all of a small partition.
SMALL_RUNS = {"segment.bytes": 8 * MIB}

VALUE_BYTES = 256 << 10
MAX_UNACKNOWLEDGED_RECORDS = 128
OLD_AGE_MS = 2 * 60 * 60 * 1000
# A broker that has just become full frees spare files, and may accept records again. A disk counts
# as full for good after this time.
SETTLE_S = 3
FILL_TIMEOUT_S = 180


class VolumeCluster(Cluster):
    """Three brokers, each on its own `Disk`."""

    def __init__(self, system, directory, sizes_mib, file_system):
        super().__init__(system, directory, nodes=len(sizes_mib), settings=SETTINGS)
        self.disks = {}
        self._sizes_mib, self._file_system = sizes_mib, file_system

    def start(self):
        for node, size_mib in zip(self.nodes.values(), self._sizes_mib):
            self.disks[node.id] = Disk(node.directory / "disk", size_mib * MIB, self._file_system)
            self.disks[node.id].attach(node)
        super().start()

    def close(self):
        super().close()
        for disk in self.disks.values():
            disk.close()

    def smallest(self, count):
        """Returns the nodes with the smallest volumes."""
        return list(self.nodes.values())[-count:]


def is_full(node):
    return not metric(node, "millrace_directory_has_free_space")


def has_been_full(node):
    return "disk is nearly full" in node.log()


class Acknowledged(NamedTuple):
    key: bytes
    is_old: bool


class Writer:
    """Creates a topic, writes to it with acks=all, and remembers the acknowledged records.

    It does not retry, and a failed write is no error. Records are two hours old while `is_old`.
    """

    def __init__(self, cluster, topic, assignment=ASSIGNMENT, value_bytes=VALUE_BYTES, config=None):
        config = SMALL_RUNS | {"min.insync.replicas": len(assignment[0]) // 2 + 1} | (config or {})
        create_topic(cluster, topic, len(assignment), config, replica_assignment=assignment)
        self.topic, self.is_old = topic, True
        self.partitions = [Partition(cluster, topic, number) for number in range(len(assignment))]
        # Maps (partition, offset) to `Acknowledged`.
        self.acknowledged = {}

        config = {"retries": 0, "request.timeout.ms": 5000, "message.timeout.ms": 10_000}
        self._producer = Producer(cluster.client_config() | config)
        self._cluster, self._value_bytes = cluster, value_bytes
        self._sent, self._is_failing, self._acknowledged_at = 0, False, time.monotonic()

    @property
    def acknowledged_bytes(self):
        return len(self.acknowledged) * self._value_bytes

    def is_stalled(self):
        return self._is_failing and time.monotonic() - self._acknowledged_at > SETTLE_S

    def send(self, count):
        for _ in range(count):
            record = Acknowledged(b"%d" % self._sent, self.is_old)
            self._producer.produce(
                self.topic,
                self._value(record.key),
                record.key,
                partition=self._sent % len(self.partitions),
                timestamp=int(time.time() * 1000) - (OLD_AGE_MS if self.is_old else 0),
                on_delivery=lambda error, message, record=record: self._on_delivery(
                    error, message, record
                ),
            )
            self._sent += 1

    def flush(self):
        assert self._producer.flush(TIMEOUT_S) == 0, "writes neither succeeded nor failed"

    def write_until(self, description, condition):
        """Returns with a full queue, so that the load continues during the caller's next step."""

        def write():
            self._producer.poll(0)
            is_done = condition()
            limit = len(self.partitions) if self._is_failing else MAX_UNACKNOWLEDGED_RECORDS
            self.send(limit - len(self._producer))
            return is_done

        self._acknowledged_at = time.monotonic()
        wait_until(description, write, FILL_TIMEOUT_S)

    def write_bytes(self, count):
        target = self.acknowledged_bytes + count
        self.write_until(f"{count} bytes are written", lambda: self.acknowledged_bytes >= target)

    def write_to_each_partition(self):
        """Repeats a round of writes until all of them are acknowledged."""

        def is_round_acknowledged():
            expected = len(self.acknowledged) + len(self.partitions)
            self.send(len(self.partitions))
            self.flush()
            return len(self.acknowledged) == expected

        self.flush()
        wait_until(f"{self.topic} accepts records", is_round_acknowledged, interval_s=0.25)

    def assert_refused(self):
        """Checks that each leader answers a producer with KAFKA_STORAGE_ERROR."""
        errors = []

        def is_refused():
            errors[:] = map(_produce_error, self.partitions)
            return set(errors) == {KAFKA_STORAGE_ERROR}

        description = f"{self.topic} refuses producers with KAFKA_STORAGE_ERROR"
        try:
            # A leadership may still be moving away from a full disk.
            wait_until(description, is_refused, interval_s=0.25)
        except TimeoutError as error:
            raise TimeoutError(f"{error}: the error codes are {errors}") from None

    def assert_group_reads_and_commits(self, group):
        """Reads every acknowledged record in a new consumer group, and commits the positions."""
        with open_consumer(self._cluster, group, {"auto.offset.reset": "earliest"}) as consumer:
            consumer.subscribe([self.topic])
            self._assert_reads(consumer, self.acknowledged)

            positions = consumer.commit(asynchronous=False)
            assert [position.error for position in positions] == [None] * len(self.partitions)
            stored = consumer.committed(positions, TIMEOUT_S)
            assert [each.offset for each in stored] == [each.offset for each in positions]

    def assert_only_old_records_are_deleted(self):
        deleted = self.acknowledged.keys() - self._read_kept_records().keys()
        assert [position for position in deleted if not self.acknowledged[position].is_old] == []

    def assert_newest_records_are_kept(self, size_bytes):
        # The size of a batch includes its headers.
        assert len(self._read_kept_records()) * self._value_bytes >= 0.99 * size_bytes

    def _read_kept_records(self):
        """Checks and returns the acknowledged records from the log start offsets on."""
        starts = [_log_start(partition) for partition in self.partitions]
        kept = {
            (partition, offset): record
            for (partition, offset), record in self.acknowledged.items()
            if offset >= starts[partition]
        }

        with open_consumer(self._cluster, config={"auto.offset.reset": "earliest"}) as consumer:
            consumer.assign([TopicPartition(self.topic, *start) for start in enumerate(starts)])
            self._assert_reads(consumer, kept)
        return kept

    def _assert_reads(self, consumer, records):
        # The log may also have records whose writes failed or timed out.
        unread = dict(records)

        def read():
            for message in consumer.consume(100, timeout=0.2):
                assert message.error() is None
                position = message.partition(), message.offset()
                if record := unread.pop(position, None):
                    is_intact = message.value() == self._value(record.key)
                    assert is_intact, f"{position} has the key {message.key()}, not {record.key}"
            return not unread

        try:
            wait_until(f"{self.topic} is read", read, TIMEOUT_S, interval_s=0)
        except TimeoutError as error:
            raise TimeoutError(f"{error}: {len(unread)} of {len(records)} are missing") from None

    def _value(self, key):
        return key.ljust(self._value_bytes)

    def _on_delivery(self, error, message, record):
        self._is_failing = bool(error)
        if not error:
            position = message.partition(), message.offset()
            assert position not in self.acknowledged, f"{position} was acknowledged twice"
            self.acknowledged[position] = record
            self._acknowledged_at = time.monotonic()


def _log_start(partition):
    def lookup():
        found = partition.lookup(EARLIEST)
        return None if found["ErrorCode"] else found

    return wait_until(f"{partition.topic} has a leader", lookup)["Offset"]


def _produce_error(partition):
    data = {"Index": partition.number, "Records": batch([b"probe"], int(time.time() * 1000))}
    topic = {"Name": partition.topic, "PartitionData": [data]}
    response = partition.send("Produce", 9, {"Acks": -1, "TimeoutMs": 2000, "TopicData": [topic]})
    return response["Responses"][0]["PartitionResponses"][0]["ErrorCode"]


def fill_with_records(writer, nodes):
    """Writes to a topic with three replicas until the disks of the nodes have filled up."""
    writer.write_until("the disks fill up", lambda: all(map(has_been_full, nodes[-2:])))
    if len(nodes) == 1:
        # The two other replicas go on, by more than the full broker can free by itself.
        writer.write_bytes(250 * MIB)
    else:
        writer.write_until("no write succeeds", writer.is_stalled)
    writer.flush()


def keep_filling(cluster, nodes):
    """Takes the space that the nodes free by themselves, until their disks stay full."""
    full_since = time.monotonic()

    def stays_full():
        nonlocal full_since
        for node in nodes:
            # Filling a full disk again would take the reserve as fast as the broker releases it.
            if not is_full(node):
                cluster.disks[node.id].fill()
                full_since = time.monotonic()
        return time.monotonic() - full_since > SETTLE_S

    wait_until("the disks stay full", stays_full, interval_s=0.25)


def wait_until_freed(cluster, topics):
    """Waits until every broker has deleted the old records, and has all its replicas in sync."""
    for node in cluster.nodes.values():
        wait_until(
            f"node {node.id} has deleted the old records and has room",
            lambda node=node: (
                metric(node, "millrace_column_family_size_bytes") < MAX_REMAINING_BYTES
                and not is_full(node)
            ),
            interval_s=0.25,
        )
    WireAdmin(cluster).wait_until_in_sync(topics)
