"""`millracectl broker demote` keeps leaderships off a broker until it is promoted."""

import pytest
from harness import wait_until
from harness.admin import FAST_BALANCER
from harness.clients import create_topic
from harness.faults import TWO_REPLICAS
from harness.installed import REPOSITORY
from harness.markdown import code
from harness.metrics import metric
from harness.sickness.probes import start_probe_on, wait_for_progress
from harness.topic_data import messages, write
from harness.wire_admin import WireAdmin
from services.millracectl.runner import Millracectl

from .faults import BACKLOG, HUNG_READS, MARKS, MAY_DEMOTE_ITSELF
from .observe import (
    POLL_INTERVAL_S,
    assert_leads_nothing,
    elections,
    health,
    led_by,
    peers,
    pick_broker,
    wait_until_others_lead,
)

pytestmark = MARKS

GUIDE = REPOSITORY / "docs" / "operations" / "sick-brokers.md"
PREFERRED_LEADER_NOT_AVAILABLE = 80
SETTINGS = FAST_BALANCER | {"leader.imbalance.check.interval.seconds": 1}
# The balancer and the automatic preferred election both run several times.
OBSERVATION_S = 4
# The balancer places the leaders of `balanced`, and leaves the probe's topic `pinned` alone.
TOPICS = ["balanced", "pinned"]


@pytest.fixture
def cluster(start_cluster):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    create_topic(cluster, "balanced", 9)
    return cluster


@pytest.fixture
def node(cluster):
    """The broker to demote, which begins as the active controller."""
    return pick_broker(cluster, "controller")


@pytest.fixture
def probe(cluster, node, enter):
    probe = enter(start_probe_on(cluster, node, "librdkafka", "pinned"))
    wait_for_progress([probe])
    WireAdmin(cluster).wait_until_in_sync(TOPICS)
    return probe


@pytest.fixture
def ctl(cluster):
    ctl = Millracectl(cluster.directory)
    ctl.run(f"context set test -b {cluster.bootstrap}")
    return ctl


def wait_until_listed_as_demoted(ctl, *nodes):
    def is_listed():
        listed = {broker["id"] for broker in ctl.json("broker list") if broker["demoted"]}
        return listed == {node.id for node in nodes}

    wait_until("`broker list` shows the demotions", is_listed, interval_s=POLL_INTERVAL_S)


def restart(cluster, node):
    assert node.stop() == 0
    node.start()
    WireAdmin(cluster).wait_until_in_sync(TOPICS)


def test_demoted_broker_leads_nothing_until_it_is_promoted(cluster, node, probe, ctl):
    admin = WireAdmin(cluster)
    ctl.run(f"broker demote {node.id}")
    wait_until_others_lead(cluster, node)
    wait_until("another controller is active", lambda: not metric(node, "millrace_metadata_leader"))
    wait_for_progress([probe])

    # The demotion is visible, but is no outage.
    wait_until_listed_as_demoted(ctl, node)
    assert metric(node, 'millrace_broker_demoted{by="administrator"}') == 1
    report = health(cluster, node)
    assert report["status"] == "healthy", report
    assert any("demoted" in warning for warning in report["warnings"]), report

    # Neither a preferred election nor the balancer undoes it, and the broker keeps its replicas.
    elections_before = elections(node)
    (refusal,) = [error for error in admin.elect_preferred() if error.startswith("pinned")]
    assert f"'ErrorCode': {PREFERRED_LEADER_NOT_AVAILABLE}" in refusal
    assert_leads_nothing(cluster, node, OBSERVATION_S)
    assert elections(node) == elections_before
    assert all(node.id in state.in_sync for state in admin.partitions(TOPICS).values())

    def leads_both_topics():
        return {topic for topic, _ in led_by(node, node)} >= set(TOPICS)

    ctl.run(f"broker promote {node.id}")
    wait_until("the leaderships return", leads_both_topics, interval_s=POLL_INTERVAL_S)
    wait_until_listed_as_demoted(ctl)
    assert metric(node, "millrace_broker_demoted") == 0
    wait_for_progress([probe])


def test_commands_of_the_guide(cluster, ctl):
    node = cluster.nodes[3]
    (find,) = code(GUIDE, "sh", "Find it").splitlines()
    demote, show, promote = code(GUIDE, "sh", "Demote a broker").splitlines()

    def output_of(line):
        return ctl.run(line.removeprefix("millracectl ")).stdout

    WireAdmin(cluster).wait_until_in_sync(["balanced"])
    output_of(demote)
    wait_until_others_lead(cluster, node)
    assert " yes " in output_of(show)
    assert "demoted" in output_of(find)

    output_of(promote)
    wait_until("the leaderships return", lambda: led_by(node, node), interval_s=POLL_INTERVAL_S)
    assert " yes " not in output_of(show)


def test_demotion_outlasts_a_rolling_restart(cluster, node, probe, ctl):
    ctl.run(f"broker demote {node.id}")
    wait_until_others_lead(cluster, node)

    # A broker that shuts down passes its leaderships to the one that is not demoted.
    for restarted in [node, *peers(cluster, node)]:
        restart(cluster, restarted)
        assert_leads_nothing(cluster, node, OBSERVATION_S)
        wait_for_progress([probe])
        assert elections(node) == 0

    wait_until_listed_as_demoted(ctl, node)


@MAY_DEMOTE_ITSELF
@pytest.mark.expect_warnings(*TWO_REPLICAS)
def test_demoted_broker_takes_over_from_one_whose_reads_hang(start_cluster):
    cluster = HUNG_READS.start_cluster(start_cluster)
    create_topic(cluster, "pair", replica_assignment=[[1, 2]], config={"min.insync.replicas": "1"})
    write(cluster, "pair", BACKLOG)
    WireAdmin(cluster).wait_until_in_sync(["pair"])
    Millracectl(cluster.directory).run(f"broker demote 2 -b {cluster.bootstrap}")

    with HUNG_READS.inject(cluster, cluster.nodes[1]):
        assert len(messages(cluster, "pair")) == len(BACKLOG)


def test_demoted_broker_leads_where_no_other_replica_can(cluster, node, probe, ctl):
    also_demoted, remaining = peers(cluster, node)
    only_replica = {"replica_assignment": [[node.id]], "config": {"min.insync.replicas": "1"}}
    create_topic(cluster, "single", **only_replica)

    ctl.run(f"broker demote {node.id} {also_demoted.id}")
    wait_until(
        "the demoted brokers lead only the partition with one replica",
        lambda: led_by(node, remaining) | led_by(also_demoted, remaining) == {("single", 0)},
        interval_s=POLL_INTERVAL_S,
    )
    write(cluster, "single", [b"value"])
    assert [message.value() for message in messages(cluster, "single")] == [b"value"]

    # Only demoted brokers are left to lead the partitions, the groups and the metadata.
    remaining.kill()
    wait_until_others_lead(cluster, remaining)
    wait_for_progress([probe])
