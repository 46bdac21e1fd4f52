"""A partition that lost its majority continues, and its groups and transactions follow it."""

import pytest
from broker.data_safety.test_cluster_health import get
from broker.data_safety.test_recovery_guide import (
    ADOPT,
    follow,
    lose_directory,
    strays,
    wait_in_sync,
)
from harness import wait_until
from harness.clients import TIMEOUT_S
from harness.metrics import metric
from harness.topic_data import commit, committed
from harness.wire_admin import WireAdmin

from .disasters import (
    BACKLOG,
    COORDINATOR,
    KEPT,
    LOST,
    MARKS,
    MISSED,
    NEW,
    RECOVER,
    RECOVER_LOST,
    SURVIVOR,
    assert_group_reads,
    assert_records,
    assert_reports,
    begin_transaction,
    create_internal_topic,
    create_partition,
    elect,
    end_offset,
    interrupt_transfer,
    lose_replicas,
    numbered,
    read_committed,
    seal_and_restart,
    start_brokers,
    wait_until_offline,
)

pytestmark = MARKS


def recover_stopped_survivor(cluster):
    for broker in LOST:
        cluster.nodes[broker].kill()
    survivor = cluster.nodes[SURVIVOR]
    follow(survivor, RECOVER_LOST, {"0,2": "1,2 --yes"})
    survivor.start()


def elect_running_survivor(cluster):
    lose_replicas(cluster)
    elect(cluster, "orders")


@pytest.mark.parametrize("log_start", [0, len(KEPT) + 10], ids=["adjacent", "beyond_the_log"])
@pytest.mark.parametrize("recover", [recover_stopped_survivor, elect_running_survivor])
def test_survivor_that_was_catching_up_keeps_imported_and_new_records(
    start_cluster, recover, log_start
):
    cluster = start_brokers(start_cluster, nodes=3)
    partition = create_partition(cluster, "orders")
    cluster.nodes[SURVIVOR].stop()
    interrupt_transfer(partition, delete_below=log_start)

    recover(cluster)
    end, new = end_offset(partition), NEW[:200]
    partition.write(new)
    seal_and_restart(cluster, new)

    acknowledged = KEPT + BACKLOG
    assert_records(read_committed(partition), acknowledged[log_start:end] + new, log_start)
    assert max(log_start, len(KEPT)) < end < len(acknowledged), "only a part was imported"


def test_partition_without_any_replica_continues_empty(start_cluster):
    cluster = start_brokers(start_cluster, nodes=3)
    partition = create_partition(cluster, "orders", [1])
    lose_replicas(cluster, [1])

    elect(cluster, "orders")
    partition.write(NEW)
    seal_and_restart(cluster, NEW)
    assert_records(read_committed(partition), NEW)


def test_lost_offsets_partition_leaves_the_offsets_of_other_groups(start_cluster):
    cluster = start_brokers(start_cluster, nodes=3)
    create_internal_topic(cluster, "__consumer_offsets", [1, 2])
    create_partition(cluster, "orders", [3])
    groups = {WireAdmin(cluster).coordinator(group): group for group in ("a", "b")}
    affected, unaffected = groups[1], groups[2]
    for group in (affected, unaffected):
        commit(cluster, group, "orders", 40)
    lose_replicas(cluster, [1])

    elect(cluster, "__consumer_offsets")
    assert committed(cluster, affected, "orders") is None
    commit(cluster, affected, "orders", 70)

    seal_and_restart(cluster, KEPT)
    assert_group_reads(cluster, affected, "orders", KEPT[70:])
    assert_group_reads(cluster, unaffected, "orders", KEPT[40:])


def test_lost_transaction_state_leaves_no_transaction_open(start_cluster):
    cluster = start_brokers(start_cluster, nodes=3)
    create_internal_topic(cluster, "__transaction_state", [1])
    topics = {"orders": [2], "payments": [3]}
    partitions = [create_partition(cluster, *placement) for placement in topics.items()]
    begin_transaction(cluster, "writer", topics)
    lose_replicas(cluster, [1])

    # The transaction must end without any help from its producer.
    elect(cluster, "__transaction_state")
    for partition in partitions:
        assert_records(read_committed(partition), KEPT)

    begin_transaction(cluster, "writer", topics).commit_transaction(TIMEOUT_S)
    seal_and_restart(cluster, KEPT)
    for partition in partitions:
        *kept, last = read_committed(partition)
        assert_records(kept, KEPT)
        assert last.value == b"writer"


@pytest.fixture
def cluster(start_cluster):
    cluster = start_brokers(start_cluster)
    create_internal_topic(cluster, "__consumer_offsets", [COORDINATOR])
    return cluster


def commit_beyond_the_survivor(partition, group):
    """Stops the survivor, and commits the end of the records that it misses."""
    partition.cluster.nodes[SURVIVOR].stop()
    partition.write(MISSED)
    commit(partition.cluster, group, partition.topic, end_offset(partition))


def test_stopped_group_beyond_the_new_end_reads_all_new_records(cluster):
    partition = create_partition(cluster, "orders")
    commit(cluster, "behind", "orders", 40)
    commit_beyond_the_survivor(partition, "ahead")

    elect_running_survivor(cluster)
    partition.write(NEW)
    assert_group_reads(cluster, "behind", "orders", KEPT[40:] + NEW)
    assert_group_reads(cluster, "ahead", "orders", NEW)


def test_offset_goes_back_to_the_lowest_end_of_the_elections_after_its_commit(cluster):
    partition = create_partition(cluster, "orders")
    commit_beyond_the_survivor(partition, "before")
    elect_running_survivor(cluster)

    between = numbered("between", 200)
    partition.write(between)
    wait_in_sync(cluster, [1, 2, 3])
    commit_beyond_the_survivor(partition, "between")
    elect_running_survivor(cluster)

    partition.write(NEW)
    commit(cluster, "after", "orders", len(KEPT + between) + 500)
    seal_and_restart(cluster, NEW)
    assert_records(read_committed(partition), KEPT + between + NEW)
    assert_group_reads(cluster, "after", "orders", NEW[500:])
    assert_group_reads(cluster, "before", "orders", between + NEW)
    assert_group_reads(cluster, "between", "orders", NEW)


def test_partition_with_two_replicas_continues_from_the_one_that_was_behind(cluster):
    lost, survivor = cluster.nodes[1], cluster.nodes[SURVIVOR]
    partition = create_partition(cluster, "orders", [survivor.id, lost.id])
    commit_beyond_the_survivor(partition, "ahead")
    lose_directory(cluster, lost, name="second")
    survivor.start()
    wait_until_offline(cluster, "orders")

    lines = [
        "orders-0: continues from the replica on broker 3 at offset 100",
        "group ahead: orders-0 goes back from offset 1000 to 100",
    ]
    assert_reports(follow(survivor, f"{RECOVER_LOST} --dry-run", {"0,2": "1"}), lines)
    follow(survivor, RECOVER_LOST, {"0,2": "1"}, stdin=f"{cluster.id}\n")
    partition.write(NEW)

    lost.start()
    wait_in_sync(cluster, [1, 3])
    seal_and_restart(cluster, NEW)
    assert_records(read_committed(partition), KEPT + NEW)
    assert_group_reads(cluster, "ahead", "orders", NEW)


def test_only_copy_that_returns_after_its_partition_continued_empty_is_a_stray(start_cluster):
    cluster = start_brokers(start_cluster, nodes=3)
    absent, other = cluster.nodes[1], cluster.nodes[2]
    create_partition(cluster, "orders", [absent.id])
    absent.kill()
    wait_until_offline(cluster, "orders")

    # A broker that is merely down blocks the recovery, because it may return with its records.
    follow(other, RECOVER, stdin=f"{cluster.id}\n", succeeds=False)
    preview = follow(other, f"{RECOVER_LOST} --dry-run", {"0,2": "1"})
    assert_reports(preview, ["orders-0: continues empty at offset 0"])
    follow(other, RECOVER_LOST, {"0,2": "1 --yes"})

    absent.start()
    wait_until("the old copy is a stray", lambda: metric(absent, "millrace_stray_replicas"))
    absent.stop()
    absent.start()
    assert strays(absent) == [("orders", 0, len(KEPT))]


def test_group_that_read_other_records_reads_all_of_a_stray_that_is_adopted_later(cluster):
    absent, other = cluster.nodes[1], cluster.nodes[2]
    partition = create_partition(cluster, "orders", [absent.id])
    absent.kill()
    wait_until_offline(cluster, "orders")
    follow(other, RECOVER_LOST, {"0,2": "1 --yes"})
    partition.write(NEW[:50])
    commit(cluster, "reader", "orders", 50)

    absent.start()
    wait_until("the old copy is a stray", lambda: metric(absent, "millrace_stray_replicas"))
    follow(absent, ADOPT, {"orders": "orders --force"})
    wait_until("the offset is lowered", lambda: committed(cluster, "reader", "orders") == 0)
    assert_group_reads(cluster, "reader", "orders", KEPT)


def test_replica_of_a_broker_that_was_declared_lost_is_a_stray_when_it_returns(cluster):
    absent, survivor = cluster.nodes[1], cluster.nodes[SURVIVOR]
    partition = create_partition(cluster, "orders", [absent.id, survivor.id])
    absent.kill()
    wait_until_offline(cluster, "orders")
    follow(survivor, RECOVER_LOST, {"0,2": "1 --yes"})
    partition.write(NEW)

    absent.start()
    wait_until("the old copy is a stray", lambda: metric(absent, "millrace_stray_replicas"))
    assert strays(absent) == [("orders", 0, len(KEPT))]

    # The cluster cannot know whether its records are still needed.
    steps = wait_until("health names it", lambda: get(absent, "/cluster-health")["nextSteps"])
    assert [step["command"] for step in steps] == ["millrace strays list server.properties"]
