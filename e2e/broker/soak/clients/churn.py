"""Arguments: BOOTSTRAP

Continuously creates, writes, reads, expands and deletes topics, each with its own consumer group.
"""

import random
import struct
import sys
import time
from collections import deque

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from harness.client_pool import stopping, watch_stdin

from .worker import (
    TIMEOUT_S,
    client_config,
    consumer_config,
    emit,
    producer_config,
    report_violation,
    wait_for_all,
)

(BOOTSTRAP,) = sys.argv[1:]
INTERVAL_S = 3
MAX_TOPICS = 10
PARTITIONS = 20
RECORDS_EACH = 20
# Recreate the clients after this many cycles, so that connections and producer IDs churn too.
REOPEN_CYCLES = 20
NUMBER = struct.Struct("<I")
CONFIGS = [
    {},
    {"cleanup.policy": "compact"},
    {"retention.ms": "5000"},
    {"compression.type": "zstd"},
]


def write(topic, partitions, first):
    for number in range(first, first + RECORDS_EACH):
        for partition in partitions:
            value = NUMBER.pack(number)
            producer.produce(topic, value, key=value, partition=partition, on_delivery=on_error)
    if pending := producer.flush(TIMEOUT_S):
        report_violation(
            f"{pending} records for {topic} were not acknowledged within {TIMEOUT_S} s"
        )


def on_error(error, message):
    if error is not None:
        report_violation(f"a send to {message.topic()} failed: {error}")


def read(topic, written):
    """Reads all records in order and commits them. `written` has the count for each partition."""
    consumer = Consumer(consumer_config(BOOTSTRAP, "group-of-" + topic))
    try:
        consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in written])
        received, deadline = dict.fromkeys(written, 0), time.monotonic() + TIMEOUT_S
        while received != written:
            if time.monotonic() > deadline:
                return report_violation(
                    f"{topic}: received {received} of {written} records within {TIMEOUT_S} s"
                )
            for message in consumer.consume(500, 0.3):
                if message.error():
                    raise KafkaException(message.error())
                (number,) = NUMBER.unpack(message.value())
                if number != received[message.partition()]:
                    return report_violation(
                        f"{topic}-{message.partition()}: got record {number}, expected "
                        f"{received[message.partition()]}"
                    )
                received[message.partition()] += 1
        ends = [TopicPartition(topic, p, count) for p, count in written.items()]
        consumer.commit(offsets=ends, asynchronous=False)
        committed = {p.partition: p.offset for p in consumer.committed(ends, TIMEOUT_S)}
        if committed != written:
            report_violation(f"{topic}: committed {written}, but fetched {committed}")
    finally:
        consumer.close()


def cycle(topic):
    partitions = random.randint(1, PARTITIONS)
    config = random.choice(CONFIGS)
    wait_for_all(admin.create_topics([NewTopic(topic, partitions, 1, config=config)]))
    live.append(topic)
    write(topic, range(partitions), 0)
    # Topics with a short retention are not read back, because their records may be gone already.
    written = dict.fromkeys(range(partitions), RECORDS_EACH)
    if "retention.ms" not in config:
        read(topic, written)
    if random.random() < 0.5:
        grown = partitions + random.randint(1, 5)
        wait_for_all(admin.create_partitions([NewPartitions(topic, grown)]))
        producer.list_topics(topic, TIMEOUT_S)  # Refresh the metadata to see the new partitions.
        write(topic, range(partitions, grown), 0)
        if "retention.ms" not in config:
            read(topic, written | dict.fromkeys(range(partitions, grown), RECORDS_EACH))
        emit("topic expanded")
    emit("topic created")
    if len(live) > MAX_TOPICS:
        delete(live.popleft())


def delete(topic):
    group = "group-of-" + topic
    known = {g.group_id for g in admin.list_consumer_groups().result(TIMEOUT_S).valid}
    if group in known:
        wait_for_all(admin.delete_consumer_groups([group]))
    wait_for_all(admin.delete_topics([topic]))
    emit("topic deleted")


watch_stdin()
live, number = deque(), 0
while not stopping.is_set():
    if number % REOPEN_CYCLES == 0:
        admin, producer = (
            AdminClient(client_config(BOOTSTRAP)),
            Producer(producer_config(BOOTSTRAP)),
        )
    started = time.monotonic()
    try:
        cycle(f"churn-{number}")
    except KafkaException as error:
        report_violation(f"churn-{number}: {error}")
    number += 1
    stopping.wait(max(0, INTERVAL_S - (time.monotonic() - started)))
while live:
    delete(live.popleft())
