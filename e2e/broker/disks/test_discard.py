"""A block without a good copy fails only its own reads, until an administrator discards it."""

import itertools
import re

import pytest
from broker.data_safety.test_recovery_guide import new_producer, start
from broker.recovery.disasters import read_committed
from broker.tiered.support import KAFKA_STORAGE_ERROR, LATEST, Partition
from confluent_kafka import TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S, consume, create_topic
from harness.topic_data import open_consumer, write

from .damage import (
    IN_SECOND_RUN,
    MARKS,
    MAX_RECORDS_PER_BLOCK,
    RECORDS,
    SMALL_BATCHES,
    assert_serves_all,
    damage_record,
    label,
    restart,
    seal_partitions,
    start_brokers,
    stop,
    value,
    write_partition,
)
from .health import millracectl, wait_for_finding, wait_until_healthy

pytestmark = MARKS

TOPIC = "orders"
DISCARDED = "discarded damaged records"
LOST = rf"No replica can read offsets (\d+)-(\d+) of {TOPIC}-0\b"


def discard_command(first, last):
    return f"topic discard-damaged {TOPIC} --partition 0 --offsets {first}-{last}"


def damage_everywhere(nodes, number):
    stop(*nodes)
    for node in nodes:
        damage_record(node, TOPIC, number)
    start(*nodes)


def wait_for_storage_error(partition, offset):
    wait_until(
        f"a fetch at offset {offset} fails with KAFKA_STORAGE_ERROR",
        lambda: partition.fetch(offset)["ErrorCode"] == KAFKA_STORAGE_ERROR,
        interval_s=0.25,
    )


def lost_offsets(ctl):
    """Returns the offsets that `cluster health` reports, and checks its next step."""
    finding = wait_for_finding(ctl, LOST)
    first, last = map(int, re.search(LOST, finding["problem"]).groups())
    assert re.search(rf"millracectl {discard_command(first, last)}\b", finding["action"])
    return range(first, last + 1)


def assert_serves(records, numbers):
    found = [(offset, found.rstrip()) for offset, found in records]
    assert found == [(number, label(TOPIC, number)) for number in numbers]


def assert_only_the_block_fails(partition, ctl, end_offset):
    """Appends a record, reads around the damaged block, and returns the block's offsets."""
    wait_for_storage_error(partition, IN_SECOND_RUN)
    partition.write([value(TOPIC, end_offset)])

    lost = lost_offsets(ctl)
    assert IN_SECOND_RUN in lost
    assert len(lost) <= MAX_RECORDS_PER_BLOCK
    for offset in (lost[0], lost[-1]):
        wait_for_storage_error(partition, offset)

    with open_consumer(partition.cluster) as consumer:
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        before = [found for _, found in consume(consumer, lost.start)]
    assert_serves(enumerate(before), range(lost.start))
    assert_serves(partition.read(lost.stop), range(lost.stop, end_offset + 1))
    return lost


@pytest.mark.parametrize("replicas", [1, pytest.param(3, marks=pytest.mark.long)])
@pytest.mark.expect_warnings(DISCARDED)
def test_block_without_a_good_copy_costs_only_its_records(start_cluster, replicas):
    cluster = start_brokers(start_cluster, nodes=replicas)
    nodes, ctl = list(cluster.nodes.values()), millracectl(cluster)
    partition = write_partition(cluster, TOPIC)
    seal_partitions(cluster, [TOPIC])
    damage_everywhere(nodes, IN_SECOND_RUN)

    lost = assert_only_the_block_fails(partition, ctl, RECORDS)
    restart(nodes, {})
    assert assert_only_the_block_fails(partition, ctl, RECORDS + 1) == lost

    # The offsets must cover the whole block, and intact records among them are kept.
    ctl.error_of(f"{discard_command(0, 3)} --yes")
    ctl.error_of(f"{discard_command(lost[0], lost[-1] - 1)} --yes")
    assert lost_offsets(ctl) == lost

    ctl.confirm(discard_command(0, RECORDS))
    kept = [number for number in range(RECORDS + 2) if number not in lost]
    assert_serves(partition.read(), kept)
    wait_until_healthy(ctl)

    restart(nodes, {})
    assert_serves(partition.read(), kept)
    wait_until_healthy(ctl)


def test_discard_is_refused_while_the_only_good_copy_is_down(start_cluster):
    cluster = start_brokers(start_cluster)
    *damaged, intact = cluster.nodes.values()
    ctl = millracectl(cluster)
    partition = write_partition(cluster, TOPIC)
    seal_partitions(cluster, [TOPIC])

    stop(intact)
    damage_everywhere(damaged, IN_SECOND_RUN)
    wait_for_storage_error(partition, IN_SECOND_RUN)
    wait_for_finding(ctl, "broker 3 may have a copy")
    assert "--force" in ctl.error_of(f"{discard_command(0, RECORDS)} --yes")

    start(intact)
    assert_serves_all(partition)


class Transactions:
    """Writes numbered records, and remembers those that a `read_committed` consumer must see."""

    def __init__(self, partition):
        self._partition, self._numbers = partition, itertools.count()
        self._producers, self._open = {}, {}
        self.committed = []

    def write_plain(self, count):
        """Writes records outside of any transaction, and returns the number of the last one."""
        numbers = list(itertools.islice(self._numbers, count))
        records = [value(TOPIC, number) for number in numbers]
        write(self._partition.cluster, TOPIC, records, SMALL_BATCHES)
        self.committed += numbers
        return numbers[-1]

    def write(self, name):
        """Writes a record in a producer's transaction, which begins if none is open."""
        if name not in self._producers:
            self._producers[name] = new_producer(
                self._partition.cluster, {"transactional.id": name}
            )
            self._producers[name].init_transactions(TIMEOUT_S)
        producer = self._producers[name]
        if name not in self._open:
            producer.begin_transaction()

        number = next(self._numbers)
        producer.produce(TOPIC, label(TOPIC, number), partition=0)
        assert producer.flush(TIMEOUT_S) == 0
        self._open.setdefault(name, []).append(number)
        return number

    def end(self, name, commits):
        """Ends a producer's transaction, and returns the offset of its marker."""
        marker_offset = self._partition.offset(LATEST)
        producer, numbers = self._producers[name], self._open.pop(name)
        if commits:
            producer.commit_transaction(TIMEOUT_S)
            self.committed += numbers
        else:
            producer.abort_transaction(TIMEOUT_S)
        self._partition.wait_for(LATEST, marker_offset + 1)
        return marker_offset


@pytest.mark.expect_warnings(DISCARDED)
def test_transactions_keep_their_outcomes_when_their_markers_are_discarded(start_cluster):
    cluster = start_brokers(start_cluster, nodes=1)
    ctl = millracectl(cluster)
    create_topic(cluster, TOPIC)
    partition = Partition(cluster, TOPIC)
    transactions = Transactions(partition)

    transactions.write("aborts-in-block")
    transactions.write("commits-in-block")
    transactions.write_plain(40)

    # These records and markers are small, so they share a block.
    damaged_number = transactions.write("aborts-after-block")
    transactions.write("commits-after-block")
    markers = [
        transactions.end("aborts-in-block", commits=False),
        transactions.end("commits-in-block", commits=True),
    ]
    transactions.write_plain(40)

    # A consumer that misses an abort marker would also drop that producer's next transaction.
    for name, commits in [
        ("aborts-in-block", True),
        ("commits-in-block", False),
        ("aborts-after-block", False),
        ("commits-after-block", True),
    ]:
        transactions.write(name)
        transactions.end(name, commits)
    last_number = transactions.write_plain(1)

    def read():
        return [(offset, found.rstrip()) for offset, found in read_committed(partition)]

    committed = read()
    expected_labels = [label(TOPIC, number) for number in sorted(transactions.committed)]
    assert [found for _, found in committed] == expected_labels

    seal_partitions(cluster, [TOPIC], last_number)
    damage_everywhere([cluster.nodes[1]], damaged_number)
    wait_for_storage_error(partition, markers[0])
    lost = lost_offsets(ctl)
    assert all(marker in lost for marker in markers)
    ctl.confirm(discard_command(lost[0], lost[-1]))

    kept = [(offset, found) for offset, found in committed if offset not in lost]
    assert read() == kept
    restart([cluster.nodes[1]], {})
    assert read() == kept
