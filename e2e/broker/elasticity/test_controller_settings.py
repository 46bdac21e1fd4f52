"""Each setting is read where Kafka reads it: on the active controller, or on the brokers."""

import re

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, NewTopic
from harness import assert_stays, wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic, partition_leader
from harness.faults import BROKER_DOWN
from harness.wire_client import WireClient

DISAGREEMENT = "disagree on a setting"


@pytest.fixture
def start_with(start_cluster):
    """Starts brokers and one controller. A setting that only one role has is unset on the other."""

    def start(controller, brokers, nodes=3):
        def of_role(node):
            return controller if node.settings["process.roles"] == "controller" else brokers

        unset = dict.fromkeys(controller | brokers)
        cluster = start_cluster(
            nodes=nodes,
            controllers=1,
            settings=unset,
            node_settings=of_role,
            expected_warnings=[DISAGREEMENT],
        )
        create_topic(cluster, "orders", replica_assignment=[list(cluster.nodes)])
        return cluster

    return start


def replica_counts(cluster, topic):
    """Returns the replica count of each partition, after creating the topic if that is enabled."""
    body = {"Topics": [{"Name": topic}], "AllowAutoTopicCreation": True}
    response = WireClient(cluster.bootstrap).send(cluster.nodes[1].address, "Metadata", 9, body)
    return [len(partition["ReplicaNodes"]) for partition in response["Topics"][0]["Partitions"]]


def test_new_topics_get_the_defaults_of_the_controller(start_with):
    cluster = start_with(
        controller={"num.partitions": 2, "default.replication.factor": 3, "min.insync.replicas": 2},
        brokers={"num.partitions": 4, "auto.create.topics.enable": "true"},
    )
    client = AdminClient(cluster.client_config())
    client.create_topics([NewTopic("requested")])["requested"].result(TIMEOUT_S)
    assert replica_counts(cluster, "requested") == [3] * 2
    assert replica_counts(cluster, "automatic") == [3] * 4

    pattern = DISAGREEMENT + r'; set it on the (\w+)","setting":"(.*?)"'
    warnings = re.findall(pattern, cluster.nodes[1].log())
    assert warnings == [("controllers", "num.partitions"), ("brokers", "min.insync.replicas")]


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_controller_decides_whether_topics_can_be_deleted(start_with):
    cluster = start_with(controller={"delete.topic.enable": "false"}, brokers={}, nodes=1)
    client = AdminClient(cluster.client_config())
    with pytest.raises(KafkaException) as rejection:
        client.delete_topics(["orders"])["orders"].result(TIMEOUT_S)
    assert rejection.value.args[0].code() == KafkaError.TOPIC_DELETION_DISABLED

    # The broker follows a change without being restarted.
    (controller,) = cluster.controllers.values()
    controller.stop()
    controller.settings["delete.topic.enable"] = "true"
    controller.start(wait=False)
    Admin(cluster).active_controller()
    client.delete_topics(["orders"])["orders"].result(TIMEOUT_S)


def test_internal_topics_grow_to_the_replication_factor_of_the_brokers(start_with):
    offsets = "offsets.topic.replication.factor"
    transactions = "transaction.state.log.replication.factor"
    cluster = start_with(
        controller={offsets: 3, transactions: 1},
        brokers={offsets: 1, transactions: 3, "auto.create.topics.enable": "true"},
        nodes=1,
    )

    def has_replicas(topic, count):
        # A partition that the balancer is moving has one more replica.
        return min(replica_counts(cluster, topic)) == count

    assert has_replicas("__consumer_offsets", 1)
    assert has_replicas("__transaction_state", 1)
    cluster.add_node()
    cluster.add_node()
    wait_until("the transaction log has grown", lambda: has_replicas("__transaction_state", 3), 30)
    assert_stays("the offsets have one replica", lambda: has_replicas("__consumer_offsets", 1), 2)


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_controller_decides_when_preferred_leaders_return(start_with):
    cluster = start_with(
        controller={"leader.imbalance.check.interval.seconds": 1},
        brokers={"auto.leader.rebalance.enable": "false"},
    )

    # The balancer leaves this topic alone, because its replicas were assigned manually.
    preferred = cluster.nodes[1]
    preferred.stop()
    preferred.start()
    wait_until("broker 1 leads", lambda: partition_leader(cluster, "orders", 0) is preferred, 30)
