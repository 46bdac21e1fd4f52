"""A librdkafka client that does one task on every partition of the topics scale-0, scale-1, ...

Usage: python -m bench.clients.every_partition TASK BOOTSTRAP TOPICS PARTITIONS VALUE

It retries until it is killed or done, and prints one line for each partition that is done:

  write    TOPIC PARTITION OFFSET=VALUE       a record was acknowledged with acks=all
  read     TOPIC PARTITION OFFSET=VALUE ...   all records of the partition
  in-sync  TOPIC PARTITION                    the partition has a leader and a full ISR

librdkafka scans all partitions that it knows whenever a broker thread wakes up, and refreshes the
metadata of all its topics after an error. One client for 100,000 partitions would take the cores
from the brokers, so each slice of the topics gets a short-lived client of its own.
"""

import queue
import sys
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from itertools import batched

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

SLICE_PARTITIONS = 1000
CONCURRENT_SLICES = 8
# After this long, the rest of a slice goes to the end of the queue, so that a few unavailable
# partitions do not hide the state of all others.
ATTEMPT_TIMEOUT_S = 10
POLL_INTERVAL_S = 0.2


def topic_names(count):
    return [f"scale-{number}" for number in range(count)]


def write(config, partitions, value):
    """Like the other tasks, returns {(topic, number): records} for the partitions that are done."""
    done = {}

    def on_delivery(error, message):
        if not error:
            done[message.topic(), message.partition()] = [f"{message.offset()}={value}"]

    # Without idempotence, a producer does not wait for an ID. A retry may duplicate a record.
    producer = Producer(config | {"acks": "all", "on_delivery": on_delivery})
    for topic, number in partitions:
        # This fails if an outdated broker has just reported that the partition does not exist.
        with suppress(KafkaException):
            producer.produce(topic, value, partition=number)
    producer.flush(ATTEMPT_TIMEOUT_S)
    producer.purge(blocking=False)
    return done


def read(config, partitions, _value):
    done, records = {}, defaultdict(list)
    config = config | {
        "group.id": "unused",
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "auto.offset.reset": "earliest",
        "fetch.wait.max.ms": 100,
    }
    deadline = time.monotonic() + ATTEMPT_TIMEOUT_S
    with closing(Consumer(config)) as consumer:
        consumer.assign([TopicPartition(*partition, 0) for partition in partitions])
        while len(done) < len(partitions) and time.monotonic() < deadline:
            for message in consumer.consume(SLICE_PARTITIONS, timeout=0.05):
                partition = message.topic(), message.partition()
                if not message.error():
                    records[partition].append(f"{message.offset()}={message.value().decode()}")
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    done[partition] = records[partition]
    return done


def in_sync(config, partitions, _value):
    client, done = AdminClient(config), {}
    deadline = time.monotonic() + ATTEMPT_TIMEOUT_S
    waiting = defaultdict(set)
    for topic, number in partitions:
        waiting[topic].add(number)
    for topic, numbers in waiting.items():
        while numbers and time.monotonic() < deadline:
            with suppress(KafkaException):
                states = client.list_topics(topic, ATTEMPT_TIMEOUT_S).topics[topic].partitions
                for number in numbers & states.keys():
                    state = states[number]
                    if state.leader >= 0 and len(state.isrs) == len(state.replicas):
                        numbers.remove(number)
                        done[topic, number] = []
            if numbers:
                time.sleep(POLL_INTERVAL_S)
    return done


def run(task, config, topics, partitions_per_topic, value):
    slices, output_lock = queue.SimpleQueue(), threading.Lock()
    step = max(1, SLICE_PARTITIONS // partitions_per_topic)
    for names in batched(topics, step):
        # Each topic appears early in the slice, so that one request fetches the metadata of all.
        slices.put([(name, number) for number in range(partitions_per_topic) for name in names])

    def work():
        with suppress(queue.Empty):
            while partitions := slices.get_nowait():
                done = task(config, partitions, value)
                lines = [f"{key[0]} {key[1]} {' '.join(done[key])}\n" for key in done]
                with output_lock:
                    print(end="".join(lines), flush=True)
                if rest := [partition for partition in partitions if partition not in done]:
                    time.sleep(POLL_INTERVAL_S)
                    slices.put(rest)

    with ThreadPoolExecutor(CONCURRENT_SLICES) as pool:
        for worker in [pool.submit(work) for _ in range(CONCURRENT_SLICES)]:
            worker.result()


if __name__ == "__main__":
    name, bootstrap, topic_count, partition_count, value = sys.argv[1:]
    task = {"write": write, "read": read, "in-sync": in_sync}[name]
    config = {"bootstrap.servers": bootstrap, "log_level": 2, "allow.auto.create.topics": False}
    run(task, config, topic_names(int(topic_count)), int(partition_count), value)
