"""No repair brings a deleted key back, although replicas purge tombstones at different times."""

import pytest
from broker.data_safety.test_catch_up import EAGER_COMPACTION
from broker.tiered.support import alter_topic
from confluent_kafka import TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.faults import MOVE_INTERRUPTED
from harness.topic_data import open_consumer, write
from harness.wire_admin import WireAdmin

from .damage import (
    MARKS,
    REBUILT,
    SCRUB_AT_START,
    SMALL_BATCHES,
    damage_record,
    label,
    lead_from,
    restart,
    runs_with,
    seal_partitions,
    start_brokers,
    stop,
    value,
    wait_until_replaced,
)

# A replica is rebuilt if a purge rules out the repair of a range.
pytestmark = [*MARKS, pytest.mark.expect_warnings(*REBUILT, *MOVE_INTERRUPTED)]

TOPIC = "users"
NO_CLEANER = {"log.cleaner.backoff.ms": 3_600_000}
EAGER_CLEANER = {"log.cleaner.backoff.ms": 100}

# The first records have one key each. Tombstones for the odd keys follow, and then a last record.
KEYS = 200
DELETED = range(1, KEYS, 2)
TOMBSTONES = range(KEYS, KEYS + len(DELETED))
LAST = TOMBSTONES.stop
KEPT = [*range(0, KEYS, 2), LAST]


def write_and_delete_keys(cluster):
    def record(number):
        return {"key": b"%d" % number, "value": value(TOPIC, number)}

    # The header gives a tombstone a label, and spreads the tombstones over several blocks.
    tombstones = [
        {"key": b"%d" % key, "value": None, "headers": {"label": value(TOPIC, offset)}}
        for key, offset in zip(DELETED, TOMBSTONES)
    ]
    write(cluster, TOPIC, [*map(record, range(KEYS)), *tombstones, record(LAST)], SMALL_BATCHES)


def has_tombstones(node):
    return any(runs_with(node, label(TOPIC, TOMBSTONES[index])) for index in (0, -1))


def read_table(cluster):
    """Returns the label of each key's last value, without the keys that a tombstone deletes."""
    table = {}
    with open_consumer(cluster) as consumer:
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        while LAST not in table:
            message = consumer.poll(TIMEOUT_S)
            assert message is not None, "the consumer did not reach the last record"
            assert message.error() is None
            table[int(message.key())] = message.value()
    return {key: found.rstrip() for key, found in table.items() if found is not None}


@pytest.mark.parametrize(
    ("purging_brokers", "damaged_offset"),
    [
        # A copy of the block would bring back values whose tombstones the replica has purged.
        pytest.param([1], KEYS // 2, id="purged_on_the_damaged_replica"),
        # A copy of the block would lack the tombstones of values that the replica still has.
        pytest.param([2, 3], TOMBSTONES[len(TOMBSTONES) // 2], id="purged_on_its_peers"),
    ],
)
def test_repair_brings_no_deleted_key_back(start_cluster, purging_brokers, damaged_offset):
    cluster = start_brokers(start_cluster, settings=NO_CLEANER)
    node, admin = cluster.nodes[1], WireAdmin(cluster)
    purging = [cluster.nodes[broker] for broker in purging_brokers]
    create_topic(cluster, TOPIC, replica_assignment=[[1, 2, 3]])
    write_and_delete_keys(cluster)
    seal_partitions(cluster, [TOPIC], LAST)

    # Only some replicas compact the topic.
    alter_topic(cluster, TOPIC, ",".join(map("=".join, EAGER_COMPACTION.items())))
    restart(purging, EAGER_CLEANER)
    wait_until("the tombstones are purged", lambda: not any(map(has_tombstones, purging)))
    assert all(has_tombstones(other) for other in cluster.nodes.values() if other not in purging)

    stop(node)
    damage_record(node, TOPIC, damaged_offset)
    restart([node], SCRUB_AT_START | NO_CLEANER)
    wait_until_replaced(node, TOPIC, damaged_offset)
    admin.wait_until_in_sync([TOPIC])

    lead_from(cluster, TOPIC, node)
    assert read_table(cluster) == {key: label(TOPIC, key) for key in KEPT}
    assert admin.partitions([TOPIC])[TOPIC, 0].leader == node.id, "another replica has served"
