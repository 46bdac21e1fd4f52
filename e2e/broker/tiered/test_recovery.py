"""Metadata that was restored from a backup knows less than the partitions and the bucket do."""

import shutil
import time

import pytest
from harness import assert_stays, wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.faults import DISK_REPLACED, SOLE_VOTER

from .commands import millrace
from .support import (
    EARLIEST,
    Partition,
    alter_topic,
    end_delete_delay,
    problems,
    replace_brokers,
    topic_keys,
    wait_for_backup,
)

RETENTION = "millrace.deleted.topic.retention.ms"

pytestmark = [
    pytest.mark.millrace_only("the tests restore Millrace's metadata"),
    pytest.mark.expect_warnings(
        *DISK_REPLACED, "remote.storage.enable is false", "keeping replicas that the metadata"
    ),
]
# Many passes of the leader run in this time.
OBSERVATION_S = 2
ADOPTION = "adopting a stray replica", *SOLE_VOTER


@pytest.fixture
def cluster(start_tiered):
    """A broker that keeps its metadata and its replicas in different directories."""
    cluster = start_tiered()
    node = cluster.nodes[1]
    node.stop()
    node.settings |= {"log.dirs": f"{node.directory / 'data'},{node.directory / 'second'}"}
    node.settings |= {"cordoned.log.dirs": node.directory / "data"}
    node.format(cluster.id, "--ignore-formatted")
    node.start()
    return cluster


def back_up(cluster):
    millrace(cluster.nodes[1], "metadata backup server.properties cluster.backup")


def restore(cluster, settings=None):
    node = cluster.nodes[1]
    node.stop()
    shutil.rmtree(node.directory / "data")
    node.settings |= settings or {}
    node.format(cluster.id, "--ignore-formatted")
    millrace(node, "metadata restore server.properties cluster.backup")
    node.start()


def add_partition(cluster, seed):
    """Adds partition 1 to `events`, and returns the values that it writes there."""
    Admin(cluster).run("kafka-topics.sh", "--alter", "--topic", "events", "--partitions", "2")
    return Partition(cluster, "events", 1).write_objects(2, seed=seed)


def adopt(cluster):
    millrace(cluster.nodes[1], "strays adopt server.properties --topic events --as recovered")
    alter_topic(cluster, "recovered", "remote.storage.enable=true,local.retention.bytes=0")


def test_no_object_is_deleted_that_the_metadata_does_not_know(cluster, bucket):
    disabled = {"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}
    enabled_later = Partition.create(cluster, "enabled-later", disabled)
    back_up(cluster)
    alter_topic(cluster, "enabled-later", "remote.storage.enable=true")
    written = enabled_later.write_objects(2)
    Partition.create(cluster, "created-later").write_objects(2)
    objects = topic_keys(bucket)

    restore(cluster)
    wait_until("the problem is reported", lambda: "enabled-later-0" in problems(cluster.nodes[1]))
    assert_stays("all objects stay", lambda: objects <= topic_keys(bucket), OBSERVATION_S)
    assert enabled_later.read_values() == written


def test_compaction_waits_while_an_untiered_topic_has_objects(cluster):
    config = {"max.compaction.lag.ms": 100, "delete.retention.ms": 0, "segment.ms": 100}
    config |= {"cleanup.policy": "compact", "remote.storage.enable": "false"}
    partition = Partition.create(cluster, config=config)
    back_up(cluster)
    alter_topic(cluster, "events", "cleanup.policy=delete,remote.storage.enable=true")
    partition.write([{"key": "key", "value": b"old"}])
    partition.wait_until_remote()

    restore(cluster, {"log.cleaner.backoff.ms": 100})
    partition.write([{"key": "key", "value": None}])
    for _ in range(5):
        partition.write([{"key": "other", "value": b"later"}])
        assert_stays("the tombstone stays", lambda: None in partition.read_values(), 0.5)


@pytest.mark.expect_warnings("this broker has no bucket")
def test_broker_without_a_bucket_reports_the_records_that_it_cannot_read(cluster, bucket):
    partition = Partition.create(cluster, config={"remote.storage.enable": "false"})
    wait_for_backup(bucket, b"events", "/metadata/")
    back_up(cluster)
    alter_topic(cluster, "events", "remote.storage.enable=true")
    written = partition.write_objects(1)

    restore(cluster, dict.fromkeys(bucket.broker_settings))
    wait_until("the problem is reported", lambda: "cannot be read" in problems(cluster.nodes[1]))
    alter_topic(cluster, "events", "remote.log.delete.on.disable=true")
    partition.wait_for(EARLIEST, len(written))


def test_deleting_a_topic_deletes_the_objects_from_after_the_backup(cluster, bucket):
    partition = Partition.create(cluster)
    back_up(cluster)
    written = partition.write_objects(2)
    restore(cluster)
    assert partition.read_values() == written
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "events")
    wait_until("the objects are deleted", lambda: not topic_keys(bucket))


def test_outdated_retention_waits_for_the_initial_delay(cluster):
    partition = Partition.create(cluster, config={"retention.ms": 3_600_000})
    back_up(cluster)
    alter_topic(cluster, "events", "retention.ms=-1")
    partition.write([{"value": b"old", "timestamp": int(time.time() - 9000) * 1000}])
    partition.wait_until_remote()
    restore(cluster, {"log.initial.task.delay.ms": 3_600_000})
    assert partition.read_values() == [b"old"]
    assert_stays("the record stays", lambda: partition.offset(EARLIEST) == 0, OBSERVATION_S)


@pytest.mark.expect_warnings(*ADOPTION, "events-1: offsets 0 to 5 from before a recovery")
def test_stray_that_becomes_a_separate_topic_gets_its_own_objects(cluster, bucket):
    Partition.create(cluster).write_objects(1)
    back_up(cluster)
    lost = add_partition(cluster, seed=1)
    restore(cluster)
    current = add_partition(cluster, seed=2)
    objects = topic_keys(bucket)

    adopt(cluster)
    recovered = Partition(cluster, "recovered")
    lost += recovered.write_objects(1, seed=3)
    assert_stays("all objects stay", lambda: objects <= topic_keys(bucket), OBSERVATION_S)
    assert Partition(cluster, "events", 1).read_values() == current

    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "events")
    wait_until("its objects are deleted", lambda: not objects & topic_keys(bucket))
    assert recovered.read_values() == lost


@pytest.mark.expect_warnings(*ADOPTION, "its data is not in any directory")
def test_stray_of_a_kept_topic_is_not_adopted(cluster):
    Partition.create(cluster).write_objects(1)
    back_up(cluster)
    add_partition(cluster, seed=1)
    restore(cluster, {RETENTION: 3_600_000})
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "events")

    command = "strays adopt server.properties --topic events --as recovered"
    assert "topic undelete" in millrace(cluster.nodes[1], command, succeeds=False)


@pytest.mark.expect_warnings(*ADOPTION, "its data is not in any directory")
def test_adopting_the_stray_of_a_deleted_topic_saves_its_objects(cluster, bucket):
    Partition.create(cluster).write_objects(1)
    back_up(cluster)
    written = add_partition(cluster, seed=1)
    restore(cluster, {RETENTION: 0, "millrace.remote.storage.delete.delay.ms": 3_600_000})
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "events")
    adopt(cluster)
    recovered = Partition(cluster, "recovered", 1)
    written += recovered.write_objects(1, seed=2)
    objects = topic_keys(bucket)
    end_delete_delay(cluster)
    assert_stays("all objects stay", lambda: objects <= topic_keys(bucket), OBSERVATION_S)
    assert recovered.read_values() == written


@pytest.mark.expect_warnings(*SOLE_VOTER)
def test_backups_from_before_a_recovery_are_kept(start_tiered, bucket):
    def register(schema):
        Partition(cluster, "_schemas").write([{"key": schema, "value": schema}])
        wait_for_backup(bucket, schema, "/topics/")

    cluster = start_tiered(nodes=3)
    config = {"cleanup.policy": "compact", "min.insync.replicas": 1}
    create_topic(cluster, "_schemas", config=config, replica_assignment=[[1, 2, 3]])
    register(b"first-schema")
    *lost, survivor = cluster.nodes.values()
    survivor.stop()
    register(b"lost-schema")
    for node in lost:
        node.kill()
    millrace(survivor, "recover server.properties --lost 1,2 --yes")
    survivor.start()
    # A partition keeps two backups.
    for number in range(4):
        register(f"later-schema-{number}".encode())
    wait_for_backup(bucket, b"lost-schema", "/topics/")

    replace_brokers(cluster, lost)
    millrace(survivor, "restore server.properties --topic _schemas --as lost --before-recovery=1")
    assert Partition(cluster, "lost").read_values() == [b"first-schema", b"lost-schema"]
