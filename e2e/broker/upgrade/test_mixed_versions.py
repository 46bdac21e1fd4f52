"""Failures and limits in a cluster whose brokers run different versions."""

from contextlib import closing

import pytest
from confluent_kafka import Producer
from harness import wait_until
from harness.clients import create_topic
from harness.cluster import write_peer_secret
from harness.disk import Disk
from harness.faults import BROKER_DOWN
from harness.metrics import metric
from harness.wait import assert_stays
from harness.wire_admin import WireAdmin

from .test_upgrade import start_with

pytestmark = pytest.mark.millrace_only("both versions are builds of Millrace")

DIRECTORY_FAILED = ("log directory failed", "taking raft worker offline")
# Without its notices, a failed replica on a live broker is noticed only after 25 s or more.
FAILOVER_TIMEOUT_S = 20


@pytest.fixture
def disk(tmp_path):
    with closing(Disk(tmp_path / "disk")) as disk:
        yield disk


def upgrade(node, version):
    node.stop()
    start_with(version, node)


@pytest.mark.parametrize(
    ("upgraded", "replicas"),
    [([1], [1, 2, 3]), ([2, 3], [1, 2, 3]), ([1, 2, 3], [2, 1, 3])],
    ids=["new leader", "old leader", "new follower"],
)
@pytest.mark.expect_warnings(*BROKER_DOWN, *DIRECTORY_FAILED)
def test_idle_partitions_react_to_a_failed_log_directory(
    new_version, old_version, disk, start_cluster, tmp_path, upgraded, replicas
):
    def log_dirs(node):
        return {"log.dirs": f"{node.directory}/data,{tmp_path}/disk/data"} if node.id == 1 else {}

    settings = old_version.peer_secret_settings(write_peer_secret(tmp_path))
    cluster = start_cluster(system=old_version, nodes=3, settings=settings, node_settings=log_dirs)
    for node_id in upgraded:
        upgrade(cluster.nodes[node_id], new_version)
    # Broker 1 places some replicas of each topic in each of its log directories.
    for topic in ("idle", "busy"):
        create_topic(cluster, topic, 4, replica_assignment=[replicas] * 4)
    admin = WireAdmin(cluster)
    admin.wait_until_in_sync(["idle", "busy"])
    for node_id in upgraded:
        node = cluster.nodes[node_id]
        wait_until(
            "all groups quiesce", lambda n=node: metric(n, "millrace_raft_awake_groups") <= 1
        )

    disk.fail()
    producer = Producer(cluster.client_config())
    for partition in range(4):
        producer.produce("busy", b"reveals the failure", partition=partition)

    def has_failed_over():
        states = admin.partitions(["idle"]).values()
        if replicas[0] == 1:
            return all(s.leader for s in states) and any(s.leader != 1 for s in states)
        return any(state.in_sync == [2, 3] for state in states)

    wait_until("the idle partitions react to the failure", has_failed_over, FAILOVER_TIMEOUT_S)
    assert producer.flush(FAILOVER_TIMEOUT_S) == 0


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_loss_of_an_unrelated_broker_deposes_no_old_leader(
    new_version, old_version, start_cluster, tmp_path
):
    settings = old_version.peer_secret_settings(write_peer_secret(tmp_path))
    cluster = start_cluster(system=old_version, nodes=4, settings=settings)
    followers = [cluster.nodes[2], cluster.nodes[3]]
    for node in followers:
        upgrade(node, new_version)
    create_topic(cluster, "idle", 20, replica_assignment=[[1, 2, 3]] * 20)
    admin = WireAdmin(cluster)
    admin.wait_until_in_sync(["idle"])

    def is_led_by_old_broker():
        return all(state.leader == 1 for state in admin.partitions(["idle"]).values())

    def is_idle():
        admin.elect_preferred()
        awake = [metric(node, "millrace_raft_awake_groups") for node in followers]
        return is_led_by_old_broker() and max(awake) <= 1

    wait_until("all groups quiesce under broker 1", is_idle)
    cluster.nodes[4].kill()
    assert_stays("broker 1 leads all partitions", is_led_by_old_broker, 4)


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_limits_follow_each_brokers_memory_if_the_controller_is_upgraded_last(
    new_version, old_version, start_cluster, tmp_path
):
    settings = old_version.peer_secret_settings(write_peer_secret(tmp_path))
    cluster = start_cluster(system=old_version, nodes=3, settings=settings)
    controller = WireAdmin(cluster).active_controller()
    nodes = sorted(cluster.nodes.values(), key=lambda node: node.id == controller)
    for node, mib in zip(nodes, (128, 256, 1024), strict=True):
        node.settings["millrace.memory.bytes"] = mib << 20
        upgrade(node, new_version)

    def limits():
        return [metric(node, 'millrace_pool_capacity{pool="replicas"}') for node in nodes]

    wait_until("each broker has its own limit", lambda: limits() == [6_553, 13_107, 52_428])
