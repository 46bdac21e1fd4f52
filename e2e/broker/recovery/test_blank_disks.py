"""A broker can return to its own volume after a blank one, or a duplicate, has taken its place.

A *duplicate* is a second process with the same node ID and a newly formatted directory.
"""

import re
import shutil

import pytest
from broker.data_safety.test_cluster_health import get, wait_for_problems
from broker.data_safety.test_recovery_guide import (
    DELETE,
    JOIN,
    RECOVERY,
    assert_contains,
    create_orders,
    follow,
    strays,
    wait_in_sync,
    write,
)
from harness import logs
from harness.admin import Admin
from harness.clients import create_topic, produce
from harness.cluster import Node
from harness.faults import DISK_REPLACED, MOVE_INTERRUPTED
from harness.systems import Millrace
from harness.tools import run
from harness.wait import assert_stays, wait_until

pytestmark = [
    pytest.mark.millrace_only("Apache Kafka has no strays tool and no /cluster-health"),
    pytest.mark.expect_warnings(*DISK_REPLACED, *MOVE_INTERRUPTED, *RECOVERY),
]
DUPLICATE_ID = ("in use by another connected process", "each broker needs a unique node.id")


@pytest.fixture
def cluster(start_cluster):
    return start_cluster(nodes=3, settings={"millrace.balancer.enabled": "false"})


@pytest.fixture
def producer(cluster):
    """Writes 0 to 3 to `orders` on all brokers and to `single` on broker 3."""
    create_topic(cluster, "single", config={"min.insync.replicas": "1"}, replica_assignment=[[3]])
    produce(cluster, "single", [(None, b"%d" % number) for number in range(4)])
    # Broker 3 leads, so it has every record.
    return create_orders(cluster, [3, 1, 2])


@pytest.fixture
def duplicate(cluster):
    """A duplicate of broker 3 with its own ports, which has not been started."""
    duplicate = Node(
        cluster.system, 3, cluster.directory / "duplicate", cluster.ports, cluster.network, ()
    )
    controllers = [cluster.nodes[node_id].controller_address for node_id in (1, 2)]
    own_settings = duplicate.settings | {
        "listeners": f"PLAINTEXT://{duplicate.address},CONTROLLER://{duplicate.controller_address}",
        "advertised.listeners": f"PLAINTEXT://{duplicate.address}",
        "controller.quorum.voters": None,
        "controller.quorum.bootstrap.servers": ",".join(controllers),
        "log.dirs": duplicate.directory / "data",
    }
    duplicate.settings = cluster.nodes[3].settings | own_settings
    duplicate.format(cluster.id, "--no-initial-controllers")

    yield duplicate

    logs.unwatch(duplicate.checked_log)
    duplicate.kill()
    shutil.rmtree(duplicate.directory / "data")
    print(f"--- {duplicate.log_path}\n{duplicate.log_tail()}")


def wait_for_three_voters(cluster):
    # The tool must not ask broker 3, whose duplicate may have replaced it.
    admin = Admin(cluster, {"bootstrap.servers": cluster.nodes[1].address})
    admin.wait_until("the metadata has three voters", lambda: admin.voters() == {1, 2, 3})


def wait_until_replaced(cluster, blank):
    """Waits until a blank broker 3 has rebuilt every replica that it can."""
    wait_for_problems(blank, offline=["single"])
    wait_for_three_voters(cluster)


def start_once_on_a_blank_volume(cluster, node):
    """Leaves the node stopped, with its own volume mounted again."""
    data, unmounted = node.directory / "data", node.directory / "unmounted"
    node.stop()
    data.rename(unmounted)

    node.format(cluster.id)
    node.start()
    wait_until_replaced(cluster, node)

    node.stop()
    shutil.rmtree(data)
    unmounted.rename(data)


def assert_has_returned(cluster):
    wait_for_three_voters(cluster)
    assert_contains(cluster, range(4), topic="single")


def next_steps(cluster, pattern):
    """Returns the steps in broker 1's health whose problem or command matches `pattern`."""
    steps = get(cluster.nodes[1], "/cluster-health")["nextSteps"]
    return [step for step in steps if re.search(pattern, f"{step['problem']} {step['command']}")]


def test_broker_returns_to_its_own_volume_after_a_blank_start(cluster, producer):
    node = cluster.nodes[3]
    start_once_on_a_blank_volume(cluster, node)
    write(producer, range(4, 8))

    node.start()
    assert_has_returned(cluster)

    # The blank broker replaced the replica of orders, so the old one is in the way of a new one.
    wait_until("the old replica is a stray", lambda: ("orders", 0, 4) in strays(node))
    table = follow(node, "millrace strays list server.properties")
    assert re.search(r" orders .* true ", table), "the stray is not blocking"

    # Health names the stray and the command that clears it.
    step, *_ = wait_until("health names the stray", lambda: next_steps(cluster, "orders.*strays"))
    assert "millrace strays" in step["command"]
    millracectl = [Millrace().program("millracectl"), "--bootstrap-server", cluster.bootstrap]
    assert step["command"] in run([*millracectl, "cluster", "health"], check=False).stdout

    follow(node, DELETE)
    wait_in_sync(cluster, [1, 2, 3])
    wait_until("health has no step for strays", lambda: not next_steps(cluster, "strays"))
    assert_contains(cluster, range(8))


@pytest.mark.expect_warnings("millrace metadata join")
def test_volume_that_was_replaced_twice_needs_an_administrator(cluster, producer):
    node = cluster.nodes[3]
    start_once_on_a_blank_volume(cluster, node)
    node.start()
    wait_for_three_voters(cluster)
    start_once_on_a_blank_volume(cluster, node)

    # Otherwise, two processes with the same ID would evict each other for ever.
    for _ in range(2):
        node.start(wait=False)
        assert "millrace metadata join" in node.wait_for_error()

    follow(node, JOIN)
    node.start()
    assert_has_returned(cluster)


@pytest.mark.expect_warnings(*DUPLICATE_ID, "is in use by another process")
def test_duplicate_of_a_running_broker_exits_and_is_reported(cluster, producer, duplicate):
    duplicate.start(wait=False)

    step, *_ = wait_until(
        "health names the duplicate", lambda: next_steps(cluster, "duplicate|in use")
    )
    assert re.search(r"\b3\b", step["problem"]), "the step does not name the broker"
    assert "in use" in duplicate.wait_for_error()

    # The real broker has lost nothing.
    assert strays(cluster.nodes[3]) == []
    write(producer, range(4, 8))
    wait_in_sync(cluster, [1, 2, 3])
    assert_contains(cluster, range(4), topic="single")


@pytest.mark.expect_warnings(*DUPLICATE_ID, "has taken this one's place", "because of a failure")
def test_broker_returns_after_its_duplicate_took_over_during_a_pause(cluster, producer, duplicate):
    node = cluster.nodes[3]
    with node.hanging():
        wait_until(
            "both peers count broker 3 as down",
            lambda: all("broker disconnected" in cluster.nodes[peer].log() for peer in (1, 2)),
        )
        duplicate.start(wait=False)
        wait_until(
            "the duplicate finds both peers",
            lambda: duplicate.log().count("discovered a broker") > 1,
        )
        # No log shows the duplicate's connections, because the peers dial it only after the pause.
        assert_stays("the duplicate waits to join", duplicate.is_running, 2)
    duplicate.wait_until_serving()
    wait_until_replaced(cluster, duplicate)

    # The real broker does not evict the duplicate.
    wait_until("the real broker is refused", lambda: re.search(DUPLICATE_ID[0], node.log()))
    write(producer, range(4, 8))
    assert duplicate.is_running()

    duplicate.stop()
    assert re.search("replaced|another process", node.wait_for_error())

    node.start()
    assert_has_returned(cluster)
    assert_contains(cluster, range(8))
