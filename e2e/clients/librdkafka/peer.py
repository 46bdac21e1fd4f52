"""Helpers that connect librdkafka to the broker under test.

The broker's address and name come from the command line: PROGRAM BOOTSTRAP PEER.
"""

import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))
import confluent_kafka
from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from statements import TIMEOUT_S, eventually, expect, name

BOOTSTRAP, PEER = sys.argv[1:3]
print(
    f"# librdkafka {confluent_kafka.libversion()[0]}, confluent-kafka {confluent_kafka.version()} "
    f"against {PEER}"
)
# Either side may close an idle connection. By default, librdkafka logs that to stderr.
admin = AdminClient({"bootstrap.servers": BOOTSTRAP, "log.connection.close": False})


def result(futures):
    (future,) = futures.values()
    return future.result(TIMEOUT_S)


def expect_error(code, body):
    try:
        body()
    except KafkaException as error:
        expect("error", code, error.args[0].name())
        return
    raise AssertionError(f"expected {code}, but the call succeeded")


# Config for topics whose records have old timestamps. With the default retention, Kafka would
# delete those records at an unpredictable time.
RETAIN_FOREVER = {"retention_ms": -1}


def create_topic(label, partitions=1, **config):
    topic = name("librdkafka", label)
    config = {key.replace("_", "."): str(value) for key, value in config.items()}
    result(admin.create_topics([NewTopic(topic, partitions, 1, config=config)]))

    def has_leaders():
        # Kafka's controller responds before the broker has become the leader of the partitions.
        try:
            if (
                len(admin.list_topics(topic, timeout=TIMEOUT_S).topics[topic].partitions)
                != partitions
            ):
                return False
            ends = {TopicPartition(topic, p): OffsetSpec.latest() for p in range(partitions)}
            return all(f.result(TIMEOUT_S).offset == 0 for f in admin.list_offsets(ends).values())
        except KafkaException:
            return False

    eventually("every partition has a leader", has_leaders)
    return topic


def send(records, **settings):
    """Produces records and returns their acknowledgments in order.

    Each record is a dict of arguments for Producer.produce.
    """
    settings = {key.replace("_", "."): value for key, value in settings.items()}
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "log.connection.close": False, **settings})
    response = [None] * len(records)

    def callback_for(i):
        def delivered(error, message):
            response[i] = error or message

        return delivered

    for i, record in enumerate(records):
        producer.produce(**record, on_delivery=callback_for(i))
        producer.poll(0)
    expect("records left in the producer", 0, producer.flush(TIMEOUT_S))
    for outcome in response:
        if isinstance(outcome, KafkaError):
            raise KafkaException(outcome)
    return response


def consumer(**settings):
    settings = {key.replace("_", "."): value for key, value in settings.items()}
    # librdkafka requires a group.id even for a consumer that never joins a group.
    base = {
        "bootstrap.servers": BOOTSTRAP,
        "group.id": "unused",
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
        "fetch.wait.max.ms": 100,
        "log.connection.close": False,
    }
    return Consumer({**base, **settings})


def poll(reader, count):
    received = []
    deadline = time.monotonic() + TIMEOUT_S
    while len(received) < count:
        if time.monotonic() > deadline:
            raise AssertionError(
                f"received only {len(received)} of {count} records in {TIMEOUT_S} s"
            )
        message = reader.poll(0.2)
        if message is None:
            continue
        if message.error():
            raise KafkaException(message.error())
        received.append(message)
    return received


def read(topic, count, partitions=1, offset=OFFSET_BEGINNING, **settings):
    reader = consumer(**settings)
    try:
        reader.assign([TopicPartition(topic, p, offset) for p in range(partitions)])
        return poll(reader, count)
    finally:
        reader.close()


def numbered_records(topic, count):
    return [
        {"topic": topic, "partition": 0, "key": f"k{i}", "value": f"v{i}"} for i in range(count)
    ]
