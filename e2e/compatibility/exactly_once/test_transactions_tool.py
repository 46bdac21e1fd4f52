"""Apache Kafka's kafka-transactions.sh, run by its main class.

Millrace always verifies a transactional write, so a client cannot create a hanging transaction.
These tests use an open one: find-hanging must not report it, and abort must end it.
"""

from contextlib import closing

import pytest
from confluent_kafka import KafkaException, Producer
from harness.clients import create_topic, produce
from harness.committed import TIMEOUT_S, CommittedReader

PARTITION = ("--topic", "orders", "--partition", 0)
FIND_HANGING = ("find-hanging", "--broker-id", 1, "--max-transaction-timeout", 0)


@pytest.fixture
def cluster(start_cluster):
    cluster = start_cluster()
    create_topic(cluster, "orders")
    produce(cluster, "orders", [(b"key", b"before")])
    return cluster


@pytest.fixture
def tool(cluster, java):
    """Returns a function that runs a command and returns the rows of its table."""

    def run(*arguments):
        main_class = "org.apache.kafka.tools.TransactionsCommand"
        output = java(main_class, "--bootstrap-server", cluster.bootstrap, *arguments).wait(60)
        table = [line.split() for line in output.splitlines()]
        return [dict(zip(table[0], row, strict=True)) for row in table[1:]]

    return run


def assert_only_plain_records_are_read(cluster):
    produce(cluster, "orders", [(b"key", b"after")])
    with closing(CommittedReader(cluster, "orders", 1, [])) as reader:
        assert reader.read_to_the_end() == {b"key": [b"before", b"after"]}


def open_transaction(cluster):
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "shop"})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("orders", b"uncommitted")
    assert producer.flush(TIMEOUT_S) == 0
    return producer


def test_open_transaction_is_described_and_terminated(cluster, tool):
    producer = open_transaction(cluster)

    (listed,) = tool("list")
    expected = {
        "TransactionalId": "shop",
        "ProducerId": listed["ProducerId"],
        "TransactionState": "Ongoing",
    }
    assert listed == expected | {"Coordinator": "1"}
    (described,) = tool("describe", "--transactional-id", "shop")
    expected |= {"TransactionTimeoutMs": "60000", "TopicPartitions": "orders-0"}
    assert described.items() >= expected.items()
    start_offsets = {
        row["ProducerId"]: row["CurrentTransactionStartOffset"]
        for row in tool("describe-producers", *PARTITION)
    }
    assert start_offsets.pop(listed["ProducerId"]) == "1"
    assert list(start_offsets.values()) == ["None"]
    assert tool(*FIND_HANGING) == []

    tool("forceTerminateTransaction", "--transactionalId", "shop")

    with pytest.raises(KafkaException, match="FENCED"):
        producer.commit_transaction(TIMEOUT_S)
    assert_only_plain_records_are_read(cluster)


def test_transaction_is_aborted_by_its_start_offset(cluster, tool):
    open_transaction(cluster)

    tool("abort", *PARTITION, "--start-offset", 1)

    producers = tool("describe-producers", *PARTITION)
    assert [row["CurrentTransactionStartOffset"] for row in producers] == ["None", "None"]
    assert_only_plain_records_are_read(cluster)
