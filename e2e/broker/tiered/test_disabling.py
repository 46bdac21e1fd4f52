"""Disabling tiered storage has taken effect when it is acknowledged, and needs no bucket."""

import pytest
from harness import wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.faults import BROKER_DOWN

from .support import EARLIEST, TIERED, Partition, alter_topic, problems, topic_keys

pytestmark = [
    pytest.mark.millrace_only("Kafka disables tiered storage in the background"),
    pytest.mark.expect_warnings(*BROKER_DOWN),
]
DISABLE = "remote.storage.enable=false,remote.log.delete.on.disable=true"


def restart(node, settings):
    node.stop()
    node.settings |= settings
    node.start()


@pytest.fixture
def partitions(start_tiered):
    """One partition on each of three brokers, with three records that are only in the bucket."""
    cluster = start_tiered(nodes=3)
    create_topic(cluster, "events", partitions=3, config=TIERED, replica_assignment=[[1], [2], [3]])
    partitions = [Partition(cluster, "events", number) for number in range(3)]
    for partition in partitions:
        partition.write_objects(1)
    return partitions


def test_every_leader_has_disabled_before_the_response(partitions, bucket):
    cluster = partitions[0].cluster
    for node, partition in zip(cluster.nodes.values(), partitions, strict=True):
        restart(node, {"remote.log.manager.task.interval.ms": 3_600_000})
        partition.wait_for(EARLIEST, 0)

    alter_topic(cluster, "events", DISABLE)
    assert [partition.offset(EARLIEST) for partition in partitions] == [3, 3, 3]
    wait_until("the objects are deleted", lambda: not topic_keys(bucket))


@pytest.mark.expect_warnings("this broker has no bucket")
def test_broker_that_returns_without_a_bucket_finishes_disabling(partitions, bucket):
    partition = partitions[2]
    cluster = partition.cluster
    node = cluster.nodes[3]
    node.stop()
    arguments = "--alter", "--topic", "events", "--add-config", DISABLE
    assert "1 of its partitions" in Admin(cluster).error_of("kafka-configs.sh", *arguments)

    node.settings |= dict.fromkeys(bucket.broker_settings)
    node.start()
    alter_topic(cluster, "events", DISABLE)
    partition.write([{"value": b"local", "timestamp": 1000}])
    assert partition.read_values() == [b"local"]
    alter_topic(cluster, "events", "retention.ms=1000")
    partition.wait_for(EARLIEST, 4)
    wait_until("the objects are reported", lambda: "cannot be deleted" in problems(node))

    restart(node, bucket.broker_settings)
    wait_until("the objects are deleted", lambda: not topic_keys(bucket))
