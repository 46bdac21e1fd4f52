"""The basic path through a real client: produce, consume in a group, restart and fail over."""

from contextlib import closing

import pytest
from confluent_kafka import Consumer
from harness.clients import consume, create_topic, partition_leader, produce
from harness.faults import BROKER_DOWN

pytestmark = pytest.mark.quick


def numbered(start, end):
    return [(b"key-%d" % (n % 10), b"%06d" % n) for n in range(start, end)]


def by_key(records):
    """Sorts by key only. The sort is stable, so the order within each key is still compared."""
    return sorted(records, key=lambda record: record[0])


def read_and_commit(cluster, count, protocol="classic"):
    config = {
        "bootstrap.servers": cluster.bootstrap,
        "group.id": "smoke",
        "group.protocol": protocol,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
    with closing(Consumer(config)) as consumer:
        consumer.subscribe(["orders"])
        records = consume(consumer, count)
        consumer.commit(asynchronous=False)
    return records


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_group_resumes_from_committed_offsets_after_restart(start_cluster, protocol):
    cluster = start_cluster()
    create_topic(cluster, "orders", partitions=3)
    produce(cluster, "orders", numbered(0, 500), {"compression.type": "zstd"})
    assert by_key(read_and_commit(cluster, 500, protocol)) == by_key(numbered(0, 500))

    cluster.nodes[1].stop()
    cluster.nodes[1].start()

    produce(cluster, "orders", numbered(500, 600))
    assert by_key(read_and_commit(cluster, 100, protocol)) == by_key(numbered(500, 600))


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_acknowledged_records_survive_loss_of_the_leader(start_cluster):
    cluster = start_cluster(nodes=3, settings={"auto.create.topics.enable": "false"})
    create_topic(cluster, "orders")
    produce(cluster, "orders", numbered(0, 500))
    # This also creates the offsets topic, which needs all three brokers.
    assert read_and_commit(cluster, 100) == numbered(0, 100)

    partition_leader(cluster, "orders", 0).kill()
    produce(cluster, "orders", numbered(500, 1000))

    assert read_and_commit(cluster, 900) == numbered(100, 1000)
