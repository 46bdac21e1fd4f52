"""`millrace recover` from each source, crossed with each condition that it has to repair.

A test has one topic for each condition:

| Topic | Condition |
|---|---|
| `transfer` | The survivor had imported a part of a snapshot transfer. |
| `open` | A transaction is open. It has also written to `intact`, which loses nothing. |
| `marker` | A transaction has committed, and the survivor lacks only its marker. |
| `stopped` | A group without members has committed an offset beyond the survivor's end. |
| `running` | The same, but the group's consumer stays connected throughout. |

`transfer` and `marker` need a copy on a broker. The bucket has only records below the last stable
offset, so it lacks the record of the open transaction.
"""

import re
from contextlib import ExitStack

import pytest
from broker.data_safety.test_cluster_health import get
from broker.data_safety.test_recovery_guide import follow, spare_disk, start, strays
from broker.tiered.support import FAST_TASKS, PENDING_UPLOAD, TIERED, DirectoryBucket, alter_topic
from confluent_kafka import KafkaException, TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S
from harness.topic_data import commit, committed, open_consumer

from .disasters import (
    BACKLOG,
    COORDINATOR,
    KEPT,
    LOST,
    MARKS,
    MISSED,
    NEW,
    RECONNECTING,
    RECOVER,
    REPLICAS,
    SURVIVOR,
    assert_consumes,
    assert_group_reads,
    assert_records,
    assert_reports,
    begin_transaction,
    create_internal_topic,
    create_partition,
    end_offset,
    interrupt_transfer,
    lose_replicas,
    offline_topics,
    read_committed,
    seal_and_restart,
    start_brokers,
    wait_until_offline,
    wait_until_stable,
)

pytestmark = MARKS


class Conditions:
    """The topics and clients of a test. The survivor is down once they have been set up.

    `kept` are the records of `KEPT` that the source has, and `has_copy` says whether the source is
    on the survivor's disk.
    """

    def __init__(self, cluster, consumer, kept, has_copy, is_tiered):
        self.cluster, self.consumer, self.kept, self.has_copy = cluster, consumer, kept, has_copy
        self.topics = ["open", "stopped", "running", *(["transfer", "marker"] if has_copy else [])]
        self.intact = create_partition(cluster, "intact", [COORDINATOR])
        config = TIERED if is_tiered else None
        self.partitions = {
            topic: create_partition(cluster, topic, config=config) for topic in self.topics
        }
        if is_tiered:
            self._end_uploads()

        self.undecided = begin_transaction(cluster, "undecided", ["open", "intact"])
        if has_copy:
            decided = begin_transaction(cluster, "decided", ["marker"])
        cluster.nodes[SURVIVOR].stop()

        # The transfer comes first, because the survivor catches up in all topics while it runs.
        if has_copy:
            interrupt_transfer(self.partitions["transfer"])
            decided.commit_transaction(TIMEOUT_S)
            wait_until_stable(self.partitions["marker"])
        self._advance_groups()

    def _end_uploads(self):
        """Leaves `KEPT` only in the bucket. Later records are too few to fill another object."""
        for topic, partition in self.partitions.items():
            partition.wait_until_remote()
            alter_topic(self.cluster, topic, "local.retention.bytes=-2")

    def _advance_groups(self):
        for topic in ("stopped", "running"):
            self.partitions[topic].write(MISSED)
        commit(self.cluster, "stopped", "stopped", len(KEPT + MISSED))

        self.consumer.subscribe(["running"])
        assert_consumes(self.consumer, KEPT + MISSED)
        (self.old_position,) = self.consumer.position([TopicPartition("running", 0)])
        assert self.old_position.leader_epoch is not None
        self.consumer.commit(offsets=[self.old_position], asynchronous=False)

    def dry_run_lines(self, source):
        end = len(self.kept)
        ends = {"stopped": end, "running": end, "open": end}
        lines = [
            f"group stopped: stopped-0 goes back from offset 1000 to {end}",
            f"group running: running-0 goes back from offset 1000 to {end}",
            "transaction undecided: is aborted in open-0",
        ]
        if self.has_copy:
            ends |= {"open": end + 1, "marker": end + 1}
            lines.append(f"transfer-0: continues {source} at offset")
            lines.append("transaction decided: is committed in marker-0")
        return lines + [f"{topic}-0: continues {source} at offset {ends[topic]}" for topic in ends]

    def check_after_recovery(self, preview):
        """Writes, seals, restarts and reads."""
        for partition in (*self.partitions.values(), self.intact):
            wait_until_stable(partition)
        self._check_commit_fails()
        wait_until("the running consumer commits its old position", self._commit_old_position)

        ends = {topic: end_offset(partition) for topic, partition in self.partitions.items()}
        for partition in self.partitions.values():
            partition.write(NEW)
        seal_and_restart(self.cluster, NEW)

        survived = dict.fromkeys(self.topics, self.kept)
        if self.has_copy:
            assert len(KEPT) < ends["transfer"] < len(KEPT + BACKLOG), "only a part was imported"
            survived["transfer"] = (KEPT + BACKLOG)[: ends["transfer"]]
            survived["marker"] = [*KEPT, b"decided"]
            assert re.search(rf"transfer-0: continues .* at offset {ends['transfer']}\b", preview)
        for topic, values in survived.items():
            records = read_committed(self.partitions[topic])
            assert_records(records[: len(values)], values)
            assert_records(records[len(values) :], NEW, ends[topic])
        assert_records(read_committed(self.intact), KEPT)

        assert_group_reads(self.cluster, "stopped", "stopped", NEW)
        assert committed(self.cluster, "running", "running") == len(self.kept)
        assert_consumes(self.consumer, NEW)

    def _check_commit_fails(self):
        with pytest.raises(KafkaException) as failure:
            self.undecided.commit_transaction(TIMEOUT_S)
        (error,) = failure.value.args
        assert error.fatal() or error.txn_requires_abort(), error

    def _commit_old_position(self):
        try:
            return self.consumer.commit(offsets=[self.old_position], asynchronous=False)
        except KafkaException:
            # The consumer may not have found its restarted coordinator yet.
            return None


@pytest.fixture
def set_up(start_cluster, tmp_path):
    """Returns a function that starts a cluster and returns its `Conditions`."""
    with ExitStack() as consumers:

        def create(kept=KEPT, has_copy=True, is_tiered=False):
            tiering = FAST_TASKS | DirectoryBucket(tmp_path / "bucket").broker_settings
            cluster = start_brokers(start_cluster, settings=tiering if is_tiered else None)
            for topic in ("__consumer_offsets", "__transaction_state"):
                create_internal_topic(cluster, topic, [COORDINATOR])
            config = RECONNECTING | {"auto.offset.reset": "earliest"}
            consumer = consumers.enter_context(open_consumer(cluster, "running", config))
            return Conditions(cluster, consumer, kept, has_copy, is_tiered)

        yield create


def wait_until_recovery_is_advised(node):
    def is_advised():
        return any(
            "millrace recover" in step["command"]
            for step in get(node, "/cluster-health")["nextSteps"]
        )

    wait_until("the next step is `millrace recover`", is_advised)


def recover_running_cluster(conditions, source):
    """Checks the dry run and the cluster's advice, recovers, and returns the dry run's output."""
    cluster = conditions.cluster
    # This broker has none of the affected partitions, so the command has to survey the others.
    node = cluster.nodes[COORDINATOR]
    wait_until_offline(cluster, *conditions.topics)

    preview = follow(node, f"{RECOVER} --dry-run")
    assert_reports(preview, conditions.dry_run_lines(source))
    assert "intact-0: continues" not in preview

    # The dry run has changed nothing.
    wait_until_recovery_is_advised(node)
    assert committed(cluster, "stopped", "stopped") == len(KEPT + MISSED)
    assert end_offset(conditions.intact) == len(KEPT) + 1, "the transaction has no marker yet"
    assert offline_topics(node) == set(conditions.topics)

    follow(node, RECOVER, stdin=f"{cluster.id}\n")
    return preview


def recover_stopped_survivors(conditions, source):
    """Like `recover_running_cluster`, after the metadata has lost its majority too."""
    cluster = conditions.cluster
    survivors = [cluster.nodes[SURVIVOR], cluster.nodes[COORDINATOR]]
    cluster.nodes[COORDINATOR].kill()
    for number, node in enumerate(survivors):
        follow(node, f"{RECOVER} --json > survivor-0.json", {"survivor-0": f"../survivor-{number}"})

    def recover(node, flag):
        command = f"{RECOVER} --lost 2,3,4 --reports survivor-0.json,survivor-1.json"
        return follow(node, command, {"2,3,4": f"1,2 {flag}", "survivor": "../survivor"})

    # One survivor has the partitions and the other the coordinators, so either may have a line.
    preview = "".join(recover(node, "--dry-run") for node in survivors)
    assert_reports(preview, conditions.dry_run_lines(source))

    # The command would reject the reports as outdated if the dry run had changed anything.
    for node in survivors:
        recover(node, "--yes")
    start(*survivors)
    return preview


def test_replica_in_a_running_cluster(set_up):
    conditions = set_up()
    lose_replicas(conditions.cluster)

    preview = recover_running_cluster(conditions, "from the replica on broker 3")
    conditions.check_after_recovery(preview)


def test_replica_on_a_stopped_broker(set_up):
    conditions = set_up()
    for broker in LOST:
        conditions.cluster.nodes[broker].kill()
    wait_until_recovery_is_advised(conditions.cluster.nodes[COORDINATOR])

    preview = recover_stopped_survivors(conditions, "from the replica on broker 3")
    conditions.check_after_recovery(preview)


def test_stray(set_up):
    conditions = set_up()
    cluster, survivor = conditions.cluster, conditions.cluster.nodes[SURVIVOR]
    # The survivor's replicas are recorded as lost while its disk is away, and return as strays.
    with spare_disk(cluster, survivor):
        lose_replicas(cluster)
        wait_until_all_replicas_are_lost(conditions)
    assert {topic for topic, *_ in strays(survivor)} == set(conditions.topics)

    preview = recover_running_cluster(conditions, "from the stray on broker 3")
    conditions.check_after_recovery(preview)


def wait_until_all_replicas_are_lost(conditions):
    def are_lost():
        offline = get(conditions.cluster.nodes[COORDINATOR], "/cluster-health")["offline"]
        lost = [entry for entry in offline if "all of its replicas are lost" in entry["reason"]]
        return len(lost) == len(conditions.topics)

    wait_until("all replicas are recorded as lost", are_lost)


def test_bucket(set_up):
    conditions = set_up(has_copy=False, is_tiered=True)
    for partition in conditions.partitions.values():
        partition.wait_for(PENDING_UPLOAD, len(KEPT))
    lose_replicas(conditions.cluster, REPLICAS)

    preview = recover_running_cluster(conditions, "from the bucket")
    conditions.check_after_recovery(preview)


def test_nothing(set_up):
    conditions = set_up(kept=[], has_copy=False)
    lose_replicas(conditions.cluster, REPLICAS)

    preview = recover_running_cluster(conditions, "empty")
    conditions.check_after_recovery(preview)
