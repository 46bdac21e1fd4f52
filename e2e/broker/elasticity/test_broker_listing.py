"""The brokers that Metadata lists after a shutdown, a crash and the loss of the majority."""

import shutil

import pytest
from confluent_kafka.admin import AdminClient
from harness import assert_stays, wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.faults import BROKER_DOWN, DISK_REPLACED
from harness.protocol import Connection, kafka_protocol
from harness.tools import run, script

LISTING_PERIOD_S = 12


def metadata(node):
    """Returns the metadata that Java's client would get."""
    protocol = kafka_protocol()
    software = {"ClientSoftwareName": "apache-kafka-java", "ClientSoftwareVersion": "4.0.0"}
    with Connection(node.address, TIMEOUT_S) as connection:
        connection.send(protocol.request("ApiVersions", 3, software))
        connection.receive()
        connection.send(protocol.request("Metadata", 9, {"Topics": None}))
        return protocol.decode_response("Metadata", 9, connection.receive())


def listed(node):
    return sorted(broker["NodeId"] for broker in metadata(node)["Brokers"])


def partition(node):
    return metadata(node)["Topics"][0]["Partitions"][0]


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_broker_that_has_shut_down_is_unlisted_at_once_only_for_known_clients(
    start_cluster, tmp_path
):
    cluster = start_cluster(nodes=3)
    create_topic(cluster, "orders", replica_assignment=[[1, 2, 3]])
    witness, stopped = cluster.nodes[2], cluster.nodes[3]

    def wait_until_offline():
        wait_until("broker 3 is offline", lambda: partition(witness)["OfflineReplicas"] == [3])

    assert listed(witness) == [1, 2, 3]
    stopped.stop()
    wait_until_offline()
    assert listed(witness) == [1, 2]
    assert 3 not in partition(witness)["IsrNodes"]
    for name in ("librdkafka", "karafka", "ClickHouse"):
        client = AdminClient({"bootstrap.servers": witness.address, "client.software.name": name})
        assert sorted(client.list_topics(timeout=TIMEOUT_S).brokers) == [1, 2, 3], name
    tool = script(tmp_path, "kafka-cluster.sh")
    endpoints = run([*tool, "list-endpoints", "--bootstrap-server", witness.address]).stdout
    assert [line.split()[0] for line in endpoints.splitlines()] == ["ID", "1", "2"]

    # The earlier shutdown must not make a crash look like another one.
    stopped.start()
    wait_until("broker 3 is in sync", lambda: 3 in partition(witness)["IsrNodes"])
    stopped.kill()
    wait_until_offline()
    assert listed(witness) == [1, 2, 3]


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_minority_keeps_listing_brokers_that_have_shut_down(start_cluster, tmp_path):
    cluster = start_cluster(nodes=3)
    create_topic(cluster, "orders", replica_assignment=[[1, 2, 3]])
    survivor = cluster.nodes[1]
    cluster.nodes[3].stop()
    cluster.nodes[2].stop()
    wait_until("both are out of sync", lambda: not {2, 3} & set(partition(survivor)["IsrNodes"]))
    assert_stays("all are listed", lambda: listed(survivor) == [1, 2, 3], 2)

    # An empty list would claim that the cluster has no groups.
    tool = script(tmp_path, "kafka-consumer-groups.sh")
    options = ["--list", "--timeout", 2000, "--bootstrap-server", survivor.address]
    assert run([*tool, *options], check=False).returncode != 0


@pytest.mark.expect_warnings(*DISK_REPLACED)
def test_no_broker_disappears_at_the_moment_when_the_majority_returns(start_cluster):
    cluster = start_cluster(nodes=5, controllers=1)
    create_topic(cluster, "orders", replica_assignment=[[1]])
    (controller,) = cluster.controllers.values()
    survivor, restarted, wiped, *late = cluster.nodes.values()
    everyone = sorted(cluster.nodes)
    for node in (controller, restarted, wiped, *late):
        node.kill()

    # Two brokers spend more than the listing period in their startup, waiting for the controller.
    shutil.rmtree(wiped.settings["log.dirs"])
    wiped.format(cluster.id)
    restarted.start(wait=False)
    wiped.start(wait=False)
    assert_stays("all are listed", lambda: listed(survivor) == everyone, LISTING_PERIOD_S + 1)

    # No broker can tell yet whether the late ones are down or about to connect.
    controller.start(wait=False)
    restarted.wait_until_serving()
    wiped.wait_until_serving()
    assert [listed(node) for node in (survivor, restarted, wiped)] == [everyone] * 3
    wait_until("the late brokers are unlisted", lambda: listed(wiped) == [1, 2, 3])
