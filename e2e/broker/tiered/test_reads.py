"""Consumers notice nothing when their records are only in the bucket."""

import json
import random
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer
from harness import assert_stays, wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic, partition_leader
from harness.faults import BROKER_DOWN
from harness.metrics import metric
from harness.wire_admin import WireAdmin

from .support import (
    EARLIEST,
    EARLIEST_LOCAL,
    LATEST,
    MAX_TIMESTAMP,
    PENDING_UPLOAD,
    Partition,
    alter_topic,
    problems,
    topic_keys,
    values,
)

pytestmark = pytest.mark.millrace_only("Apache Kafka needs a plugin; see test_kafka.py")
DOWNLOADED_BYTES = "millrace_remote_downloaded_bytes_total"


@pytest.mark.quick
@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_records_are_read_across_the_boundary_also_after_a_restart(start_tiered):
    cluster = start_tiered()
    partition = Partition.create(cluster, config={"local.retention.bytes": 2 << 20})
    written = values(8000)
    partition.write(written)
    wait_until("most records are remote", lambda: partition.offset(EARLIEST_LOCAL) > 4000)
    assert partition.offset(EARLIEST) == 0
    assert partition.offset(EARLIEST_LOCAL) < len(written)
    assert partition.read() == list(enumerate(written))
    assert metric(cluster.nodes[1], DOWNLOADED_BYTES) > 4_000_000

    cluster.nodes[1].kill()
    cluster.nodes[1].start()
    small_fetches = {"max.partition.fetch.bytes": 100_000}
    assert partition.read_values(start=1234, config=small_fetches) == written[1234:]


def test_lookups_by_timestamp_search_folded_objects_and_ignore_deleted_records(start_tiered):
    partition = Partition.create(start_tiered())
    generator = random.Random(1)
    timestamps = [generator.randrange(1000, 9000) for _ in range(3 * 40)]
    timestamps[1] = 20_000
    for start in range(0, len(timestamps), 3):
        partition.write([{"value": b"x", "timestamp": at} for at in timestamps[start : start + 3]])
        partition.wait_for(PENDING_UPLOAD, start + 3)
    partition.wait_until_remote()
    alter_topic(partition.cluster, "events", "local.retention.bytes=-2")
    timestamps += [500, 9500]
    partition.write([{"value": b"x", "timestamp": at} for at in timestamps[-2:]])

    for log_start in (0, 2, 50):
        partition.delete_records(log_start)
        live = list(enumerate(timestamps))[log_start:]
        for target in (0, 3000, 8000, 8900, 9400, 19_000, 30_000):
            expected = next((offset for offset, at in live if at >= target), -1)
            assert partition.offset(target) == expected, (log_start, target)
        assert partition.offset(MAX_TIMESTAMP) == max(live, key=lambda record: record[1])[0]


def test_read_committed_hides_aborts_whose_marker_is_in_a_later_object(start_tiered):
    cluster = start_tiered()
    partition = Partition.create(cluster)
    producer = Producer(cluster.client_config() | {"transactional.id": "writer"})
    producer.init_transactions(TIMEOUT_S)
    committed = []
    for number, is_committed in enumerate([True, False, True, False, True]):
        producer.begin_transaction()
        written = values(2500, seed=number)
        for value in written:
            producer.produce("events", value, partition=0)
        producer.flush(TIMEOUT_S)
        # An open transaction is never uploaded.
        assert partition.offset(PENDING_UPLOAD) <= number * 2501
        (producer.commit_transaction if is_committed else producer.abort_transaction)(TIMEOUT_S)
        committed += written if is_committed else []
    partition.wait_for(EARLIEST_LOCAL, 5 * 2501)
    assert partition.read_values() == committed
    assert partition.read_values(start=2501 + 1700) == committed[2500:]
    assert len(partition.read(config={"isolation.level": "read_uncommitted"})) == 5 * 2500


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_new_leader_continues_the_uploads_and_keeps_the_epochs(start_tiered):
    cluster = start_tiered(nodes=3)
    partition = Partition.create(cluster)
    written = partition.write_objects(3)
    first_epoch = partition.lookup(EARLIEST)["LeaderEpoch"]
    partition_leader(cluster, "events", 0).kill()
    written += partition.write_objects(3, seed=1)
    assert partition.read_values() == written
    assert partition.lookup(0)["LeaderEpoch"] == first_epoch
    topics = [{"Topic": "events", "Partitions": [{"Partition": 0, "LeaderEpoch": first_epoch}]}]
    response = partition.send("OffsetForLeaderEpoch", 4, {"Topics": topics})
    assert response["Topics"][0]["Partitions"][0]["EndOffset"] == 9


@pytest.mark.parametrize("skips_uploaded", [False, True])
def test_new_replica_copies_only_the_local_tail(start_tiered, skips_uploaded):
    settings = {"follower.fetch.last.tiered.offset.enable": str(skips_uploaded).lower()}
    cluster = start_tiered(settings | {"millrace.balancer.enabled": "false"}, nodes=3)
    config = {"local.retention.bytes": 4 << 20}
    partition = Partition.create(cluster, config=config, replica_assignment=[[1]])
    written = values(20_000)
    partition.write(written)
    wait_until("most records are remote", lambda: partition.offset(EARLIEST_LOCAL) > 13_000)
    wait_until("the uploads have caught up", lambda: partition.offset(PENDING_UPLOAD) > 18_500)

    admin = WireAdmin(cluster)
    assert not admin.reassign({("events", 0): [2]})
    wait_until("the replica has moved", lambda: admin.partitions(["events"])["events", 0][1] == [2])
    output = Admin(cluster).run("kafka-log-dirs.sh", "--describe", "--broker-list", 2)
    (directory,) = json.loads(output.splitlines()[-1])["brokers"][0]["logDirs"]
    size = sum(each["size"] for each in directory["partitions"])
    assert size < 2_000_000 if skips_uploaded else 4_000_000 < size < 8_000_000
    assert partition.read_values() == written


def test_many_consumers_share_the_smallest_memory_for_downloads(start_tiered):
    cluster = start_tiered({"millrace.memory.bytes": 64 << 20})
    Partition.create(cluster, partitions=8)
    partitions = [Partition(cluster, "events", number) for number in range(8)]
    written = values(4000)
    for partition in partitions:
        partition.write(written)
    for partition in partitions:
        partition.wait_until_remote()
    with ThreadPoolExecutor(16) as pool:
        assert all(read == written for read in pool.map(Partition.read_values, partitions * 2))
    used = 'millrace_memory_used_bytes{holder="remote_downloads"}'
    wait_until("the memory is released", lambda: metric(cluster.nodes[1], used) == 0, 90)


def test_copy_lag_holds_back_the_newest_records(start_tiered):
    cluster = start_tiered()
    config = {
        "local.retention.bytes": 8 << 20,
        "remote.copy.lag.bytes": 3 << 20,
        "remote.copy.lag.ms": -1,
    }
    partition = Partition.create(cluster, config=config)
    partition.write(values(6000))
    wait_until("the old records are uploaded", lambda: partition.offset(PENDING_UPLOAD) > 900)
    assert partition.offset(LATEST) - partition.offset(PENDING_UPLOAD) > 3000


@pytest.mark.expect_warnings("is not compacted as the cluster's log.cleanup.policy asks")
def test_default_of_compaction_brings_back_no_deleted_key(start_tiered):
    cluster = start_tiered({"log.cleaner.backoff.ms": 100})
    config = {"max.compaction.lag.ms": 100, "delete.retention.ms": 0, "segment.ms": 100}
    partition = Partition.create(cluster, config=config)
    partition.write([{"key": "key", "value": b"old"}])
    partition.wait_until_remote()
    alter_topic(cluster, "events", "local.retention.bytes=-2")
    default = "--entity-type", "brokers", "--entity-default", "--add-config"
    Admin(cluster).run("kafka-configs.sh", "--alter", *default, "log.cleanup.policy=compact")
    partition.write([{"key": "key", "value": None}])
    for _ in range(5):
        partition.write([{"key": "other", "value": b"later"}])
        assert_stays("the tombstone stays", lambda: partition.read_values()[1] is None, 0.5)
    partition.wait_for(PENDING_UPLOAD, 7)
    assert "log.cleanup.policy" in problems(cluster.nodes[1])


def test_block_from_before_tiering_was_disabled_is_not_used_again(start_tiered, bucket):
    cluster = start_tiered()
    partition = Partition.create(cluster, config={"remote.storage.enable": "false"})
    for value in values(10):
        partition.write([{"value": value, "timestamp": 1000}])
    alter_topic(cluster, "events", "remote.storage.enable=true,local.retention.bytes=5000")
    wait_until("some records are remote", lambda: partition.offset(EARLIEST_LOCAL))
    assert partition.offset(EARLIEST_LOCAL) < 10
    # This caches a block that reaches beyond the offset at which the next log in the bucket starts.
    assert partition.offset(0) == 0
    alter_topic(cluster, "events", "remote.storage.enable=false,remote.log.delete.on.disable=true")
    wait_until("the objects are deleted", lambda: not topic_keys(bucket))
    partition.write([{"value": b"latest", "timestamp": 2000}])
    alter_topic(cluster, "events", "remote.storage.enable=true,local.retention.bytes=0")
    partition.wait_until_remote()
    assert partition.offset(MAX_TIMESTAMP) == 10


def test_slow_consumer_with_local_records_is_not_starved_of_remote_ones(start_tiered):
    cluster = start_tiered({"millrace.memory.bytes": 64 << 20})
    partition, node = Partition.create(cluster), cluster.nodes[1]
    backfills = [Partition.create(cluster, f"backfill-{number}") for number in range(5)]
    for each in (partition, *backfills):
        each.write(values(900))
        each.wait_until_remote()
    create_topic(cluster, "live")
    Partition(cluster, "live").write([b"local"])

    def fetch_with_local_records(partition):
        remote, local = partition.fetch(0, others=[("live", 0)])
        assert local["Records"]
        return remote["Records"]

    # The consumer leaves before its block arrives, and other downloads then need the memory.
    assert not fetch_with_local_records(partition)
    wait_until("the block is cached", lambda: metric(node, DOWNLOADED_BYTES))
    for backfill in backfills:
        fetch_with_local_records(backfill)
    wait_until("the block has expired", lambda: metric(node, "millrace_remote_unread_blocks_total"))
    assert fetch_with_local_records(partition)
