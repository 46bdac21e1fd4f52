"""A migration from Apache Kafka to Millrace with MirrorMaker 2."""

from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.clients import TIMEOUT_S, consume, create_topic, produce, read_from_start
from harness.cluster import write_properties
from harness.installed import REPOSITORY
from harness.mirror import mirror_maker_settings
from harness.program import Program
from harness.systems import Kafka

TOPIC, GROUP = "orders", "billing"
# Deleting the first records makes the clusters' offsets differ, so they need translation.
DELETED, CONSUMED, TOTAL = 300, 600, 1000
RECORDS = [(b"key-%d" % number, b"%d" % number) for number in range(TOTAL)]
MIRROR_TIMEOUT_S = 240


@pytest.fixture
def kafka(start_cluster):
    return start_cluster(system=Kafka())


@pytest.fixture
def start_mirror_maker(jvm_runtime, tmp_path):
    programs = []

    def start(source, target):
        path = write_properties(tmp_path / "mirror.properties", mirror_settings(source, target))
        launcher = REPOSITORY / "bin" / "connect-mirror-maker.sh"
        programs.append(Program([launcher, path], tmp_path / "mirror"))
        return programs[-1]

    yield start
    for program in programs:
        program.kill()
        print(f"--- {program.log_path}\n{program.log_path.read_text()[-4000:]}")


def test_consumer_continues_without_skipping_a_record(kafka, start_cluster, start_mirror_maker):
    target = start_cluster()
    create_topic(kafka, TOPIC)
    produce(kafka, TOPIC, RECORDS[:CONSUMED])
    admin = AdminClient(kafka.client_config())
    for future in admin.delete_records([TopicPartition(TOPIC, 0, DELETED)]).values():
        future.result(TIMEOUT_S)
    with closing(group_member(kafka, "earliest")) as consumer:
        consumer.subscribe([TOPIC])
        assert consume(consumer, CONSUMED - DELETED) == RECORDS[DELETED:CONSUMED]
        consumer.commit(asynchronous=False)
    produce(kafka, TOPIC, RECORDS[CONSUMED:])

    mirror_maker = start_mirror_maker(kafka, target)
    # MirrorMaker updates only a group without members, so this consumer does not subscribe.
    with closing(group_member(target, "error")) as observer:

        def has_offset():
            mirror_maker.assert_no_failure()
            return observer.committed([TopicPartition(TOPIC, 0)], TIMEOUT_S)[0].offset > 0

        wait_until("the group has an offset on the target", has_offset, MIRROR_TIMEOUT_S, 0.5)
    assert read_from_start(target, TOPIC, 1, TOTAL - DELETED) == RECORDS[DELETED:]
    mirror_maker.kill()

    with closing(group_member(target, "error")) as consumer:
        consumer.subscribe([TOPIC])
        first = int(consume(consumer, 1)[0][1])
        # The translation is conservative: it may repeat records, but never skips one.
        assert DELETED < first <= CONSUMED
        assert consume(consumer, TOTAL - first - 1) == RECORDS[first + 1 :]


def group_member(cluster, reset):
    config = {"group.id": GROUP, "enable.auto.commit": False, "auto.offset.reset": reset}
    return Consumer(cluster.client_config() | config)


def mirror_settings(source, target):
    intervals = ["emit.checkpoints", "sync.group.offsets", "refresh.groups"]
    return mirror_maker_settings(source, target, TOPIC) | {
        "offset.lag.max": 0,
        **{f"{task}.interval.seconds": 1 for task in intervals},
    }
