"""No membership change removes a live majority, and each finishes or names its blocker."""

import json
import re

import pytest
from broker.security.raw_client import Connection
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic, produce, read_from_start
from harness.faults import BROKER_DOWN, MOVE_CANCELLED, MOVE_INTERRUPTED, TWO_REPLICAS
from harness.tools import run

from .slow_moves import PAUSED, STALLABLE, fill, release_moves, stall_moves, wait_for_reassignment

REASSIGN = "kafka-reassign-partitions.sh"
QUORUM = "kafka-metadata-quorum.sh"
SETTINGS = PAUSED | {"min.insync.replicas": 1}


def reassign(cluster, action, replicas, *options, exit_code=0):
    plan = cluster.directory / "plan.json"
    move = {"topic": "orders", "partition": 0, "replicas": replicas}
    plan.write_text(json.dumps({"version": 1, "partitions": [move]}))
    command = Admin(cluster).command(REASSIGN, action, "--reassignment-json-file", plan, *options)
    result = run(command, check=False)
    assert result.returncode == exit_code, result
    return result.stdout + result.stderr


def request_reassignment(cluster, replicas):
    """Uses the API, which unlike the tool accepts a broker that is down."""
    topic = {"Name": "orders", "Partitions": [{"PartitionIndex": 0, "Replicas": replicas}]}
    with Connection(cluster.client_config() | {"security.protocol": "PLAINTEXT"}) as client:
        response = client.request("AlterPartitionReassignments", 0, {"Topics": [topic]})
    assert response["Responses"][0]["Partitions"][0]["ErrorCode"] == 0


def start_with_topic(start_cluster, nodes, replicas, settings=SETTINGS):
    cluster = start_cluster(nodes=nodes, settings=settings)
    create_topic(cluster, "orders", config=STALLABLE, replica_assignment=[replicas])
    return cluster, Admin(cluster), fill(cluster, "orders", mib=1)


def assert_available(cluster, records):
    """Appends a record to the partition and to `records`, and reads all of them back."""
    records.append((b"key", b"%d" % len(records)))
    produce(cluster, "orders", records[-1:], {"message.timeout.ms": 15000})
    assert read_from_start(cluster, "orders", 1, len(records)) == records


def wait_until_unlisted(cluster, broker):
    """Waits until the metadata of every other broker omits a broker that was killed."""
    for node in cluster.nodes.values():
        if node.id != broker:
            client = AdminClient({"bootstrap.servers": node.address})
            wait_until(
                f"broker {broker} is unlisted",
                lambda: broker not in client.list_topics(timeout=TIMEOUT_S).brokers,
            )


def wait_for_replicas(admin, replicas):
    admin.wait_until(
        f"the replicas are {replicas}", lambda: sorted(admin.assignment("orders")[0]) == replicas
    )


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED)
def test_removal_that_leaves_no_live_majority_waits_and_can_be_cancelled(start_cluster):
    cluster, admin, records = start_with_topic(start_cluster, 3, [1, 2, 3])
    cluster.nodes[3].kill()
    request_reassignment(cluster, [1, 3])

    blocker = "partition orders-0 waits for broker 3, which is down"
    admin.wait_until("the status names the blocker", lambda: blocker in admin.balancer("status"))
    assert_available(cluster, records)
    wait_until_unlisted(cluster, 3)
    output = reassign(cluster, "--cancel", [1, 3], exit_code=1)
    assert "Successfully cancelled" in output
    assert "cannot clear the throttles of broker 3, which is not running" in output
    assert "Clearing broker-level throttles on brokers 1,2\n" in output
    # That has removed the topic's throttled replicas, so broker 3 no longer matters.
    assert "warning: broker 3 is not running" in reassign(cluster, "--cancel", [1, 3])
    assert "No partition reassignments found" in admin.run(REASSIGN, "--list")
    assert sorted(admin.assignment("orders")[0]) == [1, 2, 3]
    assert_available(cluster, records)

    request_reassignment(cluster, [1, 3])
    cluster.nodes[3].start()
    wait_for_replicas(admin, [1, 3])
    assert_available(cluster, records)


def assert_move_waits_for_a_leader(cluster, follower, records):
    """Moves the partition, which has no majority until `follower` is started, to broker 1."""
    admin = Admin(cluster)
    request_reassignment(cluster, [1])

    blocker = "partition orders-0 waits for a leader"
    admin.wait_until("the status names the blocker", lambda: blocker in admin.balancer("status"))
    follower.start()
    wait_for_replicas(admin, [1])
    assert_available(cluster, records)


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED, *TWO_REPLICAS)
def test_move_names_its_blocker_after_the_leader_has_lost_its_majority(start_cluster):
    cluster, admin, records = start_with_topic(start_cluster, 3, [2, 3])
    follower = cluster.nodes[2 if admin.partitions("orders")[0].leader == 3 else 3]
    follower.kill()
    assert_move_waits_for_a_leader(cluster, follower, records)


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED, *TWO_REPLICAS)
def test_move_names_its_blocker_after_the_leader_has_restarted_without_a_majority(start_cluster):
    cluster = start_cluster(nodes=3, controllers=1, settings=SETTINGS)
    create_topic(cluster, "orders", replica_assignment=[[2, 3]])
    admin, records = Admin(cluster), fill(cluster, "orders", mib=1)
    leader = cluster.nodes[admin.partitions("orders")[0].leader]
    follower = cluster.nodes[2 if leader.id == 3 else 3]
    follower.kill()
    leader.kill()
    leader.start()
    assert_move_waits_for_a_leader(cluster, follower, records)


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED)
def test_tool_moves_a_replica_off_a_broker_that_has_just_stopped(start_cluster):
    cluster, admin, records = start_with_topic(start_cluster, 3, [1, 2, 3])
    cluster.nodes[3].kill()
    reassign(cluster, "--execute", [1, 2])
    wait_for_replicas(admin, [1, 2])
    assert_available(cluster, records)


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED, *TWO_REPLICAS)
def test_graceful_stop_during_a_drain_keeps_the_partition_available(start_cluster):
    cluster, admin, records = start_with_topic(start_cluster, 3, [1, 2])
    stall_moves(admin)
    admin.balancer("drain", "--brokers", 2, "--no-wait")
    wait_for_reassignment(admin)
    assert cluster.nodes[2].stop() == 0
    assert_available(cluster, records)

    release_moves(admin)
    wait_for_replicas(admin, [1, 3])
    assert_available(cluster, records)


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED, *TWO_REPLICAS)
def test_drain_and_decommission_finish_while_the_other_replica_is_stopped(start_cluster):
    cluster, admin, records = start_with_topic(start_cluster, 4, [2, 3])
    assert cluster.nodes[3].stop() == 0
    admin.balancer("drain", "--brokers", 2, "--no-wait")
    wait_for_reassignment(admin)
    assert "Broker 3 is removed" in admin.balancer("decommission", "--brokers", 3)
    wait_for_replicas(admin, [1, 4])
    assert_available(cluster, records)


@pytest.mark.expect_warnings(*MOVE_CANCELLED)
def test_changed_and_cancelled_move_keeps_the_replication_factor_and_accepts_writes(start_cluster):
    settings = PAUSED | {"min.insync.replicas": 2}
    cluster, admin, records = start_with_topic(start_cluster, 3, [1], settings)
    stall_moves(admin)
    reassign(cluster, "--execute", [2])
    reassign(cluster, "--execute", [3], "--additional")
    assert_available(cluster, records)
    admin.run("kafka-topics.sh", "--alter", "--topic", "orders", "--partitions", 2)
    reassign(cluster, "--cancel", [3], "--preserve-throttles")
    moved, added = admin.assignment("orders")
    assert (moved, len(added)) == ([1], 1)


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_controller_is_not_removed_if_the_quorum_would_lose_its_majority(start_cluster):
    cluster = start_cluster(nodes=3)
    admin = Admin(cluster)
    controller = admin.active_controller()
    killed, removed = (node for node in cluster.nodes.values() if node is not controller)
    replication = admin.run(QUORUM, "describe", "--replication")
    directory = re.search(rf"^{removed.id}\s+(\S+)", replication, re.M)[1]
    killed.kill()

    voter = ("--controller-id", removed.id, f"--controller-directory-id={directory}")
    assert "would have no majority" in admin.error_of(QUORUM, "remove-controller", *voter)
    assert admin.voters() == {1, 2, 3}


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED)
def test_drain_names_the_stopped_voter_that_it_waits_for(start_cluster):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    admin = Admin(cluster)
    controller = admin.active_controller()
    drained, killed = (node for node in cluster.nodes.values() if node is not controller)
    admin.wait_until("all nodes vote", lambda: admin.voters() == {1, 2, 3})
    killed.kill()
    admin.wait_until("the voter is down", lambda: not admin.status().nodes[killed.id].is_up)
    admin.balancer("drain", "--brokers", drained.id, "--no-wait")

    blocked_status = admin.balancer("status")
    killed.start()
    admin.wait_until("the vote is handed over", lambda: drained.id not in admin.voters())
    assert "Blocked" not in admin.balancer("status")
    assert f"no majority without node {drained.id}; start node(s) {killed.id}" in blocked_status
