"""A kept topic is removed when its time is up, when it is purged, or when it is in the way."""

import shutil

from broker.tiered.support import DirectoryBucket, Partition, cluster_options, topic_keys
from broker.tiered.support import values as random_values
from harness import assert_stays, wait_until
from harness.clients import create_topic
from harness.metrics import metric

from .support import (
    MILLRACE_ONLY,
    RETENTION,
    create_filled,
    delete,
    values,
    wait_for_removal_reason,
)

pytestmark = MILLRACE_ONLY
MAX_REPLICAS = 8
PENDING_AGE = "millrace_erasure_pending_age_seconds"
KEEP_FOR_AN_HOUR = {RETENTION: 3_600_000}
# This is several times millrace.remote.storage.delete.delay.ms.
OBSERVATION_S = 2


def test_retention_applies_to_kept_topics_and_zero_keeps_none(start_own):
    cluster, ctl = start_own()
    create_filled(cluster, "orders")
    delete(cluster, "orders")
    ctl.wait_until_measured("orders")

    ctl.run(f"cluster alter --config {RETENTION}=3s --yes")
    ctl.wait_until_removed("orders")
    wait_for_removal_reason(cluster, "orders", "its time was up")
    assert "gone after 3s" in ctl.error_of("topic undelete orders")

    ctl.run(f"cluster alter --config {RETENTION}=0 --yes")
    create_filled(cluster, "orders")
    assert ctl.run("topic delete orders --yes").stderr == ""
    assert f"{RETENTION} is 0" in ctl.error_of("topic undelete orders")


def test_chosen_erasure_delay_limits_the_retention(start_own):
    _, ctl = start_own({"millrace.erase.delay.ms": 3 * 60_000}, nodes=1)
    assert "gone after 1m," in ctl.error_of("topic undelete orders")


def test_chosen_erasure_delay_starts_with_the_deletion(start_own):
    cluster, ctl = start_own({"millrace.erase.delay.ms": 3_600_000}, nodes=1)
    node = cluster.nodes[1]
    create_filled(cluster, "orders")
    assert metric(node, PENDING_AGE) == 0

    delete(cluster, "orders")
    wait_until("the delay has started", lambda: metric(node, PENDING_AGE) > 0)
    assert len(ctl.json("topic list --deleted")) == 1


def test_small_topics_give_way_at_the_replica_limit_and_a_large_one_stays(start_own):
    cluster, ctl = start_own({"millrace.max.replicas.per.broker": MAX_REPLICAS})
    large = random_values(500)
    create_filled(cluster, "large", large)
    delete(cluster, "large")
    ctl.wait_until_measured("large")

    # A test pipeline creates and deletes more topics than fit, and meets no error.
    for number in range(2 * MAX_REPLICAS):
        create_filled(cluster, f"test-{number}")
        delete(cluster, f"test-{number}")
    assert len(ctl.json("topic list --deleted")) == MAX_REPLICAS
    wait_for_removal_reason(cluster, "test-0", "other topics needed its place")

    # Live topics may use the whole limit.
    create_topic(cluster, "wide", partitions=MAX_REPLICAS - 1)
    assert [topic["name"] for topic in ctl.json("topic list --deleted")] == ["large"]
    ctl.run("topic delete wide --purge --yes")
    ctl.run("topic undelete large")
    assert values(cluster, "large") == large


def test_kept_topic_gives_way_before_its_disk_rejects_records(start_own, tmp_path):
    # Two thirds of the free space leave room for records, but not for the margin of the same size.
    min_free_bytes = shutil.disk_usage(tmp_path).free * 2 // 3
    cluster, ctl = start_own({"millrace.min.free.bytes": min_free_bytes}, nodes=1)
    create_filled(cluster, "orders")
    delete(cluster, "orders")

    ctl.wait_until_removed("orders")
    wait_for_removal_reason(cluster, "orders", "a disk was nearly full")


def test_tiered_topic_keeps_its_objects_until_it_is_purged(start_own, tmp_path):
    bucket = DirectoryBucket(tmp_path / "bucket")
    cluster, ctl = start_own(**cluster_options(bucket, KEEP_FOR_AN_HOUR))
    partition = Partition.create(cluster)
    written = partition.write_objects(2)
    objects = topic_keys(bucket)

    delete(cluster, "events")
    assert ctl.wait_until_measured("events")["size_bytes"] > 0
    assert_stays("the objects exist", lambda: topic_keys(bucket) >= objects, OBSERVATION_S)
    ctl.run("topic undelete events --as events-old")
    renamed = Partition(cluster, "events-old")
    written += renamed.write_objects(1, seed=1)
    assert renamed.read_values() == written

    directory = renamed.directory(bucket)
    delete(cluster, "events-old")
    ctl.run("topic delete events-old --purge --yes")
    wait_until("the objects are deleted", lambda: not bucket.keys(directory))


def test_purge_does_not_wait_for_the_delete_delay_of_the_bucket(start_own, tmp_path):
    bucket = DirectoryBucket(tmp_path / "bucket")
    delay = {"millrace.remote.storage.delete.delay.ms": 3_600_000}
    cluster, ctl = start_own(nodes=1, **cluster_options(bucket, KEEP_FOR_AN_HOUR | delay))
    partition = Partition.create(cluster)
    partition.write_objects(1)
    directory = partition.directory(bucket)

    ctl.run("topic delete events --purge --yes")
    wait_until("the objects are deleted", lambda: not bucket.keys(directory))
