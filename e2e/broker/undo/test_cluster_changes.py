"""Kept topics and saves survive restarts, failovers and drains, and block none of them."""

import pytest
from harness import assert_stays, wait_until
from harness.admin import Admin
from harness.faults import BROKER_DECOMMISSIONED, BROKER_DOWN
from harness.share_groups import create_share_group, start_offsets
from harness.topic_data import commit, committed
from harness.wire_admin import WireAdmin

from .support import (
    MILLRACE_ONLY,
    RECORDS,
    create_filled,
    delete,
    values,
    wait_for_removal_reason,
)

pytestmark = MILLRACE_ONLY


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_kept_topic_and_saves_survive_a_crash_of_all_brokers_and_a_failover(start_own):
    cluster, ctl = start_own()
    create_filled(cluster, "orders")
    commit(cluster, "billing", "orders", 2)
    commit(cluster, "billing", "orders", 4)
    create_share_group(cluster.bootstrap, "queue", "orders", 1, start=3)
    delete(cluster, "orders")
    kept = ctl.wait_until_measured("orders")

    for node in cluster.nodes.values():
        node.kill()
    for node in cluster.nodes.values():
        node.start(wait=False)
    for node in cluster.nodes.values():
        node.wait_until_serving()
    assert ctl.deleted("orders") == [kept]

    # The undeletion needs neither the group's coordinator nor all replicas.
    admin = WireAdmin(cluster)
    admin.wait_until_in_sync(["__consumer_offsets"])
    cluster.nodes[admin.coordinator("billing")].kill()
    ctl.run("topic undelete orders --timeout 60s")
    assert values(cluster, "orders") == RECORDS
    assert committed(cluster, "billing", "orders") == 4
    assert start_offsets(cluster.bootstrap, "queue") == {("orders", 0): 3}

    ctl.run("group undo billing --yes --timeout 60s")
    assert committed(cluster, "billing", "orders") == 2


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_undeletion_warns_of_partitions_that_have_gone_offline(start_own):
    cluster, ctl = start_own()
    create_filled(cluster, "orders", replica_assignment=[[3]])
    delete(cluster, "orders")
    cluster.nodes[3].stop()

    undeleted = ctl.run("topic undelete orders --timeout 60s")
    assert "1 of the topic's partitions have no leader" in undeleted.stderr


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_drain_moves_a_kept_topic(start_own):
    cluster, ctl = start_own()
    create_filled(cluster, "orders", replica_assignment=[[3]])
    delete(cluster, "orders")
    ctl.wait_until_measured("orders")

    admin = Admin(cluster)
    admin.decommission(cluster.nodes[3])
    ctl.run("topic undelete orders")
    assert values(cluster, "orders") == RECORDS


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_kept_topic_that_cannot_move_does_not_block_a_drain(start_own):
    cluster, ctl = start_own()
    create_filled(cluster, "orders")
    delete(cluster, "orders")
    ctl.wait_until_measured("orders")

    # The two other brokers cannot hold three replicas.
    Admin(cluster).decommission(cluster.nodes[3])
    assert ctl.deleted("orders") == []
    wait_for_removal_reason(cluster, "orders", "it could not be moved")


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_broker_with_only_a_kept_topic_can_be_unregistered(start_own):
    cluster, ctl = start_own(nodes=1)
    added = cluster.add_node()
    create_filled(cluster, "orders", replica_assignment=[[added.id]])
    delete(cluster, "orders")
    ctl.wait_until_measured("orders")

    added.kill()
    Admin(cluster).run("kafka-cluster.sh", "unregister", "--id", added.id)
    assert ctl.deleted("orders") == []


def test_kept_topic_is_no_load_for_the_balancer(start_own):
    cluster, _ = start_own()
    create_filled(cluster, "old", partitions=60, replication_factor=1)
    create_filled(cluster, "live", partitions=12, replication_factor=1)
    delete(cluster, "old")
    cluster.add_node()

    def counts():
        states = WireAdmin(cluster).partitions(["live"]).values()
        return [sum(node in state.replicas for state in states) for node in cluster.nodes]

    wait_until("the live partitions are even", lambda: counts() == [3, 3, 3, 3])
    assert_stays("they stay even", lambda: counts() == [3, 3, 3, 3], 3)


@pytest.mark.expect_warnings(*BROKER_DOWN, "reassignments are blocked", "cannot")
def test_stuck_move_of_a_kept_topic_does_not_hold_up_a_rebuild(start_own):
    cluster, _ = start_own({"millrace.balancer.dead.broker.timeout.ms": 6000})
    lost = cluster.add_node()
    create_filled(cluster, "old", partitions=8, replica_assignment=[[4]] * 8)
    create_filled(cluster, "live", replica_assignment=[[1, 2, 4]])

    admin = WireAdmin(cluster)
    lost.kill()
    admin.reassign({("old", partition): [3] for partition in range(8)})
    delete(cluster, "old")

    def is_rebuilt():
        (state,) = admin.partitions(["live"]).values()
        return sorted(state.replicas) == [1, 2, 3]

    wait_until("the live partition is rebuilt", is_rebuilt)
