"""Dedicated controllers: nodes with process.roles=controller."""

from contextlib import closing

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness.admin import BALANCER, Admin
from harness.clients import TIMEOUT_S, consume, create_topic, produce, verified_writes
from harness.faults import BROKER_DECOMMISSIONED, BROKER_DOWN


def wait_for_controllers(cluster):
    """Waits until all controllers are registered and up, and are the only voters."""

    def is_ready():
        nodes = admin.status().nodes
        ready = {n for n, node in nodes.items() if node.state == "controller" and node.is_up}
        return ready == admin.voters() == set(cluster.controllers)

    admin = Admin(cluster)
    admin.wait_until("all controllers are up and vote", is_ready)


def copy_in_a_transaction(cluster, source, target, count):
    """Copies the records of a topic with one partition, and returns the target's committed ones."""
    group = {"group.id": "copiers", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    producer = Producer(cluster.client_config() | {"transactional.id": "copier"})
    producer.init_transactions(TIMEOUT_S)
    with closing(Consumer(cluster.client_config() | group)) as consumer:
        consumer.subscribe([source])
        records = consume(consumer, count)
        producer.begin_transaction()
        for key, value in records:
            producer.produce(target, value, key)
        positions = [TopicPartition(source, 0, count)]
        group_metadata = consumer.consumer_group_metadata()
        producer.send_offsets_to_transaction(positions, group_metadata, TIMEOUT_S)
        producer.commit_transaction(TIMEOUT_S)
        assert consumer.committed(positions, TIMEOUT_S)[0].offset == count
        consumer.subscribe([target])
        return consume(consumer, count)


def test_brokers_serve_clients_and_controllers_hold_no_partition(start_cluster):
    cluster = start_cluster(nodes=3, controllers=3)
    wait_for_controllers(cluster)
    create_topic(cluster, "input")
    create_topic(cluster, "output", 6)
    records = [(b"%03d" % n, b"value") for n in range(100)]
    produce(cluster, "input", records)
    assert sorted(copy_in_a_transaction(cluster, "input", "output", len(records))) == records

    client = AdminClient(cluster.client_config())
    metadata = client.list_topics(timeout=TIMEOUT_S)
    assert sorted(metadata.brokers) == [1, 2, 3]
    assert metadata.controller_id in cluster.nodes
    for topic in ("input", "output", "__consumer_offsets", "__transaction_state"):
        for partition in metadata.topics[topic].partitions.values():
            assert sorted(partition.replicas) == [1, 2, 3], f"{topic}-{partition.id}"

    with pytest.raises(KafkaException, match="broker 101 is a dedicated controller") as rejection:
        create_topic(cluster, "misplaced", replica_assignment=[[1, 2, 101]])
    assert rejection.value.args[0].code() == KafkaError.INVALID_REPLICA_ASSIGNMENT
    with pytest.raises(KafkaException) as rejection:
        create_topic(cluster, "too-wide", replication_factor=4)
    assert rejection.value.args[0].code() == KafkaError.INVALID_REPLICATION_FACTOR


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_another_controller_takes_over_from_a_killed_one(start_cluster):
    cluster = start_cluster(nodes=3, controllers=3)
    admin = Admin(cluster)
    wait_for_controllers(cluster)
    create_topic(cluster, "orders", 3)

    with verified_writes(cluster, "orders", 3):
        killed = admin.active_controller()
        killed.kill()
        assert admin.active_controller(other_than=killed).id in cluster.controllers
        create_topic(cluster, "after-failover")
        killed.start(wait=False)
        wait_for_controllers(cluster)


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_all_controllers_but_the_last_can_be_decommissioned(start_cluster):
    cluster = start_cluster(controllers=3)
    admin = Admin(cluster)
    wait_for_controllers(cluster)

    active = admin.active_controller()
    admin.decommission(active)
    last = admin.active_controller(other_than=active)
    (standby,) = set(cluster.controllers.values()) - {active, last}
    admin.decommission(standby)
    assert admin.voters() == {last.id}

    error = admin.error_of(BALANCER, "drain", "--brokers", last.id)
    assert "no running controller would remain" in error
    create_topic(cluster, "orders")
    produce(cluster, "orders", [(b"key", b"value")])
