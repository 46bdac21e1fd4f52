"""A migration from a secured Apache Kafka, while the copier and brokers on both sides are killed.

The copier has only the permissions that the guide grants it.
"""

from contextlib import closing

import pytest
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.clients import TIMEOUT_S, continuous_writes, create_topic, produce
from harness.faults import BROKER_DOWN, COPIER_INTERRUPTED
from harness.mirror import Copier
from harness.security import SecuredCluster, sasl_login

from . import records
from .applications import GROUPS, PARTITIONS, Applications, assert_exact_sums
from .guide import MIRRORING

SETTINGS = {"group.min.session.timeout.ms": 3000}
KAFKA_SETTINGS = {"broker.session.timeout.ms": 6000, "broker.heartbeat.interval.ms": 1000}
UNCOMPACTED_TOPICS = ("greetings", "numbers", "payments", "sums", "trimmed")


@pytest.fixture
def applications():
    return Applications()


@pytest.fixture
def source(kafka, start_cluster):
    settings = SETTINGS | KAFKA_SETTINGS | records.FAST_CLEANER
    source = start_cluster(SecuredCluster, kafka, nodes=3, users=["mirror"], settings=settings)
    create_topic(source, "greetings")
    produce(source, "greetings", [(None, b"old")])

    for topic in ("numbers", "payments", "sums"):
        create_topic(source, topic, PARTITIONS)
    records.create_compacted_topic(source, "prices")
    records.create_trimmed_topic(source, "trimmed")
    return source


@pytest.fixture
def target(start_cluster):
    return start_cluster(SecuredCluster, nodes=3, users=["mirror"], settings=SETTINGS)


@pytest.fixture
def copier(source, target, administrator, tmp_path):
    administrator.connect(source, target)
    administrator.follow(MIRRORING, "Permissions")

    logins = [cluster.client_config(sasl_login("mirror")) for cluster in (source, target)]
    with Copier(tmp_path / "copier", *logins) as copier:
        copier.wait_until_mirroring("prices", *UNCOMPACTED_TOPICS)
        yield copier


@pytest.fixture
def payments(source):
    with closing(records.TransactionalWriter(source, "payments", PARTITIONS)) as writer:
        yield writer


@pytest.mark.timeout(900)
@pytest.mark.expect_warnings(*BROKER_DOWN, *COPIER_INTERRUPTED)
def test_applications_continue_exactly(applications, source, target, copier, payments):
    with continuous_writes(source, "numbers", PARTITIONS) as acknowledged:
        with applications.running_sums(source) as sums:
            sums.wait_for(1)
            for node_id in source.nodes:
                kill_and_restart(node_id, source, target, copier, payments)
                sums.wait_for(len(acknowledged))
                if node_id == 1:
                    for group in GROUPS:
                        applications.consume(source, group, 100)

        # The groups stop near the end, where Kafka's leader epochs are the highest. The Streams
        # application gets a backlog meanwhile.
        for group in GROUPS:
            applications.consume(source, group, len(acknowledged) - 200)

    copier.promote()
    assert_same_topics(source, target, copier)
    for group in GROUPS:
        assert records.committed_position(target, group, "numbers").leader_epoch is None

    # Producers start again, and a restarted copier does not lock them out.
    copier.kill()
    copier.start()
    produce(target, "greetings", [(None, b"new")])
    assert records.values(target, "greetings") == [b"old", b"new"]
    numbers = range(len(acknowledged) + 100)
    produce(target, "numbers", records.numbered(numbers[-100:]))
    payments.connect(target)
    payments.abort_one_and_commit_one()

    # Over both clusters, every application has processed every committed record once.
    expected = sorted([b"%d" % number for number in numbers] + payments.committed)
    for group in GROUPS:
        applications.consume(target, group, len(expected) - len(applications.consumed[group]))
        assert sorted(applications.consumed[group]) == expected, group
    with applications.running_sums(target) as sums:
        sums.wait_for(len(numbers))
        assert_exact_sums(sums.read_to_the_end(), numbers)

    assert {row["state"] for row in copier.status().values()} == {"Promoted"}
    copier.verify()


def kill_and_restart(node_id, source, target, copier, payments):
    """Kills a broker on each side and then the copier, each time during a transaction."""

    def commit_and_wait_for_copy():
        payments.commit()
        payments.abort_one_and_commit_one()
        records.update_keys(source, "prices")
        wait_until(
            "the target has the committed payments",
            lambda: sorted(records.values(target, "payments")) == sorted(payments.committed),
        )

    nodes = source.nodes[node_id], target.nodes[node_id]
    payments.begin()
    for node in nodes:
        node.kill()
    commit_and_wait_for_copy()

    payments.begin()
    copier.kill()
    copier.start()
    commit_and_wait_for_copy()

    for node in nodes:
        node.start()
    for cluster in (source, target):
        wait_until_in_sync(cluster)


def wait_until_in_sync(cluster):
    admin = AdminClient(cluster.client_config())

    def is_in_sync():
        topics = admin.list_topics(timeout=TIMEOUT_S).topics.values()
        partitions = [partition for topic in topics for partition in topic.partitions.values()]
        return all(len(partition.isrs) == len(partition.replicas) for partition in partitions)

    wait_until("all replicas are in sync", is_in_sync, interval_s=0.5)


def assert_same_topics(source, target, copier):
    verified = copier.verify()
    (changelog,) = [topic for topic in verified if topic.endswith("-changelog")]

    for topic in UNCOMPACTED_TOPICS:
        records.assert_same_records(source, target, topic)
    for topic in ("prices", changelog):
        assert records.latest_records(target, topic) == records.latest_records(source, topic)
