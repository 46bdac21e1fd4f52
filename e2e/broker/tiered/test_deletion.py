"""Objects leave the bucket when someone has asked for that, and only then."""

import time

import pytest
from harness import assert_stays, wait_until
from harness.admin import Admin
from harness.faults import BROKER_DOWN
from harness.metrics import metric

from .commands import RESTORE_TOPIC, follow
from .support import (
    EARLIEST,
    LATEST_TIERED,
    PENDING_UPLOAD,
    RARE_POINTS,
    Partition,
    alter_topic,
    values,
    wait_for_backup,
)

pytestmark = pytest.mark.millrace_only("the tests look into Millrace's bucket")
# Many passes of the leader run in this time.
OBSERVATION_S = 2
HOUR_MS = 3_600_000


def sequences(bucket, directory):
    return [int(key.removeprefix(directory).split("-")[0]) for key in bucket.keys(directory)]


def test_delete_records_deletes_the_objects_below_the_log_start(start_tiered, bucket):
    partition = Partition.create(start_tiered())
    written = partition.write_objects(5)
    directory = partition.directory(bucket)
    partition.delete_records(7)
    # The newest object has no records. It tells a restore where the log starts.
    wait_until("two objects are deleted", lambda: sequences(bucket, directory) == [2, 3, 4, 5])
    assert partition.read_values() == written[7:]
    assert partition.fetch(6)["ErrorCode"] == 1


def test_retention_by_size_counts_local_and_remote_records_once(start_tiered, bucket):
    config = {"retention.bytes": 5 << 20, "local.retention.bytes": 2 << 20, "segment.ms": 2000}
    partition = Partition.create(start_tiered(), config=config)
    written = values(12_000)
    partition.write(written[:3000])
    wait_until("an object exists", lambda: partition.offset(LATEST_TIERED) >= 0)
    partition.write(written[3000:])
    wait_until("the old records expire", lambda: partition.offset(EARLIEST) > 4500)
    directory = partition.directory(bucket)
    wait_until("the oldest object is deleted", lambda: sequences(bucket, directory)[0] >= 1)
    assert_stays("5 MiB remain", lambda: partition.offset(EARLIEST) < 6900, OBSERVATION_S)
    assert partition.read_values() == written[partition.offset(EARLIEST) :]


def test_retention_by_time_expires_whole_objects(start_tiered, bucket):
    partition = Partition.create(start_tiered())
    now_ms = int(time.time() * 1000)
    for end, age_ms in enumerate([9_000_000, 8_000_000, 1000], start=1):
        partition.write([{"value": b"x", "timestamp": now_ms - age_ms}])
        partition.wait_for(PENDING_UPLOAD, end)
    partition.wait_until_remote()
    directory = partition.directory(bucket)
    alter_topic(partition.cluster, "events", "retention.ms=3600000,segment.ms=2000")
    partition.wait_for(EARLIEST, 2)
    wait_until("the objects are deleted", lambda: sequences(bucket, directory)[0] == 2)


def test_expiry_waits_for_the_next_upload_and_delete_records_does_not(start_tiered, bucket):
    partition = Partition.create(start_tiered())
    now_ms = int(time.time() * 1000)
    for end, age_hours in enumerate([9, 7, 5, 3], start=1):
        partition.write([{"value": b"x", "timestamp": now_ms - age_hours * HOUR_MS}])
        partition.wait_for(PENDING_UPLOAD, end)
    partition.wait_until_remote()
    directory = partition.directory(bucket)

    def expire(retention_hours, log_start):
        before = bucket.keys(directory)
        alter_topic(partition.cluster, "events", f"retention.ms={retention_hours * HOUR_MS}")
        partition.wait_for(EARLIEST, log_start)
        assert_stays("nothing is uploaded", lambda: bucket.keys(directory) == before, 1)

    expire(retention_hours=8, log_start=1)
    partition.write([b"new"])
    wait_until("the upload deletes it", lambda: sequences(bucket, directory) == [1, 2, 3, 4])

    partition.delete_records(2)
    wait_until("the object is deleted", lambda: sequences(bucket, directory) == [2, 3, 4, 5])

    # An idle partition waits for an hour, or for segment.ms.
    expire(retention_hours=4, log_start=3)
    alter_topic(partition.cluster, "events", "segment.ms=3000")
    wait_until("the wait ends", lambda: sequences(bucket, directory) == [3, 4, 5, 6])


def test_purged_records_are_not_restored_after_the_retention_is_raised(start_tiered, bucket):
    cluster = start_tiered()
    partition = Partition.create(cluster, "orders")
    purged = partition.write_objects(2)
    directory = partition.directory(bucket)
    objects = set(bucket.keys(directory))
    alter_topic(cluster, "orders", "retention.bytes=0")
    partition.wait_for(EARLIEST, len(purged))

    alter_topic(cluster, "orders", "retention.bytes=987654321")
    wait_until("the objects are deleted", lambda: objects.isdisjoint(bucket.keys(directory)))
    wait_for_backup(bucket, b"987654321", "/metadata/")
    follow(cluster.nodes[1], RESTORE_TOPIC)
    assert Partition(cluster, "orders-restored").offset(EARLIEST) == len(purged)


def test_slow_partition_uploads_once_in_segment_ms_while_its_records_expire(start_tiered):
    cluster = start_tiered(RARE_POINTS)
    config = {"retention.ms": 3000, "segment.ms": 2000, "local.retention.bytes": -2}
    partition = Partition.create(cluster, config=config)
    started = time.monotonic()
    while time.monotonic() < started + 10:
        partition.write([b"x"])
        time.sleep(0.1)

    uploads = metric(cluster.nodes[1], "millrace_remote_uploaded_objects_total")
    assert 0 < uploads <= (time.monotonic() - started) / 2 + 1
    assert partition.offset(EARLIEST) > 0


def test_pausing_keeps_the_objects_and_disabling_deletes_them(start_tiered, bucket):
    cluster = start_tiered()
    partition = Partition.create(cluster)
    written = partition.write_objects(2)
    directory = partition.directory(bucket)
    alter_topic(cluster, "events", "remote.log.copy.disable=true,local.retention.bytes=-2")
    local = values(3000)
    partition.write(local)
    assert_stays("nothing is uploaded", lambda: partition.offset(LATEST_TIERED) == 5, OBSERVATION_S)
    assert partition.read_values() == written + local

    alter_topic(cluster, "events", "remote.storage.enable=false,remote.log.delete.on.disable=true")
    partition.wait_for(EARLIEST, 6)
    wait_until("the objects are deleted", lambda: not bucket.keys(directory))
    assert partition.read_values() == local

    enable = "remote.storage.enable=true,remote.log.copy.disable=false,local.retention.bytes=0"
    alter_topic(cluster, "events", enable)
    partition.wait_until_remote()
    assert partition.read_values() == local


def test_deleted_topic_leaves_no_objects_and_its_successor_keeps_its_own(start_tiered, bucket):
    cluster = start_tiered()
    partition = Partition.create(cluster)
    partition.write_objects(2)
    directory = partition.directory(bucket)
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "events")
    written = Partition.create(cluster).write_objects(2, seed=1)
    wait_until("the objects are deleted", lambda: not bucket.keys(directory))
    assert partition.read_values() == written


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_new_leader_deletes_the_orphans_of_its_predecessor_and_no_other_file(start_tiered, bucket):
    cluster = start_tiered()
    partition = Partition.create(cluster)
    written = partition.write_objects(2)
    directory = partition.directory(bucket)
    committed = bucket.keys(directory)
    term = committed[0].split("-")[-2]
    kept = [f"{directory}{name}" for name in ("000000000002-999-0", "notes.txt")]
    for key in [*kept, *(f"{directory}{sequence:012}-{term}-77" for sequence in (1, 2))]:
        (bucket.directory / key).write_text("never committed")
    cluster.nodes[1].kill()
    cluster.nodes[1].start()
    wait_until("the orphans are deleted", lambda: bucket.keys(directory) == committed + kept)
    assert partition.read_values() == written
