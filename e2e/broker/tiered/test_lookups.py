"""Lookups by timestamp use the bucket only as far as they need it."""

import contextlib
import threading
import time

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.metrics import metric
from harness.topic_data import write
from harness.wire_client import WireClient

from .support import KAFKA_STORAGE_ERROR, MAX_TIMESTAMP, Partition, alter_topic, values

pytestmark = pytest.mark.millrace_only("the tests depend on Millrace's cache and metrics")
INVALID_REQUEST = 42
DOWNLOADED = "millrace_remote_downloaded_bytes_total"
# After the first block, every download waits for days.
STALLED = {"remote.log.manager.fetch.max.bytes.per.second": 1, "remote.fetch.max.wait.ms": 1}


def remote_partition(cluster):
    """Returns a partition with 6 MB in the bucket, whose timestamps are 1000 plus the offset."""
    partition = Partition.create(cluster)
    numbered = enumerate(values(6000))
    partition.write([{"value": value, "timestamp": 1000 + offset} for offset, value in numbered])
    partition.wait_until_remote()
    return partition


def test_lookups_of_local_records_do_not_wait_behind_downloads(start_tiered):
    partition = remote_partition(start_tiered(STALLED))
    alter_topic(partition.cluster, "events", "local.retention.bytes=-2")
    partition.write([{"value": b"local", "timestamp": 9000}])
    # This is more than `remote.log.reader.max.pending.tasks`.
    for offset in [0, *range(4000, 4110)]:
        partition.fetch(offset, max_wait_ms=1)
    for timestamp in (9000, MAX_TIMESTAMP):
        assert partition.lookup(timestamp, timeout_ms=3000)["Offset"] == 6000


def test_largest_timestamps_of_more_partitions_than_fit_in_the_cache(start_tiered):
    cluster, count = start_tiered({"millrace.memory.bytes": 256 << 20}), 40
    partition = Partition.create(
        cluster, config={"remote.storage.enable": "false"}, partitions=count
    )
    records = [
        {"value": value, "partition": index, "timestamp": 1000 + offset}
        for index in range(count)
        for offset, value in enumerate(values(15, 100_000))
    ]
    write(cluster, "events", records)
    alter_topic(cluster, "events", "remote.storage.enable=true")
    for index in range(count):
        Partition(cluster, "events", index).wait_until_remote()
    found = partition.lookup_many([(index, MAX_TIMESTAMP) for index in range(count)], 10_000)
    assert [each["Offset"] for each in found] == [14] * count


def test_batch_that_compaction_emptied_has_no_timestamp(start_tiered):
    cluster = start_tiered({"log.cleaner.backoff.ms": 100})
    config = {"cleanup.policy": "compact", "max.compaction.lag.ms": 500, "retention.ms": -1}
    create_topic(cluster, "events", config=config)
    partition = Partition(cluster, "events")
    large = enumerate(values(3, 600_000))
    partition.write([{"key": str(key), "value": value, "timestamp": 1000} for key, value in large])
    # Compaction keeps the last batch of an idempotent producer, without its records.
    replaced = [{"key": "key", "value": "old", "timestamp": 9000}]
    write(cluster, "events", replaced, {"enable.idempotence": True})
    partition.write([{"key": "key", "value": "new", "timestamp": 2000}])
    wait_until("the topic is compacted", lambda: len(partition.read()) == 4)
    tiered = "cleanup.policy=delete,remote.storage.enable=true,local.retention.bytes=0"
    alter_topic(cluster, "events", tiered)
    partition.wait_until_remote()
    assert partition.offset(MAX_TIMESTAMP) == 4


def test_partition_that_is_named_twice_downloads_nothing(start_tiered):
    cluster = start_tiered()
    found = remote_partition(cluster).lookup_many([(0, 1000), (0, 5000)])
    assert [each["ErrorCode"] for each in found] == [INVALID_REQUEST] * 2
    assert metric(cluster.nodes[1], DOWNLOADED) == 0


@pytest.mark.expect_warnings("tiered storage: cannot read offsets")
def test_failing_lookups_do_not_flood_the_log(start_tiered, bucket):
    cluster = start_tiered()
    partition = Partition.create(cluster)
    partition.write_objects(1)
    for key in bucket.keys(partition.directory(bucket)):
        (bucket.directory / key).unlink()
    started_at = time.monotonic()
    for _ in range(100):
        assert partition.lookup(0)["ErrorCode"] == KAFKA_STORAGE_ERROR
    assert cluster.nodes[1].log().count("ERROR") <= 2 + time.monotonic() - started_at


def test_lookup_that_waits_for_a_download_does_not_block_the_shutdown(start_tiered):
    cluster = start_tiered(STALLED)
    partition, node = remote_partition(cluster), cluster.nodes[1]
    partition.lookup(1000, timeout_ms=500)
    topics = [{"Name": "events", "Partitions": [{"PartitionIndex": 0, "Timestamp": 6500}]}]
    body = {"ReplicaId": -1, "TimeoutMs": 100_000, "Topics": topics}

    def look_up():
        with contextlib.suppress(OSError):
            WireClient(node.address).to_leader(("events", 0), "ListOffsets", 11, body)

    # There are more lookups than threads that serve requests.
    for _ in range(8):
        threading.Thread(target=look_up, daemon=True).start()
    time.sleep(1)
    node.stop()
    assert node.process.returncode == 0
