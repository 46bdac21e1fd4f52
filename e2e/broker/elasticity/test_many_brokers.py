"""Failure detection in a cluster in which some brokers are not neighbors, so their links idle."""

import pytest
from harness import wait_until
from harness.admin import Admin
from harness.clients import create_topic, read_from_start
from harness.faults import BROKER_DOWN
from harness.metrics import metric
from harness.topic_data import write

BROKERS, PARTITIONS = 10, 30
SETTINGS = {
    "millrace.balancer.enabled": "false",
    # The nodes then need no disk space for a reserve.
    "millrace.min.free.bytes": 0,
}
POLL_INTERVAL_S = 0.2


def write_to_each_partition(cluster, brokers, label):
    """Returns the values, all of which were acknowledged with acks=all."""
    values = [b"%s-%d" % (label, number) for number in range(PARTITIONS)]
    records = [{"partition": number, "value": value} for number, value in enumerate(values)]
    bootstrap = ",".join(broker.address for broker in brokers)
    write(cluster, "orders", records, {"bootstrap.servers": bootstrap, "enable.idempotence": True})
    return values


def leader_count(broker):
    return metric(broker, 'millrace_partitions{state="leader"}')


def wait_for_metric(brokers, name, value):
    for broker in brokers:
        wait_until(
            f"{name} is {value} on broker {broker.id}",
            lambda broker=broker: metric(broker, name) == value,
            interval_s=POLL_INTERVAL_S,
        )


def is_quiesced(broker):
    # The metadata group never quiesces.
    return metric(broker, "millrace_raft_awake_groups") <= 1


@pytest.mark.expect_warnings(
    *BROKER_DOWN, "closing inter-broker connection after a failed handshake"
)
def test_every_broker_notices_a_suspended_broker_in_an_idle_cluster(start_cluster):
    cluster = start_cluster(nodes=BROKERS, controllers=1, settings=SETTINGS)
    admin, brokers = Admin(cluster), list(cluster.nodes.values())

    def is_in_sync():
        return all(len(partition.in_sync) == 3 for partition in admin.partitions("orders"))

    create_topic(cluster, "orders", PARTITIONS)
    acknowledged = write_to_each_partition(cluster, brokers, b"before")
    admin.wait_until("all replicas are in sync", is_in_sync)
    victim = max(brokers, key=leader_count)
    others = [broker for broker in brokers if broker is not victim]
    victim_is_up = f'millrace_peer_up{{broker="{victim.id}"}}'
    wait_for_metric(others, victim_is_up, 1)
    # Raft messages would make the brokers monitor more than their neighbors.
    admin.wait_until("all partitions are quiesced", lambda: all(map(is_quiesced, brokers)))

    with victim.hanging():
        # No client runs yet, because its requests would make the brokers probe the victim.
        wait_for_metric(others, victim_is_up, 0)
        admin.wait_until(
            "the other brokers lead all partitions",
            lambda: sum(map(leader_count, others)) == PARTITIONS,
        )
        wait_for_metric(others, "millrace_offline_partitions", 0)
        acknowledged += write_to_each_partition(cluster, others, b"during")

    wait_for_metric(brokers, 'millrace_brokers{state="down"}', 0)
    admin.wait_until("the victim's replicas are in sync again", is_in_sync)
    acknowledged += write_to_each_partition(cluster, brokers, b"after")
    records = read_from_start(cluster, "orders", PARTITIONS, len(acknowledged))
    assert sorted(value for _, value in records) == sorted(acknowledged)
