"""Disks of different sizes fill up at different times. No remedy restarts a broker."""

import time

import pytest
from broker.tiered.support import alter_topic
from harness import wait_until
from harness.metrics import metric
from harness.wire_admin import WireAdmin

from .volumes import (
    MIB,
    SIZES_MIB,
    WARNINGS,
    VolumeCluster,
    Writer,
    fill_with_records,
    has_been_full,
    wait_until_freed,
)

pytestmark = [
    pytest.mark.millrace_only("Apache Kafka takes a full log directory offline"),
    pytest.mark.expect_warnings(*WARNINGS),
]


@pytest.mark.parametrize("file_system", ["ext4", pytest.param("xfs", marks=pytest.mark.long)])
def test_two_full_disks_serve_a_new_group_and_refuse_producers(start_cluster, file_system):
    cluster = start_cluster(VolumeCluster, sizes_mib=SIZES_MIB[2], file_system=file_system)
    clicks = Writer(cluster, "clicks")
    fill_with_records(clicks, cluster.smallest(2))

    # This is the cluster's first group, so the brokers must also create __consumer_offsets.
    clicks.assert_group_reads_and_commits("readers")
    clicks.assert_refused()


@pytest.mark.parametrize("file_system", [pytest.param("ext4", marks=pytest.mark.long), "xfs"])
def test_retention_reaches_a_full_follower(start_cluster, file_system):
    cluster = start_cluster(VolumeCluster, sizes_mib=SIZES_MIB[1], file_system=file_system)
    clicks, views = (Writer(cluster, topic, [[1, 2, 3]]) for topic in ("clicks", "views"))
    orders = Writer(cluster, "orders", value_bytes=100)
    (follower,) = cluster.smallest(1)
    admin = WireAdmin(cluster)

    fill_with_records(clicks, [follower])

    # The follower also misses records that do not expire. Another topic pushes them out of the
    # leader's shared log, so that the follower needs a snapshot transfer that is not empty.
    clicks.is_old = orders.is_old = False
    clicks.send(32)
    clicks.flush()
    views.write_bytes(250 * MIB)
    views.flush()
    orders.write_to_each_partition()
    wait_until(
        "the full follower is out of sync",
        lambda: follower.id not in admin.partitions(["clicks"])["clicks", 0].in_sync,
    )

    for topic in ("clicks", "views"):
        alter_topic(cluster, topic, "retention.ms=3600000")
    wait_until_freed(cluster, ["clicks", "orders", "views"])

    # Without broker 2, every write needs the follower.
    cluster.nodes[2].kill()
    for writer in (clicks, orders):
        writer.write_to_each_partition()
        writer.assert_only_old_records_are_deleted()


def test_process_that_keeps_writing_leaves_the_space_for_deletions(start_cluster):
    cluster = start_cluster(VolumeCluster, sizes_mib=(1300, 1300, 1300), file_system="ext4")
    clicks = Writer(cluster, "clicks")
    clicks.write_bytes(450 * MIB)
    clicks.flush()

    # Each round takes whatever the brokers have freed or released since the previous one.
    for _ in range(20):
        for node in cluster.smallest(2):
            cluster.disks[node.id].fill()
        time.sleep(1)

    alter_topic(cluster, "clicks", "retention.ms=3600000")
    wait_until_freed(cluster, ["clicks"])


def test_backlog_that_does_not_fit_is_paused_before_it_fills_the_disk(start_cluster):
    cluster = start_cluster(VolumeCluster, sizes_mib=(1500, 1400, 700), file_system="ext4")
    clicks, orders = Writer(cluster, "clicks"), Writer(cluster, "orders", value_bytes=100)
    (follower,) = cluster.smallest(1)
    orders.write_to_each_partition()

    assert follower.stop() == 0
    clicks.write_bytes(600 * MIB)
    clicks.flush()
    follower.start()

    wait_until(
        "a replica is paused", lambda: metric(follower, "millrace_directory_paused_replicas")
    )
    orders.write_to_each_partition()
    WireAdmin(cluster).wait_until_in_sync(["orders"])
    assert not has_been_full(follower)

    alter_topic(cluster, "clicks", "retention.ms=3600000")
    wait_until_freed(cluster, ["clicks", "orders"])
