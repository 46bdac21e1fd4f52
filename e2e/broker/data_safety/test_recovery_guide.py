"""Runs the procedures of docs/operations/recover.md, with stale backups and clients that stay connected."""

import json
import os
import shutil
import subprocess
import urllib.request
from contextlib import closing, contextmanager

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from harness.admin import Admin
from harness.clients import TIMEOUT_S, consume, create_topic, produce, read_from_start
from harness.faults import DISK_REPLACED, MOVE_INTERRUPTED, SOLE_VOTER, TWO_REPLICAS
from harness.installed import REPOSITORY
from harness.systems import Millrace
from harness.wait import assert_stays, wait_until
from harness.wire_admin import WireAdmin

from .test_cluster_health import get

# Every test loses disks and then runs a recovery tool, which the brokers report.
RECOVERY = (
    "keeping replicas that the metadata does not account for",
    "replica is offline: its data is not in any directory that could be opened",
    "adopting a stray replica",
    *SOLE_VOTER,
    "deleted the data of a replica that was replaced",
    "ended a transaction that a recovery had left open",
    "deleting a stray replica at an administrator's request",
    "not creating a topic automatically, because a broker may have strays",
)
UNCLEAN_ELECTION = (
    "requesting an unclean election",
    "aborting a transaction that may have lost records in an unclean election",
)
pytestmark = [
    pytest.mark.millrace_only("Apache Kafka has no such recovery tools"),
    pytest.mark.expect_warnings(*DISK_REPLACED, *RECOVERY, *TWO_REPLICAS),
]

GUIDE = "".join(
    (REPOSITORY / "docs" / "operations" / name).read_text() for name in ("recover.md", "cluster.md")
)
ACCEPT = "millrace accept-data-loss server.properties --nodes 3"
FORMAT = "kafka-storage.sh format --ignore-formatted -t <cluster id> -c server.properties"
RESTORE = "millrace metadata restore server.properties cluster.backup"
JOIN = "millrace metadata join server.properties"
ADOPT = "millrace strays adopt server.properties --topic orders"
DELETE = "millrace strays delete server.properties --topic orders --yes"
ELECT = "--election-type unclean --all-topic-partitions"


def follow(node, command, replacements=None, stdin="", succeeds=True):
    """Runs a command of the guide on a node, after replacing the values of the guide's example."""
    assert command in GUIDE, f"the guide does not contain `{command}`"
    for old, new in (replacements or {}).items():
        command = command.replace(old, new)
    result = subprocess.run(
        ["sh", "-c", command.replace("kafka-storage.sh", "millrace-tools kafka-storage")],
        cwd=node.directory,
        env={"PATH": f"{Millrace().tools.parent.resolve()}:{os.environ['PATH']}"},
        input=stdin,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    assert (result.returncode == 0) == succeeds, result.stdout + result.stderr
    return result.stdout if succeeds else result.stderr


def two_directories(node):
    """Returns the settings of a node whose first log directory holds only the metadata."""
    first, second = node.directory / "data", node.directory / "second"
    return {"log.dirs": f"{first},{second}", "cordoned.log.dirs": first}


def start(*nodes):
    for node in nodes:
        node.start(wait=False)
    for node in nodes:
        node.wait_until_serving()


def lose_directory(cluster, *nodes, name="data"):
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.rmtree(node.directory / name)
        follow(node, FORMAT, {"-t <cluster id>": f"--cluster-id={cluster.id}"})


def back_up(cluster):
    follow(cluster.nodes[1], "millrace metadata backup server.properties cluster.backup")


def restore(cluster, command=RESTORE):
    first, *others = cluster.nodes.values()
    lose_directory(cluster, first, *others)
    follow(first, command)
    for node in others:
        follow(node, JOIN)
    start(first, *others)


def strays(node):
    """Returns the topic, partition and end offset of each stray, and checks the metric."""
    table = follow(node, "millrace strays list server.properties")
    rows = [line.split() for line in table.splitlines()[1:]]
    url = f"http://{node.settings['millrace.metrics.listener']}/metrics"
    with urllib.request.urlopen(url, timeout=TIMEOUT_S) as response:
        assert f"\nmillrace_stray_replicas {len(rows)}\n" in response.read().decode()
    return [(row[1], int(row[2]), int(row[5])) for row in rows]


def wait_in_sync(cluster, replicas):
    admin = Admin(cluster)

    def is_in_sync():
        _, assigned, in_sync = admin.partitions("orders")[0]
        return sorted(assigned) == sorted(in_sync) == replicas

    admin.wait_until(f"orders-0 is in sync on {replicas}", is_in_sync)


def move(cluster, replicas, wait=True):
    plan = cluster.directory / "plan.json"
    partition = {"topic": "orders", "partition": 0, "replicas": replicas}
    plan.write_text(json.dumps({"version": 1, "partitions": [partition]}))
    arguments = ("--execute", "--reassignment-json-file", plan)
    Admin(cluster).run("kafka-reassign-partitions.sh", *arguments)
    if wait:
        wait_in_sync(cluster, replicas)


def delete_orders(cluster):
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "orders")


def new_producer(cluster, config=None):
    defaults = {"enable.idempotence": True, "reconnect.backoff.max.ms": 200}
    return Producer(cluster.client_config() | defaults | (config or {}))


def new_consumer(cluster, topic="orders", partition=0):
    config = {
        "group.id": "unused",
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
        "reconnect.backoff.max.ms": 200,
    }
    consumer = Consumer(cluster.client_config() | config)
    consumer.assign([TopicPartition(topic, partition, 0)])
    return closing(consumer)


def write(producer, numbers, partition=0):
    """Writes each number in its own batch, so that the sequence numbers of producers coincide."""
    errors = []
    for number in numbers:
        producer.produce(
            "orders",
            b"%d" % number,
            partition=partition,
            on_delivery=lambda error, _: errors.append(error),
        )
        assert producer.flush(TIMEOUT_S) == 0, f"record {number} was not acknowledged"
    assert errors == [None] * len(numbers)


def expect(consumer, numbers):
    assert [int(value) for _, value in consume(consumer, len(numbers))] == list(numbers)


def assert_contains(cluster, numbers, topic="orders", partition=0):
    with new_consumer(cluster, topic, partition) as consumer:
        expect(consumer, numbers)


def create_orders(cluster, replicas):
    """Creates the topic with the records 0 to 3, and returns their producer."""
    create_topic(
        cluster, "orders", config={"min.insync.replicas": "1"}, replica_assignment=[replicas]
    )
    producer = new_producer(cluster)
    write(producer, range(4))
    return producer


@pytest.fixture
def cluster(start_cluster):
    # These tests are about topics that are gone. The undo suite tests those that are kept.
    settings = {"auto.create.topics.enable": "false", "millrace.deleted.topic.retention.ms": 0}
    return start_cluster(nodes=3, settings=settings, node_settings=two_directories)


def test_one_survivor_does_not_reuse_producer_ids(start_cluster):
    cluster = start_cluster(nodes=3)
    survivor, *lost = cluster.nodes.values()
    create_topic(cluster, "orders", replica_assignment=[[1]])
    # The survivor misses the allocation of the first block of IDs, but its partition sees an ID.
    survivor.stop()
    statistics = []
    config = {"stats_cb": statistics.append, "statistics.interval.ms": 100}
    connected = new_producer(cluster, config)

    def has_producer_id():
        connected.poll(0.1)
        return statistics and json.loads(statistics[-1])["eos"]["producer_id"] >= 0

    wait_until("the producer has an ID", has_producer_id)
    lose_directory(cluster, *lost)
    command = "millrace recover server.properties --lost 0,2 --dry-run"
    assert "Nothing was changed" in follow(survivor, command, {"0,2": "2,3"})
    follow(survivor, command, {"0,2 --dry-run": "2,3"}, stdin=f"{cluster.id}\n")
    start(survivor)
    write(connected, range(4))
    write(new_producer(cluster), range(4, 14))
    assert_contains(cluster, range(14))
    start(*lost)
    move(cluster, [1, 2, 3])


def test_several_survivors_continue_with_connected_clients(start_cluster):
    cluster = start_cluster(nodes=5)
    first, second, *lost = cluster.nodes.values()
    producer = create_orders(cluster, [1, 2, 3, 4, 5])
    with new_consumer(cluster) as consumer:
        expect(consumer, range(4))
        lose_directory(cluster, *lost)
        for number, node in enumerate((first, second)):
            node.stop()
            command = "millrace recover server.properties --json > survivor-0.json"
            follow(node, command, {"survivor-0": f"../survivor-{number}"})
        for node in (first, second):
            command = "millrace recover server.properties --lost 2,3,4 --reports "
            command += "survivor-0.json,survivor-1.json"
            replacements = {"2,3,4": "3,4,5", "survivor": "../survivor"}
            follow(node, command, replacements, stdin=f"{cluster.id}\n")
        start(first, second)
        write(producer, range(4, 8))
        expect(consumer, range(4, 8))
    start(*lost)
    wait_in_sync(cluster, [1, 2, 3, 4, 5])


@pytest.mark.parametrize("route", [[1], [1, 2]], ids=["away", "away_and_back"])
def test_only_replica_that_moved_after_the_backup_is_adopted(cluster, route):
    producer = create_orders(cluster, [2])
    back_up(cluster)
    for broker in route:
        move(cluster, [broker])
    holder = cluster.nodes[route[-1]]
    with new_consumer(cluster) as consumer:
        expect(consumer, range(4))
        restore(cluster)
        # The consumer may have created __consumer_offsets, which then has strays too.
        assert ("orders", 0, 4) in strays(holder)
        follow(holder, ADOPT)
        write(producer, range(4, 8))
        expect(consumer, range(4, 8))
    assert_contains(cluster, range(8))


@pytest.mark.expect_warnings(*MOVE_INTERRUPTED)
def test_move_that_was_in_progress_during_the_backup_completes(cluster):
    producer = create_orders(cluster, [1])
    cluster.nodes[3].stop()
    # The reassignment tool accepts only running brokers.
    assert not WireAdmin(cluster).reassign({("orders", 0): [3]})
    back_up(cluster)
    start(cluster.nodes[3])
    wait_in_sync(cluster, [3])
    restore(cluster)
    wait_in_sync(cluster, [3])
    write(producer, range(4, 8))
    assert_contains(cluster, range(8))


@pytest.mark.expect_warnings(*MOVE_INTERRUPTED)
def test_newer_topic_is_kept_even_when_it_is_reassigned_onto_its_stray(cluster):
    back_up(cluster)
    create_orders(cluster, [2, 3])
    restore(cluster)
    follow(cluster.nodes[2], ADOPT)
    move(cluster, [2, 3], wait=False)
    assert_contains(cluster, range(4))
    assert strays(cluster.nodes[3]) == [("orders", 0, 4)]
    assert 3 in get(cluster.nodes[3], "/cluster-health")["withStrays"]
    follow(cluster.nodes[3], DELETE)
    wait_in_sync(cluster, [2, 3])


def test_rejected_adoption_does_not_skip_the_other_partitions(cluster):
    back_up(cluster)
    create_topic(cluster, "orders", partitions=2, replica_assignment=[[1, 2], [2, 3]])
    producer = new_producer(cluster)
    for partition in range(2):
        write(producer, range(4), partition)
    restore(cluster)
    follow(cluster.nodes[1], ADOPT)
    assert_contains(cluster, range(4))
    assert "is available" in follow(cluster.nodes[2], ADOPT, succeeds=False)
    assert strays(cluster.nodes[2]) == [("orders", 0, 4)]
    assert_contains(cluster, range(4), partition=1)


def test_recreated_topic_is_adopted_under_another_name(cluster):
    create_orders(cluster, [1])
    back_up(cluster)
    delete_orders(cluster)
    write(create_orders(cluster, [1]), range(4, 8))
    restore(cluster)
    assert "--as" in follow(cluster.nodes[1], ADOPT, succeeds=False)
    follow(cluster.nodes[1], f"{ADOPT} --as orders-recovered")
    assert_contains(cluster, range(8), topic="orders-recovered")


@pytest.mark.parametrize("commits", [True, False], ids=["commit", "abort"])
def test_transaction_that_ended_before_the_adoption_keeps_its_outcome(cluster, commits):
    producer = new_producer(cluster, {"transactional.id": "writer"})
    producer.init_transactions(TIMEOUT_S)
    back_up(cluster)
    create_orders(cluster, [1])
    producer.begin_transaction()
    write(producer, [99])
    restore(cluster)
    (producer.commit_transaction if commits else producer.abort_transaction)(TIMEOUT_S)
    assert "Prepare" in Admin(cluster).run("kafka-transactions.sh", "list")
    follow(cluster.nodes[1], ADOPT)
    producer.begin_transaction()
    write(producer, [4])
    producer.commit_transaction(TIMEOUT_S)
    assert_contains(cluster, [0, 1, 2, 3, 99, 4] if commits else range(5))


def test_open_transaction_is_not_committed_in_a_topic_with_another_name(cluster):
    producer = new_producer(cluster, {"transactional.id": "writer"})
    producer.init_transactions(TIMEOUT_S)
    back_up(cluster)
    create_topic(cluster, "orders", 2, {"min.insync.replicas": "1"}, replica_assignment=[[1], [1]])
    producer.begin_transaction()
    for partition in range(2):
        write(producer, [99], partition)
        write(new_producer(cluster), [0], partition)

    restore(cluster)
    follow(cluster.nodes[1], f"{ADOPT} --as orders-recovered")
    # The leader checks the transaction while it is still open.
    assert_stays("nothing is committed", lambda: '"Commit"' not in cluster.nodes[1].log(), 2)
    producer.abort_transaction(TIMEOUT_S)
    for partition in range(2):
        assert_contains(cluster, [0], "orders-recovered", partition)


def wait_for_refused_creation(cluster):
    message, nodes = "not creating a topic automatically", cluster.nodes.values()
    wait_until("the creation is refused", lambda: any(message in node.log() for node in nodes))


@pytest.mark.parametrize(("command", "first"), [(ADOPT, 0), (DELETE, 4)], ids=["adopt", "delete"])
def test_producer_does_not_recreate_a_topic_that_has_strays(start_cluster, command, first):
    settings = {"auto.create.topics.enable": "true"}
    cluster = start_cluster(nodes=3, settings=settings, node_settings=two_directories)
    back_up(cluster)
    create_orders(cluster, [2])
    restore(cluster)
    producer = new_producer(cluster)
    producer.produce("orders", b"4", partition=0)
    wait_for_refused_creation(cluster)
    follow(cluster.nodes[2], command)
    assert producer.flush(TIMEOUT_S) == 0
    assert_contains(cluster, range(first, 5))


def test_consumer_does_not_recreate_an_offsets_topic_that_has_strays(cluster):
    def committed_offset():
        with new_consumer(cluster) as consumer:
            return consumer.committed([TopicPartition("orders", 0)], TIMEOUT_S)[0].offset

    create_orders(cluster, [1])
    back_up(cluster)
    assert committed_offset() < 0
    with new_consumer(cluster) as consumer:
        consumer.commit(offsets=[TopicPartition("orders", 0, 3)], asynchronous=False)
    restore(cluster)
    with new_consumer(cluster):
        wait_for_refused_creation(cluster)
    holder = max(cluster.nodes.values(), key=lambda node: sum(end for *_, end in strays(node)))
    follow(holder, ADOPT, {"orders": "__consumer_offsets"})
    assert committed_offset() == 3


def test_added_partition_is_adopted(cluster):
    create_orders(cluster, [1])
    back_up(cluster)
    arguments = ("--topic", "orders", "--partitions", 2, "--replica-assignment", "1,2")
    admin = Admin(cluster)
    admin.run("kafka-topics.sh", "--alter", *arguments)
    admin.wait_until("orders-1 has a leader", lambda: admin.partitions("orders")[-1].leader == 2)
    write(new_producer(cluster), range(3), partition=1)
    restore(cluster)
    assert strays(cluster.nodes[2]) == [("orders", 1, 3)]
    follow(cluster.nodes[2], ADOPT)
    assert_contains(cluster, range(3), partition=1)


def test_replica_rebuilt_after_the_backup_does_not_replace_the_majority(cluster):
    producer = create_orders(cluster, [1, 2, 3])
    back_up(cluster)
    rebuilt = cluster.nodes[3]
    lose_directory(cluster, rebuilt, name="second")
    start(rebuilt)
    # After a quick restart, the ISR lists the lost replica until the leader's next check.
    promotion = '"message":"membership changed","group":"1"'
    wait_until("the replica is rebuilt", lambda: promotion in rebuilt.log())
    wait_in_sync(cluster, [1, 2, 3])
    restore(cluster)
    write(producer, range(4, 8))
    rejection = follow(rebuilt, ADOPT, succeeds=False)
    assert "--force" in rejection
    assert "keep the stray" in rejection
    follow(rebuilt, DELETE)
    wait_in_sync(cluster, [1, 2, 3])
    assert_contains(cluster, range(8))


@pytest.mark.expect_warnings(*UNCLEAN_ELECTION)
def test_partition_whose_majority_is_lost_with_the_metadata_is_elected(cluster):
    producer = create_orders(cluster, [1, 2])
    back_up(cluster)
    lose_directory(cluster, cluster.nodes[2], name="second")
    restore(cluster)
    assert ELECT in GUIDE
    Admin(cluster).run("kafka-leader-election.sh", *ELECT.split())
    write(producer, range(4, 8))
    assert_contains(cluster, range(8))


def test_connected_clients_continue_after_each_restore_without_records(start_cluster):
    cluster = start_cluster(nodes=3)
    producer = create_orders(cluster, [1, 2, 3])
    back_up(cluster)
    with new_consumer(cluster) as consumer:
        expect(consumer, range(4))
        for first in (100, 200):
            restore(cluster, f"{RESTORE} --without-records")
            write(producer, range(first, first + 4))
            # The next round's new producer must not get this producer's ID.
            producer = new_producer(cluster)
            write(producer, range(first + 4, first + 8))
            expect(consumer, range(first, first + 8))


def test_broker_that_lost_its_first_directory_deletes_only_deleted_topics(cluster):
    node = cluster.nodes[2]
    create_orders(cluster, [2])
    create_topic(cluster, "deleted", replica_assignment=[[2]])
    lose_directory(cluster, node)
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "deleted")
    follow(node, JOIN)
    start(node)
    assert_contains(cluster, range(4))
    assert "replica deleted" in node.log()
    assert strays(node) == []


def delete_the_same_group(cluster):
    # The repetition takes the metadata log past the index in the first cluster's label.
    for _ in range(5):
        create_orders(cluster, [1])
        delete_orders(cluster)


def win_an_election_in_the_same_group(cluster):
    create_orders(cluster, [1, 3])
    elect_broker_3(cluster)


def elect_broker_3(cluster):
    cluster.nodes[1].kill()
    admin = Admin(cluster)
    admin.wait_until(
        "broker 3 is elected",
        lambda: "orders-0" in admin.run("kafka-leader-election.sh", *ELECT.split()),
    )
    start(cluster.nodes[1])
    wait_in_sync(cluster, [1, 3])


@contextmanager
def spare_disk(cluster, node):
    """Replaces a stopped node's second directory, and finally restarts it with the original."""
    second, original = node.directory / "second", node.directory / "unmounted"
    second.rename(original)
    follow(node, FORMAT, {"-t <cluster id>": f"--cluster-id={cluster.id}"})
    yield
    node.stop()
    shutil.rmtree(second)
    original.rename(second)
    start(node)


@pytest.mark.parametrize("action", [delete_the_same_group, win_an_election_in_the_same_group])
@pytest.mark.expect_warnings(*UNCLEAN_ELECTION)
def test_second_bootstrap_keeps_the_replicas_of_the_first_as_strays(cluster, action):
    create_orders(cluster, [3])
    lose_directory(cluster, *cluster.nodes.values())
    with spare_disk(cluster, cluster.nodes[3]):
        start(*cluster.nodes.values())
        action(cluster)
    assert strays(cluster.nodes[3]) == [("orders", 0, 4)]


@pytest.mark.parametrize("is_elected", [True, False], ids=["elected", "follower"])
@pytest.mark.expect_warnings(*UNCLEAN_ELECTION)
@pytest.mark.expect_warnings(*MOVE_INTERRUPTED)
def test_old_copy_does_not_run_in_place_of_its_successor(cluster, is_elected):
    node = cluster.nodes[3]
    producer = create_orders(cluster, [1, 3])
    move(cluster, [1, 2, 3])
    node.stop()
    move(cluster, [1, 2])
    with spare_disk(cluster, node):
        start(node)
        move(cluster, [1, 3])
        write(producer, range(4, 8))
        if is_elected:
            elect_broker_3(cluster)
    assert strays(node) == [("orders", 0, 4)]


def damage_and_mark(node):
    """Stops a node, and corrupts its first log where it contains the word `damaged`."""
    node.stop()
    segment = max((node.directory / "data" / "log").glob("*.log"))
    segment.write_bytes(segment.read_bytes().replace(b"damaged", b"DAMAGED"))
    segment.with_name("accept-data-loss").touch()


@pytest.mark.parametrize("voters", [1, 3])
def test_accepted_loss_among_several_nodes_keeps_the_only_copy(start_cluster, voters):
    cluster = start_cluster(nodes=voters)
    node, other = cluster.nodes[1], cluster.add_node()
    create_orders(cluster, [1])
    create_topic(cluster, "damaged", replica_assignment=[[1, 2]])
    produce(cluster, "damaged", [(b"key", b"value")])
    damage_and_mark(node)
    assert "other nodes" in follow(node, ACCEPT, {"3": "1"}, succeeds=False)
    assert "accept-data-loss" in follow(node, JOIN, succeeds=False)
    follow(node, ACCEPT, {"3": str(voters + 1)})
    if voters == 1:
        other.kill()
        follow(other, "millrace recover server.properties --lost 0,2", {"0,2": "1 --yes"})
        other.start()
        del node.settings["controller.quorum.voters"]
        node.settings["controller.quorum.bootstrap.servers"] = other.controller_address
    node.start()
    assert ("orders", 0, 4) in strays(node)
    follow(node, ADOPT)
    assert_contains(cluster, range(4))


@pytest.mark.expect_warnings(*UNCLEAN_ELECTION)
def test_accepted_loss_keeps_the_records_that_the_other_replica_missed(start_cluster):
    cluster = start_cluster(nodes=3)
    node, behind = cluster.nodes[1], cluster.nodes[2]
    producer = create_orders(cluster, [1, 2])
    behind.stop()
    write(producer, range(4, 8))
    produce(cluster, "orders", [(b"damaged", b"8")])
    damage_and_mark(node)
    follow(node, ACCEPT)
    start(behind, node)
    follow(node, ADOPT)
    wait_in_sync(cluster, [1, 2])
    assert_contains(cluster, range(8))


@pytest.mark.expect_warnings(*UNCLEAN_ELECTION)
def test_stray_replaces_a_recovered_replica_that_was_behind(start_cluster):
    cluster = start_cluster(nodes=3)
    first, second, behind = cluster.nodes.values()
    producer = create_orders(cluster, [1, 2, 3])
    behind.stop()
    write(producer, range(4, 8))
    produce(cluster, "orders", [(b"damaged", b"8")])
    for node in (first, second):
        damage_and_mark(node)
        follow(node, ACCEPT)
    follow(behind, "millrace recover server.properties --lost 0,2", {"0,2": "1,2 --yes"})
    start(behind, first, second)
    assert "is available" in follow(first, ADOPT, succeeds=False)
    assert ("orders", 0, 8) in strays(first)
    follow(first, ADOPT, {"orders": "orders --force"})
    assert_contains(cluster, range(8))


def test_metadata_is_restored_after_every_node_accepted_a_loss(cluster):
    create_orders(cluster, [1, 2, 3])
    create_topic(cluster, "damaged")
    for node in cluster.nodes.values():
        damage_and_mark(node)
        follow(node, ACCEPT)
    follow(cluster.nodes[1], RESTORE, {"cluster.backup": "data/discarded-metadata.backup"})
    start(*cluster.nodes.values())
    assert_contains(cluster, range(4))


def test_accepted_loss_on_a_single_node_reuses_no_producer_id(start_cluster):
    cluster = start_cluster(nodes=1, node_settings=two_directories)
    node = cluster.nodes[1]
    create_topic(cluster, "orders")
    create_topic(cluster, "damaged")
    produce(cluster, "orders", [(b"key", b"before")])
    damage_and_mark(node)
    assert "only copy" in follow(node, ACCEPT, succeeds=False)
    follow(node, ACCEPT, {"3": "1"})
    node.start()
    produce(cluster, "orders", [(b"key", b"after")])
    assert read_from_start(cluster, "orders", 1, 2) == [(b"key", b"before"), (b"key", b"after")]


def test_survivor_creates_topics_without_waiting_for_the_lost_brokers(start_cluster):
    settings = {"auto.create.topics.enable": "true", "default.replication.factor": 1}
    cluster = start_cluster(nodes=3, settings=settings)
    survivor, *lost = cluster.nodes.values()
    survivor.kill()
    lose_directory(cluster, *lost)
    follow(survivor, "millrace recover server.properties --lost 0,2", {"0,2": "2,3 --yes"})
    survivor.start()
    produce(cluster, "automatic", [(b"key", b"value")])


def test_sole_static_voter_joins_the_recovered_cluster(start_cluster):
    cluster = start_cluster(nodes=1)
    voter, survivor = cluster.nodes[1], cluster.add_node()
    create_topic(cluster, "orders", replica_assignment=[[2]])
    produce(cluster, "orders", [(b"key", b"value")])
    voter.kill()
    survivor.kill()
    follow(survivor, "millrace recover server.properties --lost 0,2", {"0,2": "1 --yes"})
    survivor.start()
    shutil.rmtree(voter.directory / "data")
    del voter.settings["controller.quorum.voters"]
    voter.settings["controller.quorum.bootstrap.servers"] = survivor.controller_address
    voter.format(cluster.id, "--no-initial-controllers")
    voter.start()
    move(cluster, [1])
    assert read_from_start(cluster, "orders", 1, 1) == [(b"key", b"value")]
