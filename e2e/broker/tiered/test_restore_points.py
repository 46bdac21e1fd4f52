"""Runs docs/operations/backup.md: a restore shows one moment, whatever the cluster was doing."""

import re
import shlex
import shutil
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from datetime import datetime

import pytest
from broker.undo.support import Ctl
from confluent_kafka import Producer
from harness import assert_stays, wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.committed import CommittedReader
from harness.faults import BROKER_DOWN
from harness.markdown import code
from harness.metrics import metric
from harness.topic_data import commit, committed, write

from .commands import GUIDES, RESTORE_CLUSTER, follow, millrace
from .support import (
    EARLIEST,
    LATEST,
    TIERED,
    Partition,
    alter_topic,
    backdate_heartbeats,
    health,
    topic_keys,
    values,
)

pytestmark = pytest.mark.millrace_only("Apache Kafka has no restore points")

RESTORE_TOPIC = "millrace restore server.properties --at <time> --topic orders --as orders-restored"
PREFIX = "millrace.remote.storage.backup"
ALL_TOPICS = {f"{PREFIX}.topics": "*"}
# Points are taken only on request, and all of them are kept.
ON_REQUEST = {f"{PREFIX}.interval.ms": 3_600_000, f"{PREFIX}.window.ms": 3_600_000}
COMPACTED = {
    "cleanup.policy": "compact",
    "segment.ms": 100,
    "max.compaction.lag.ms": 100,
    "delete.retention.ms": 0,
}
UPLOAD_RATE = "remote.log.manager.copy.max.bytes.per.second"
DOWNLOAD_RATE = "remote.log.manager.fetch.max.bytes.per.second"
INCOMPLETE_POINT = "the restore point of .* is incomplete"


@pytest.fixture
def start_with_ctl(start_tiered, tmp_path):
    def start(settings=ALL_TOPICS | ON_REQUEST, **options):
        cluster = start_tiered({"log.cleaner.backoff.ms": 100} | settings, **options)
        return cluster, Ctl(tmp_path, cluster)

    return start


def create_point(ctl):
    return ctl.json("restore-point create")["time"]


def restore_orders(cluster, time, flag="", **options):
    node = cluster.nodes[1]
    return follow(node, RESTORE_TOPIC, flag=flag, time=time, **options)


def read_committed(cluster, topic, partitions=1):
    """Returns the committed values of each key."""
    with closing(CommittedReader(cluster, topic, partitions, [])) as reader:
        return reader.read_to_the_end()


def transactional_producer(cluster, name):
    producer = Producer(cluster.client_config() | {"transactional.id": name, "linger.ms": 0})
    producer.init_transactions(TIMEOUT_S)
    return producer


@contextmanager
def transfers(cluster, count):
    """Runs producers whose transactions each write a debit and a credit."""
    stopping = threading.Event()

    def transfer(name):
        producer = transactional_producer(cluster, name)
        number = 0
        while not stopping.is_set():
            number += 1
            producer.begin_transaction()
            for topic in ("debits", "credits"):
                producer.produce(topic, str(number), name)
                producer.flush(TIMEOUT_S)
            end = producer.abort_transaction if number % 5 == 0 else producer.commit_transaction
            end(TIMEOUT_S)

    with ThreadPoolExecutor(count) as pool:
        running = [pool.submit(transfer, f"teller-{number}") for number in range(count)]
        try:
            yield
        finally:
            stopping.set()
    for producer in running:
        producer.result()


@pytest.mark.quick
def test_guide_undoes_a_trim_of_a_topic_that_is_not_tiered(start_with_ctl):
    cluster, ctl = start_with_ctl({f"{PREFIX}.interval.ms": 3_600_000})
    create_topic(cluster, "orders")
    orders, written = Partition(cluster, "orders"), values(3000)
    orders.write(written)
    orders.delete_records(10)

    commands = code(GUIDES / "backup.md", "sh", "Back up every topic").replace("\\\n", "")
    for command in commands.splitlines():
        listed = ctl.run(shlex.join([*shlex.split(command)[1:], "--yes"]))
    assert "has 1 topics" in listed.stderr
    time = ctl.json("restore-point list")[0]["time"]
    assert ctl.json("cluster health")["restore_point"] == time

    orders.write([b"later"])
    orders.delete_records(-1)
    create_point(ctl)
    assert f"as of {time}" in restore_orders(cluster, time)
    restored = Partition(cluster, "orders-restored")
    assert restored.read() == list(enumerate(written))[10:]
    restored.write([b"new"])
    assert restored.read(len(written)) == [(len(written), b"new")]
    assert orders.read() == []


def test_each_transaction_is_whole_in_every_point(start_with_ctl):
    cluster, ctl = start_with_ctl(ALL_TOPICS | ON_REQUEST, nodes=3)
    create_topic(cluster, "debits", 2, TIERED | {"segment.ms": 200})
    create_topic(cluster, "credits", 2)

    # This transaction keeps the last stable offset of one partition at 0.
    idle = transactional_producer(cluster, "idle")
    idle.begin_transaction()
    idle.produce("credits", "never committed", "idle", partition=0)
    idle.flush(TIMEOUT_S)
    with transfers(cluster, 3):
        times = [create_point(ctl) for _ in range(5)]

    sizes = []
    for number, time in enumerate(times):
        names = f"--topic debits --as debits-{number} --topic credits --as credits-{number}"
        millrace(cluster.nodes[1], f"restore server.properties --at {time} {names}")
        debits = read_committed(cluster, f"debits-{number}", 2)
        assert read_committed(cluster, f"credits-{number}", 2) == debits
        assert all(int(value) % 5 for numbers in debits.values() for value in numbers)
        sizes.append(sum(map(len, debits.values())))
    assert sizes == sorted(sizes) and sizes[0] < sizes[-1]


def test_cluster_goes_back_in_time_except_for_its_acls_and_schemas(start_with_ctl):
    acls = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
    }
    original, ctl = start_with_ctl(ALL_TOPICS | ON_REQUEST | acls)
    orders = Partition.create(original, "orders")
    written = orders.write_objects(3)
    create_topic(original, "_schemas", config={"cleanup.policy": "compact"})
    create_topic(original, "app-store-changelog", config=COMPACTED)
    write(original, "app-store-changelog", [{"key": "count", "value": "1"}])
    commit(original, "app", "orders", 4)
    ctl.run("acl create --principal mallory --topic orders --operation read")
    time = create_point(ctl)

    orders.write_objects(2, seed=1)
    commit(original, "app", "orders", 12)
    write(original, "app-store-changelog", [{"key": "count", "value": "2"}])
    write(original, "_schemas", [{"key": "new", "value": "schema"}])
    alter_topic(original, "orders", "retention.ms=1,local.retention.ms=1")
    orders.wait_for(EARLIEST, 15)
    ctl.run("acl delete --principal mallory --topic orders --operation read --yes")
    create_topic(original, "newer")
    create_point(ctl)
    original.close()

    cluster, ctl = start_with_ctl(acls)
    report = follow(cluster.nodes[1], RESTORE_CLUSTER, original.id, f"--at {time}")
    missing, to_discard = report.split("Not restored:")[1].split("discard:")
    assert "topic newer, which was created after" in missing
    assert "state.dir" in to_discard and "app-store-changelog" in to_discard

    assert Partition(cluster, "orders").read_values() == written
    assert committed(cluster, "app", "orders") == 4
    assert read_committed(cluster, "app-store-changelog") == {b"count": [b"1"]}
    assert read_committed(cluster, "_schemas") == {b"new": [b"schema"]}
    assert ctl.json("acl list") == []


def test_takeover_continues_from_an_earlier_point(start_with_ctl, bucket):
    original, ctl = start_with_ctl()
    orders = Partition.create(original, "orders")
    written = orders.write_objects(2)
    alter_topic(original, "orders", "remote.log.copy.disable=true,local.retention.bytes=-2")
    orders.write([b"only in the chain"])
    time = create_point(ctl)
    alter_topic(original, "orders", "remote.log.copy.disable=false,local.retention.bytes=0")
    orders.write_objects(2, seed=1)
    original.close()
    backdate_heartbeats(bucket, original)

    cluster, ctl = start_with_ctl()
    follow(cluster.nodes[1], RESTORE_CLUSTER, original.id, f"--take-over --at {time}")
    orders = Partition(cluster, "orders")
    alter_topic(cluster, "orders", "remote.log.copy.disable=false,local.retention.bytes=0")
    written += [b"only in the chain", *orders.write_objects(2, seed=2)]
    assert orders.read_values() == written
    restore_orders(cluster, create_point(ctl))
    assert Partition(cluster, "orders-restored").read_values() == written


@pytest.mark.expect_warnings("tiered storage:")
def test_rehearsal_continues_if_the_original_deletes_the_point(start_with_ctl, bucket):
    original, original_ctl = start_with_ctl()
    create_topic(original, "orders", config=TIERED | {"local.retention.bytes": -2})
    orders, written = Partition(original, "orders"), values(3, 10_000)
    for value in written:
        orders.write([value])
        create_point(original_ctl)
    chain = topic_keys(bucket)

    # The rate limit holds the restore after its first object.
    cluster, ctl = start_with_ctl({DOWNLOAD_RATE: 100})
    with ThreadPoolExecutor(1) as pool:
        restore = pool.submit(follow, cluster.nodes[1], RESTORE_CLUSTER, original.id)
        wait_until("the restore runs", lambda: health(cluster.nodes[1])["restoringPartitions"])

        orders.write([b"later"])
        alter_topic(original, "orders", "local.retention.bytes=0")
        settings = f"--config {PREFIX}.window.ms=0 --config {PREFIX}.interval.ms=100"
        original_ctl.run(f"-b {original.bootstrap} cluster alter --yes {settings}")
        wait_until("the chain is deleted", lambda: not chain & topic_keys(bucket))
        ctl.run(f"cluster alter --yes --config {DOWNLOAD_RATE}={10**9}")
        restore.result()
    assert Partition(cluster, "orders").read_values() == written


def test_compacted_topic_has_the_values_of_each_point(start_with_ctl):
    cluster, ctl = start_with_ctl()
    create_topic(cluster, "orders", config=COMPACTED)
    state, states = {}, {}
    for round_number in range(4):
        changes = {f"key-{key}": f"{round_number}" for key in range(round_number, 6)}
        changes[f"key-{round_number}"] = None
        write(cluster, "orders", [{"key": key, "value": value} for key, value in changes.items()])
        state = {key: value for key, value in (state | changes).items() if value}

        # The tombstone is gone before the point has seen it.
        def is_compacted():
            return len(Partition(cluster, "orders").read()) == len(state)  # noqa: B023

        wait_until("the topic is compacted", is_compacted)
        states[create_point(ctl)] = state

    for number, (time, expected) in enumerate(states.items()):
        arguments = f"restore server.properties --at {time} --topic orders --as at-{number}"
        millrace(cluster.nodes[1], arguments)
        restored = read_committed(cluster, f"at-{number}")
        assert {key.decode(): last.decode() for key, (*_, last) in restored.items()} == expected


@pytest.mark.parametrize("config", [TIERED, {}], ids=["tiered", "not-tiered"])
def test_trimmed_records_stay_until_their_points_have_ended(start_with_ctl, bucket, config):
    cluster, ctl = start_with_ctl(ALL_TOPICS | {f"{PREFIX}.window.ms": 3_600_000})
    create_topic(cluster, "orders", config=config)
    orders = Partition(cluster, "orders")
    orders.write([b"secret"])
    time = create_point(ctl)
    orders.write([b"public"])
    create_point(ctl)
    orders.delete_records(1)

    def has_secret():
        paths = (bucket.directory / key for key in topic_keys(bucket))
        return any(path.exists() and b"secret" in path.read_bytes() for path in paths)

    create_point(ctl)
    assert_stays("the bucket has the record", has_secret, 1)
    ctl.run(f"cluster alter --yes --config {PREFIX}.window.ms=0")
    wait_until("the record is deleted", lambda: not has_secret())
    assert "its oldest is" in restore_orders(cluster, time, succeeds=False)
    ctl.run(f"cluster alter --yes --config {PREFIX}.window.ms=1h")
    restore_orders(cluster, create_point(ctl))
    assert Partition(cluster, "orders-restored").read() == [(1, b"public")]


def test_key_stays_deleted_if_its_tombstone_was_purged_between_two_points(start_with_ctl):
    cluster, ctl = start_with_ctl()
    create_topic(cluster, "orders", config=COMPACTED | {"delete.retention.ms": 86_400_000})
    write(cluster, "orders", [{"key": key, "value": "value"} for key in ("erased", "kept")])
    create_point(ctl)

    alter_topic(cluster, "orders", "delete.retention.ms=0")
    write(cluster, "orders", [{"key": "erased", "value": None}, {"key": "kept", "value": "new"}])
    wait_until("the key is erased", lambda: len(Partition(cluster, "orders").read()) == 1)
    alter_topic(cluster, "orders", "delete.retention.ms=86400000")
    restore_orders(cluster, create_point(ctl))
    assert read_committed(cluster, "orders-restored").keys() == {b"kept"}


def test_points_follow_the_log_after_a_return_to_a_volume_snapshot(start_with_ctl, tmp_path):
    cluster, ctl = start_with_ctl()
    create_topic(cluster, "orders")
    node, orders = cluster.nodes[1], Partition(cluster, "orders")
    orders.write([b"shared"])
    node.stop()
    shutil.copytree(node.directory / "data", tmp_path / "snapshot")
    node.start()
    orders.write([b"lost"])
    create_point(ctl)

    node.stop()
    shutil.rmtree(node.directory / "data")
    (tmp_path / "snapshot").rename(node.directory / "data")
    node.start()
    for value in (b"new", b"newer"):
        orders.write([value])
    restore_orders(cluster, create_point(ctl))
    assert Partition(cluster, "orders-restored").read_values() == [b"shared", b"new", b"newer"]


def test_listed_topic_keeps_its_points_when_tiering_is_disabled(start_with_ctl, bucket):
    cluster, ctl = start_with_ctl()
    written = Partition.create(cluster, "orders").write_objects(2)
    time = create_point(ctl)
    before = topic_keys(bucket)

    alter_topic(cluster, "orders", "remote.storage.enable=false,remote.log.delete.on.disable=true")
    assert_stays("the objects stay", lambda: before <= topic_keys(bucket), 2)
    restore_orders(cluster, time)
    assert Partition(cluster, "orders-restored").read_values() == written


def test_point_keeps_a_topic_that_the_points_before_and_after_it_lack(start_with_ctl, bucket):
    cluster, ctl = start_with_ctl()
    create_topic(cluster, "orders")
    write(cluster, "orders", [b"value"])
    times = []
    for pattern in ("*", "other", "*", "other"):
        ctl.run(f"cluster alter --yes --config '{PREFIX}.topics={pattern}'")
        times.append(create_point(ctl))

    # Ending the earlier points makes the second the oldest.
    for point in ctl.json("restore-point list"):
        if point["time"] < times[1]:
            time_ms = round(1000 * datetime.fromisoformat(point["time"]).timestamp())
            next(bucket.directory.glob(f"*/points/{time_ms}")).unlink()
    create_point(ctl)
    assert_stays("an object stays", lambda: topic_keys(bucket), 2)
    restore_orders(cluster, times[2])
    assert Partition(cluster, "orders-restored").read_values() == [b"value"]


def test_deleted_topic_stays_in_its_points_unless_it_is_purged(start_with_ctl, bucket):
    cluster, ctl = start_with_ctl()
    for topic in ("orders", "purged"):
        create_topic(cluster, topic)
        write(cluster, topic, [topic])
    time = create_point(ctl)
    ctl.run("topic delete orders --yes")
    ctl.run("topic delete purged --purge --yes")
    ctl.wait_until_removed("orders")
    create_point(ctl)

    wait_until("only one object is left", lambda: len(topic_keys(bucket)) == 1)
    assert_stays("that object stays", lambda: topic_keys(bucket), 1.5)
    arguments = f"restore server.properties --at {time} --topic purged"
    assert "have been deleted" in millrace(cluster.nodes[1], arguments, succeeds=False)
    (original,) = topic_keys(bucket)
    restore_orders(cluster, time)
    assert Partition(cluster, "orders-restored").read_values() == [b"orders"]

    ctl.run(f"cluster alter --yes --config {PREFIX}.window.ms=0 --config {PREFIX}.interval.ms=100")
    wait_until("the object is deleted", lambda: original not in topic_keys(bucket))


@pytest.mark.expect_warnings(*BROKER_DOWN, INCOMPLETE_POINT)
def test_offline_partition_is_named_and_does_not_stop_the_points(start_with_ctl):
    cluster, ctl = start_with_ctl(nodes=3)
    create_topic(cluster, "orders", 2, replica_assignment=[[1], [3]])
    partitions = [Partition(cluster, "orders", number) for number in (0, 1)]
    for partition in partitions:
        partition.write([b"first"])
    complete = create_point(ctl)
    for partition in partitions:
        partition.write([b"second"])

    cluster.nodes[3].stop()
    assert "partition orders-1" in ctl.error_of("restore-point create --timeout 90s")
    newest = ctl.json("restore-point list")[0]
    assert not newest["complete"]
    findings = ctl.json("cluster health", code=1)["findings"]
    assert any(f"restore point is from {complete}" in each["problem"] for each in findings)
    wait_until("the status says so", lambda: health(cluster.nodes[1])["restorePoints"]["problem"])

    report = restore_orders(cluster, newest["time"])
    assert f"partition orders-1: its records are those of {complete}" in report
    assert f"the last complete one is --at={complete}" in report
    restored = [Partition(cluster, "orders-restored", number).read_values() for number in (0, 1)]
    assert restored == [[b"first", b"second"], [b"first"]]

    cluster.nodes[3].start()
    wait_until("a point is complete", lambda: ctl.attempt("restore-point create").returncode == 0)


@pytest.mark.expect_warnings("tiered storage:")
def test_broken_bucket_stops_neither_writes_nor_trims_and_the_last_point_stays(
    start_with_ctl, bucket, tmp_path
):
    cluster, ctl = start_with_ctl(ALL_TOPICS)
    create_topic(cluster, "orders")
    orders = Partition(cluster, "orders")
    orders.write([b"backed up"])
    ctl.run(f"cluster alter --yes --config {PREFIX}.window.ms=1h")
    time = create_point(ctl)

    # A file in the place of the directory makes every request fail.
    (directory,) = bucket.directory.iterdir()
    moved = directory.rename(tmp_path / "moved")
    directory.touch()
    assert "keeps trying" in ctl.error_of("restore-point create --timeout 3s")
    orders.write([b"trimmed", b"kept"])
    orders.delete_records(2)
    assert metric(cluster.nodes[1], "millrace_restore_point_age_seconds") > 2

    directory.unlink()
    moved.rename(directory)
    restore_orders(cluster, create_point(ctl))
    assert Partition(cluster, "orders-restored").read() == [(2, b"kept")]
    millrace(cluster.nodes[1], f"restore server.properties --at {time} --topic orders --as old")
    assert Partition(cluster, "old").read_values() == [b"backed up"]


@pytest.mark.expect_warnings("tiered storage:")
def test_corrupt_object_is_skipped_only_on_request(start_with_ctl, bucket):
    cluster, ctl = start_with_ctl()
    create_topic(cluster, "orders")
    for value in (b"first", b"damaged", b"last"):
        write(cluster, "orders", [value])
        time = create_point(ctl)
    path = bucket.directory / sorted(topic_keys(bucket))[1]
    path.write_bytes(path.read_bytes().replace(b"damaged", b"changed"))

    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(restore_orders, cluster, time, succeeds=False)
        wait_until("the object is named", lambda: path.name in str(health(cluster.nodes[1])))
        ctl.run("topic delete orders-restored --purge --yes")
        assert "was deleted" in waiting.result()

    restore_orders(cluster, time, "--skip-damaged")
    restored = Partition(cluster, "orders-restored")
    assert restored.read() == [(0, b"first"), (2, b"last")]
    assert restored.offset(LATEST) == 3


@pytest.mark.expect_warnings(INCOMPLETE_POINT)
def test_slow_first_upload_is_reported_and_does_not_stop_the_points(start_with_ctl):
    cluster, ctl = start_with_ctl(ON_REQUEST | {f"{PREFIX}.topics": "orders", UPLOAD_RATE: 1000})
    for topic in ("orders", "large"):
        create_topic(cluster, topic)
    Partition(cluster, "large").write(values(3000))
    create_point(ctl)

    ctl.run(f"cluster alter --yes --config '{PREFIX}.topics=*'")
    (finding,) = ctl.json("cluster health", code=1)["findings"]
    assert "new list of topics" in finding["problem"]

    def is_named():
        return "partition large-0" in (health(cluster.nodes[1])["restorePoints"]["problem"] or "")

    wait_until("a point goes on without the partition", is_named, 100)
    ctl.run(f"cluster alter --yes --config {UPLOAD_RATE}={10**9}")
    create_point(ctl)


def test_points_stay_complete_while_a_copy_of_a_topic_is_restored(start_with_ctl):
    cluster, ctl = start_with_ctl(ALL_TOPICS | ON_REQUEST | {DOWNLOAD_RATE: 1000})
    create_topic(cluster, "orders")
    Partition(cluster, "orders").write(values(3000))
    time = create_point(ctl)

    with ThreadPoolExecutor(1) as pool:
        restore = pool.submit(restore_orders, cluster, time)
        wait_until("the restore runs", lambda: health(cluster.nodes[1])["restoringPartitions"])
        try:
            create_point(ctl)
        finally:
            ctl.run(f"cluster alter --yes --config {DOWNLOAD_RATE}={10**9}")
        restore.result()


def test_idle_partitions_upload_nothing(start_with_ctl, bucket):
    cluster, ctl = start_with_ctl()
    create_topic(cluster, "orders", 20)
    write(cluster, "orders", [{"value": "x", "partition": number} for number in range(20)])
    commit(cluster, "app", "orders", 1)
    create_point(ctl)
    before = topic_keys(bucket)

    write(cluster, "orders", [b"y"])
    create_point(ctl)
    added = Counter(re.search(r"/backup/(\d+)/", key)[1] for key in topic_keys(bucket) - before)
    assert added == {"0": 1}


def test_cluster_without_a_bucket_says_how_to_get_points(start_cluster, tmp_path):
    ctl = Ctl(tmp_path, start_cluster())
    assert "millrace.remote.storage.url" in ctl.error_of("restore-point list")
    assert "millrace.remote.storage.url" in ctl.error_of("restore-point create")
    assert "restore_point" not in ctl.json("cluster health")
