"""The way back to a secured Apache Kafka, with the permissions and the commands of its guide."""

from contextlib import closing

import pytest
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    ResourceType,
)
from harness import wait_until
from harness.clients import TIMEOUT_S, continuous_writes, create_topic, produce
from harness.faults import COPIER_INTERRUPTED
from harness.mirror import BackCopier, Copier
from harness.security import SecuredCluster, sasl_login
from harness.topic_data import committed, write

from . import records
from .guide import BACK_TO_KAFKA

TOPICS = ("orders", "payments", "prices")


def mark_as_moved(cluster, group):
    entry = ConfigEntry(
        "millrace.mirror.moved", "true", incremental_operation=AlterConfigOpType.SET
    )
    resource = ConfigResource(ResourceType.GROUP, group, incremental_configs=[entry])
    admin = AdminClient(cluster.client_config())
    admin.incremental_alter_configs([resource])[resource].result(TIMEOUT_S)


def migrate(old, new, directory):
    create_topic(old, "orders")
    create_topic(old, "payments", 2)
    create_topic(old, "prices", config=records.COMPACTED)
    produce(old, "orders", records.numbered(range(10)))
    produce(old, "prices", [(b"constant", b"1"), (b"deleted", b"1")])

    with Copier(directory, old.client_config(), new.client_config()) as copier:
        copier.wait_until_mirroring(*TOPICS)
        copier.promote()


def compact_new_prices(cluster):
    """Returns once compaction has left gaps above the promotion."""
    produce(cluster, "prices", [(b"deleted", None)])

    def has_gaps():
        records.update_keys(cluster, "prices")
        prices = records.read_all(cluster, "prices")
        return prices[-1].offset >= len(prices) + 40

    wait_until("the new prices are compacted", has_gaps)


def warns_about_markers(copier):
    return any("transaction markers" in finding["problem"] for finding in copier.check())


@pytest.mark.timeout(600)
@pytest.mark.expect_warnings(*COPIER_INTERRUPTED, "stopped copying orders-0 back")
def test_applications_go_back_with_the_same_offsets(kafka, start_cluster, administrator, tmp_path):
    old = start_cluster(SecuredCluster, kafka, users=["mirror"])
    new = start_cluster(SecuredCluster, users=["mirror"], settings=records.FAST_CLEANER)
    migrate(old, new, tmp_path / "forward")
    compact_new_prices(new)

    logins = [cluster.client_config(sasl_login("mirror")) for cluster in (old, new)]
    copier = BackCopier(tmp_path / "back", *logins, options=["--sync-interval", "500ms"])
    administrator.connect(old, new)
    assert warns_about_markers(copier)
    administrator.follow(BACK_TO_KAFKA, "Permissions")
    assert not warns_about_markers(copier)

    # The copier is killed while it has both records and markers to write.
    with copier, closing(records.TransactionalWriter(new, "payments", 2)) as payments:
        with continuous_writes(new, "orders", 1):
            payments.abort_one_and_commit_one()
            wait_until("payments reach Kafka", lambda: records.values(old, "payments"))
            for _ in range(20):
                payments.abort_one_and_commit_one()
            copier.kill()
            copier.start()

        admin = AdminClient(new.client_config())
        admin.create_partitions([NewPartitions("payments", 3)])["payments"].result(TIMEOUT_S)
        write(new, "payments", [{"partition": 2, "value": b"added"}])
        consumed = records.read_in_group(new, "billing", ["orders"], 12)
        mark_as_moved(new, "billing")

        administrator.follow(BACK_TO_KAFKA, "Go back")
        for topic in ("orders", "payments"):
            assert records.read_all(old, topic, "read_uncommitted") == records.read_all(new, topic)
        assert sorted(records.values(old, "payments")) == sorted([b"added", *payments.committed])
        assert records.latest_records(old, "prices") == records.latest_records(new, "prices")
        assert copier.verify() == set(TOPICS)

        # The group continues on Kafka, and the copier does not take it back.
        orders = records.values(new, "orders")
        consumed += records.read_in_group(old, "billing", ["orders"], len(orders) - 12)
        assert consumed == orders

        produce(old, "orders", [(None, b"foreign")])
        produce(new, "orders", [(None, b"refused"), (None, b"refused")])
        wait_until("the partition stops", lambda: "stopped copying orders-0" in copier.log())
        copier.kill()
        result = copier.catch_up()
        assert result.returncode == 1
        assert f"foreign record at offset {len(orders)}" in result.stderr
        assert records.values(old, "orders") == [*orders, b"foreign"]
        assert committed(old, "billing", "orders") == len(orders)
