"""/cluster-health, /restart-impact, Metadata and the metrics while volumes are being replaced."""

import json
import shutil
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from harness import wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic, produce, read_from_start
from harness.faults import BROKER_DOWN, DISK_REPLACED, MOVE_INTERRUPTED, TWO_REPLICAS
from harness.metrics import metric
from harness.wait import assert_stays
from harness.wire_admin import WireAdmin

from .test_catch_up import EAGER_COMPACTION, SETTINGS

pytestmark = pytest.mark.millrace_only("Apache Kafka has no /cluster-health")

RECORDS = [(b"%d" % number, bytes(10_000)) for number in range(50)]
# Throttles apply only to sealed records, and eager compaction seals them at once.
THROTTLED = EAGER_COMPACTION | {"leader.replication.throttled.replicas": "*"}
THROTTLE = "leader.replication.throttled.rate"
REBUILD = (*DISK_REPLACED, *MOVE_INTERRUPTED, "follower is not catching up")


def get(node, path):
    url = f"http://{node.settings['millrace.metrics.listener']}{path}"

    def attempt():
        try:
            with urlopen(url, timeout=TIMEOUT_S) as response:
                return json.load(response)
        except HTTPError as error:
            with error:
                assert error.code == 503
            return None

    return wait_until(f"node {node.id} answers {path}", attempt)


def problems(node):
    """Returns the topics in each list of /cluster-health that is not empty."""
    health = get(node, "/cluster-health")
    lists = [name for name in ("offline", "rebuilding", "underReplicated") if health[name]]
    return {name: [entry["topic"] for entry in health[name]] for name in lists}


def wait_for_problems(node, **expected):
    wait_until(f"node {node.id} reports {expected}", lambda: problems(node) == expected)


def partition_according_to(cluster, node):
    return Admin(cluster, {"bootstrap.servers": node.address}).partitions("t")[0]


def has_sealed_records(node):
    # A replica that starts a moment late receives records that its leader has already sealed.
    return any(
        metric(node, f"millrace_{how}_bytes_total") for how in ("sealed", "catch_up_received")
    )


def start_throttled(start_cluster, replicas):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    admin = Admin(cluster)
    create_topic(cluster, "t", config=THROTTLED, replica_assignment=[replicas])
    produce(cluster, "t", RECORDS, {"linger.ms": 500})
    nodes = [cluster.nodes[node_id] for node_id in replicas]
    admin.wait_until("the records are sealed", lambda: all(map(has_sealed_records, nodes)))
    wait_for_problems(cluster.nodes[1])
    for node in cluster.nodes.values():
        admin.alter_broker(node, "--add-config", f"{THROTTLE}=1000")
    return cluster, admin


def lift_throttle(cluster):
    for node in cluster.nodes.values():
        Admin(cluster).alter_broker(node, "--delete-config", THROTTLE)


def replace_volume(cluster, node):
    node.stop()
    shutil.rmtree(node.settings["log.dirs"])
    node.format(cluster.id)
    node.start()


def lose_replicas(cluster, admin, node_ids):
    """Replaces volumes without waiting for the rebuilds, and checks that the topic is offline."""
    for node_id in node_ids:
        replace_volume(cluster, cluster.nodes[node_id])
        admin.wait_until("the metadata has three voters", lambda: len(admin.voters()) == 3)
    for node in cluster.nodes.values():
        admin.wait_until(
            f"node {node.id} names no leader and no ISR",
            lambda node=node: partition_according_to(cluster, node) == (None, [1, 2, 3], []),
        )
        wait_for_problems(node, offline=["t"])
        assert metric(node, "millrace_offline_partitions") == 1
    impact = get(cluster.nodes[1], "/restart-impact?brokers=1,9")
    assert (impact["restartable"], impact["unregistered"]) == ([1], [9])
    assert [entry["topic"] for entry in impact["unavailable"]] == ["t"]
    return get(cluster.nodes[1], "/cluster-health")["offline"][0]["reason"]


@pytest.mark.parametrize("replicas", [[1, 2, 3], [1, 3]], ids=["three", "two"])
@pytest.mark.expect_warnings(*REBUILD, *TWO_REPLICAS)
def test_lost_replica_is_rebuilding_until_it_votes(start_cluster, replicas):
    cluster, admin = start_throttled(start_cluster, replicas)
    replace_volume(cluster, cluster.nodes[3])
    assert "t" in problems(cluster.nodes[1])["rebuilding"]
    # The leader updates its ISR twice a second, and this restart can be quicker than that.
    admin.wait_until(
        "the lost replica leaves the ISR",
        lambda: all(
            3 not in partition_according_to(cluster, node).in_sync
            for node in cluster.nodes.values()
        ),
    )

    def is_reported_everywhere():
        for node in cluster.nodes.values():
            assert "t" in problems(node)["rebuilding"]
            assert 3 not in partition_according_to(cluster, node).in_sync
            assert not get(node, "/restart-impact?brokers=1")["safe"]
        return True

    assert_stays("every broker reports the rebuild", is_reported_everywhere, 3)
    leader = cluster.nodes[admin.partitions("t")[0].leader]
    assert metric(leader, "millrace_under_replicated_partitions") == 1
    wait_until("bytes remain", lambda: get(leader, "/cluster-health")["rebuildingBytes"])
    lift_throttle(cluster)
    for node_id in replicas[:-1]:
        wait_for_problems(cluster.nodes[3])
        replace_volume(cluster, cluster.nodes[node_id])
    assert read_from_start(cluster, "t", 1, len(RECORDS)) == RECORDS


@pytest.mark.expect_warnings(*REBUILD)
def test_lagging_replica_stays_out_of_the_isr_of_a_new_leader(start_cluster):
    cluster, _ = start_throttled(start_cluster, [1, 2, 3])
    admin, survivors = WireAdmin(cluster), [cluster.nodes[1], cluster.nodes[2]]
    cluster.nodes[3].stop()
    sealed = {node: metric(node, "millrace_sealed_bytes_total") for node in survivors}
    produce(cluster, "t", RECORDS, {"linger.ms": 500})
    wait_until(
        "the records that broker 3 lacks are sealed",
        lambda: all(metric(node, "millrace_sealed_bytes_total") > sealed[node] for node in sealed),
    )
    cluster.nodes[3].start()
    assert admin.reassign({("t", 0): [2, 1, 3]}) == []

    def current_leader():
        state = admin.partitions(["t"])["t", 0]
        assert 3 not in state.in_sync
        return state.leader

    def is_elected():
        admin.elect_preferred()
        return current_leader() == 2

    wait_until("broker 2 leads", is_elected)
    assert_stays("broker 2 leads without broker 3", lambda: current_leader() == 2, 2)
    lift_throttle(cluster)
    admin.wait_until_in_sync(["t"])


@pytest.mark.expect_warnings(
    *REBUILD, "unclean election", "deleted the data of a replica", "controlled shutdown timed out"
)
def test_unclean_election_continues_after_two_lost_replicas(start_cluster):
    cluster, admin = start_throttled(start_cluster, [1, 2, 3])
    assert "millrace recover" in lose_replicas(cluster, admin, [3, 2])
    lift_throttle(cluster)
    arguments = ("--election-type", "unclean", "--topic", "t", "--partition", "0")
    admin.run("kafka-leader-election.sh", *arguments)
    wait_for_problems(cluster.nodes[2])
    assert read_from_start(cluster, "t", 1, len(RECORDS)) == RECORDS


@pytest.mark.expect_warnings(*REBUILD, "controlled shutdown timed out")
def test_topic_can_be_deleted_after_all_replicas_are_lost(start_cluster):
    cluster, admin = start_throttled(start_cluster, [1, 2, 3])
    assert "all of its replicas are lost" in lose_replicas(cluster, admin, [3, 2, 1])
    admin.run("kafka-topics.sh", "--delete", "--topic", "t")
    wait_for_problems(cluster.nodes[2])


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_health_is_reported_by_a_controller_and_without_one(start_cluster):
    cluster = start_cluster(nodes=1, controllers=1)
    create_topic(cluster, "t")
    controller = cluster.controllers[101]
    wait_for_problems(controller)
    health = get(controller, "/cluster-health")
    assert (health["broker"], health["serving"], health["partitions"]) == (101, [1, 101], 1)
    assert (health["withoutRack"], health["zoneLoss"]) == ([1, 101], None)
    wait_until(
        "the topic and the metadata quorum depend on one zone each",
        lambda: get(controller, "/cluster-health?zones=1;101")["zoneLoss"]["atRiskCount"] == 2,
    )
    controller.kill()
    wait_for_problems(cluster.nodes[1], offline=["__cluster_metadata"])
