"""A wrong clock on one of three brokers deletes and expires nothing."""

import time
from contextlib import suppress

import pytest
from confluent_kafka import Producer
from harness import assert_stays, wait_until
from harness.clients import TIMEOUT_S
from harness.sickness.probes import create_topic_led_by, key_coordinated_by
from harness.topic_data import commit, committed, messages, write
from harness.wire_admin import WireAdmin
from harness.wire_client import TRANSACTION_KEY, WireClient

from .faults import CLOCK_AHEAD, CLOCK_BEHIND, MARKS, YEAR_S
from .observe import led_by

pytestmark = MARKS

CHECK_INTERVAL_MS = 500
SETTINGS = {
    "log.retention.check.interval.ms": CHECK_INTERVAL_MS,
    "offsets.retention.check.interval.ms": CHECK_INTERVAL_MS,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": CHECK_INTERVAL_MS,
    "transaction.remove.expired.transaction.cleanup.interval.ms": CHECK_INTERVAL_MS,
    # The coordinators must stay on the broker with the wrong clock.
    "millrace.balancer.enabled": "false",
}
OBSERVATION_S = 10 * CHECK_INTERVAL_MS / 1000
VALUES = [b"%d" % number for number in range(10)]


@pytest.fixture
def cluster(start_cluster):
    return CLOCK_AHEAD.start_cluster(start_cluster, SETTINGS)


@pytest.fixture
def sick(cluster):
    return cluster.nodes[3]


def assert_nothing_expires(cluster, group):
    def what_is_left():
        values = [message.value() for message in messages(cluster, "kept")]
        return values, committed(cluster, group, "kept")

    def is_complete():
        assert what_is_left() == (VALUES, len(VALUES))
        return True

    assert_stays("the records and the offset exist", is_complete, OBSERVATION_S)


def begin_transaction(cluster, coordinator, timeout_ms):
    """Returns a producer that has written a record to the topic `kept` in an open transaction."""
    config = {
        "transactional.id": key_coordinated_by(coordinator, "transaction", TRANSACTION_KEY),
        "transaction.timeout.ms": timeout_ms,
    }
    producer = Producer(cluster.client_config() | config)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("kept", b"transactional")
    assert producer.flush(TIMEOUT_S) == 0
    return producer


def restart_and_lead_again(cluster, node):
    partitions = led_by(node, node)
    assert node.stop() == 0
    node.start()
    admin = WireAdmin(cluster)

    def leads_again():
        admin.elect_preferred()
        return partitions <= led_by(node, node)

    wait_until("the broker leads again", leads_again, interval_s=0.25)


@pytest.mark.parametrize("restarts", [False, True], ids=["running", "restarted"])
def test_clock_that_is_ahead_expires_no_records_or_offsets(cluster, sick, restarts):
    create_topic_led_by(cluster, sick, "kept")
    write(cluster, "kept", VALUES)
    group = key_coordinated_by(sick, "group")
    commit(cluster, group, "kept", len(VALUES))

    with CLOCK_AHEAD.inject(cluster, sick):
        if restarts:
            restart_and_lead_again(cluster, sick)
        assert_nothing_expires(cluster, group)

        # Retention still works, by the time of the majority.
        create_topic_led_by(cluster, sick, "brief", {"retention.ms": "1000", "segment.ms": "1000"})
        write(cluster, "brief", VALUES)
        client = WireClient(cluster.bootstrap)
        wait_until("expired records are deleted", lambda: start_offset(client, "brief") > 0)

    assert_nothing_expires(cluster, group)


def start_offset(client, topic):
    earliest = {"PartitionIndex": 0, "Timestamp": -2}
    body = {"ReplicaId": -1, "Topics": [{"Name": topic, "Partitions": [earliest]}]}
    response = client.to_leader((topic, 0), "ListOffsets", 7, body)
    return response["Topics"][0]["Partitions"][0]["Offset"]


def test_records_and_offsets_stored_by_a_clock_that_is_behind_outlast_the_repair(cluster, sick):
    create_topic_led_by(cluster, sick, "kept", {"message.timestamp.type": "LogAppendTime"})
    group = key_coordinated_by(sick, "group")

    with CLOCK_BEHIND.inject(cluster, sick):
        write(cluster, "kept", VALUES)
        commit(cluster, group, "kept", len(VALUES))

    assert_nothing_expires(cluster, group)


def test_broker_that_starts_behind_while_a_peer_is_down_takes_the_known_time(cluster, sick):
    create_topic_led_by(cluster, sick, "kept", {"message.timestamp.type": "LogAppendTime"})
    assert sick.stop() == 0
    cluster.nodes[2].kill()

    def leads_again():
        with suppress(OSError):
            WireAdmin(cluster).elect_preferred()
        return ("kept", 0) in led_by(sick, sick)

    with CLOCK_BEHIND.inject(cluster, sick):
        sick.start()
        wait_until("the broker leads again", leads_again, interval_s=0.25)
        started_ms = time.time() * 1000
        write(cluster, "kept", VALUES)

    _, timestamp_ms = messages(cluster, "kept")[0].timestamp()
    assert timestamp_ms > started_ms - 3_600_000


def test_timestamps_stay_valid_when_all_clocks_step_ahead(cluster, sick):
    create_topic_led_by(cluster, sick, "kept")
    producer = Producer(cluster.client_config())
    errors = []

    # Each step is the return of a host from suspension, which may just precede a comparison.
    for offset_s in [8 * 3600, 16 * 3600, 24 * 3600]:
        producer.produce("kept", b"before", on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(TIMEOUT_S) == 0
        for faults in cluster.faults.values():
            faults.clock_offset_s = offset_s

        now_ms = int((time.time() + offset_s) * 1000)
        producer.produce(
            "kept", b"after", timestamp=now_ms, on_delivery=lambda error, _: errors.append(error)
        )
        assert producer.flush(TIMEOUT_S) == 0

    assert errors == [None] * 6


@pytest.mark.parametrize("offset_s", [240, YEAR_S], ids=["minutes", "year"])
def test_clock_that_steps_ahead_aborts_no_transaction(cluster, sick, offset_s):
    create_topic_led_by(cluster, sick, "kept")
    producer = begin_transaction(cluster, sick, timeout_ms=120_000)
    client = WireClient(cluster.bootstrap)

    def is_open():
        return client.end_offset(("kept", 0), read_committed=True) == 0

    with cluster.injecting(sick, clock_offset_s=offset_s):
        assert_stays("the transaction is open", is_open, OBSERVATION_S)
        producer.commit_transaction(TIMEOUT_S)


def test_transaction_begun_by_a_clock_that_is_ahead_times_out_after_the_repair(cluster, sick):
    create_topic_led_by(cluster, sick, "kept")
    client = WireClient(cluster.bootstrap)

    with CLOCK_AHEAD.inject(cluster, sick):
        _abandoned = begin_transaction(cluster, sick, timeout_ms=5000)

    def is_aborted():
        return client.end_offset(("kept", 0), read_committed=True) > 0

    wait_until("the transaction no longer blocks readers", is_aborted, 30, 0.25)
