"""Quiesced replicas notice a change of leader while the network fault that hid it lasts.

A broker's first periodic wake-up comes a minute after its start, and overcomes lost messages 30
seconds later. The deadlines end before that, so each test needs the event that it is about.
"""

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.faults import BROKER_DOWN
from harness.metrics import metric
from harness.protocol import batch
from harness.wait import assert_stays
from harness.wire_admin import WireAdmin
from harness.wire_client import WireClient

from .peer_proxy import BULK, ProxiedCluster

pytestmark = [
    pytest.mark.millrace_only("Apache Kafka has no quiescence"),
    pytest.mark.expect_warnings(
        *BROKER_DOWN, "closing inter-broker connection after a failed handshake"
    ),
]

PARTITIONS = {("t", number) for number in range(12)}
SETTINGS = {"millrace.balancer.enabled": "false", "auto.leader.rebalance.enable": "false"}
REACTION_TIMEOUT_S = 15
# For this long, a live broker excuses the silence of its replicas.
MAX_SILENCE_S = 30
NOT_LEADER_OR_FOLLOWER = 6


@pytest.fixture
def peer_timeout_ms():
    return 2000


@pytest.fixture
def cluster(start_cluster, peer_timeout_ms):
    """Three brokers with quiesced partitions, all of which broker 1 leads."""
    settings = SETTINGS | {"millrace.peer.timeout.ms": str(peer_timeout_ms)}
    cluster = start_cluster(ProxiedCluster, nodes=3, settings=settings)
    create_topic(cluster, "t", len(PARTITIONS), replica_assignment=[[1, 2, 3]] * len(PARTITIONS))
    WireAdmin(cluster).wait_until_in_sync(["t"])
    elect_preferred(cluster, 1)
    wait_until_quiesced(cluster, 1, 2, 3)
    return cluster


def led_by(cluster, *node_ids):
    client = WireClient(cluster.bootstrap)
    addresses = [cluster.nodes[node_id].address for node_id in node_ids]
    return set().union(*(client.led_partitions(address, PARTITIONS) for address in addresses))


def elect_preferred(cluster, node_id):
    def is_elected():
        WireAdmin(cluster).elect_preferred()
        return led_by(cluster, node_id) == PARTITIONS

    wait_until(f"broker {node_id} leads all partitions", is_elected)


def wait_until_quiesced(cluster, *node_ids):
    def are_quiesced():
        # The metadata group never quiesces.
        return all(metric(cluster.nodes[n], "millrace_raft_awake_groups") <= 1 for n in node_ids)

    wait_until(f"the replicas on the brokers {node_ids} are quiesced", are_quiesced)


def wait_for_reaction(description, condition):
    wait_until(description, condition, REACTION_TIMEOUT_S)


def write_to_broker_1(cluster):
    """Writes to the first partition with acks=1, and returns the error code."""
    topic = {"Name": "t", "PartitionData": [{"Index": 0, "Records": batch([b"value"])}]}
    body = {"Acks": 1, "TimeoutMs": 5000, "TopicData": [topic]}
    response = WireClient(cluster.bootstrap).send(cluster.nodes[1].address, "Produce", 9, body)
    return response["Responses"][0]["PartitionResponses"][0]["ErrorCode"]


@pytest.mark.parametrize("loses_messages", [False, True])
def test_paused_leader_learns_of_a_successor_that_it_cannot_reach(cluster, loses_messages):
    cluster.cut(1, 2)
    with cluster.nodes[1].hanging():
        if loses_messages:
            cluster.blocked.add((3, 1, BULK))
        wait_for_reaction("the others lead", lambda: led_by(cluster, 2, 3) == PARTITIONS)
        wait_until_quiesced(cluster, 2, 3)
        cluster.blocked.discard((3, 1, BULK))

    wait_for_reaction("broker 1 leads nothing", lambda: not led_by(cluster, 1))


@pytest.mark.parametrize("peer_timeout_ms", [30_000])
@pytest.mark.parametrize("reopens", [False, True])
def test_leader_learns_of_a_successor_after_a_pause_within_the_peer_timeout(cluster, reopens):
    cluster.cut(1, 2)
    with cluster.nodes[1].hanging():
        cluster.blocked.add((3, 1, BULK))
        wait_for_reaction("the others lead", lambda: led_by(cluster, 2, 3) == PARTITIONS)
        if reopens:
            cluster.blocked.discard((3, 1, BULK))

    wait_for_reaction("broker 1 leads nothing", lambda: not led_by(cluster, 1))


def test_leader_steps_down_if_it_cannot_connect_to_its_last_follower(cluster):
    # Without broker 2, there is no successor of which broker 1 could learn.
    cluster.nodes[2].kill()
    cluster.block(1, 3)

    wait_for_reaction(
        "broker 1 rejects writes", lambda: write_to_broker_1(cluster) == NOT_LEADER_OR_FOLLOWER
    )
    wait_for_reaction("the idle leaders step down too", lambda: not led_by(cluster, 1))


def test_leader_steps_down_without_a_bulk_connection_to_its_last_follower(cluster):
    cluster.cut(1, 2)
    cluster.blocked.add((1, 3, BULK))

    wait_for_reaction(
        "broker 1 rejects writes", lambda: write_to_broker_1(cluster) == NOT_LEADER_OR_FOLLOWER
    )
    wait_for_reaction("another broker leads", lambda: ("t", 0) in led_by(cluster, 2, 3))


@pytest.mark.parametrize("peer_timeout_ms", [30_000])
def test_leader_keeps_leading_without_bulk_connections_within_the_peer_timeout(cluster):
    cluster.blocked |= {(1, 2, BULK), (1, 3, BULK)}

    assert_stays("broker 1 accepts writes", lambda: write_to_broker_1(cluster) == 0, 4)


def test_followers_replace_a_leader_whose_raft_messages_are_lost(cluster):
    cluster.discarded |= {(1, 2, BULK), (1, 3, BULK)}
    assert write_to_broker_1(cluster) == 0

    wait_until(
        "another broker leads the partition",
        lambda: ("t", 0) in led_by(cluster, 2, 3),
        MAX_SILENCE_S + REACTION_TIMEOUT_S,
        interval_s=0.5,
    )
    assert ("t", 0) not in led_by(cluster, 1)


def test_follower_that_misses_a_transfer_stops_serving_consumers(cluster):
    admin, client = WireAdmin(cluster), WireClient(cluster.bootstrap)
    partitions = [{"Partition": number} for _, number in PARTITIONS]
    fetch = {"ReplicaId": -1, "Topics": [{"Topic": "t", "Partitions": partitions}]}

    def fetch_errors():
        response = client.send(cluster.nodes[3].address, "Fetch", 11, fetch)
        return {partition["ErrorCode"] for partition in response["Responses"][0]["Partitions"]}

    # The new order of the replicas wakes them, so it must precede the fault.
    assert not admin.reassign({partition: [2, 1, 3] for partition in PARTITIONS})
    assert_stays("broker 3 serves consumers", lambda: fetch_errors() == {0}, 1)
    wait_until_quiesced(cluster, 1, 2, 3)

    cluster.cut(2, 3)
    elect_preferred(cluster, 2)
    wait_for_reaction("broker 3 rejects them", lambda: fetch_errors() == {NOT_LEADER_OR_FOLLOWER})
