"""Draining, decommissioning and unregistering brokers."""

import os
import pty
import select
import shutil

import pytest
from harness import wait_until
from harness.admin import BALANCER, Admin
from harness.clients import (
    TIMEOUT_S,
    continuous_writes,
    create_topic,
    read_from_start,
    verified_writes,
)
from harness.faults import (
    BROKER_DECOMMISSIONED,
    BROKER_DOWN,
    MOVE_CANCELLED,
    MOVE_INTERRUPTED,
    TWO_REPLICAS,
)

from .slow_moves import (
    PAUSED,
    create_stallable_topic,
    fill,
    release_moves,
    stall_moves,
    wait_for_reassignment,
)

ERASE_LINE = "\r\x1b[2K"


@pytest.mark.parametrize(
    "replication_factor, reason",
    [(3, "has 3 replica(s), and no other broker"), (2, "would be in fewer racks")],
    ids=["replication-factor", "racks"],
)
@pytest.mark.expect_warnings(*TWO_REPLICAS)
def test_impossible_drain_is_rejected_with_the_reason(start_cluster, replication_factor, reason):
    def rack(node):
        return {"broker.rack": "b" if node.id == 3 else "a"}

    cluster = start_cluster(nodes=3, settings=PAUSED, node_settings=rack)
    admin = Admin(cluster)
    create_topic(cluster, "orders", 3, replication_factor=replication_factor)
    # This topic could move, but a rejected drain must not move anything.
    create_topic(cluster, "movable", replica_assignment=[[3]])

    for command in (["drain", "--dry-run"], ["drain"], ["decommission"]):
        error = admin.error_of(BALANCER, *command, "--brokers", 3)
        assert "broker 3 cannot be drained: partition orders-" in error
        assert reason in error
    assert "no broker would remain" in admin.error_of(BALANCER, "drain", "--brokers", "1,2,3")

    admin.assert_assignment_stays("movable", [[3]])
    assert {node.state for node in admin.status().nodes.values()} == {"active"}
    assert admin.voters() == {1, 2, 3}


@pytest.mark.expect_warnings(*MOVE_CANCELLED, *TWO_REPLICAS)
def test_uncordon_cancels_a_drain_and_replicas_and_the_vote_return(start_cluster):
    cluster = start_cluster(nodes=3)
    admin = Admin(cluster)
    create_stallable_topic(cluster, "orders", 6, replication_factor=2)
    records = fill(cluster, "orders", mib=1)

    stall_moves(admin)
    with admin.background_drain(cluster.nodes[3]) as drain:
        wait_for_reassignment(admin)
        admin.wait_until("broker 3 has no vote", lambda: admin.voters() == {1, 2})
        admin.balancer("uncordon", "--brokers", 3)
        _, error = drain.communicate(timeout=TIMEOUT_S)
        assert drain.returncode == 1
        assert "the drain of broker 3 was cancelled" in error

    release_moves(admin)
    admin.wait_until_balanced()
    assert [node.replicas for node in admin.status().nodes.values()] == [4, 4, 4]
    admin.wait_until("broker 3 votes again", lambda: admin.voters() == {1, 2, 3})
    assert sorted(read_from_start(cluster, "orders", 6, len(records))) == records


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED)
def test_drain_survives_kills_of_the_controller_and_the_draining_broker(start_cluster):
    cluster = start_cluster(nodes=4)
    admin = Admin(cluster)
    create_stallable_topic(cluster, "orders", 4)
    values = [value for _, value in fill(cluster, "orders", mib=1)]
    controller = admin.active_controller()
    draining = next(node for node in cluster.nodes.values() if node is not controller)

    with continuous_writes(cluster, "orders", 4) as acknowledged:
        stall_moves(admin)
        admin.balancer("drain", "--brokers", draining.id, "--no-wait")
        wait_for_reassignment(admin)
        controller.kill()
        admin.active_controller(other_than=controller)
        controller.start()
        draining.kill()
        draining.start()
        status = admin.status().nodes[draining.id]
        assert (status.state, status.replicas) == ("draining", 3)

        release_moves(admin)
        # Unlike a second `drain` command, waiting cannot restart a drain that was forgotten.
        admin.wait_until(
            "the broker is drained", lambda: admin.status().nodes[draining.id].state == "drained"
        )

    values += acknowledged
    stored = read_from_start(cluster, "orders", 4, len(values))
    assert sorted(value for _, value in stored) == sorted(values)


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_decommissioned_active_controller_hands_its_vote_to_another_broker(start_cluster):
    cluster = start_cluster(nodes=3)
    admin = Admin(cluster)
    create_topic(cluster, "orders", 4)
    cluster.add_node()
    assert admin.voters() == {1, 2, 3}

    with verified_writes(cluster, "orders", 4):
        controller = admin.active_controller()
        admin.decommission(controller)
        remaining = cluster.nodes.keys() - {controller.id}
        admin.wait_until("the remaining brokers vote", lambda: admin.voters() == remaining)
        admin.active_controller(other_than=controller)


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_broker_with_replicas_cannot_be_unregistered(start_cluster):
    cluster = start_cluster()
    admin = Admin(cluster)
    added = cluster.add_node()
    create_topic(cluster, "orders", 2)
    unregister = ("kafka-cluster.sh", "unregister", "--id", added.id)

    assert "broker 2 still holds 1 replica(s)" in admin.error_of(*unregister)
    added.kill()
    assert "broker 2 still holds 1 replica(s)" in admin.error_of(*unregister)

    added.start()
    admin.balancer("drain", "--brokers", added.id)
    assert "Broker 2 is no longer registered" in admin.run(*unregister)
    assert list(admin.status().nodes) == [1]


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED, *TWO_REPLICAS)
def test_decommissioned_broker_returns_only_with_an_empty_disk(start_cluster):
    cluster = start_cluster(nodes=3)
    admin = Admin(cluster)
    create_topic(cluster, "orders", 6, replication_factor=2)
    records = fill(cluster, "orders", mib=1)
    # With an empty disk, the controller with the lowest id could also bootstrap a second cluster.
    node = cluster.nodes[1]
    admin.decommission(node)

    log_length = len(node.log())
    node.start(wait=False)
    assert node.process.wait(TIMEOUT_S) != 0
    assert "decommissioned" in node.log()[log_length:]
    assert list(admin.status().nodes) == [2, 3]

    shutil.rmtree(node.settings["log.dirs"])
    node.format(cluster.id)
    node.start()
    admin.wait_until_balanced()
    assert [node.replicas for node in admin.status().nodes.values()] == [4, 4, 4]
    admin.wait_until("broker 1 votes again", lambda: admin.voters() == {1, 2, 3})
    assert sorted(read_from_start(cluster, "orders", 6, len(records))) == records


def test_drain_shows_a_progress_bar_only_on_a_terminal(start_cluster):
    cluster = start_cluster()
    admin = Admin(cluster)
    added = cluster.add_node()
    create_stallable_topic(cluster, "orders", 4)
    fill(cluster, "orders", mib=1)
    screen, terminal = (os.fdopen(descriptor, "r+b", buffering=0) for descriptor in pty.openpty())
    shown = bytearray()

    def wait_until_shown(text):
        def is_shown():
            while select.select([screen], [], [], 0)[0]:
                shown.extend(screen.read(4096))
            return text.encode() in shown

        wait_until(f"the terminal shows {text!r}", is_shown)

    stall_moves(admin)
    with screen, terminal:
        with admin.background_drain(added, terminal) as bar, admin.background_drain(added) as plain:
            wait_until_shown(f"{ERASE_LINE}[{'-' * 30}] 0 of 2 replicas moved")
            assert plain.stdout.readline() == "0 of 2 replicas moved\n"
            release_moves(admin)
            wait_until_shown(f"{ERASE_LINE}Broker 2 is drained.")
            assert [bar.wait(TIMEOUT_S), plain.wait(TIMEOUT_S)] == [0, 0]
            assert "\x1b" not in plain.stdout.read()
