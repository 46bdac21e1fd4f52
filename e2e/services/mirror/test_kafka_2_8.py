"""A migration from Kafka 2.8, whose fetches have no topic IDs."""

from contextlib import closing

import pytest
from harness.clients import create_topic, produce
from harness.mirror import Copier

from . import records
from .kafka_2_8 import OldKafka, ZooKeeper, ZooKeeperCluster


@pytest.fixture
def source(start_cluster, tmp_path):
    kafka = OldKafka()
    with ZooKeeper(tmp_path / "zookeeper", kafka.jars) as zookeeper:
        yield start_cluster(
            ZooKeeperCluster, system=kafka, zookeeper=zookeeper, settings=records.FAST_CLEANER
        )


def test_records_and_groups_keep_their_offsets(source, start_cluster, tmp_path):
    target = start_cluster()
    create_topic(source, "greetings")
    produce(source, "greetings", [(None, b"old")])
    records.create_compacted_topic(source, "prices")
    records.create_trimmed_topic(source, "trimmed")

    topics = {"greetings", "payments", "prices", "trimmed"}
    with Copier(tmp_path / "copier", source.client_config(), target.client_config()) as copier:
        create_topic(source, "payments", 2)
        with closing(records.TransactionalWriter(source, "payments", 2)) as payments:
            payments.abort_one_and_commit_one()
        consumed = records.read_in_group(source, "billing", ["trimmed"], 25)

        copier.wait_until_mirroring(*topics)
        copier.promote()
        assert copier.verify() == topics

    for topic in topics - {"prices"}:
        records.assert_same_records(source, target, topic)
    assert records.latest_records(target, "prices") == records.latest_records(source, "prices")
    consumed += records.read_in_group(target, "billing", ["trimmed"], 45)
    assert list(map(int, consumed)) == list(range(30, 100))

    produce(target, "greetings", [(None, b"new")])
    assert records.values(target, "greetings") == [b"old", b"new"]
