"""A replica that returns after its leader has sealed or compacted ends up with the same records."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from harness import wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic, produce
from harness.faults import BROKER_DOWN, TWO_REPLICAS
from harness.metrics import metric
from harness.tools import run

pytestmark = pytest.mark.millrace_only("Apache Kafka has no snapshot transfer")

SETTINGS = {
    "log.cleaner.backoff.ms": 20,
    "min.insync.replicas": 1,
    "replica.lag.time.max.ms": 3000,
    "millrace.balancer.enabled": "false",
    # The smallest budget that the broker accepts.
    "millrace.log.budget.bytes": 128 << 20,
}
EAGER_COMPACTION = {
    "cleanup.policy": "compact",
    "max.compaction.lag.ms": "1",
    "delete.retention.ms": "0",
}


class Partition:
    """The only partition of a new topic. Its preferred replica is the one that leaves."""

    def __init__(self, cluster, replicas, config):
        create_topic(cluster, "t", config=config, replica_assignment=[replicas])
        self._cluster, self._admin = cluster, Admin(cluster)
        self.node = cluster.nodes[replicas[0]]
        self._admin.wait_until("the ISR is full", lambda: sorted(self._state().in_sync) == replicas)

    def _state(self):
        return self._admin.partitions("t")[0]

    def _is_in_sync(self):
        return self.node.id in self._state().in_sync

    def stop_replica(self):
        assert self.node.stop() == 0
        self._admin.wait_until("the replica leaves the ISR", lambda: not self._is_in_sync())

    def restart_replica(self):
        self.node.start()
        self._admin.wait_until("the replica joins the ISR", self._is_in_sync)
        received = metric(self.node, "millrace_catch_up_received_bytes_total")
        assert received > 0, "the replica needed no snapshot transfer"

    def elect_replica(self):
        arguments = ("--election-type", "preferred", "--topic", "t", "--partition", "0")

        def is_elected():
            run(self._admin.command("kafka-leader-election.sh", *arguments), check=False)
            return self._state().leader == self.node.id

        self._admin.wait_until("the replica is the leader", is_elected)

    def keys(self):
        """Returns the keys of the leader's records, including its tombstones."""
        config = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
        keys = []
        with closing(Consumer(self._cluster.client_config() | config)) as consumer:
            consumer.assign([TopicPartition("t", 0, 0)])
            while True:
                message = consumer.poll(TIMEOUT_S)
                assert message is not None, "the consumer did not reach the end of the log"
                if message.error():
                    assert message.error().code() == KafkaError._PARTITION_EOF
                    return keys
                keys.append(message.key())


def wait_until_sealed(node):
    wait_until(
        f"node {node.id} has sealed records",
        lambda: metric(node, "millrace_sealed_bytes_total") > 0,
        120,
        interval_s=0.25,
    )


@contextmanager
def sustained_load(cluster, value):
    """Writes at most 100 records a second, and yields their keys. No write may fail."""
    keys, results, stopping = [], [], threading.Event()

    def write():
        producer = Producer(cluster.client_config() | {"enable.idempotence": True})
        for number in itertools.count():
            if stopping.wait(0.01):
                break
            producer.poll(0)
            # The producer's queue stays short while the leader applies backpressure.
            if len(producer) < 100:
                keys.append(b"%d" % number)
                producer.produce(
                    "t", value, keys[-1], on_delivery=lambda error, _: results.append(error)
                )
        producer.flush(TIMEOUT_S)

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield keys
        finally:
            stopping.set()
    writer.result()
    assert results == [None] * len(keys)


@pytest.mark.parametrize("replicas", [[1, 2, 3], [1, 2]], ids=["three", "two"])
@pytest.mark.expect_warnings(*BROKER_DOWN, *TWO_REPLICAS)
def test_long_absent_replica_drops_deleted_values(start_cluster, replicas):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    partition = Partition(cluster, replicas, EAGER_COMPACTION)
    produce(cluster, "t", [(b"deleted", b"value"), (b"kept", b"value")], {"linger.ms": 100})
    # A snapshot replaces unsealed records in any case.
    wait_until_sealed(partition.node)
    partition.stop_replica()
    produce(cluster, "t", [(b"deleted", None)])

    def is_purged():
        produce(cluster, "t", [(b"trickle", b"value")])
        return b"deleted" not in partition.keys()

    wait_until("the leader has removed the tombstone", is_purged)
    partition.restart_replica()
    partition.elect_replica()
    assert set(partition.keys()) == {b"kept", b"trickle"}


# Eager compaction seals each record at once, so that even a light load overtakes the transfers.
@pytest.mark.parametrize(
    ("config", "value_bytes"), [({}, 100_000), (EAGER_COMPACTION, 10)], ids=["budget", "compaction"]
)
@pytest.mark.expect_warnings(*BROKER_DOWN, "follower is not catching up")
def test_follower_behind_sealing_joins_the_isr_under_load(start_cluster, config, value_bytes):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    partition = Partition(cluster, [1, 2, 3], config)
    partition.stop_replica()
    with sustained_load(cluster, bytes(value_bytes)) as keys:
        for node_id in (2, 3):
            wait_until_sealed(cluster.nodes[node_id])
        partition.restart_replica()
    partition.elect_replica()
    assert partition.keys() == keys
