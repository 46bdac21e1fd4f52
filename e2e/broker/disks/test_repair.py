"""A damaged run is repaired from the other replicas, without an administrator."""

import os

import pytest
from broker.data_safety.test_recovery_guide import lose_directory, start
from broker.tiered.support import LATEST
from harness import wait_until
from harness.faults import DISK_REPLACED, MOVE_INTERRUPTED
from harness.metrics import metric
from harness.wire_admin import WireAdmin

from .damage import (
    FOOTER_MAGIC,
    IN_FIRST_RUN,
    IN_OPEN_RUN,
    IN_SECOND_RUN,
    MARKS,
    RECORDS,
    SCRUB_AT_START,
    VALUE_BYTES,
    assert_has_all_on_disk,
    assert_no_rebuild,
    assert_serves_all,
    damage_record,
    flip_bit,
    is_closed,
    label,
    lead_from,
    restart,
    run_names,
    seal_partitions,
    start_brokers,
    stop,
    wait_until_repaired,
    wait_until_replaced,
    write_partition,
)
from .health import millracectl, wait_until_healthy

pytestmark = MARKS

# The damaged records of brokers 1 and 2, which are in different blocks.
DAMAGED_RECORDS = {
    "same-run": (IN_FIRST_RUN, IN_FIRST_RUN + 50),
    "other-run": (IN_SECOND_RUN, IN_FIRST_RUN),
    "open-run": (IN_OPEN_RUN + 30, IN_OPEN_RUN - 30),
}


@pytest.mark.parametrize(
    "third_disk",
    [
        "intact",
        pytest.param(
            "replaced", marks=pytest.mark.expect_warnings(*DISK_REPLACED, *MOVE_INTERRUPTED)
        ),
    ],
)
def test_two_damaged_replicas_repair_each_other(start_cluster, third_disk):
    cluster = start_brokers(start_cluster)
    *damaged, third = nodes = list(cluster.nodes.values())
    topics = list(DAMAGED_RECORDS)
    partitions = [write_partition(cluster, topic) for topic in topics]
    seal_partitions(cluster, topics)

    stop(*nodes)
    for topic, numbers in DAMAGED_RECORDS.items():
        for node, number in zip(damaged, numbers):
            damage_record(node, topic, number)
    if third_disk == "replaced":
        lose_directory(cluster, third, name="second")

    # The third broker starts last, so that a damaged replica leads. No scrub runs yet.
    start(*damaged)
    for partition in partitions:
        wait_until(f"{partition.topic} has a leader", lambda each=partition: each.offset(LATEST))
    start(third)
    for partition in partitions:
        assert_serves_all(partition)
    WireAdmin(cluster).wait_until_in_sync(topics)
    assert_no_rebuild(cluster)

    # Only a scrub finds the damage on a replica that has not led.
    restart(damaged, SCRUB_AT_START)
    for topic, numbers in DAMAGED_RECORDS.items():
        for node, number in zip(damaged, numbers):
            wait_until_replaced(node, topic, number)
    wait_until_healthy(millracectl(cluster))
    assert_no_rebuild(cluster)
    for node in nodes:
        assert_has_all_on_disk(node, topics)


def test_scrub_repairs_a_follower_that_no_client_reads(start_cluster):
    cluster = start_brokers(start_cluster)
    follower = cluster.nodes[3]
    write_partition(cluster, "orders")
    seal_partitions(cluster, ["orders"])
    lead_from(cluster, "orders", cluster.nodes[1])

    stop(follower)
    for number in (IN_FIRST_RUN, IN_OPEN_RUN):
        damage_record(follower, "orders", number)
    restart([follower], SCRUB_AT_START)

    for number in (IN_FIRST_RUN, IN_OPEN_RUN):
        wait_until_replaced(follower, "orders", number)
    wait_until_repaired(follower, runs=2)
    assert metric(follower, "millrace_damaged_runs_found_total") == 2
    # A pass may skip the rest of a damaged run, but it reads the intact one.
    assert metric(follower, "millrace_scrub_bytes_total") > RECORDS * VALUE_BYTES / 3
    for name in ("millrace_scrub_progress_ratio", "millrace_scrub_age_seconds"):
        assert metric(follower, name) >= 0

    wait_until_healthy(millracectl(cluster))
    assert_no_rebuild(cluster)
    assert_has_all_on_disk(follower, ["orders"])


def remove(paths, _text):
    for path in paths:
        path.unlink()


def truncate(paths, text):
    os.truncate(paths[0], paths[0].read_bytes().index(text))


def damage_footer(paths, _text):
    flip_bit(paths[0], FOOTER_MAGIC)


# Each fault hits the run with this record, in a topic of the fault's name.
FILE_FAULTS = {
    "closed-missing": (IN_SECOND_RUN, remove),
    "closed-short": (IN_SECOND_RUN, truncate),
    "closed-footer": (IN_SECOND_RUN, damage_footer),
    "open-missing": (IN_OPEN_RUN, remove),
    "open-short": (IN_OPEN_RUN, truncate),
}


@pytest.mark.parametrize(
    "topics",
    [
        pytest.param(list(FILE_FAULTS), id="all"),
        *(pytest.param([topic], id=topic, marks=pytest.mark.long) for topic in FILE_FAULTS),
    ],
)
@pytest.mark.expect_warnings("taking a damaged file out of RocksDB")
def test_broker_starts_with_a_bad_run_file_and_repairs_it(start_cluster, topics):
    cluster = start_brokers(start_cluster)
    node = cluster.nodes[1]
    partitions = [write_partition(cluster, topic) for topic in topics]
    seal_partitions(cluster, topics)

    stop(node)
    for topic in topics:
        number, fault = FILE_FAULTS[topic]
        paths = run_names(node, topic, number)
        assert is_closed(paths[0]) == topic.startswith("closed")
        fault(paths, label(topic, number))
    restart([node], SCRUB_AT_START)

    wait_until_repaired(node, runs=len(topics))
    WireAdmin(cluster).wait_until_in_sync(topics)
    assert_no_rebuild(cluster)
    assert_has_all_on_disk(node, topics)

    # The repaired directory opens again, and its replicas can lead.
    start(node)
    for partition in partitions:
        lead_from(cluster, partition.topic, node)
        assert_serves_all(partition)
    assert metric(node, "millrace_damaged_runs_found_total") == 0
