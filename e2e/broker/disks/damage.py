"""Writes records that can be found in a broker's files, damages those files, and checks repairs.

Each value begins with a label that names its topic and its number. Each broker keeps its metadata
in one log directory and its replicas in a second one, so that the damage hits only records.
"""

import os
import re
from contextlib import suppress

import pytest
from broker.data_safety.test_recovery_guide import start, two_directories
from broker.recovery.disasters import running, seal
from broker.tiered.support import Partition
from harness import wait_until
from harness.clients import create_topic
from harness.erasure import files_with
from harness.faults import BROKER_DOWN
from harness.metrics import metric
from harness.tools import run
from harness.topic_data import write
from harness.wire_admin import WireAdmin

DAMAGED = (
    "found damaged records",
    "failed to read records.*corrupt",
    # A repair also fails while the other replicas are still starting.
    "cannot repair damaged records",
)
MARKS = [
    pytest.mark.millrace_only("Apache Kafka has no sealed runs, and repairs no records"),
    pytest.mark.expect_warnings(*BROKER_DOWN, *DAMAGED),
]
REBUILT = (
    "taking replica offline",
    # The leader first has to read all of its own records.
    "cannot rebuild a corrupt replica",
    "replica is corrupt; rebuilding it from the other replicas",
    "salvaged the unsealed records of a corrupt replica",
    "deleted the data of a replica that was replaced",
)

SCRUB_AT_START = {"log.initial.task.delay.ms": 0}
NO_SCRUB = {"log.initial.task.delay.ms": 3_600_000, "log.retention.check.interval.ms": 3_600_000}
SETTINGS = NO_SCRUB | {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "millrace.balancer.enabled": "false",
    # `seal` needs an erasure pass. A shutdown seals nothing.
    "millrace.erase.delay.ms": 1500,
    "millrace.sealed.run.bytes": 1 << 20,
}

# A partition has two closed runs and an open one.
RECORDS, VALUE_BYTES = 640, 4000
IN_FIRST_RUN, IN_SECOND_RUN, IN_OPEN_RUN = 100, 400, 600
# A batch is never split, so batches must be much smaller than a block.
SMALL_BATCHES = {"batch.num.messages": 4}
MAX_RECORDS_PER_BLOCK = (64 << 10) // VALUE_BYTES
# The last bytes of a closed run, which are the magic number in RocksDB's footer.
FOOTER_MAGIC = (0x88E241B785F4CFF7).to_bytes(8, "little")


def label(topic, number):
    return b"record-%s-%06d" % (topic.encode(), number)


def value(topic, number):
    return label(topic, number).ljust(VALUE_BYTES)


def values(topic, count=RECORDS):
    return [value(topic, number) for number in range(count)]


def start_brokers(start_cluster, nodes=3, settings=None):
    settings = SETTINGS | (settings or {})
    return start_cluster(nodes=nodes, settings=settings, node_settings=two_directories)


def write_partition(cluster, topic, replicas=None):
    """Creates a topic with one partition, by default on all brokers, and writes `values`."""
    create_topic(cluster, topic, replica_assignment=[replicas or list(cluster.nodes)])
    write(cluster, topic, values(topic), SMALL_BATCHES)
    return Partition(cluster, topic)


def seal_partitions(cluster, topics, last_number=RECORDS - 1):
    """Waits until every broker has the records of the topics in its runs."""
    for topic in topics:
        for node in cluster.nodes.values():
            # A follower that has not received the last record would count as sealed.
            wait_until(
                f"node {node.id} has the last record of {topic}",
                lambda node=node, topic=topic: files_with(
                    [node], label(topic, last_number), "second"
                ),
            )
    for topic in topics:
        seal(cluster, [value(topic, last_number)])


def stop(*nodes):
    for node in nodes:
        assert node.stop() == 0


def restart(nodes, settings):
    stop(*(node for node in nodes if node.is_running()))
    for node in nodes:
        node.settings |= settings
    start(*nodes)


def lead_from(cluster, topic, node):
    """Waits until the preferred replica, which must be on `node`, is the leader."""
    admin = WireAdmin(cluster)

    def is_leader():
        admin.elect_preferred()
        return admin.partitions([topic])[topic, 0].leader == node.id

    wait_until(f"node {node.id} leads {topic}", is_leader, interval_s=0.25)


def runs_with(node, text):
    """Returns the files of a node's runs that contain `text`. A closed run can have two names."""
    families = node.directory / "second" / "families"
    found = []
    for path in [*families.glob("*.sst"), *families.glob("runs/*.sst")]:
        # A running broker renames and deletes files.
        with suppress(FileNotFoundError):
            if text in path.read_bytes():
                found.append(path)
    return found


def run_names(node, topic, number):
    """Returns all names of the one run that holds a record."""
    paths = runs_with(node, label(topic, number))
    assert len({path.stat().st_ino for path in paths}) == 1, f"record {number} is in {paths}"
    return paths


def is_closed(path):
    return path.read_bytes().endswith(FOOTER_MAGIC)


def flip_bit(path, text):
    """Flips one bit of the last occurrence of `text`, in place. A label becomes `Record-...`."""
    position = path.read_bytes().rindex(text)
    with path.open("r+b", buffering=0) as file:
        os.pwrite(file.fileno(), bytes([text[0] ^ 0x20]), position)
        os.fsync(file.fileno())


def damage_record(node, topic, number):
    flip_bit(run_names(node, topic, number)[0], label(topic, number))


def wait_until_replaced(node, topic, number):
    """Waits until no run of a node has the record that `damage_record` changed."""
    damaged = b"R" + label(topic, number)[1:]
    wait_until(
        f"node {node.id} has replaced the damaged run of {topic}",
        lambda: not runs_with(node, damaged),
        interval_s=0.25,
    )


def wait_until_repaired(node, runs):
    """Waits until a node reports this many repairs since its start, and no other damage."""
    wait_until(
        f"node {node.id} has repaired {runs} runs",
        lambda: (
            metric(node, "millrace_damaged_runs_repaired_total") >= runs
            and metric(node, "millrace_damaged_runs") == 0
        ),
        interval_s=0.25,
    )


def assert_no_rebuild(cluster):
    for node in running(cluster):
        assert metric(node, "millrace_replicas_rebuilt_total") == 0


def assert_serves_all(partition):
    # The padding would flood the report of a failure.
    found = [(offset, found.rstrip()) for offset, found in partition.read()]
    assert found == [(number, label(partition.topic, number)) for number in range(RECORDS)]


def assert_has_all_on_disk(node, topics):
    """Stops a node, and reads its own files, so that no other replica can hide a gap."""
    stop(node)
    directory = node.directory / "second"
    output = run([node.system.broker, "dump-log", "--print-data-log", "--files", directory]).stdout

    # Without the metadata, the dump has no topic names, so the labels tell the topics apart.
    for topic in topics:
        pattern = rf"^\| offset: (\d+) .* payload: (record-{topic}-\d+) *$"
        found = {(int(offset), text.encode()) for offset, text in re.findall(pattern, output, re.M)}
        expected = {(number, label(topic, number)) for number in range(RECORDS)}
        assert found == expected, f"the replica of {topic} on node {node.id} is incomplete"
