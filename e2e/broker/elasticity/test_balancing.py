"""What the balancer moves by itself, and how an administrator restrains it."""

import json
import re
from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition
from harness.admin import Admin, PlannedMove
from harness.clients import TIMEOUT_S, create_topic, read_from_start
from harness.faults import BROKER_DOWN, MOVE_CANCELLED, MOVE_INTERRUPTED

from .slow_moves import fill

REASSIGN = "kafka-reassign-partitions.sh"
OFFSETS_TOPIC = "__consumer_offsets"


def test_paused_balancer_shows_its_plan_and_moves_only_after_resuming(start_cluster):
    cluster = start_cluster()
    admin = Admin(cluster)
    create_topic(cluster, "orders", 6)
    admin.balancer("pause")
    cluster.add_node()

    plan = admin.wait_until("moves are planned", admin.plan)
    assert plan == [PlannedMove("orders", [1], [2], "replica-count")] * 3
    assert admin.status().is_paused
    admin.assert_assignment_stays("orders", [[1]] * 6)

    admin.balancer("resume")
    admin.wait_until_balanced()
    assert not admin.status().is_paused


def test_pinned_topic_moves_only_when_unpinned_or_drained(start_cluster):
    cluster = start_cluster()
    admin = Admin(cluster)
    create_topic(cluster, "manual", 6, replica_assignment=[[1]] * 6)
    create_topic(cluster, "automatic", 2)
    assert admin.status().pinned_topics == ["manual"]

    cluster.add_node()
    admin.wait_until("the other topic moves", lambda: admin.assignment("automatic") == [[2], [2]])
    admin.assert_assignment_stays("manual", [[1]] * 6)
    assert admin.plan() == []

    admin.balancer("unpin", "--topic", "manual")
    admin.wait_until_balanced()
    assert admin.assignment("manual").count([2]) == 2

    admin.balancer("pin", "--topic", "manual")
    admin.balancer("drain", "--brokers", 2)
    assert admin.assignment("manual") == [[1]] * 6
    assert admin.status().pinned_topics == ["manual"]


@pytest.mark.expect_warnings(*MOVE_CANCELLED)
def test_throttled_move_is_listed_and_can_be_cancelled(start_cluster, tmp_path):
    throttle = "millrace.reassignment.bytes.per.second"
    cluster = start_cluster(settings={throttle: 1 << 20})
    admin = Admin(cluster)
    create_topic(cluster, "orders", 2)
    # Moving either partition takes about 20 s.
    records = fill(cluster, "orders", mib=40)
    cluster.add_node()

    def find_move():
        line = r"^orders-(\d): replicas: 2,1\. adding: 2\. removing: 1\.$"
        return re.search(line, admin.run(REASSIGN, "--list"), re.M)

    moving = int(admin.wait_until("a move is listed", find_move)[1])
    admin.assert_assignment_stays("orders", [[2, 1] if n == moving else [1] for n in range(2)])

    plan = tmp_path / "plan.json"
    move = {"topic": "orders", "partition": moving, "replicas": [2]}
    plan.write_text(json.dumps({"version": 1, "partitions": [move]}))
    output = admin.run(REASSIGN, "--cancel", "--reassignment-json-file", plan)
    assert f"Successfully cancelled partition reassignment for: orders-{moving}" in output

    # The balancer leaves the cancelled partition alone, and moves the other one instead.
    admin.alter_broker(None, "--add-config", f"{throttle}={1 << 30}")
    admin.wait_until_balanced()
    assert admin.assignment("orders") == [[1] if n == moving else [2] for n in range(2)]
    assert sorted(read_from_start(cluster, "orders", 2, len(records))) == records


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED)
def test_replicas_of_a_dead_broker_are_rebuilt_only_after_the_timeout(start_cluster):
    cluster = start_cluster(nodes=4)
    admin = Admin(cluster)
    create_topic(cluster, "orders", 4)
    records = fill(cluster, "orders", mib=1)
    admin.wait_until_balanced()
    before = admin.assignment("orders")

    cluster.nodes[4].kill()
    admin.wait_until("broker 4 is down", lambda: "Broker 4 is down" in admin.balancer("plan"))
    admin.assert_assignment_stays("orders", before)

    admin.alter_broker(None, "--add-config", "millrace.balancer.dead.broker.timeout.ms=3000")
    admin.wait_until(
        "the other brokers have all replicas, in sync",
        lambda: all(
            sorted(partition.replicas) == sorted(partition.in_sync) == [1, 2, 3]
            for partition in admin.partitions("orders")
        ),
    )
    assert sorted(read_from_start(cluster, "orders", 4, len(records))) == records

    admin.run("kafka-cluster.sh", "unregister", "--id", 4)
    assert list(admin.status().nodes) == [1, 2, 3]


def test_offsets_topic_of_a_growing_cluster_reaches_its_replication_factor(start_cluster):
    cluster = start_cluster(settings={"offsets.topic.replication.factor": 3})
    admin = Admin(cluster)
    create_topic(cluster, "orders")

    def open_consumer():
        config = {"group.id": "billing", "enable.auto.commit": False}
        return closing(Consumer(cluster.client_config() | config))

    with open_consumer() as consumer:
        # Unlike a commit, this call retries until the coordinator has loaded.
        consumer.committed([TopicPartition("orders", 0)], TIMEOUT_S)
        consumer.commit(offsets=[TopicPartition("orders", 0, 42)], asynchronous=False)
    assert admin.assignment(OFFSETS_TOPIC) == [[1]] * 4

    # A move by the balancer must not count as an administrator's choice of a single replica.
    cluster.add_node()
    admin.wait_until_balanced()
    assert [2] in admin.assignment(OFFSETS_TOPIC)

    cluster.add_node()
    admin.wait_until(
        "each partition of the offsets topic has three replicas in sync",
        lambda: all(sorted(p.in_sync) == [1, 2, 3] for p in admin.partitions(OFFSETS_TOPIC)),
    )
    assert admin.status().pinned_topics == []
    with open_consumer() as consumer:
        assert consumer.committed([TopicPartition("orders", 0)], TIMEOUT_S)[0].offset == 42
