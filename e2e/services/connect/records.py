"""Writes and reads the records of the native connectors' tests."""

import json
from contextlib import closing

from confluent_kafka import Consumer, Producer, TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S

DEAD_LETTERS = "dead-letters"
ERROR_PREFIX = "__connect.errors."
TOLERANT = {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": DEAD_LETTERS}


def send(cluster, topic, values, keys=None, **options):
    """Sends dictionaries as JSON, and other values as they are. `options` apply to each record."""
    config = {"enable.idempotence": True, "queue.buffering.max.messages": 0}
    producer = Producer(cluster.client_config() | config)
    errors = []
    options["on_delivery"] = lambda error, _: error and errors.append(error)
    for value, key in zip(values, keys or [None] * len(values), strict=True):
        producer.produce(topic, json.dumps(value) if type(value) is dict else value, key, **options)
    assert producer.flush(TIMEOUT_S) == 0, f"records were not acknowledged within {TIMEOUT_S} s"
    assert errors == []


def send_numbers(cluster, topic, numbers):
    """Sends `{"id": n}` with the key n, which spreads the records over all partitions."""
    send(cluster, topic, [{"id": number} for number in numbers], list(map(str, numbers)))


def open_reader(cluster, topic, partitions=1):
    """Returns a context manager for a consumer at the start of a topic."""
    config = {"group.id": "unused", "enable.auto.commit": False}
    consumer = Consumer(cluster.client_config() | config)
    consumer.assign([TopicPartition(topic, number, 0) for number in range(partitions)])
    return closing(consumer)


def poll(consumer):
    """Returns the available messages. The client reports lost connections, and retries."""
    return [message for message in consumer.consume(100_000, 0.2) if not message.error()]


def read_messages(cluster, topic, count, partitions=1):
    """Waits for at least `count` messages in a topic, and returns them."""
    messages = []
    with open_reader(cluster, topic, partitions) as consumer:
        wait_until(
            f"{topic} has {count} records",
            lambda: messages.extend(poll(consumer)) or len(messages) >= count,
        )
    return messages


def read_dead_letters(cluster, count):
    """Returns the value and the error headers, without their prefix, of each dead letter."""

    def headers(message):
        return {
            name.removeprefix(ERROR_PREFIX): value.decode() for name, value in message.headers()
        }

    messages = read_messages(cluster, DEAD_LETTERS, count)
    return [(message.value(), headers(message)) for message in messages]


def wait_for_commit(worker, connector, total):
    """Waits until the committed offsets of a sink add up to `total`."""

    def is_committed():
        status, body = worker.request("GET", f"/connectors/{connector}/offsets")
        offsets = body["offsets"] if status == 200 else []
        return sum(entry["offset"]["kafka_offset"] for entry in offsets) == total

    worker.wait_until(f"{connector} has committed {total} records", is_committed)


def change_offsets(worker, connector, topic=None, offset=None):
    """Stops a sink, sets its offset in partition 0 of `topic` or else deletes all, and resumes."""
    path = f"/connectors/{connector}"
    worker.call("PUT", f"{path}/stop")
    if topic:
        partition = {"kafka_topic": topic, "kafka_partition": 0}
        entry = {"partition": partition, "offset": {"kafka_offset": offset}}
        worker.call("PATCH", f"{path}/offsets", {"offsets": [entry]})
    else:
        worker.call("DELETE", f"{path}/offsets")
    worker.call("PUT", f"{path}/resume")
