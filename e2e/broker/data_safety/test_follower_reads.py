"""A follower that has a reader learns of each commit without waiting for the leader's heartbeat."""

import pytest
from confluent_kafka import Producer
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.wire_admin import WireAdmin
from harness.wire_client import WireClient

pytestmark = pytest.mark.millrace_only("Apache Kafka has no raft ticks")

TICK_S, RECORDS = 1, 30


def test_follower_keeps_up_for_a_consumer_that_never_waits(start_cluster):
    cluster = start_cluster(nodes=3, settings={"millrace.raft.tick.ms": TICK_S * 1000})
    create_topic(cluster, "t", replica_assignment=[[1, 2, 3]])
    admin, client = WireAdmin(cluster), WireClient(cluster.bootstrap)
    admin.wait_until_in_sync(["t"])
    follower = cluster.nodes[admin.partitions(["t"])["t", 0].leader % 3 + 1]
    producer, sent = Producer(cluster.client_config()), 0
    topic = {"Topic": "t", "Partitions": [{"Partition": 0}]}
    fetch = {"ReplicaId": -1, "MaxWaitMs": 0, "Topics": [topic]}

    def send_next_once_fetched():
        nonlocal sent
        response = client.send(follower.address, "Fetch", 11, fetch)
        if response["Responses"][0]["Partitions"][0]["HighWatermark"] == sent:
            producer.produce("t", b"value")
            sent += 1
        return sent > RECORDS

    # A heartbeat takes two ticks, so one heartbeat for each record would need twice this time.
    wait_until("the follower has served each record", send_next_once_fetched, RECORDS * TICK_S)
    assert producer.flush(TIMEOUT_S) == 0
