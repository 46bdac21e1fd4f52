"""Kafka Streams with processing.guarantee=exactly_once_v2."""

from contextlib import closing
from itertools import pairwise

import pytest
from confluent_kafka import Producer
from harness import wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.cluster import write_properties
from harness.committed import TIMEOUT_S, CommittedReader
from harness.faults import BROKER_DOWN
from harness.streams_groups import FAST_TASK_ASSIGNMENT

PARTITIONS = 3
SMOKE_TEST = "org.apache.kafka.streams.tests.StreamsSmokeTest"
SMOKE_TEST_TOPICS = (
    "data fk echo max min min-raw min-suppressed dif sum sws-raw sws-suppressed cnt avg tagg"
)
SMOKE_TEST_KEYS = 20
SETTINGS = {
    # The smoke test closes its windows with records whose timestamps are two days ahead.
    "log.message.timestamp.after.max.ms": 3 * 86_400_000,
    # The open transaction of a killed instance blocks its successor until it is aborted.
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 1000,
    "group.min.session.timeout.ms": 3000,
    "group.streams.min.session.timeout.ms": 6000,
    "group.streams.session.timeout.ms": 6000,
    "group.streams.num.standby.replicas": 1,
    **FAST_TASK_ASSIGNMENT,
}


@pytest.fixture
def start_smoke_test(java, tmp_path):
    """Returns a function that creates the topics, and starts and returns the instances."""

    def start(cluster, protocol, count):
        for topic in SMOKE_TEST_TOPICS.split():
            create_topic(cluster, topic, PARTITIONS)

        instances = []
        for number in range(count):
            settings = {
                "bootstrap.servers": cluster.bootstrap,
                "state.dir": tmp_path / f"state-{number}",
                "processing.guarantee": "exactly_once_v2",
                "group.protocol": protocol,
            }
            properties = write_properties(tmp_path / f"streams-{number}.properties", settings)
            instances.append(java(SMOKE_TEST, properties, "process"))
        return instances

    return start


def assert_smoke_test_succeeds(driver, instances):
    report = driver.wait(240).splitlines()
    assert {"ALL-RECORDS-DELIVERED", "SUCCESS"} <= set(report), "\n".join(report[-40:])
    assert "PROCESSED-MORE-THAN-GENERATED" not in report
    for instance in instances:
        assert "SMOKE-TEST-CLIENT-EXCEPTION" not in instance.output_path.read_text()


def kill_in_turn(cluster, instances, process_more):
    """Kills each broker, and an instance while that broker is down."""
    process_more()
    for node in cluster.nodes.values():
        node.kill()
        process_more()
        instance = instances[node.id % len(instances)]
        instance.kill()
        instance.start()
        node.start()
        process_more()


def test_streams_smoke_test_succeeds(start_cluster, start_smoke_test, java, is_long):
    cluster = start_cluster(settings=SETTINGS)
    instances = start_smoke_test(cluster, "classic", 1)
    records_per_key = 1000 if is_long else 100
    assert_smoke_test_succeeds(java("SmokeDriver", cluster.bootstrap, records_per_key), instances)


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_smoke_test_succeeds_in_a_streams_group_with_kills(start_cluster, start_smoke_test, java):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    instances = start_smoke_test(cluster, "streams", 2)
    records_per_key = 2000
    driver = java("SmokeDriver", cluster.bootstrap, records_per_key)

    def process_more():
        target = echo.count() + 1000
        assert target < SMOKE_TEST_KEYS * records_per_key, "the input ended before the kills"
        echo.wait_for(target)

    with closing(CommittedReader(cluster, "echo", PARTITIONS, [driver, *instances])) as echo:
        kill_in_turn(cluster, instances, process_more)
    assert_smoke_test_succeeds(driver, instances)
    assert "SmokeTest" in Admin(cluster).run("kafka-streams-groups.sh", "--list")


@pytest.mark.parametrize("protocol", ["classic", "streams"])
@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_sums_stay_exact_while_brokers_and_instances_are_killed(
    start_cluster, java, tmp_path, protocol
):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    for topic in ("numbers", "sums"):
        create_topic(cluster, topic, PARTITIONS)
    properties = write_properties(tmp_path / "streams.properties", {"group.protocol": protocol})
    instances = [
        java("RunningSums", cluster.bootstrap, tmp_path / f"state-{n}", properties) for n in (1, 2)
    ]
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
        kill_in_turn(cluster, instances, process_more)
        assert producer.flush(TIMEOUT_S) == 0
        output.wait_for(len(numbers))
        sums = output.read_to_the_end()

    for digit in range(10):
        inputs = numbers[digit::10]
        updates = [tuple(map(int, value.split())) for value in sums[b"%d" % digit]]
        assert [count for count, _ in updates] == list(range(1, len(inputs) + 1))
        totals = [0, *(total for _, total in updates)]
        assert sorted(after - before for before, after in pairwise(totals)) == inputs
