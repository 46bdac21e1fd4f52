"""Records in indexed runs survive crashes, snapshot transfers and being copied out.

A broker indexes runs once its shared log exceeds 1 GiB, and copies them out once the log exceeds
its budget. See docs/design/indexed-runs.md.
"""

import re

import pytest
from confluent_kafka import Producer, TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic, produce
from harness.faults import BROKER_DOWN
from harness.metrics import metric
from harness.tools import run
from harness.topic_data import open_consumer
from harness.wire_admin import WireAdmin

from .test_catch_up import SETTINGS

pytestmark = pytest.mark.millrace_only("Apache Kafka has no shared log")

# The smallest budget that indexes all uncompacted partitions.
BUDGET_BYTES = 2 << 30
TOTAL_BYTES = BUDGET_BYTES + (512 << 20)
VALUE_BYTES = 64 << 10
MAX_UNACKNOWLEDGED_RECORDS = 512
PARTITIONS = 3
INDEXED, SEALED = "millrace_indexed_bytes_total", "millrace_sealed_bytes_total"

# Three brokers write gigabytes to one disk, on which a sync can then stall for over a second.
DISK_SATURATED = ("broker is sick.*repeated_stalls", "broker has demoted itself")


def value_at(partition, offset):
    return b"%d:%06d" % (partition, offset) * (VALUE_BYTES // 8)


class Writer:
    """An acks=all producer. It is idempotent, so each record's offset is known in advance."""

    def __init__(self, cluster):
        config = {"enable.idempotence": True, "reconnect.backoff.max.ms": 500}
        self._producer = Producer(cluster.client_config() | config)
        self.end_offset = 0

    def write_until(self, description, condition):
        """Returns with a full queue, so that the load continues during the caller's next step."""

        def write():
            self._producer.poll(0)
            is_done = condition()
            for _ in range((MAX_UNACKNOWLEDGED_RECORDS - len(self._producer)) // PARTITIONS):
                for partition in range(PARTITIONS):
                    value = value_at(partition, self.end_offset)
                    self._producer.produce("t", value, partition=partition, on_delivery=self._check)
                self.end_offset += 1
            return is_done

        wait_until(description, write, 120)

    def flush(self):
        assert self._producer.flush(TIMEOUT_S) == 0, "records were not acknowledged"

    @staticmethod
    def _check(error, message):
        assert error is None
        # librdkafka has no offset if it infers an acknowledgment from that of a later batch.
        if message.offset() is not None:
            assert_is_at_its_offset(message)


def assert_is_at_its_offset(message):
    position = message.partition(), message.offset()
    is_intact = message.value() == value_at(*position)
    assert is_intact, f"the value at {position} is wrong, and starts with {message.value()[:16]}"


def crash(nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start(wait=False)
    for node in nodes:
        node.wait_until_serving()


def assert_has_all_records(cluster, node_id, end_offset):
    """Makes a node the leader of all partitions, and reads them from the start."""
    admin, replicas = WireAdmin(cluster), [node_id, *(cluster.nodes.keys() - {node_id})]
    assert admin.reassign({("t", partition): replicas for partition in range(PARTITIONS)}) == []

    def is_leader():
        return all(state.leader == node_id for state in admin.partitions(["t"]).values())

    wait_until(f"node {node_id} is the leader", lambda: not admin.elect_preferred() and is_leader())
    with open_consumer(cluster, config={"fetch.queue.backoff.ms": 10}) as consumer:
        for partition in range(PARTITIONS):
            start = TopicPartition("t", partition, 0)
            consumer.assign([start])
            for offset in range(end_offset):
                message = consumer.poll(TIMEOUT_S)
                assert message is not None, f"node {node_id} lacks {offset=} of {partition=}"
                assert (message.error(), message.offset()) == (None, offset)
                assert_is_at_its_offset(message)
            assert consumer.get_watermark_offsets(start, TIMEOUT_S) == (0, end_offset)
    assert is_leader(), "another replica may have served the records"


def assert_dump_skips_only_a_missing_segment(node, records):
    node.stop()
    directory = node.settings["log.dirs"]
    segment = sorted(directory.glob("log/0*.log"))[5]
    max_lost = segment.stat().st_size // VALUE_BYTES
    segment.unlink()
    dump = run([node.system.broker, "dump-log", "--files", directory], check=False)
    assert segment.name in dump.stdout + dump.stderr
    assert sum(map(int, re.findall(r" count: (\d+)", dump.stdout))) >= records - max_lost


@pytest.mark.expect_warnings(*BROKER_DOWN, *DISK_SATURATED)
def test_indexed_runs_keep_acknowledged_records_through_crashes_and_catch_up(start_cluster):
    settings = SETTINGS | {"millrace.log.budget.bytes": BUDGET_BYTES}
    cluster = start_cluster(nodes=3, settings=settings)
    create_topic(cluster, "t", PARTITIONS, replica_assignment=[[1, 2, 3]] * PARTITIONS)
    admin, writer = WireAdmin(cluster), Writer(cluster)
    *majority, follower = nodes = list(cluster.nodes.values())

    def samples(name):
        return [metric(node, name) for node in majority]

    admin.wait_until_in_sync(["t"])
    follower.kill()
    writer.write_until("runs are indexed", lambda: all(samples(INDEXED)))
    indexed_bytes = min(samples(INDEXED))
    assert samples(SEALED) == [0, 0]
    crash(majority)
    writer.flush()

    # No run has been copied out, so the snapshot transfers must read the recovered indexed runs.
    follower.start()
    admin.wait_until_in_sync(["t"])
    assert metric(follower, "millrace_catch_up_received_bytes_total") > indexed_bytes / 2
    assert samples(SEALED) == [0, 0]

    # The log exceeds its budget only during a copy. The counter covers a copy between two polls.
    writer.write_until(
        "copying out starts",
        lambda: max(samples("millrace_log_size_bytes")) > BUDGET_BYTES or any(samples(SEALED)),
    )
    crash(nodes)
    writer.write_until("runs are copied out", lambda: all(samples(SEALED)))
    crash(nodes)
    writer.write_until(
        "all records are sent", lambda: writer.end_offset * PARTITIONS * VALUE_BYTES >= TOTAL_BYTES
    )
    writer.flush()

    admin.wait_until_in_sync(["t"])
    for node in nodes:
        assert_has_all_records(cluster, node.id, writer.end_offset)
    assert_dump_skips_only_a_missing_segment(majority[0], writer.end_offset * PARTITIONS)


def test_offline_commands_open_more_files_than_the_soft_limit(start_cluster):
    cluster = start_cluster()
    create_topic(cluster, "t")
    produce(cluster, "t", [(b"key", b"dumped-value")])
    node = cluster.nodes[1]
    node.stop()
    dump = [
        node.system.broker,
        "dump-log",
        "--print-data-log",
        "--files",
        node.settings["log.dirs"],
    ]
    assert "dumped-value" in run(["prlimit", "--nofile=4:", *dump]).stdout
