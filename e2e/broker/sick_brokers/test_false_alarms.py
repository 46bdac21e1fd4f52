"""No broker demotes itself or turns clients away while no other broker would serve them better.

A demotion fails these tests also by its warning, which they do not expect.
"""

from contextlib import ExitStack

import pytest
from harness import assert_stays
from harness.faults import TWO_REPLICAS
from harness.metrics import metric
from harness.sickness.probes import (
    LIBRARIES,
    Probe,
    key_coordinated_by,
    start_probe_on,
    wait_for_progress,
)
from harness.wire_admin import WireAdmin

from .faults import MARKS, REPEATED_PAUSES, SLOW_SYNCS, STARVED, each_fault
from .observe import is_ready, peers, turns_clients_away

pytestmark = MARKS

# A broker demotes itself after 10 s of slowness, or after its second pause.
SLOWNESS_OBSERVATION_S = 25
# A broker's metadata is stale after 6 s.
STALENESS_OBSERVATION_S = 10


def start_probes(enter, cluster):
    """Starts a probe on each broker."""
    libraries = ["java", "librdkafka", "librdkafka"]
    probes = [
        enter(start_probe_on(cluster, node, library, f"on-{node.id}"))
        for node, library in zip(cluster.nodes.values(), libraries)
    ]
    wait_for_progress(probes)
    return probes


def assert_keep_serving(nodes, duration_s):
    def are_serving():
        return all(is_ready(node) and not turns_clients_away(node) for node in nodes)

    assert_stays("the brokers are ready and answer clients", are_serving, duration_s)


def assert_no_remedy_since_start(nodes):
    for node in nodes:
        assert metric(node, "millrace_self_demotions_total") == 0
        assert metric(node, "millrace_stale_connections_closed_total") == 0


@each_fault(SLOW_SYNCS, STARVED, long=[REPEATED_PAUSES])
def test_fault_of_all_brokers_demotes_none(start_cluster, enter, fault):
    cluster = fault.start_cluster(start_cluster)
    nodes = cluster.nodes.values()
    probes = start_probes(enter, cluster)

    with ExitStack() as faults:
        for node in nodes:
            faults.enter_context(fault.inject(cluster, node))
        assert_keep_serving(nodes, SLOWNESS_OBSERVATION_S)
        wait_for_progress(probes)

    # The brokers do not notice the repair at the same moment.
    assert_keep_serving(nodes, STALENESS_OBSERVATION_S)
    wait_for_progress(probes)
    assert_no_remedy_since_start(nodes)


@pytest.mark.expect_warnings(*TWO_REPLICAS)
@pytest.mark.parametrize(("brokers", "controllers"), [(3, 0), (2, 1)], ids=["three", "two"])
def test_rolling_restart_turns_no_client_away(start_cluster, enter, brokers, controllers):
    cluster = start_cluster(nodes=brokers, controllers=controllers)
    probes = start_probes(enter, cluster)

    for node in cluster.nodes.values():
        assert node.stop() == 0
        assert_keep_serving(peers(cluster, node), STALENESS_OBSERVATION_S)

        node.start()
        WireAdmin(cluster).wait_until_in_sync([probe.topic for probe in probes])
        wait_for_progress(probes)
        assert_no_remedy_since_start(cluster.nodes.values())


@pytest.mark.parametrize("failure", ["killed", "hanging"])
def test_partitions_keep_serving_without_a_metadata_quorum(start_cluster, enter, failure):
    cluster = start_cluster(nodes=3, controllers=1)
    (controller,) = cluster.controllers.values()
    nodes = cluster.nodes.values()
    probes = start_probes(enter, cluster)

    # The port of a killed controller refuses connections, and that of a hanging one does not.
    if failure == "killed":
        controller.kill()
    else:
        enter(controller.hanging())
    assert_keep_serving(nodes, 2 * STALENESS_OBSERVATION_S)
    wait_for_progress(probes)

    # Unlike the running clients, a new one needs metadata and a coordinator. It may be unable to
    # write, because brokers get their blocks of producer IDs from the active controller.
    topic = probes[0].topic
    newcomers = [enter(Probe(cluster, library, topic, f"new-{library}")) for library in LIBRARIES]
    wait_for_progress(newcomers, operations=["read", "commit"])
    assert_no_remedy_since_start(nodes)


def test_survivors_of_a_lost_zone_answer_clients(start_cluster, enter):
    cluster = start_cluster(nodes=5)
    nodes = list(cluster.nodes.values())

    # This creates the coordinators' topic, which needs the quorum.
    key_coordinated_by(nodes[0], "group")
    for lost in nodes[2:]:
        enter(lost.hanging())
    assert_keep_serving(nodes[:2], STALENESS_OBSERVATION_S)
