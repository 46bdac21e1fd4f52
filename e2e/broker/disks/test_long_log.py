"""A shared log with the default budget may take half of its volume. See indexed-runs.md."""

import os
from contextlib import closing

import pytest
from broker.tiered.support import DirectoryBucket, alter_topic
from confluent_kafka.admin import AdminClient
from harness import Cluster, wait_until
from harness.clients import TIMEOUT_S
from harness.disk import Disk
from harness.metrics import metric
from harness.tools import run

from .volumes import MIB, WARNINGS, Writer, is_full, keep_filling

pytestmark = pytest.mark.millrace_only("Apache Kafka has no shared log")

VOLUME_BYTES = 4400 * MIB
# This is more than a quarter of the volume.
KEPT_BYTES = 1200 * MIB
ONE_PARTITION = [[1]]
SETTINGS = {
    "log.initial.task.delay.ms": 0,
    "millrace.log.replay.bytes": 128 * MIB,
    "millrace.min.free.bytes": 160 * MIB,
}


@pytest.fixture
def disk(tmp_path):
    with closing(Disk(tmp_path / "disk", VOLUME_BYTES)) as disk:
        yield disk


@pytest.fixture
def start_broker(disk, start_cluster):
    """Returns a function that starts one broker on `disk`, which is closed after it has stopped."""

    class OnVolume(Cluster):
        def start(self):
            self.disks = {1: disk}
            disk.attach(self.nodes[1])
            super().start()

    return lambda settings: start_cluster(OnVolume, nodes=1, settings=SETTINGS | settings)


def new_writer(cluster, topic, config):
    writer = Writer(cluster, topic, ONE_PARTITION, config=config)
    writer.is_old = False
    return writer


def open_segments(node):
    descriptors = f"/proc/{node.process.pid}/fd"
    paths = (os.path.realpath(f"{descriptors}/{name}") for name in os.listdir(descriptors))
    return sum("/log/0" in path for path in paths)


def test_records_that_fill_over_a_quarter_of_the_volume_are_written_once(start_broker):
    cluster = start_broker({})
    node = cluster.nodes[1]
    writer = new_writer(cluster, "events", {"retention.bytes": KEPT_BYTES})
    writer.write_bytes(2 * KEPT_BYTES)
    writer.flush()

    assert metric(node, "millrace_sealed_bytes_total") < writer.acknowledged_bytes / 10
    assert metric(node, "millrace_written_twice_ratio") < 0.1
    assert KEPT_BYTES < metric(node, "millrace_log_size_bytes") < VOLUME_BYTES / 2
    assert open_segments(node) < 8

    node.stop()
    node.start()
    assert open_segments(node) < 8
    writer.assert_newest_records_are_kept(KEPT_BYTES)


def test_records_are_written_once_again_after_all_have_been_copied(start_broker):
    cluster = start_broker({})
    node = cluster.nodes[1]
    writer = new_writer(cluster, "events", {})
    writer.write_bytes(KEPT_BYTES + 200 * MIB)

    alter_topic(cluster, "events", f"retention.bytes={KEPT_BYTES}")
    writer.write_bytes(600 * MIB)
    writer.flush()
    assert metric(node, "millrace_indexed_bytes_total") > 300 * MIB


def test_backfill_of_another_topic_does_not_copy_records_that_will_expire(start_broker):
    cluster = start_broker({})
    node = cluster.nodes[1]
    # The broker predicts a lifetime from its recent rate, so the size limit applies first.
    short_lived = {"retention.ms": 3_600_000, "retention.bytes": 600 * MIB}
    events = new_writer(cluster, "events", short_lived)
    events.write_bytes(500 * MIB)
    events.flush()

    backfill = new_writer(cluster, "backfill", {})
    backfill.write_bytes(950 * MIB)
    backfill.flush()
    assert metric(node, "millrace_indexed_bytes_total") > 300 * MIB
    assert metric(node, "millrace_copied_out_bytes_total") == 0


@pytest.mark.expect_warnings(*WARNINGS, "tiered storage")
def test_deleting_the_newest_topic_frees_a_full_disk_while_the_bucket_is_down(
    start_broker, tmp_path
):
    bucket = DirectoryBucket(tmp_path / "bucket")
    bucket.directory.mkdir()
    cluster = start_broker(bucket.broker_settings)
    node = cluster.nodes[1]
    tiered = {"remote.storage.enable": "true", "local.retention.bytes": 600 * MIB}
    older, newest = (new_writer(cluster, topic, tiered) for topic in ("older", "newest"))

    bucket.directory.rename(tmp_path / "away")
    bucket.directory.touch()
    older.write_bytes(400 * MIB)
    for _ in range(800):
        newest.send(3)
        older.send(1)
        newest.flush()
    older.flush()
    assert metric(node, "millrace_indexed_bytes_total") > 900 * MIB
    keep_filling(cluster, [node])

    admin = AdminClient(cluster.client_config())
    admin.delete_topics(["newest"])["newest"].result(TIMEOUT_S)
    wait_until("the disk has room", lambda: not is_full(node), 120)
    older.write_to_each_partition()
    older.assert_only_old_records_are_deleted()


@pytest.mark.expect_warnings(*WARNINGS)
def test_deleting_a_topic_in_the_replayed_log_frees_a_full_disk_without_a_copy(start_broker):
    cluster = start_broker({"millrace.log.replay.bytes": 768 * MIB})
    node = cluster.nodes[1]
    older = new_writer(cluster, "older", {"retention.bytes": KEPT_BYTES})
    older.write_until("a round", lambda: metric(node, "millrace_indexed_bytes_total") > 0)
    older.flush()

    newest = new_writer(cluster, "newest", {})
    while newest.acknowledged_bytes < 300 * MIB:
        newest.send(30)
        older.send(1)
        newest.flush()
    older.flush()
    with node.hanging():
        cluster.disks[1].fill()
    wait_until("the disk is full", lambda: is_full(node))

    admin = AdminClient(cluster.client_config())
    admin.delete_topics(["newest"])["newest"].result(TIMEOUT_S)
    wait_until("the disk has room", lambda: not is_full(node), 120)
    assert metric(node, "millrace_copied_out_bytes_total") < 200 * MIB
    older.assert_only_old_records_are_deleted()

    node.stop()
    directory = node.settings["log.dirs"]
    run([node.system.broker, "dump-log", "--verify-index-only", "--files", directory])
