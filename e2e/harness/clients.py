"""Helpers around librdkafka (the confluent-kafka package)."""

from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from .wait import wait_until

TIMEOUT_S = 60


def create_topic(cluster, name, partitions=1, config=None):
    """Creates a topic with the default replication factor and waits until it has leaders."""
    admin = AdminClient(cluster.client_config())
    wait_until(
        "all brokers are registered",
        lambda: len(admin.list_topics(timeout=TIMEOUT_S).brokers) == len(cluster.nodes),
    )
    admin.create_topics([NewTopic(name, partitions, config=config or {})])[name].result(TIMEOUT_S)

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
