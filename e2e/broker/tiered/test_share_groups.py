"""Share groups get every retained record, also from the bucket and after compaction."""

import pytest
from confluent_kafka import AcknowledgeType, ShareConsumer
from harness import wait_until
from harness.clients import create_topic
from harness.share_groups import set_group_config, start_offsets

from .support import LATEST, Partition

pytestmark = pytest.mark.millrace_only("the tests use Millrace's bucket and its eager compaction")
GROUP = "workers"


def finish_records(partition, rejected=()):
    """Works until the group reaches the partition's end. Returns the delivered (offset, value)."""
    cluster = partition.cluster
    set_group_config(cluster.bootstrap, GROUP, {"share.auto.offset.reset": "earliest"})
    end = {(partition.topic, 0): partition.offset(LATEST)}
    delivered = []

    def work():
        for message in worker.poll(0.2):
            assert not message.error()
            delivered.append((message.offset(), message.value()))
            if message.offset() in rejected:
                worker.acknowledge(message, AcknowledgeType.REJECT)
            else:
                worker.acknowledge(message, AcknowledgeType.ACCEPT)
        assert not any(worker.commit_sync().values())
        return delivered and start_offsets(cluster.bootstrap, GROUP) == end

    settings = {"group.id": GROUP, "share.acknowledgement.mode": "explicit"}
    with ShareConsumer(cluster.client_config() | settings) as worker:
        worker.subscribe([partition.topic])
        wait_until("the group has finished all records", work)
    return delivered


def test_remote_records_are_delivered_and_dead_lettered_to_another_broker(start_tiered):
    cluster = start_tiered(nodes=2, settings={"min.insync.replicas": 1})
    partition = Partition.create(cluster, replica_assignment=[[1]])
    written = partition.write_objects(3)

    config = {"errors.deadletterqueue.group.enable": "true"}
    create_topic(cluster, "dlq.events", config=config, replica_assignment=[[2]])
    dead_letters = {
        "errors.deadletterqueue.topic.name": "dlq.events",
        "errors.deadletterqueue.copy.record.enable": "true",
    }
    set_group_config(cluster.bootstrap, GROUP, dead_letters)

    assert finish_records(partition, rejected=(1, 7)) == list(enumerate(written))
    assert Partition(cluster, "dlq.events").read_values() == [written[1], written[7]]


def test_group_passes_the_offsets_that_compaction_removed(start_cluster):
    cluster = start_cluster(settings={"log.cleaner.backoff.ms": 20})
    config = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1"}
    create_topic(cluster, "events", config=config)
    partition = Partition(cluster, "events")

    # Compaction empties the first and the third batch, and leaves a gap inside the second.
    for keys in ("aa", "bac", "aa", "a"):
        partition.write([{"key": key, "value": key} for key in keys])
    retained = [(2, b"b"), (4, b"c"), (7, b"a")]
    wait_until("the topic is compacted", lambda: partition.read() == retained)

    assert finish_records(partition) == retained
