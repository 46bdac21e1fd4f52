"""Brokers that start from old copies of their volumes are refused, or continue consistently.

Every transaction writes its number to all partitions of `orders`. A transaction is therefore whole
if either all partitions have its number, or none has.
"""

import itertools
import re
import shutil
from contextlib import ExitStack, closing

import pytest
from broker.data_safety.test_cluster_health import get
from broker.data_safety.test_recovery_guide import (
    RECOVERY,
    UNCLEAN_ELECTION,
    follow,
    lose_directory,
    new_producer,
    start,
    two_directories,
)
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient
from harness import topic_data
from harness.clients import TIMEOUT_S, continuous_writes, create_topic, produce, verified_writes
from harness.committed import CommittedReader
from harness.erasure import pending_age_s
from harness.faults import DISK_REPLACED, MOVE_INTERRUPTED
from harness.metrics import metric
from harness.tools import run
from harness.wait import wait_until
from harness.wire_admin import WireAdmin
from harness.wire_client import WireClient

pytestmark = [
    pytest.mark.millrace_only("Apache Kafka does not detect old copies of volumes"),
    pytest.mark.expect_warnings(*DISK_REPLACED, *MOVE_INTERRUPTED),
]
# The brokers that exit and their peers log the reason.
OLD_COPY = ("old copy",)

SETTINGS = {"millrace.erase.delay.ms": 1500, "millrace.balancer.enabled": "false"}
# Each broker leads one partition, so that each one sends frames to both of its peers.
THREE_LEADERS = [[1, 2, 3], [2, 3, 1], [3, 1, 2]]
RESTARTS = 3

EXAMPLE_REPORTS = "broker-0.json,broker-1.json,broker-2.json"
ACCEPT = f"millrace recover server.properties --old-copies --reports {EXAMPLE_REPORTS}"


class Orders:
    """The topic `orders`, with one partition for each list of replicas in `assignment`."""

    def __init__(self, cluster, assignment):
        create_topic(cluster, "orders", len(assignment), replica_assignment=assignment)
        self._cluster, self.partitions = cluster, range(len(assignment))
        self.last_number = 0

    def transactional_producer(self):
        # No test lasts as long as the timeout, so the timeout cannot end a hanging transaction.
        config = {"transactional.id": "writer", "transaction.timeout.ms": 900_000}
        producer = new_producer(self._cluster, config | {"retry.backoff.ms": 10})
        producer.init_transactions(TIMEOUT_S)
        return producer

    def write(self, producer):
        """Writes the next number to all partitions, and returns it once it is acknowledged."""
        self.last_number += 1
        errors = []
        for partition in self.partitions:
            producer.produce(
                "orders",
                b"partition %d, number %d;" % (partition, self.last_number),
                b"%d" % partition,
                partition,
                on_delivery=lambda error, _: errors.append(error),
            )

        assert producer.flush(TIMEOUT_S) == 0, f"number {self.last_number} was not acknowledged"
        assert not any(errors), errors
        return self.last_number

    def write_transactions(self, producer, count):
        """Commits `count` transactions, and returns their numbers."""
        numbers = []
        for _ in range(count):
            producer.begin_transaction()
            numbers.append(self.write(producer))
            producer.commit_transaction(TIMEOUT_S)
        return numbers

    def end_offsets(self):
        """Waits until all partitions have leaders and no open transaction."""

        def stable_ends():
            client = WireClient(self._cluster.bootstrap)
            try:
                stable, ends = (
                    [client.end_offset(("orders", n), read_committed) for n in self.partitions]
                    for read_committed in (True, False)
                )
            except OSError:
                return None
            return stable == ends and ends

        return wait_until("all partitions have leaders and no open transaction", stable_ends)

    def read(self):
        """Returns the committed numbers of each partition."""
        self.end_offsets()
        with closing(CommittedReader(self._cluster, "orders", len(self.partitions), [])) as reader:
            values = reader.read_to_the_end()
        return [
            [int(re.search(rb"number (\d+)", value)[1]) for value in values[b"%d" % partition]]
            for partition in self.partitions
        ]

    def wait_until_stored(self, node, partitions):
        """Waits until the last number is in a node's log. An acknowledgment does not imply that."""
        values = [b"partition %d, number %d;" % (n, self.last_number) for n in partitions]

        def is_stored():
            segments = (node.directory / "data" / "log").glob("*.log")
            content = b"".join(segment.read_bytes() for segment in segments)
            return all(value in content for value in values)

        wait_until(f"node {node.id} has number {self.last_number}", is_stored)


def seal_by_trimming(cluster):
    """Trims the topic `trimmed`, so that erasure moves all records from the shared log into runs.

    Deleting a topic would seal too, but its change of the metadata could give an old copy away.
    """
    nodes = cluster.nodes.values()
    sealed_bytes = {node: metric(node, "millrace_sealed_bytes_total") for node in nodes}

    produce(cluster, "trimmed", [(b"key", b"value")])
    admin = AdminClient(cluster.client_config())
    for future in admin.delete_records([TopicPartition("trimmed", 0, 1)]).values():
        future.result(TIMEOUT_S)

    def has_sealed(node):
        has_grown = metric(node, "millrace_sealed_bytes_total") > sealed_bytes[node]
        return has_grown and pending_age_s(node) == 0

    wait_until("all brokers have sealed", lambda: all(map(has_sealed, nodes)), interval_s=0.2)


def copy_directory(node, source, target):
    # A log directory preallocates hundreds of megabytes, which a sparse copy leaves out.
    shutil.rmtree(node.directory / target, ignore_errors=True)
    run(["cp", "-a", "--sparse=always", node.directory / source, node.directory / target])


def take_copies(*nodes):
    """Copies the volumes of running nodes, while all of those nodes are frozen."""
    with ExitStack() as frozen:
        for node in nodes:
            frozen.enter_context(node.hanging())
        for node in nodes:
            copy_directory(node, "data", "copy")


def kill(*nodes):
    for node in nodes:
        node.kill()


def restore_copies(*nodes):
    kill(*nodes)
    for node in nodes:
        copy_directory(node, "copy", "data")


def refusal(node):
    """Starts a node that must exit without serving clients, and returns its errors."""
    node.start(wait=False)
    wait_until(f"node {node.id} serves or exits", lambda: node.responds() or not node.is_running())
    assert not node.is_running(), f"node {node.id} was admitted"
    return node.wait_for_error()


def start_in_order(nodes):
    """Starts each node once the earlier ones serve, have exited, or are too few for a majority."""
    for count, node in enumerate(nodes, start=1):
        node.start(wait=False)

        def has_settled(started=nodes[:count]):
            running = [node for node in started if node.is_running()]
            return len(running) < 2 or all(node.responds() for node in running)

        wait_until(f"the first {count} brokers serve or exit", has_settled)


def assert_transactions_are_whole(partitions):
    first, *others = partitions
    assert all(numbers == first for numbers in others), f"transactions are partial: {partitions}"
    assert first[:4] == [1, 2, 3, 4], "transactions that precede all copies are lost"


def assert_new_writes_survive_outages(cluster, orders):
    """Writes with each broker down in turn, and reads with the next one down instead."""
    acknowledged = {orders.write(new_producer(cluster))}
    stopped = []
    for node in cluster.nodes.values():
        # The returning broker must not catch up from this one, which would hide a missing copy.
        node.kill()
        start(*stopped)
        stopped = [node]

        partitions = orders.read()
        lost = [acknowledged - set(numbers) for numbers in partitions]
        assert not any(lost), f"the partitions lack {lost} while broker {node.id} is down"
        assert_transactions_are_whole(partitions)
        acknowledged.add(orders.write(new_producer(cluster)))


@pytest.fixture(scope="module")
def staggered_copies(start_module_cluster):
    """A stopped cluster and its topic. Broker 1 has the oldest copy, and broker 3 the newest."""
    cluster = start_module_cluster(nodes=3, settings=SETTINGS)
    create_topic(cluster, "trimmed")
    orders = Orders(cluster, THREE_LEADERS)
    producer = orders.transactional_producer()

    for node in cluster.nodes.values():
        orders.write_transactions(producer, 5)
        if node.id == 3:
            seal_by_trimming(cluster)
        take_copies(node)

    kill(*cluster.nodes.values())
    return cluster, orders


@pytest.fixture
def restored_copies(staggered_copies):
    cluster, _ = staggered_copies
    restore_copies(*cluster.nodes.values())
    yield staggered_copies
    kill(*cluster.nodes.values())


@pytest.mark.parametrize("order", ["".join(ids) for ids in itertools.permutations("123")])
@pytest.mark.expect_warnings(*OLD_COPY)
def test_copies_from_different_times_are_refused_or_consistent(restored_copies, order):
    cluster, orders = restored_copies
    nodes = [cluster.nodes[int(node_id)] for node_id in order]
    start_in_order(nodes)
    refused = [node for node in nodes if not node.is_running()]

    # A supervisor restarts a refused broker, and no attempt may wear the refusal down.
    for node in refused:
        error = node.wait_for_error()
        assert "old copy" in error
        assert "--old-copies" in error
        for _ in range(RESTARTS):
            assert "old copy" in refusal(node)

    # Any majority that serves must be consistent.
    if len(refused) < 2:
        assert_transactions_are_whole(orders.read())
    if not refused:
        assert_new_writes_survive_outages(cluster, orders)


@pytest.mark.expect_warnings(*OLD_COPY, *RECOVERY, *UNCLEAN_ELECTION)
def test_newer_broker_that_returns_to_old_copies_exits_and_keeps_its_data(start_cluster):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    *old, newer = cluster.nodes.values()
    orders, producer = Orders(cluster, THREE_LEADERS), new_producer(cluster)
    history = [orders.write(producer) for _ in range(5)]
    take_copies(*cluster.nodes.values())
    history += [orders.write(producer) for _ in range(10)]
    orders.wait_until_stored(newer, orders.partitions)
    kill(*cluster.nodes.values())

    # The old brokers write past the positions that the newer one remembers of them.
    restore_copies(*old)
    start(*old)
    producer = new_producer(cluster)
    new_history = history[:5] + [orders.write(producer) for _ in range(30)]

    assert "old copy" in refusal(newer)
    assert orders.read() == [new_history] * 3

    # The refused broker alone still has the records that the copies lack.
    kill(*old)
    follow(newer, "millrace recover server.properties --lost 0,2", {"0,2": "1,2 --yes"})
    newer.start()
    assert orders.read() == [history] * 3


def write_reports(nodes):
    """Returns the value for --reports."""
    for node in nodes:
        report = "millrace recover server.properties --json > broker-0.json"
        follow(node, report, {"broker-0": f"../broker-{node.id}"})
    return ",".join(f"../broker-{node.id}.json" for node in nodes)


def accept_copies(nodes):
    reports = write_reports(nodes)
    for node in nodes:
        follow(node, ACCEPT, {EXAMPLE_REPORTS: f"{reports} --yes"})


@pytest.mark.expect_warnings(*OLD_COPY, *RECOVERY, *UNCLEAN_ELECTION)
def test_old_copies_that_have_served_win_only_where_they_have_new_records(start_cluster):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    *old, newer = nodes = list(cluster.nodes.values())
    orders, producer = Orders(cluster, THREE_LEADERS), new_producer(cluster)
    history = [orders.write(producer)]
    take_copies(*nodes)
    create_topic(cluster, "later")
    history += [orders.write(producer) for _ in range(5)]
    orders.wait_until_stored(newer, orders.partitions)
    kill(*nodes)

    # In the old copies' metadata, `other` gets the raft group ID of `later`.
    restore_copies(*old)
    start(*old)
    orders.end_offsets()
    create_topic(cluster, "other", replica_assignment=[[1, 2, 3]])
    kill(*old)

    accept_copies(nodes)
    start(*nodes)
    assert orders.read() == [history] * 3

    # The only copy of `later` must not be deleted as an outdated replica of `other`.
    (step,) = wait_until(
        "health names the stray", lambda: get(newer, "/cluster-health")["nextSteps"]
    )
    assert step["command"] == "millrace strays list server.properties"


@pytest.mark.expect_warnings(*RECOVERY, *UNCLEAN_ELECTION)
def test_dedicated_controllers_take_over_from_a_broker_with_the_newest_metadata(start_cluster):
    cluster = start_cluster(nodes=1, controllers=3, settings=SETTINGS)
    nodes = [*cluster.controllers.values(), cluster.nodes[1]]
    take_copies(*cluster.controllers.values())
    create_topic(cluster, "orders", replication_factor=1)
    produce(cluster, "orders", [(b"key", b"value")])
    kill(*nodes)
    restore_copies(*cluster.controllers.values())

    accept_copies(nodes)
    for controller in cluster.controllers.values():
        controller.start(wait=False)
    cluster.nodes[1].start()

    admin = WireAdmin(cluster)
    wait_until("only controllers vote", lambda: set(admin.voters()) == set(cluster.controllers))
    assert len(topic_data.messages(cluster, "orders", 0)) == 1


def test_copies_of_frozen_brokers_start_by_themselves(start_cluster):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    nodes = cluster.nodes.values()
    create_topic(cluster, "orders", 3, replica_assignment=THREE_LEADERS)
    with continuous_writes(cluster, "orders", 3) as acknowledged:
        wait_until("30 writes are acknowledged", lambda: len(acknowledged) >= 30)
        before_copies = set(acknowledged)
        take_copies(*nodes)

    restore_copies(*nodes)
    start(*nodes)

    WireAdmin(cluster).wait_until_in_sync(["orders"])
    records = [record for n in range(3) for record in topic_data.messages(cluster, "orders", n)]
    assert before_copies <= {record.value() for record in records}


def test_brokers_that_were_all_killed_start_by_themselves(start_cluster):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    create_topic(cluster, "orders", 3, replica_assignment=THREE_LEADERS)

    with verified_writes(cluster, "orders", 3):
        kill(*cluster.nodes.values())
        start(*cluster.nodes.values())
        WireAdmin(cluster).wait_until_in_sync(["orders"])


def test_broker_with_a_replaced_second_directory_starts_by_itself(start_cluster):
    cluster = start_cluster(nodes=3, settings=SETTINGS, node_settings=two_directories)
    node = cluster.nodes[3]
    orders, producer = Orders(cluster, THREE_LEADERS), new_producer(cluster)
    history = [orders.write(producer) for _ in range(10)]

    # The peers remember the lost directory at a position far beyond that of its replacement.
    lose_directory(cluster, node, name="second")
    node.start()

    history.append(orders.write(producer))
    WireAdmin(cluster).wait_until_in_sync(["orders"])
    assert orders.read() == [history] * 3
    assert node.is_running()


@pytest.mark.expect_warnings(*OLD_COPY)
def test_copy_of_one_broker_is_refused_even_if_it_is_recent(start_cluster):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    node = cluster.nodes[3]
    orders, producer = Orders(cluster, THREE_LEADERS), new_producer(cluster)
    history = [orders.write(producer)]

    # The copy lacks only a few records, and no change of the metadata.
    take_copies(node)
    history += [orders.write(producer) for _ in range(5)]
    restore_copies(node)

    for _ in range(1 + RESTARTS):
        error = refusal(node)
        assert "old copy" in error
        assert re.search(r"broker [12]\b", error), "the error names no peer"
        assert all(advice in error for advice in ("millrace recover", "--old-copies", "format"))

    # Reformatting ends the refusal, as the error says.
    lose_directory(cluster, node)
    node.start()
    WireAdmin(cluster).wait_until_in_sync(["orders"])
    assert orders.read() == [history] * 3


@pytest.mark.expect_warnings(*OLD_COPY, *RECOVERY, *UNCLEAN_ELECTION)
def test_guide_continues_all_partitions_from_copies_of_five_brokers(start_cluster):
    cluster = start_cluster(nodes=5, settings=SETTINGS)
    nodes = cluster.nodes.values()
    assignment = [list(replicas) for replicas in itertools.combinations(cluster.nodes, 3)] * 2
    orders = Orders(cluster, assignment)
    producer = orders.transactional_producer()
    # Consecutive names cover all four partitions of __consumer_offsets.
    groups = [f"group-{number}" for number in range(4)]

    # Each copy has an open transaction. The groups commit offsets that only brokers 4 and 5 have.
    open_numbers = {}
    for node in nodes:
        orders.write_transactions(producer, 2)
        if node.id == 4:
            ends = orders.end_offsets()
            for group in groups:
                topic_data.commit(cluster, group, "orders", *ends)

        producer.begin_transaction()
        open_numbers[node.id] = orders.write(producer)
        orders.wait_until_stored(node, [n for n in orders.partitions if node.id in assignment[n]])
        take_copies(node)
        producer.commit_transaction(TIMEOUT_S)
    restore_copies(*nodes)

    # The dry run chooses the newest copy of each partition, which is on its highest broker.
    reports = write_reports(nodes)
    plan = follow(cluster.nodes[1], ACCEPT, {EXAMPLE_REPORTS: f"{reports} --dry-run"})
    for partition, replicas in enumerate(assignment):
        assert f"orders-{partition}: continues from the replica on broker {max(replicas)}" in plan
    assert plan.rstrip().endswith("Nothing was changed: this was a dry run.")

    for node in nodes:
        follow(node, ACCEPT, {EXAMPLE_REPORTS: reports}, stdin=f"{cluster.id}\n")
    start(*nodes)

    # The transaction that was open in a copy is committed only if its coordinator can prove that.
    recovered, ends = orders.read(), orders.end_offsets()
    for partition, numbers in enumerate(recovered):
        open_number = open_numbers[max(assignment[partition])]
        committed = list(range(1, open_number))
        assert numbers in (committed, [*committed, open_number]), f"orders-{partition}"

    # The new records take the shortened partitions past the offsets that the groups committed.
    admin = WireAdmin(cluster)
    admin.wait_until_in_sync(["orders", "__consumer_offsets", "__transaction_state"])
    written = orders.write_transactions(orders.transactional_producer(), 4)
    for partition in (0, len(assignment) - 1):
        offsets = [topic_data.committed(cluster, group, "orders", partition) for group in groups]
        assert any(offsets), "all committed offsets are lost"
        assert max(filter(None, offsets)) <= ends[partition], "a group skips new records"

    create_topic(cluster, "trimmed", replication_factor=5)
    seal_by_trimming(cluster)
    kill(*nodes)
    start(*nodes)
    assert orders.read() == [numbers + written for numbers in recovered]
