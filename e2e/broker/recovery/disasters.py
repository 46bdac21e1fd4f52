"""The steps that bring partitions into a disaster, and the checks after their recovery.

Broker 3 is the survivor, and brokers 1 and 2 lose their replicas. Broker 4 has the only replicas of
the internal topics, so the coordinators outlive the disaster and remember what the survivor missed.
Each broker keeps its metadata in one directory and its replicas in a second one.
"""

import re

import pytest
from broker.data_safety.test_cluster_health import get
from broker.data_safety.test_recovery_guide import (
    ELECT,
    RECOVERY,
    UNCLEAN_ELECTION,
    lose_directory,
    new_producer,
    start,
    two_directories,
)
from broker.tiered.support import LATEST, Partition, Record
from harness import wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, consume, create_topic
from harness.erasure import files_with
from harness.faults import DISK_REPLACED, MOVE_INTERRUPTED, TWO_REPLICAS
from harness.topic_data import open_consumer
from harness.wire_admin import WireAdmin
from harness.wire_client import WireClient

MARKS = [
    pytest.mark.millrace_only("Apache Kafka has no `millrace recover`"),
    pytest.mark.expect_warnings(
        *DISK_REPLACED, *MOVE_INTERRUPTED, *RECOVERY, *TWO_REPLICAS, *UNCLEAN_ELECTION
    ),
]

RECOVER = "millrace recover server.properties"
RECOVER_LOST = "millrace recover server.properties --lost 0,2"
DRY_RUN_END = "Nothing was changed: this was a dry run."

LOST, SURVIVOR, COORDINATOR = (1, 2), 3, 4
# The survivor leads at first, so it has every record that was acknowledged before it stopped.
REPLICAS = [SURVIVOR, *LOST]
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "min.insync.replicas": 1,
    "offsets.topic.replication.factor": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "millrace.balancer.enabled": "false",
    "millrace.catch.up.bytes.per.second": 2 << 20,
    "millrace.erase.delay.ms": 1500,
}
# Clients that stay connected must notice restarts and new leaders soon.
RECONNECTING = {"reconnect.backoff.max.ms": 200, "topic.metadata.refresh.interval.ms": 500}


def numbered(label, count, size=0):
    return [(b"%s-%d" % (label.encode(), number)).ljust(size) for number in range(count)]


# The survivor has the first records, and misses the second ones. The third follow the recovery.
KEPT, MISSED, NEW = numbered("kept", 100), numbered("missed", 900), numbered("new", 1000)
# A snapshot transfer is imported in several batches of 5 MiB only if it has 13 MiB or more.
BACKLOG = numbered("backlog", 160, size=100_000)


def start_brokers(start_cluster, nodes=4, settings=None):
    settings = SETTINGS | (settings or {})
    return start_cluster(nodes=nodes, settings=settings, node_settings=two_directories)


def create_internal_topic(cluster, name, brokers):
    """Creates an internal topic with one partition on each of the brokers, and no other replica."""
    config = {"cleanup.policy": "compact", "min.insync.replicas": 1}
    assignment = [[broker] for broker in brokers]
    create_topic(cluster, name, len(brokers), config, replica_assignment=assignment)


def create_partition(cluster, topic, replicas=REPLICAS, config=None):
    """Creates a topic with one partition, whose first replica leads and has written `KEPT`."""
    create_topic(cluster, topic, config=config, replica_assignment=[replicas])
    admin = WireAdmin(cluster)

    def is_led_by_first_replica():
        admin.elect_preferred()
        return admin.partitions([topic])[topic, 0].leader == replicas[0]

    wait_until(f"broker {replicas[0]} leads {topic}", is_led_by_first_replica)
    partition = Partition(cluster, topic)
    partition.write(KEPT)
    return partition


def begin_transaction(cluster, transactional_id, topics):
    """Writes its ID to each topic in a transaction whose timeout outlasts the test."""
    config = {"transactional.id": transactional_id, "transaction.timeout.ms": 900_000}
    producer = new_producer(cluster, RECONNECTING | config)
    producer.init_transactions(TIMEOUT_S)

    producer.begin_transaction()
    errors = []
    for topic in topics:
        producer.produce(topic, transactional_id, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_S) == 0
    assert errors == [None] * len(topics)
    return producer


def running(cluster):
    return [node for node in cluster.nodes.values() if node.process.poll() is None]


def seal(cluster, records):
    """Waits until no running broker has the last of the records in its shared log."""
    nodes, admin = running(cluster), Admin(cluster)
    assignment = ",".join(str(node.id) for node in nodes)

    def is_sealed():
        # Any removal starts an erasure pass, which seals the whole shared log.
        topic = ("kafka-topics.sh", "--topic", "removed")
        admin.run(*topic, "--create", "--replica-assignment", assignment)
        admin.run(*topic, "--delete")
        return not files_with(nodes, records[-1].strip(), "second/log")

    wait_until("the records are sealed", is_sealed, interval_s=0.5)


def seal_and_restart(cluster, records):
    seal(cluster, records)
    nodes = running(cluster)
    for node in nodes:
        node.kill()
    start(*nodes)


def stored_bytes(node, topic):
    body = {"Topics": [{"Topic": topic, "Partitions": [0]}]}
    response = WireClient(node.address).send(node.address, "DescribeLogDirs", 2, body)
    return sum(
        partition["PartitionSize"]
        for directory in response["Results"]
        for listed in directory["Topics"]
        for partition in listed["Partitions"]
    )


def interrupt_transfer(partition, delete_below=None):
    """Lets the stopped survivor import the first part of `BACKLOG`, and kills it."""
    cluster = partition.cluster
    partition.write(BACKLOG)
    if delete_below:
        partition.delete_records(delete_below)
    seal(cluster, BACKLOG)

    survivor = cluster.nodes[SURVIVOR]
    survivor.start()
    wait_until(
        "the first import is in a run", lambda: stored_bytes(survivor, partition.topic) > 4 << 20
    )
    survivor.kill()


def lose_replicas(cluster, brokers=LOST):
    """Replaces the brokers' second directories, and starts all brokers that are down."""
    lose_directory(cluster, *(cluster.nodes[broker] for broker in brokers), name="second")
    start(*(node for node in cluster.nodes.values() if node not in running(cluster)))


def offline_topics(node):
    return {entry["topic"] for entry in get(node, "/cluster-health")["offline"]}


def wait_until_offline(cluster, *topics):
    wait_until(
        f"every broker reports {topics} as offline",
        lambda: all(offline_topics(node) >= set(topics) for node in running(cluster)),
    )


def elect(cluster, topic):
    """Continues all offline partitions with kafka-leader-election.sh."""
    wait_until_offline(cluster, topic)
    output = Admin(cluster).run("kafka-leader-election.sh", *ELECT.split())
    assert f"{topic}-" in output


def end_offset(partition):
    """Waits until the partition has a leader, and returns its high watermark."""
    description = f"{partition.topic} has a leader"
    return wait_until(description, lambda: _answered_lookup(partition))["Offset"]


def _answered_lookup(partition):
    found = partition.lookup(LATEST)
    return None if found["ErrorCode"] else found


def wait_until_stable(partition):
    def is_stable():
        response = partition.fetch(end_offset(partition), isolation=1, max_wait_ms=0)
        is_answered = not response["ErrorCode"]
        return is_answered and response["LastStableOffset"] == response["HighWatermark"]

    wait_until(f"no transaction is open in {partition.topic}", is_stable)


def read_committed(partition):
    wait_until_stable(partition)
    return partition.read(config={"isolation.level": "read_committed"})


def assert_records(records, values, first_offset=0):
    """Compares offsets and values, without the padding that would flood a failure's report."""
    expected = [Record(offset, value.strip()) for offset, value in enumerate(values, first_offset)]
    assert [Record(offset, value.strip()) for offset, value in records] == expected


def assert_group_reads(cluster, group, topic, values):
    """Resumes a group, and checks the records that it reads first. No offset may be reset."""
    with open_consumer(cluster, group, {"auto.offset.reset": "error"}) as consumer:
        consumer.subscribe([topic])
        assert_consumes(consumer, values)


def assert_consumes(consumer, values):
    # The first record is checked alone, since a consumer that skipped some would wait for the rest.
    for part in (values[:1], values[1:]):
        assert [value for _, value in consume(consumer, len(part))] == part


def assert_reports(output, lines):
    """Checks the output of a dry run."""
    for line in lines:
        assert re.search(rf"{re.escape(line)}\b", output), f"`{line}` is not in:\n{output}"
    assert "Not known:" in output
    assert output.strip().endswith(DRY_RUN_END)
