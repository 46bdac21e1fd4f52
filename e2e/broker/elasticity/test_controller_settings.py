"""Each setting is read where Kafka reads it: on the active controller, or on the brokers."""

import re
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, NewTopic
from harness import assert_stays, wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic, partition_leader
from harness.faults import BROKER_DOWN, ignored_settings
from harness.tools import run, script
from harness.wire_client import WireClient

DISAGREEMENT = "disagree on a setting"
BARRIER_TIMEOUT_S = 2
UNCLEAN = "unclean.leader.election.enable"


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


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_requests_that_wait_for_a_controller_follow_its_new_settings(start_with):
    cluster = start_with(
        controller={"num.partitions": 1}, brokers={"auto.create.topics.enable": "true"}, nodes=1
    )
    (controller,) = cluster.controllers.values()
    controller.stop()
    controller.settings |= {"delete.topic.enable": "false", "num.partitions": 2}

    def send(api, version, body):
        return WireClient(cluster.bootstrap, 30).send(cluster.nodes[1].address, api, version, body)

    deletion = {"TopicNames": ["orders"], "TimeoutMs": 30_000}
    topic = {"Name": "requested", "NumPartitions": -1, "ReplicationFactor": -1}
    automatic = {"Topics": [{"Name": "automatic"}], "AllowAutoTopicCreation": True}
    with ThreadPoolExecutor(4) as pool:
        deletions = [pool.submit(send, "DeleteTopics", version, deletion) for version in (2, 4)]
        creation = pool.submit(send, "CreateTopics", 5, {"Topics": [topic], "timeoutMs": 30_000})
        pool.submit(send, "Metadata", 9, automatic)
        assert not wait([*deletions, creation], BARRIER_TIMEOUT_S + 0.5).done
        controller.start(wait=False)

    outcomes = {
        "deletions": [sent.result()["Responses"][0]["ErrorCode"] for sent in deletions],
        "requested": creation.result()["Topics"][0]["NumPartitions"],
        "automatic": len(replica_counts(cluster, "automatic")),
    }
    refusals = [KafkaError.INVALID_REQUEST, KafkaError.TOPIC_DELETION_DISABLED]
    assert outcomes == {"deletions": refusals, "requested": 2, "automatic": 2}
    assert replica_counts(cluster, "orders") == [1]


@pytest.mark.expect_warnings("has no effect", ignored_settings(UNCLEAN, "log.flush.interval.ms"))
def test_tools_warn_only_about_own_settings_that_are_not_followed(start_cluster, tmp_path):
    cluster = start_cluster(nodes=1, settings={UNCLEAN: "false", "log.flush.interval.ms": 1000})
    create_topic(cluster, "orders")

    def warnings(tool, options):
        command = [*script(tmp_path, tool), "--bootstrap-server", cluster.bootstrap]
        return re.findall(r"(\S+) has no effect", run([*command, *options.split()]).stderr)

    assert warnings("kafka-topics.sh", "--describe") == []
    assert warnings("kafka-configs.sh", "--broker 1 --describe --all") == ["log.flush.interval.ms"]
    for value, expected in (("false", []), ("true", [UNCLEAN])):
        change = f"--topic orders --alter --add-config {UNCLEAN}={value}"
        assert warnings("kafka-configs.sh", change) == expected
        assert warnings("kafka-topics.sh", "--describe") == expected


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
