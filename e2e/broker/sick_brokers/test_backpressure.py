"""A follower that catches up slows the producers, unless its broker is reported as sick."""

import pytest
from broker.data_safety.test_catch_up import EAGER_COMPACTION, sustained_load
from harness import wait_until
from harness.clients import create_topic, produce
from harness.faults import TWO_REPLICAS
from harness.metrics import metric
from harness.sickness.probes import start_probe_on, wait_for_progress
from harness.wire_admin import WireAdmin

from .faults import MARKS, MAY_DEMOTE_ITSELF, SLOW_SYNCS
from .observe import POLL_INTERVAL_S, has_symptom, peers

pytestmark = [*MARKS, pytest.mark.expect_warnings(*TWO_REPLICAS)]

SETTINGS = {
    "log.cleaner.backoff.ms": 20,
    "millrace.balancer.enabled": "false",
    # A transfer that mostly waits for a throttle causes no backpressure in any case.
    "millrace.reassignment.bytes.per.second": 1 << 30,
}
# On a slow disk, the transfer of these records outlasts the 5 s after which backpressure begins.
BACKLOG = [(b"backlog-%d" % number, bytes(100_000)) for number in range(600)]


@pytest.fixture
def cluster(start_cluster, enter):
    """A cluster in which brokers 1 and 2 have sealed the backlog of the topic `t`."""
    cluster = SLOW_SYNCS.start_cluster(start_cluster, SETTINGS)
    create_topic(cluster, "t", config=EAGER_COMPACTION, replica_assignment=[[1, 2]])
    produce(cluster, "t", BACKLOG)
    for node in peers(cluster, cluster.nodes[3]):
        wait_until(
            f"broker {node.id} has sealed records",
            lambda node=node: metric(node, "millrace_sealed_bytes_total") > 0,
            interval_s=POLL_INTERVAL_S,
        )

    # A broker finds out that its disk is slow only if it writes.
    wait_for_progress([enter(start_probe_on(cluster, cluster.nodes[3], "librdkafka", "other"))])
    return cluster


def add_follower(cluster):
    assert WireAdmin(cluster).reassign({("t", 0): [1, 2, 3]}) == []


def backpressure_events(cluster):
    nodes = cluster.nodes.values()
    return sum(metric(node, "millrace_catch_up_backpressure_events_total") for node in nodes)


@MAY_DEMOTE_ITSELF
def test_follower_on_a_sick_broker_does_not_slow_the_producers(cluster):
    sick = cluster.nodes[3]
    backlog_bytes = sum(len(value) for _, value in BACKLOG)

    def has_received_backlog():
        assert backpressure_events(cluster) == 0
        return metric(sick, "millrace_catch_up_received_bytes_total") >= backlog_bytes

    with SLOW_SYNCS.inject(cluster, sick), sustained_load(cluster, b"value"):
        wait_until("the broker is sick", lambda: has_symptom(sick, "slow_syncs"), interval_s=1)
        add_follower(cluster)
        wait_until("the follower has the backlog", has_received_backlog, 120, POLL_INTERVAL_S)
        assert backpressure_events(cluster) == 0


def test_follower_that_is_no_slower_than_its_peers_still_slows_the_producers(cluster, enter):
    for node in cluster.nodes.values():
        enter(SLOW_SYNCS.inject(cluster, node))

    with sustained_load(cluster, b"value"):
        add_follower(cluster)
        wait_until("producers are slowed", lambda: backpressure_events(cluster), 120, 1)
