"""Follows docs/operations/recover.md to save records that only the bucket still has."""

import re

import pytest
from harness import wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.faults import DISK_REPLACED, SOLE_VOTER
from harness.metrics import metric

from .commands import INCOMPLETE_COPY, RESTORE_TOPIC, follow, millrace
from .support import Partition, replace_brokers, topic_keys, wait_for_backup

pytestmark = [
    pytest.mark.millrace_only("Apache Kafka cannot restore from tiered storage"),
    pytest.mark.expect_warnings(*DISK_REPLACED, *SOLE_VOTER, "orders-0: .* before a recovery"),
]
RESTORE_LOST = (
    "millrace restore server.properties --topic orders --as orders-lost --before-recovery=1"
)


@pytest.fixture
def cluster(start_tiered):
    return start_tiered(nodes=3)


def create_orders(cluster):
    return Partition.create(cluster, "orders", replica_assignment=[[1, 2, 3]])


def stop_survivor(cluster):
    """Stops broker 1 once it has all entries of `orders-0` so far."""
    admin = Admin(cluster)

    def is_in_sync():
        return not admin.run("kafka-topics.sh", "--describe", "--under-replicated-partitions")

    wait_until("all replicas are in sync", is_in_sync)
    cluster.nodes[1].stop()


def recover(cluster):
    """Loses brokers 2 and 3, and continues from the stopped broker 1. Returns the tool's output.

    The tool cannot read the bucket, from which it would otherwise continue.
    """
    survivor, *lost = cluster.nodes.values()
    for node in lost:
        node.kill()
    no_bucket = "--override millrace.remote.storage.url=file:///proc/unreadable"
    output = millrace(survivor, f"recover server.properties --lost 2,3 --yes {no_bucket}")
    survivor.start()
    replace_brokers(cluster, lost)
    return output


def wait_for_report(cluster, text, offsets):
    nodes, name = cluster.nodes.values(), "millrace_remote_diverged_offsets"
    wait_until("the leader logs the records", lambda: any(text in node.log() for node in nodes))
    wait_until("they are counted", lambda: sum(metric(node, name) for node in nodes) == offsets)


def restore(cluster, name, number):
    options = f"--topic orders --as {name} --before-recovery={number}"
    return millrace(cluster.nodes[1], f"restore server.properties {options}")


def follow_hint(cluster, report):
    """Runs the only restore that a report suggests, and returns the restored values."""
    (options,) = re.findall(r"use `millrace restore` with (.*)", report)
    millrace(cluster.nodes[1], f"restore server.properties {options} --as hinted")
    return Partition(cluster, "hinted").read_values()


@pytest.mark.expect_warnings(INCOMPLETE_COPY)
def test_records_that_a_stale_survivor_lacks_are_reported_and_restored(cluster, bucket):
    orders, node = create_orders(cluster), cluster.nodes[1]
    shared = orders.write_objects(1)
    shared_objects = topic_keys(bucket)
    stop_survivor(cluster)
    lost = orders.write_objects(2, seed=1)
    recover(cluster)
    later = orders.write_objects(3, seed=2)

    report = follow(node, RESTORE_TOPIC)
    assert "orders-0: offsets 3 to 8" in report and "--before-recovery=1" in report
    assert Partition(cluster, "orders-restored").read_values() == shared + later
    wait_for_report(cluster, "orders-0: offsets 3 to 8", 6)
    assert "no partition has" in restore(cluster, "unmatched", 7)
    assert "no partition has" not in follow(node, RESTORE_LOST)
    assert Partition(cluster, "orders-lost").read_values() == shared + lost
    assert orders.read_values() == shared + later

    # The log start passes the lost offsets, but refers to the records that have reused them.
    orders.delete_records(10)
    wait_until("the shared objects are deleted", lambda: not shared_objects & topic_keys(bucket))
    report = restore(cluster, "trimmed", 1)
    assert "topic trimmed: 6 offsets" in report and "are missing" not in report
    assert Partition(cluster, "trimmed").read() == list(enumerate(lost, 3))


def test_report_of_a_cluster_restore_leads_to_all_lost_records(cluster, bucket, start_tiered):
    orders = create_orders(cluster)
    shared = orders.write_objects(1)
    stop_survivor(cluster)
    lost = orders.write_objects(3, seed=1)
    recover(cluster)
    orders.write_objects(1, seed=2)
    cluster.close()

    setting = "millrace.remote.storage.url"
    url = bucket.broker_settings[setting]
    new = start_tiered({setting: f"{url}/new"})
    report = millrace(
        new.nodes[1],
        f"restore server.properties --url={url} --cluster={cluster.id} --at=newest-records",
    )
    assert follow_hint(new, report) == shared + lost


def test_diverged_objects_are_not_copied_and_hide_no_missing_object(cluster, bucket):
    orders, node = create_orders(cluster), cluster.nodes[1]
    orders.write_objects(1)
    shared = topic_keys(bucket)
    stop_survivor(cluster)
    orders.write_objects(2, seed=1)
    recover(cluster)
    lost = topic_keys(bucket) - shared
    orders.write_objects(2, seed=2)
    later = topic_keys(bucket) - shared - lost

    follow(node, RESTORE_TOPIC)
    (bucket.directory / min(later)).unlink()
    report = millrace(
        node, "restore server.properties --at newest-records --topic orders --as damaged --dry-run"
    )
    assert "1 objects are missing" in report

    # The lost objects are still in the source's directory, and in no other.
    names = tuple(key.rpartition("/")[2] for key in lost)
    assert {key for key in topic_keys(bucket) if key.endswith(names)} == lost


def test_each_of_two_recoveries_can_be_chosen(cluster):
    orders = create_orders(cluster)
    stop_survivor(cluster)
    first = orders.write_objects(2)
    recover(cluster)
    # The survivor has never heard of an upload, and the partition stays idle.
    wait_for_report(cluster, "--before-recovery=1", 6)

    stop_survivor(cluster)
    second = orders.write_objects(1, seed=1)
    recover(cluster)
    wait_for_report(cluster, "--before-recovery=2", 9)

    # The numbers are the same before and after an upload records the recovery in the bucket.
    for stage in ("before", "after"):
        for number, expected in enumerate((first, second), 1):
            restore(cluster, f"{stage}-{number}", number)
            assert Partition(cluster, f"{stage}-{number}").read_values() == expected
        orders.write_objects(1, seed=2)


def test_topic_and_partition_that_the_survivor_never_saw_are_restored(cluster, bucket):
    node = cluster.nodes[1]
    Partition.create(cluster, "orders", replica_assignment=[[1]]).write_objects(1)
    node.stop()
    admin, placement = Admin(cluster), "--replica-assignment"
    admin.run("kafka-topics.sh", "--alter", "--topic=orders", "--partitions=2", placement, "1,2")
    tiered = "--config=remote.storage.enable=true", "--config=local.retention.bytes=0"
    admin.run("kafka-topics.sh", "--create", "--topic=unseen", placement, "2", *tiered)
    added = Partition(cluster, "orders", 1).write_objects(1, seed=1)
    unseen = Partition(cluster, "unseen").write_objects(1, seed=2)
    admin.run("kafka-topics.sh", "--create", "--topic=last-change", placement, "2")
    wait_for_backup(bucket, b"last-change", "/metadata/")
    recover(cluster)

    wait_until(
        "the report has the lost partition",
        lambda: "the bucket has 2 partitions" in follow(node, RESTORE_TOPIC, flag="--dry-run"),
    )
    follow(node, RESTORE_LOST)
    assert Partition(cluster, "orders-lost", 1).read_values() == added
    millrace(node, "restore server.properties --topic unseen --before-recovery=1")
    assert Partition(cluster, "unseen").read_values() == unseen

    # The name now belongs to a new topic, which must not hide the lost one.
    Partition(cluster, "unseen").write_objects(1, seed=3)
    create_topic(cluster, "after-recovery")
    wait_for_backup(bucket, b"after-recovery", "/metadata/")
    report = millrace(
        node, "restore server.properties --at newest-records --topic unseen --as newest --dry-run"
    )
    assert follow_hint(cluster, report) == unseen


@pytest.mark.expect_warnings("its data is not in any directory", "requesting an unclean election")
def test_partition_without_a_replica_continues_from_the_bucket_after_a_recovery(cluster):
    Partition.create(cluster, "orders", partitions=2, replica_assignment=[[2], [1]])
    written = [Partition(cluster, "orders", index).write_objects(1, seed=index) for index in (0, 1)]
    cluster.nodes[1].stop()
    assert "orders-0: no surviving broker has a copy" in recover(cluster)

    report = millrace(cluster.nodes[1], "recover server.properties --yes")
    assert "orders-0: continues from the bucket" in report
    for index, expected in enumerate(written):
        assert Partition(cluster, "orders", index).read_values() == expected
