"""Restores the newest records of each partition, whatever the restore points say."""

import os
import re
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from confluent_kafka import Producer, TopicPartition
from harness import assert_stays, wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic
from harness.faults import BROKER_DOWN
from harness.topic_data import commit, committed, messages, open_consumer

from .commands import INCOMPLETE_COPY, RESTORE_NEWEST_RECORDS, RESTORE_TOPIC, follow, millrace
from .support import (
    EARLIEST,
    KAFKA_STORAGE_ERROR,
    LATEST,
    RARE_POINTS,
    DirectoryBucket,
    Partition,
    alter_topic,
    backdate_heartbeats,
    cluster_options,
    end_delete_delay,
    health,
    problems,
    topic_keys,
    values,
    wait_for_backup,
)

pytestmark = pytest.mark.millrace_only("Apache Kafka cannot restore from tiered storage")
ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


def contents(bucket, cluster):
    """Returns the objects of a cluster that has stopped."""
    keys = [key for key in bucket.keys() if key.startswith(cluster.id)]  # noqa: SIM118
    return {key: (bucket.directory / key).read_bytes() for key in keys}


def fail_at_the_last_step(directory, command):
    """Runs a restore whose report cannot be written to the new cluster's directory."""
    (directory / "restore-report.txt" / "obstacle").mkdir(parents=True)
    follow(*command, succeeds=False)
    shutil.rmtree(directory / "restore-report.txt")


def fill(cluster, bucket):
    """Gives a cluster one of everything. Returns the values of `orders-0` that are in the bucket."""
    admin, orders = Admin(cluster), Partition.create(cluster, "orders", partitions=2)
    written = values(3000)
    orders.write(written)
    written += orders.write_objects(2)
    orders.delete_records(10)
    create_topic(cluster, "untiered")
    create_topic(cluster, "_schemas", config={"cleanup.policy": "compact"})
    producer = Producer(cluster.client_config() | {"transactional.id": "registry"})
    producer.init_transactions(TIMEOUT_S)
    for name in ("first", "aborted", "second"):
        producer.begin_transaction()
        producer.produce("_schemas", f"{name}-schema", name, headers={"owner": "alice"})
        producer.flush(TIMEOUT_S)
        (producer.abort_transaction if name == "aborted" else producer.commit_transaction)(
            TIMEOUT_S
        )
    wait_for_backup(bucket, b"second-schema", "/topics/")

    # These records never reach the bucket, although one group has read them.
    alter_topic(cluster, "orders", "remote.log.copy.disable=true,local.retention.bytes=-2")
    orders.write(values(5))
    for group, offset in {"behind-group": 100, "ahead-group": len(written) + 5}.items():
        commit(cluster, group, "orders", offset)
        wait_for_backup(bucket, group.encode(), "/topics/")
    admin.run("kafka-acls.sh", "--add", "--deny-principal", "User:mallory", "--topic", "orders")
    user = "--alter", "--entity-type", "users", "--add-config"
    admin.run("kafka-configs.sh", *user, "producer_byte_rate=12345", "--entity-name", "bob")
    admin.run("kafka-configs.sh", *user, "SCRAM-SHA-512=[password=p]", "--entity-name", "last-user")
    wait_for_backup(bucket, b"last-user", "/metadata/")
    return written


def check_restored(cluster, written):
    admin, orders = Admin(cluster), Partition(cluster, "orders")
    assert orders.read() == list(enumerate(written))[10:]
    assert committed(cluster, "behind-group", "orders") == 100
    assert committed(cluster, "ahead-group", "orders") == len(written)
    schemas = [(each.value(), each.headers()) for each in messages(cluster, "_schemas")]
    assert schemas == [(f"{n}-schema".encode(), [("owner", b"alice")]) for n in ("first", "second")]
    assert "User:mallory" in admin.run("kafka-acls.sh", "--list")
    users = admin.run("kafka-configs.sh", "--describe", "--entity-type", "users")
    assert "producer_byte_rate=12345" in users and "SCRAM-SHA-512" in users
    assert "copy.disable=true" in admin.run("kafka-configs.sh", "--describe", "--topic", "orders")
    assert Partition(cluster, "untiered").offset(LATEST) == 0

    # The group that was ahead skips none of the records that now take its old offsets.
    orders.write([b"new"])
    with open_consumer(cluster, "ahead-group", {"auto.offset.reset": "error"}) as consumer:
        consumer.assign([TopicPartition("orders", 0)])
        assert consumer.poll(TIMEOUT_S).value() == b"new"
    assert orders.lookup(LATEST)["LeaderEpoch"] > orders.lookup(EARLIEST)["LeaderEpoch"]
    alter_topic(cluster, "orders", "remote.log.copy.disable=false,local.retention.bytes=0")
    orders.wait_until_remote()
    assert orders.read_values() == [*written[10:], b"new"]


@pytest.mark.quick
def test_rehearsal_restores_a_cluster_and_never_changes_the_original(start_tiered, bucket):
    original = start_tiered(ACLS)
    written = fill(original, bucket)
    original.close()
    before = contents(bucket, original)

    cluster = start_tiered(ACLS)
    node = cluster.nodes[1]
    assert "dry run" in follow(node, RESTORE_NEWEST_RECORDS, original.id, "--dry-run")
    assert not Admin(cluster).run("kafka-topics.sh", "--list").strip()
    restored, missing = follow(node, RESTORE_NEWEST_RECORDS, original.id).split("Not restored:")
    assert f"topic orders: {len(written) - 10} offsets" in restored
    assert "2 consumer groups, of which 1 were lowered" in restored
    assert "topic untiered" in missing and "1 partitions of topic orders" in missing
    check_restored(cluster, written)
    assert "is a restore of" in follow(node, RESTORE_NEWEST_RECORDS, original.id, succeeds=False)

    orders = Partition(cluster, "orders")
    directory = orders.directory(bucket)
    orders.delete_records(len(written))
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "orders")
    wait_until("the copy is deleted", lambda: not bucket.keys(directory))
    assert contents(bucket, original) == before


@pytest.mark.expect_warnings(*BROKER_DOWN, "millrace.peer.secret.files is not set")
def test_new_cluster_restores_from_another_bucket_before_it_serves(
    start_tiered, start_cluster, bucket, tmp_path
):
    original = start_tiered(ACLS, nodes=3)
    written = fill(original, bucket)
    original.close()
    settings = ACLS | {
        "millrace.remote.storage.restore.cluster": original.id,
        "millrace.remote.storage.restore.at": "newest-records",
        "millrace.remote.storage.restore.url": f"file://{bucket.directory}",
    }
    own_bucket = DirectoryBucket(tmp_path / "own")
    cluster = start_cluster(**cluster_options(own_bucket, settings), nodes=3)
    check_restored(cluster, written)
    assert health(cluster.nodes[1])["restore"]["isComplete"]
    assert all(len(replicas) == 3 for replicas in Admin(cluster).assignment("orders"))

    # The restored state survives a restart, and needs neither the setting nor the old bucket.
    bucket.directory.rename(tmp_path / "gone")
    for node in cluster.nodes.values():
        node.kill()
    for node in cluster.nodes.values():
        node.start(wait=False)
    Partition(cluster, "orders").wait_for(EARLIEST, 10)
    assert Partition(cluster, "orders").read_values() == [*written[10:], b"new"]


@pytest.mark.expect_warnings(*BROKER_DOWN, "has taken over the objects")
def test_takeover_waits_for_the_old_cluster_to_be_gone_and_then_fences_it(start_tiered, bucket):
    original = start_tiered()
    orders = Partition.create(original, "orders")
    written = orders.write_objects(3)
    directory = orders.directory(bucket)
    wait_for_backup(bucket, b"orders", "/metadata/")
    cluster = start_tiered()
    command = cluster.nodes[1], RESTORE_NEWEST_RECORDS, original.id, "--take-over"
    assert "used the bucket" in follow(*command, succeeds=False)

    original.nodes[1].kill()
    backdate_heartbeats(bucket, original)
    follow(*command)
    restored = Partition(cluster, "orders")
    written += restored.write_objects(1, seed=1)
    assert len(bucket.keys(directory)) == 4

    original.nodes[1].start()
    wait_until("the old cluster stops", lambda: "taken over" in problems(original.nodes[1]))
    Admin(original).run("kafka-topics.sh", "--delete", "--topic", "orders")
    assert_stays("the objects stay", lambda: len(bucket.keys(directory)) == 4, 2)
    assert restored.read_values() == written


def test_deleted_topic_is_restored_until_its_objects_are_deleted(start_tiered, bucket):
    cluster = start_tiered({"millrace.remote.storage.delete.delay.ms": 3_600_000})
    node = cluster.nodes[1]
    written = Partition.create(cluster, "orders").write_objects(3)
    admin = Admin(cluster)
    admin.run("kafka-topics.sh", "--delete", "--topic", "orders")
    # The backups that still list the topic are replaced by newer ones.
    for number in range(4):
        create_topic(cluster, f"later-{number}")
        wait_for_backup(bucket, f"later-{number}".encode(), "/metadata/")
    follow(node, RESTORE_TOPIC)
    assert Partition(cluster, "orders-restored").read_values() == written
    assert "exists" in follow(node, RESTORE_TOPIC, succeeds=False)
    unknown = millrace(node, "restore server.properties --topic unknown", succeeds=False)
    assert "has no topic unknown" in unknown
    # One in 64 random IDs begins with a hyphen.
    assert "no backup of cluster -Ab" in follow(node, RESTORE_NEWEST_RECORDS, "-Ab", succeeds=False)


@pytest.mark.expect_warnings("tiered storage: cannot read offsets", INCOMPLETE_COPY)
def test_restore_reports_damaged_objects_and_skips_no_offset(start_tiered, bucket):
    cluster = start_tiered()
    orders = Partition.create(cluster, "orders")
    written = orders.write_objects(4)
    wait_for_backup(bucket, b"orders", "/metadata/")
    keys = bucket.keys(orders.directory(bucket))
    (bucket.directory / keys[1]).unlink()
    (bucket.directory / keys[3]).write_text("damaged")
    _, missing = follow(cluster.nodes[1], RESTORE_TOPIC).split("Not restored:")
    assert keys[3] in missing and "1 objects are missing" in missing
    restored = Partition(cluster, "orders-restored")
    assert (restored.offset(EARLIEST), restored.offset(LATEST)) == (0, 9)
    assert restored.fetch(3)["ErrorCode"] == KAFKA_STORAGE_ERROR
    assert restored.read_values(start=6) == written[6:9]


@pytest.mark.parametrize("intact", [0, 2])
def test_takeover_keeps_an_object_with_a_damaged_footer(start_tiered, bucket, intact):
    original = start_tiered()
    orders = Partition.create(original, "orders", partitions=2)
    Partition(original, "orders", 1).write_objects(1)
    written = orders.write_objects(intact + 1)
    damaged = bucket.directory / bucket.keys(orders.directory(bucket))[-1]
    wait_for_backup(bucket, b"orders", "/metadata/")
    original.close()
    damaged.write_bytes(damaged.read_bytes()[:-1])
    backdate_heartbeats(bucket, original)
    cluster = start_tiered()
    assert damaged.name in follow(
        cluster.nodes[1], RESTORE_NEWEST_RECORDS, original.id, "--take-over"
    )
    restored = Partition(cluster, "orders")
    later = restored.write_objects(1, seed=1)
    assert_stays("the object stays", damaged.exists, 2)
    assert restored.read_values() == written[:-3] + later


def test_restore_of_a_topic_names_an_older_backup_format(start_tiered, bucket):
    original = start_tiered(RARE_POINTS)
    Partition.create(original, "orders").write_objects(1)
    wait_for_backup(bucket, b"orders", "/metadata/")
    original.close()
    for backup in bucket.directory.glob("**/metadata/*"):
        backup.write_text("millrace-metadata 1\n")

    command = (
        f"restore server.properties --at newest-records --topic orders --cluster={original.id}"
    )
    error = millrace(start_tiered().nodes[1], command, succeeds=False)

    assert 'has format "millrace-metadata 1"' in error


def test_deleted_topic_is_restored_after_its_name_was_reused(start_tiered, bucket):
    cluster = start_tiered({"millrace.remote.storage.delete.delay.ms": 3_600_000})
    deleted = Partition.create(cluster, "orders").write_objects(2)
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "orders")
    current = Partition.create(cluster, "orders").write_objects(1, seed=1)
    create_topic(cluster, "last-change")
    wait_for_backup(bucket, b"last-change", "/metadata/")
    report = follow(cluster.nodes[1], RESTORE_TOPIC)
    assert Partition(cluster, "orders-restored").read_values() == current
    (option,) = re.findall(r"--topic-id=\S+", report)
    millrace(cluster.nodes[1], f"restore server.properties --topic orders --as older {option}")
    assert Partition(cluster, "older").read_values() == deleted


def test_restore_fails_and_can_be_repeated_if_a_topic_is_rejected(start_tiered, bucket):
    original = start_tiered()
    written = Partition.create(original, "orders").write_objects(1)
    wait_for_backup(bucket, b"orders", "/metadata/")
    original.close()
    cluster = start_tiered({"cordoned.log.dirs": "*"})
    node = cluster.nodes[1]
    assert "cannot create topic" in follow(
        node, RESTORE_NEWEST_RECORDS, original.id, succeeds=False
    )
    node.stop()
    node.settings["cordoned.log.dirs"] = None
    node.start()
    follow(node, RESTORE_NEWEST_RECORDS, original.id)
    assert Partition(cluster, "orders").read_values() == written


@pytest.fixture
def stalled_rehearsal(start_tiered, start_cluster, bucket, tmp_path):
    """A restore that has chosen two objects of `orders-0`, but cannot copy before `resume()`."""
    original = start_tiered()
    orders = Partition.create(original, "orders")
    written = orders.write_objects(2)
    wait_for_backup(bucket, b"orders", "/metadata/")
    own_bucket = DirectoryBucket(tmp_path / "own")
    cluster = start_cluster(**cluster_options(own_bucket))
    node = cluster.nodes[1]
    # A file in the place of the topics' directory makes the copying fail.
    own_directory = wait_until("it has begun", own_bucket.keys)[0].split("/")[0]
    obstacle = own_bucket.directory / own_directory / "topics"
    obstacle.touch()
    with ThreadPoolExecutor() as pool:
        url = f"--url file://{bucket.directory}"
        command = pool.submit(follow, node, RESTORE_NEWEST_RECORDS, original.id, url)
        wait_until("the copying has failed", lambda: "orders-0" in problems(node))
        yield SimpleNamespace(
            original=orders,
            restored=Partition(cluster, "orders"),
            written=written,
            resume=obstacle.unlink,
            command=command,
        )


@pytest.mark.expect_warnings("tiered storage: partition orders-0", INCOMPLETE_COPY)
def test_rehearsal_continues_if_the_original_expires_its_objects_first(stalled_rehearsal, bucket):
    rehearsal, surveyed = stalled_rehearsal, topic_keys(bucket)
    later = rehearsal.original.write_objects(2, seed=1)
    rehearsal.original.delete_records(9)
    wait_until("the objects have expired", lambda: not surveyed & topic_keys(bucket))
    rehearsal.resume()
    rehearsal.command.result()
    assert rehearsal.restored.read_values() == later[3:]


@pytest.mark.expect_warnings("tiered storage: partition orders-0")
def test_restore_does_not_end_earlier_than_it_reported(stalled_rehearsal, bucket, tmp_path):
    rehearsal, newest = stalled_rehearsal, bucket.directory / max(topic_keys(bucket))
    newest.rename(tmp_path / "lost")
    rehearsal.resume()
    node, expected = rehearsal.restored.cluster.nodes[1], f"{newest.name} has been lost"
    wait_until("the loss is reported", lambda: expected in problems(node))
    (tmp_path / "lost").rename(newest)
    rehearsal.command.result()
    assert rehearsal.restored.read_values() == rehearsal.written


def test_clusters_with_one_id_are_told_apart_by_their_last_use(start_tiered, bucket):
    original = start_tiered()
    create_topic(original, "orders")
    wait_for_backup(bucket, b"orders", "/metadata/")
    original.close()
    (newer,) = bucket.directory.iterdir()
    older = shutil.copytree(newer, bucket.directory / f"{original.id}.00000000")
    os.utime(older / "brokers" / "1", (time.time() - 5000,) * 2)
    node = start_tiered().nodes[1]
    error = follow(node, RESTORE_NEWEST_RECORDS, original.id, succeeds=False)
    ages_s = {name: int(age) for name, age in re.findall(r"(\S+) \(last used (\d+) s ago", error)}
    assert ages_s[newer.name] < 5000 <= ages_s[older.name]
    assert "topic orders" in follow(node, RESTORE_NEWEST_RECORDS, newer.name)


@pytest.mark.parametrize("flag", ["", "--take-over"])
def test_topic_that_is_deleted_and_restored_again_keeps_its_objects(start_tiered, bucket, flag):
    original = start_tiered()
    written = Partition.create(original, "orders").write_objects(2)
    wait_for_backup(bucket, b"orders", "/metadata/")
    original.close()
    backdate_heartbeats(bucket, original)
    before = set(bucket.directory.iterdir())
    cluster = start_tiered({"millrace.remote.storage.delete.delay.ms": 3_600_000})
    (own,) = wait_until("it has a directory", lambda: set(bucket.directory.iterdir()) - before)
    command = cluster.nodes[1], RESTORE_NEWEST_RECORDS, original.id, flag
    fail_at_the_last_step(own, command)
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "orders")
    follow(*command)
    objects = topic_keys(bucket)
    end_delete_delay(cluster)
    assert_stays("all objects stay", lambda: objects <= topic_keys(bucket), 2)
    assert Partition(cluster, "orders").read_values() == written


def test_group_whose_backup_is_older_than_the_log_start_continues_there(start_tiered, bucket):
    original = start_tiered()
    orders = Partition.create(original, "orders")
    orders.write_objects(3)
    commit(original, "slow-group", "orders", 2)
    wait_for_backup(bucket, b"slow-group", "/topics/")
    oldest = bucket.keys(orders.directory(bucket))[0]
    orders.delete_records(4)
    wait_until("the bucket has the log start", lambda: oldest not in topic_keys(bucket))
    original.close()
    cluster = start_tiered()
    follow(cluster.nodes[1], RESTORE_NEWEST_RECORDS, original.id)
    assert committed(cluster, "slow-group", "orders") == 4


def test_open_transaction_does_not_delay_the_backup_of_other_groups(start_tiered, bucket):
    original = start_tiered({"offsets.topic.num.partitions": 1})
    Partition.create(original, "orders").write_objects(1)

    settings = {"transactional.id": "open", "transaction.timeout.ms": 600_000}
    producer = Producer(original.client_config() | settings)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    with open_consumer(original, "pending-group") as consumer:
        group = consumer.consumer_group_metadata()
    producer.send_offsets_to_transaction([TopicPartition("orders", 0, 1)], group, TIMEOUT_S)

    commit(original, "other-group", "orders", 2)
    wait_for_backup(bucket, b"other-group", "/topics/")
    original.close()
    assert not any(b"pending-group" in data for data in contents(bucket, original).values())


def test_corrupt_backup_of_the_schemas_is_replaced_by_the_previous_one(start_tiered, bucket):
    original = start_tiered(RARE_POINTS)
    create_topic(original, "_schemas", config={"cleanup.policy": "compact"})
    for value in (b"first-schema", b"second-schema"):
        Partition(original, "_schemas").write([{"key": value[:1], "value": value}])
        wait_for_backup(bucket, value, "/topics/")
    wait_for_backup(bucket, b"_schemas", "/metadata/")
    original.close()
    newest = bucket.directory / max(topic_keys(bucket))
    newest.write_bytes(newest.read_bytes().replace(b"second", b"SECOND"))
    cluster = start_tiered()
    assert newest.name in follow(cluster.nodes[1], RESTORE_NEWEST_RECORDS, original.id)
    assert Partition(cluster, "_schemas").read_values() == [b"first-schema"]


def test_repeated_restore_claims_nothing_new_for_a_topic_that_exists(start_tiered, bucket):
    original = start_tiered()
    orders = Partition.create(original, "orders")
    written = orders.write_objects(1)
    wait_for_backup(bucket, b"orders", "/metadata/")
    before = set(bucket.directory.iterdir())
    cluster = start_tiered()
    (own,) = wait_until("it has a directory", lambda: set(bucket.directory.iterdir()) - before)
    command = cluster.nodes[1], RESTORE_NEWEST_RECORDS, original.id
    fail_at_the_last_step(own, command)
    orders.write_objects(2, seed=1)
    commit(original, "later-group", "orders", 8)
    wait_for_backup(bucket, b"later-group", "/topics/")
    wait_for_backup(bucket, b"__consumer_offsets", "/metadata/")
    report = follow(*command)
    assert "topic orders: as an earlier attempt" in report and "offsets for topic orders" in report
    assert Partition(cluster, "orders").read_values() == written
    assert committed(cluster, "later-group", "orders") != 8


def test_failed_takeover_is_no_source_and_can_be_repeated(start_tiered, bucket):
    original = start_tiered()
    written = Partition.create(original, "orders").write_objects(1)
    wait_for_backup(bucket, b"orders", "/metadata/")
    original.close()
    backdate_heartbeats(bucket, original)
    failed = start_tiered({"cordoned.log.dirs": "*"})
    follow(failed.nodes[1], RESTORE_NEWEST_RECORDS, original.id, "--take-over", succeeds=False)
    wait_for_backup(bucket, original.id.encode(), failed.id)
    failed.close()

    cluster = start_tiered()
    node = cluster.nodes[1]
    assert "never finished" in follow(node, RESTORE_NEWEST_RECORDS, failed.id, succeeds=False)
    error = follow(node, RESTORE_NEWEST_RECORDS, original.id, "--take-over", succeeds=False)
    (marker,) = re.findall(r"delete file://(\S+),", error)
    os.remove(marker)
    follow(node, RESTORE_NEWEST_RECORDS, original.id, "--take-over")
    assert Partition(cluster, "orders").read_values() == written

    # The new cluster's own directory does not hold the records that it has taken over.
    create_topic(cluster, "last-change")
    wait_for_backup(bucket, b"last-change", "/metadata/")
    cluster.close()
    shutil.rmtree(*bucket.directory.glob(f"{original.id}.*"))
    report = follow(start_tiered().nodes[1], RESTORE_NEWEST_RECORDS, cluster.id)
    assert "the directory of an earlier cluster" in report
