"""Kafka Streams with processing.guarantee=exactly_once_v2."""

from contextlib import closing

import pytest
from confluent_kafka import Producer
from harness import wait_until
from harness.clients import create_topic
from harness.committed import TIMEOUT_S, CommittedReader
from harness.faults import BROKER_DOWN

PARTITIONS = 3
SMOKE_TEST = "org.apache.kafka.streams.tests.StreamsSmokeTest"
SMOKE_TEST_TOPICS = (
    "data fk echo max min min-raw min-suppressed dif sum sws-raw sws-suppressed cnt avg tagg"
)


def test_streams_smoke_test_succeeds(start_cluster, java, tmp_path, is_long):
    # The driver closes its windows with records whose timestamps are two days ahead.
    cluster = start_cluster(settings={"log.message.timestamp.after.max.ms": 3 * 86_400_000})
    for topic in SMOKE_TEST_TOPICS.split():
        create_topic(cluster, topic, PARTITIONS)
    properties = tmp_path / "streams.properties"
    properties.write_text(
        f"bootstrap.servers={cluster.bootstrap}\n"
        f"state.dir={tmp_path / 'state'}\n"
        "processing.guarantee=exactly_once_v2\n"
    )
    processor = java(SMOKE_TEST, properties, "process")
    records_per_key = 1000 if is_long else 100
    report = java("SmokeDriver", cluster.bootstrap, records_per_key).wait(240).splitlines()

    assert {"ALL-RECORDS-DELIVERED", "SUCCESS"} <= set(report), "\n".join(report[-40:])
    assert "PROCESSED-MORE-THAN-GENERATED" not in report
    assert "SMOKE-TEST-CLIENT-EXCEPTION" not in processor.output_path.read_text()


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_sums_stay_exact_while_brokers_and_instances_are_killed(start_cluster, java, tmp_path):
    # The open transaction of a killed instance blocks its successor until it is aborted.
    expiry = {"transaction.abort.timed.out.transaction.cleanup.interval.ms": 1000}
    cluster = start_cluster(nodes=3, settings=expiry | {"group.min.session.timeout.ms": 3000})
    for topic in ("numbers", "sums"):
        create_topic(cluster, topic, PARTITIONS)
    instances = [java("RunningSums", cluster.bootstrap, tmp_path / f"state-{n}") for n in (1, 2)]
    producer = Producer(
        {"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0}
    )
    numbers = []

    def process_more():
        """Keeps adding input, so that kills interrupt transactions, until the output catches up."""
        target = len(numbers) + 200

        def add_input():
            for _ in range(10):
                numbers.append(len(numbers))
                producer.produce("numbers", str(numbers[-1]), partition=numbers[-1] % PARTITIONS)
            return output.count() >= target

        wait_until(f"{target} numbers are summed", add_input, TIMEOUT_S)

    with closing(CommittedReader(cluster, "sums", PARTITIONS, instances)) as output:
        process_more()
        for node in cluster.nodes.values():
            node.kill()
            process_more()
            instance = instances[node.id % len(instances)]
            instance.kill()
            instance.start()
            node.start()
            process_more()
        assert producer.flush(TIMEOUT_S) == 0
        output.wait_for(len(numbers))
        sums = output.read_to_the_end()

    for digit in range(10):
        inputs = numbers[digit::10]
        updates = [tuple(map(int, value.split())) for value in sums[b"%d" % digit]]
        assert [count for count, _ in updates] == list(range(1, len(inputs) + 1))
        totals = [0, *(total for _, total in updates)]
        assert sorted(after - before for before, after in zip(totals, totals[1:])) == inputs
