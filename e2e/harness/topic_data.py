"""Writes and reads whole records and committed offsets with librdkafka, outside any group."""

from contextlib import closing

from confluent_kafka import Consumer, Producer, TopicPartition

from .clients import TIMEOUT_S


def write(cluster, topic, records, config=None):
    """A record is a value for partition 0, or a dict of arguments of `Producer.produce`."""
    # One request at a time keeps the order, without the wait for a producer ID.
    producer = Producer(cluster.client_config() | {"max.in.flight": 1} | (config or {}))
    errors = []
    for record in records:
        fields = record if isinstance(record, dict) else {"value": record}
        fields = {"partition": 0, "on_delivery": lambda error, _: errors.append(error)} | fields
        producer.produce(topic, **fields)
    assert producer.flush(TIMEOUT_S) == 0 and not any(errors), errors


def open_consumer(cluster, group="unused", config=None):
    defaults = {"group.id": group, "enable.auto.commit": False, "fetch.wait.max.ms": 50}
    return closing(Consumer(cluster.client_config() | defaults | (config or {})))


def messages(cluster, topic, partition=0):
    """Returns all messages of a partition that has no transactions."""
    with open_consumer(cluster) as consumer:
        start, end = consumer.get_watermark_offsets(TopicPartition(topic, partition), TIMEOUT_S)
        if start == end:
            return []
        consumer.assign([TopicPartition(topic, partition, start)])
        result = consumer.consume(end - start, TIMEOUT_S)
        assert [message.error() for message in result] == [None] * (end - start)
        return result


def commit(cluster, group, topic, *offsets):
    """Commits one offset for each partition, starting with partition 0."""
    with open_consumer(cluster, group) as consumer:
        positions = [TopicPartition(topic, *position) for position in enumerate(offsets)]
        consumer.commit(offsets=positions, asynchronous=False)


def committed(cluster, group, topic, partition=0):
    """Returns the committed offset, or None."""
    with open_consumer(cluster, group) as consumer:
        offset = consumer.committed([TopicPartition(topic, partition)], TIMEOUT_S)[0].offset
        return offset if offset >= 0 else None
