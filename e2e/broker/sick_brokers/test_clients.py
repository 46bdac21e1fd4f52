"""Clients get away from a sick broker, and leadership returns after the repair."""

from contextlib import closing, suppress

import pytest
from confluent_kafka import Consumer
from harness import assert_stays, wait_until
from harness.metrics import metric
from harness.sickness.probes import (
    LIBRARIES,
    Probe,
    create_topic_led_by,
    key_coordinated_by,
    start_probe_on,
    wait_for_progress,
)
from harness.wire_client import WireClient

from .faults import (
    CANNOT_SEND,
    HUNG_DISK,
    HUNG_READS,
    MARKS,
    MAY_DEMOTE_ITSELF,
    PAUSE_PERIOD_S,
    REPEATED_PAUSES,
    SLOW_SYNCS,
    STARVED,
    each_fault,
    write_backlog,
)
from .observe import (
    POLL_INTERVAL_S,
    assert_leads_nothing,
    elections,
    is_ready,
    leaders,
    led_by,
    peers,
    pick_broker,
    turns_clients_away,
    wait_until_healthy,
    wait_until_others_lead,
)

LEADER_NOT_AVAILABLE, REQUEST_TIMED_OUT = 5, 7

pytestmark = [*MARKS, MAY_DEMOTE_ITSELF]
each_role = pytest.mark.parametrize(
    "role", ["follower", pytest.param("controller", marks=pytest.mark.long)]
)

# Clients need 30 s at most. The deadline leaves a margin for a busy machine, but ends before
# librdkafka gives up a request by itself, after 60 s.
ESCAPE_TIMEOUT_S = 45
# The balancer plans every 10 s.
OBSERVATION_S = 12
# A broker avoids leading for 30 s after one stall, so a leadership that flaps returns after that.
FLAPPING_OBSERVATION_S = 3 * PAUSE_PERIOD_S
# Repeated stalls count for two minutes, and the broker stays demoted for 30 s more.
RETURN_TIMEOUT_S = 200
# The default is five minutes.
FREQUENT_REBALANCE = {"leader.imbalance.check.interval.seconds": 2}


def start_probes(enter, cluster, node, libraries=LIBRARIES):
    probes = [
        enter(start_probe_on(cluster, node, library, f"{library}-{number}"))
        for number, library in enumerate(libraries)
    ]
    wait_for_progress(probes)
    return probes


def assert_clients_get_away(cluster, sick, probes, observation_s):
    wait_until_others_lead(cluster, sick, ESCAPE_TIMEOUT_S)
    wait_for_progress(probes, ESCAPE_TIMEOUT_S)

    # The epochs also reveal a change of leader that begins and ends between two polls.
    def probe_leaders():
        current = leaders(peers(cluster, sick)[0])
        return {probe.topic: current[probe.topic, 0] for probe in probes}

    before = probe_leaders()
    assert_leads_nothing(cluster, sick, observation_s)
    assert probe_leaders() == before
    wait_for_progress(probes, ESCAPE_TIMEOUT_S)


@pytest.fixture
def observation_s(is_long):
    return FLAPPING_OBSERVATION_S if is_long else OBSERVATION_S


@each_role
@each_fault(SLOW_SYNCS, STARVED)
def test_clients_get_away_from_a_slow_broker(start_cluster, enter, observation_s, fault, role):
    cluster = fault.start_cluster(start_cluster)
    sick = pick_broker(cluster, role)
    probes = start_probes(enter, cluster, sick)

    with fault.inject(cluster, sick):
        assert_clients_get_away(cluster, sick, probes, observation_s)
        wait_until("another controller is active", lambda: not is_active_controller(sick))


def is_active_controller(node):
    return metric(node, "millrace_metadata_leader") == 1


@each_role
def test_leadership_stays_away_from_a_broker_that_pauses_repeatedly(start_cluster, enter, role):
    cluster = REPEATED_PAUSES.start_cluster(start_cluster, FREQUENT_REBALANCE)
    sick = pick_broker(cluster, role)
    probes = start_probes(enter, cluster, sick)
    partitions_led = len(led_by(sick, sick))
    elections_before = elections(sick)

    with REPEATED_PAUSES.inject(cluster, sick):
        # One pause is no pattern, so leaderships may return until the second pause has ended.
        assert_stays(
            "each leadership has returned at most once for each pause",
            lambda: elections(sick) - elections_before <= 2 * partitions_led,
            PAUSE_PERIOD_S + 5,
        )
        assert_clients_get_away(cluster, sick, probes, FLAPPING_OBSERVATION_S)


@each_role
def test_clients_get_away_from_a_broker_that_cannot_send(start_cluster, enter, observation_s, role):
    cluster = CANNOT_SEND.start_cluster(start_cluster)
    sick = pick_broker(cluster, role)
    # A librdkafka client that happens to be connected to a second broker gets away by itself.
    probes = start_probes(enter, cluster, sick, ["java", *["librdkafka"] * 3])

    with CANNOT_SEND.inject(cluster, sick):
        assert_clients_get_away(cluster, sick, probes, observation_s)


@each_role
def test_clients_get_away_from_a_hung_disk(start_cluster, enter, observation_s, role):
    cluster = HUNG_DISK.start_cluster(start_cluster)
    sick = pick_broker(cluster, role)
    probes = start_probes(enter, cluster, sick)

    with HUNG_DISK.inject(cluster, sick):
        wait_until_others_lead(cluster, sick, ESCAPE_TIMEOUT_S)

        # The broker cannot store this change, so its metadata is stale from now on.
        create_topic_through(peers(cluster, sick)[0], "unknown-to-the-sick-broker")
        wait_until("it turns clients away", lambda: turns_clients_away(sick), ESCAPE_TIMEOUT_S, 1)
        wait_until("it is not ready", lambda: not is_ready(sick))
        assert all(map(is_ready, peers(cluster, sick)))

        # Each new client begins with a random broker.
        for number, library in enumerate(["java", *["librdkafka"] * 4]):
            name = f"new-{number}"
            with Probe(cluster, library, name, name, creates_topic=True) as probe:
                wait_for_progress([probe], ESCAPE_TIMEOUT_S)
        assert_clients_get_away(cluster, sick, probes, observation_s)

    wait_until("it serves clients again", lambda: is_ready(sick) and not turns_clients_away(sick))


def test_new_librdkafka_consumers_get_away_from_stale_metadata(start_cluster, enter):
    cluster = HUNG_DISK.start_cluster(start_cluster)
    sick = pick_broker(cluster)
    healthy = peers(cluster, sick)[0]
    create_topic_led_by(cluster, healthy, "known")
    key_coordinated_by(healthy, "group")

    with HUNG_DISK.inject(cluster, sick):
        create_topic_through(healthy, "unknown")
        wait_until("it turns clients away", lambda: turns_clients_away(sick), ESCAPE_TIMEOUT_S, 1)

        # A client that does not name its software may be librdkafka.
        body = {"Topics": [{"Name": "known"}, {"Name": "unknown"}], "AllowAutoTopicCreation": True}
        response = WireClient(sick.address).send(sick.address, "Metadata", 9, body)
        assert [topic["ErrorCode"] for topic in response["Topics"]] == [0, LEADER_NOT_AVAILABLE]

        # Only a few of the consumers happen to ask the sick broker for their topic.
        consumers = []
        for number, topic in enumerate(["known", "unknown"] * 20):
            config = cluster.client_config() | {"group.id": f"group-{number}"}
            consumers.append(enter(closing(Consumer(config))))
            consumers[-1].subscribe([topic])

        def have_joined():
            for consumer in consumers:
                consumer.poll(0)
            return all(consumer.assignment() for consumer in consumers)

        wait_until("all consumers have their partition", have_joined, ESCAPE_TIMEOUT_S)


def test_broker_that_is_behind_does_not_report_a_topic_as_deleted(start_cluster):
    cluster = HUNG_DISK.start_cluster(start_cluster)
    sick = pick_broker(cluster)

    with HUNG_DISK.inject(cluster, sick):
        # Without a replica on the sick broker, this returns before that broker turns clients away.
        healthy = peers(cluster, sick)
        assignment = {"PartitionIndex": 0, "BrokerIds": [healthy[0].id]}
        topic = {"Name": "t", "NumPartitions": -1, "ReplicationFactor": -1}
        body = {"Topics": [topic | {"Assignments": [assignment]}], "timeoutMs": 30_000}
        WireClient(healthy[0].address, 40).send(healthy[0].address, "CreateTopics", 5, body)

        # On a slow machine, the broker is already stale, and closes the connection.
        with suppress(OSError):
            body = {"TopicNames": ["t"], "TimeoutMs": 2_500}
            response = WireClient(sick.address, 40).send(sick.address, "DeleteTopics", 4, body)
            assert response["Responses"][0]["ErrorCode"] == REQUEST_TIMED_OUT


def create_topic_through(node, name):
    topic = {"Name": name, "NumPartitions": 1, "ReplicationFactor": 3}
    body = {"Topics": [topic], "timeoutMs": 30_000}
    response = WireClient(node.address, 40).send(node.address, "CreateTopics", 5, body)
    assert not response["Topics"][0]["ErrorCode"], response


@each_role
def test_consumers_get_away_from_hung_reads(start_cluster, enter, observation_s, role):
    cluster = HUNG_READS.start_cluster(start_cluster)
    sick = pick_broker(cluster, role)
    for library in LIBRARIES:
        write_backlog(cluster, sick, library)
    groups = {library: key_coordinated_by(sick, library) for library in LIBRARIES}

    with HUNG_READS.inject(cluster, sick):
        # A probe reads a new record only after the backlog.
        probes = [enter(Probe(cluster, library, library, groups[library])) for library in LIBRARIES]
        wait_for_progress(probes, ESCAPE_TIMEOUT_S)
        assert_clients_get_away(cluster, sick, probes, observation_s)


@pytest.mark.timeout(600)
@each_fault(SLOW_SYNCS, long=[STARVED, REPEATED_PAUSES, CANNOT_SEND, HUNG_DISK, HUNG_READS])
def test_leadership_returns_once_after_the_repair(start_cluster, enter, observation_s, fault):
    cluster = fault.start_cluster(start_cluster, FREQUENT_REBALANCE)
    sick = pick_broker(cluster)
    observer = peers(cluster, sick)[0]
    probes = start_probes(enter, cluster, sick)
    partitions = {(probe.topic, 0) for probe in probes}
    if fault is HUNG_READS:
        write_backlog(cluster, sick, "backlog")

    with fault.inject(cluster, sick):
        if fault is HUNG_READS:
            enter(Probe(cluster, "librdkafka", "backlog", "backlog"))
        if fault is REPEATED_PAUSES:
            wait_until("it demotes itself", lambda: self_demotions(sick), interval_s=1)
        wait_until_others_lead(cluster, sick, ESCAPE_TIMEOUT_S)
        wait_for_progress(probes, ESCAPE_TIMEOUT_S)

    def leads_again():
        return partitions <= led_by(sick, observer)

    wait_until("the leaderships return", leads_again, RETURN_TIMEOUT_S, POLL_INTERVAL_S)
    returned = leaders(observer)
    assert_stays("the broker keeps its leaderships", leads_again, observation_s)
    assert all(leaders(observer)[partition] == returned[partition] for partition in partitions)

    wait_for_progress(probes)
    wait_until_healthy(cluster, sick)
    assert self_demotions(sick) <= 1
    assert metric(sick, "millrace_broker_demoted") == 0


def self_demotions(node):
    return metric(node, "millrace_self_demotions_total")
