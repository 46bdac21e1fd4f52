"""Apache Kafka's TransactionalMessageCopier, with random aborts, killed copiers and brokers."""

from contextlib import closing

import pytest
from confluent_kafka import Producer
from harness.clients import create_topic
from harness.committed import TIMEOUT_S, CommittedReader
from harness.faults import BROKER_DOWN

PARTITIONS, TRANSACTION_RECORDS = 2, 20
# Added to each partition before each round. A copier exits at the end of its input, so this must
# last until the kills.
ROUND_RECORDS = 4000


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_output_equals_input_after_kills(start_cluster, java):
    cluster = start_cluster(nodes=3)
    for topic in ("input", "output"):
        create_topic(cluster, topic, PARTITIONS)
    settings = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
    expected, copiers = {b"%d" % partition: [] for partition in range(PARTITIONS)}, []

    def add_input():
        producer = Producer(settings | {"enable.idempotence": True})
        for key, values in expected.items():
            for number in range(len(values), len(values) + ROUND_RECORDS):
                values.append(b"%d" % number)
                producer.produce("input", values[-1], key, partition=int(key))
        assert producer.flush(TIMEOUT_S) == 0

    def start_copiers(transaction_records):
        copiers[:] = [
            java(
                "org.apache.kafka.tools.TransactionalMessageCopier",
                *("--broker-list", cluster.bootstrap, "--consumer-group", "copiers"),
                *("--input-topic", "input", "--input-partition", partition),
                *("--output-topic", "output", "--transactional-id", f"copier-{partition}"),
                *("--transaction-size", transaction_records, "--enable-random-aborts"),
            )
            for partition in range(PARTITIONS)
        ]

    def kill_copiers():
        for partition, copier in enumerate(copiers):
            copier.kill()
            # The next copier fetches its offset before it fences this one, so a pending offset
            # would block it until the transaction times out.
            fencing = Producer(settings | {"transactional.id": f"copier-{partition}"})
            fencing.init_transactions(TIMEOUT_S)

    with closing(CommittedReader(cluster, "output", PARTITIONS, copiers)) as output:
        for node in cluster.nodes.values():
            add_input()
            copied = output.count()
            start_copiers(TRANSACTION_RECORDS)
            output.wait_for(copied + 10 * TRANSACTION_RECORDS)
            node.kill()
            output.wait_for(output.count() + 20 * TRANSACTION_RECORDS)
            kill_copiers()
            copiers.clear()
            node.start()
        start_copiers(500)
        for copier in copiers:
            copier.wait(TIMEOUT_S)
        assert output.read_to_the_end() == expected
