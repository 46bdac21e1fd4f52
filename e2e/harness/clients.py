"""Helpers around librdkafka (the confluent-kafka package)."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from .wait import wait_until

TIMEOUT_S = 60


def create_topic(cluster, name, partitions=1, config=None, **placement):
    """Creates a topic and waits until it has leaders.

    `placement` may be `replication_factor` or `replica_assignment`.
    """
    admin = AdminClient(cluster.client_config())
    wait_until(
        "all brokers are registered",
        lambda: len(admin.list_topics(timeout=TIMEOUT_S).brokers) == len(cluster.nodes),
    )
    new_topic = NewTopic(name, partitions, config=config or {}, **placement)
    admin.create_topics([new_topic])[name].result(TIMEOUT_S)

    def has_leaders():
        topic = admin.list_topics(timeout=TIMEOUT_S).topics.get(name)
        return topic and sum(p.leader >= 0 for p in topic.partitions.values()) == partitions

    wait_until(f"all partitions of {name} have a leader", has_leaders)


def partition_leader(cluster, topic, partition):
    """Returns the node that leads a partition."""
    admin = AdminClient(cluster.client_config())
    metadata = admin.list_topics(topic, timeout=TIMEOUT_S)
    return cluster.nodes[metadata.topics[topic].partitions[partition].leader]


def produce(cluster, topic, records, config=None):
    """Sends (key, value) pairs with acks=all and fails unless all are acknowledged."""
    defaults = cluster.client_config() | {"enable.idempotence": True}
    producer = Producer(defaults | (config or {}))
    results = []
    for key, value in records:
        producer.produce(topic, value, key, on_delivery=lambda error, _: results.append(error))
    assert producer.flush(TIMEOUT_S) == 0, f"records were not acknowledged within {TIMEOUT_S} s"
    assert results == [None] * len(records)


def consume(consumer, count):
    """Returns the next `count` records of a subscribed consumer as (key, value) pairs."""
    records = []

    def poll():
        for message in consumer.consume(count - len(records), timeout=0.2):
            if message.error():
                raise KafkaException(message.error())
            records.append((message.key(), message.value()))
        return len(records) == count

    wait_until(f"{count} records are consumed", poll, TIMEOUT_S)
    return records


def read_from_start(cluster, topic, partitions, count):
    """Returns the first `count` records of a topic, without joining a group."""
    config = {"group.id": "unused", "enable.auto.commit": False}
    with closing(Consumer(cluster.client_config() | config)) as consumer:
        consumer.assign([TopicPartition(topic, n, 0) for n in range(partitions)])
        return consume(consumer, count)


@contextmanager
def continuous_writes(
    cluster, topic, partitions, config=None, after_write=None, stops_abruptly=False
):
    """Writes numbers to the partitions in turn with acks=all, and yields those acknowledged so far.

    No write may fail. `after_write` is called with each number. With `stops_abruptly`, the last
    writes are abandoned, so that the cluster may be down by then.
    """
    acknowledged, errors = [], []
    stopping = threading.Event()

    def on_delivery(error, message):
        if error:
            errors.append(error)
        else:
            acknowledged.append(message.value())

    def write():
        producer = Producer(cluster.client_config() | {"enable.idempotence": True} | (config or {}))
        for number in itertools.count():
            if stopping.wait(0.01):
                break
            partition = number % partitions
            producer.produce(topic, b"%d" % number, partition=partition, on_delivery=on_delivery)
            producer.poll(0)
            if after_write:
                after_write(number)
        if not stops_abruptly:
            assert producer.flush(TIMEOUT_S) == 0, f"no acknowledgement within {TIMEOUT_S} s"

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            wait_until("a write is acknowledged", lambda: acknowledged or writer.done())
            yield acknowledged
        finally:
            stopping.set()
    writer.result()
    assert errors == []


@contextmanager
def verified_writes(cluster, topic, partitions):
    """Runs `continuous_writes` on an empty topic, and then checks that it has each record once."""
    with continuous_writes(cluster, topic, partitions) as acknowledged:
        yield
    records = read_from_start(cluster, topic, partitions, len(acknowledged))
    assert sorted(value for _, value in records) == sorted(acknowledged)
