"""Arguments: BOOTSTRAP JOURNAL NAME TRANSACTIONAL_ID GROUP INPUT OUTPUT

Writes one output record for each input record, and commits the input offsets in the same
transaction (protocol V1). It aborts some transactions on purpose. After an error, it replaces its
consumer and its producer.
"""

import itertools
import random
import sys
import time
from collections import Counter
from contextlib import closing

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from harness.client_pool import stopping, watch_stdin

from .journal import Journal, encode, partitions_of
from .settings import ABORT_PROBABILITY, REQUEST_TIMEOUT_S, TRANSACTION_TIMEOUT_S

BOOTSTRAP, JOURNAL, NAME, TRANSACTIONAL_ID, GROUP, INPUT, OUTPUT = sys.argv[1:8]
BATCH_S, MAX_BATCH_RECORDS = 0.2, 200
CALL_TIMEOUT_S = 15
# A transaction that took longer may have retried a request that is still in the network. In V1 that
# request could act on the next transaction (KAFKA-17754), so the copier gets a new epoch first.
SLOW_TRANSACTION_S = 2
COMMON_SETTINGS = {
    "bootstrap.servers": BOOTSTRAP,
    "topic.metadata.refresh.interval.ms": 5000,
    "reconnect.backoff.max.ms": 1000,
    "log_level": 2,
}
PRODUCER_SETTINGS = COMMON_SETTINGS | {
    "transactional.id": TRANSACTIONAL_ID,
    "transaction.timeout.ms": TRANSACTION_TIMEOUT_S * 1000,
    # By default, send_offsets_to_transaction() can block forever after all brokers were down, also
    # with Apache Kafka (librdkafka issues 5511 and 5456).
    "metadata.recovery.strategy": "none",
}
CONSUMER_SETTINGS = COMMON_SETTINGS | {
    "group.id": GROUP,
    "partition.assignment.strategy": "range",
    "enable.auto.commit": False,
    "isolation.level": "read_committed",
    "auto.offset.reset": "earliest",
    "session.timeout.ms": 6000,
    "heartbeat.interval.ms": 1000,
    "max.poll.interval.ms": 30_000,
    "fetch.wait.max.ms": 100,
    "socket.timeout.ms": REQUEST_TIMEOUT_S * 1000,
}


class Copier:
    def __init__(self, consumer):
        self.consumer, self.batch, self.group_metadata = consumer, [], None
        self.init_producer()
        consumer.subscribe([INPUT.split(":")[0]], on_assign=self.reset, on_revoke=self.reset)

    def init_producer(self):
        self.producer = Producer(PRODUCER_SETTINGS)
        self.producer.init_transactions(CALL_TIMEOUT_S)

    def reset(self, *_):
        """Drops the input of an earlier generation, which the next owner reads again."""
        self.batch, self.group_metadata = [], self.consumer.consumer_group_metadata()

    def copy_batch(self):
        self.batch, until = [], time.monotonic() + BATCH_S
        while len(self.batch) < MAX_BATCH_RECORDS and time.monotonic() < until:
            message = self.consumer.poll(BATCH_S / 2)
            if message is not None and not message.error():
                self.batch.append(message)
        if self.batch:
            began = time.monotonic()
            self.run_transaction(f"{NAME}.{next(numbers)}")
            if time.monotonic() - began > SLOW_TRANSACTION_S:
                self.init_producer()

    def run_transaction(self, name):
        journal.write("t", name, "open")
        sent, next_offsets, records = Counter(), {}, []
        for message in self.batch:
            label = random.choice(list(outputs))
            journal.write("i", name, f"{message.topic()}-{message.partition()}", message.offset())
            journal.write("s", label, name, sent[label])
            records.append((*outputs[label], encode(name, label, sent[label])))
            sent[label] += 1
            next_offsets[message.topic(), message.partition()] = message.offset() + 1
        journal.flush()
        offsets = [TopicPartition(*key, offset) for key, offset in next_offsets.items()]
        self.producer.begin_transaction()
        for topic, number, value in records:
            self.producer.produce(topic, value, partition=number)
        self.producer.send_offsets_to_transaction(offsets, self.group_metadata, CALL_TIMEOUT_S)
        if random.random() < ABORT_PROBABILITY:
            self.producer.flush(CALL_TIMEOUT_S)
        elif self.commit(name):
            return
        self.producer.abort_transaction(CALL_TIMEOUT_S)
        journal.write("t", name, "aborted")
        for committed in self.consumer.committed(offsets, CALL_TIMEOUT_S):
            if committed.error:
                raise KafkaException(committed.error)
            committed.offset = max(0, committed.offset)
            self.consumer.seek(committed)

    def commit(self, name):
        """Returns false if the transaction must be aborted."""
        journal.write("t", name, "committing")
        journal.flush()
        try:
            self.producer.commit_transaction(CALL_TIMEOUT_S)
        except KafkaException as error:
            if error.args[0].txn_requires_abort():
                return False
            raise
        journal.write("t", name, "committed")
        return True


watch_stdin()
journal, outputs, numbers = Journal(JOURNAL), partitions_of(OUTPUT), itertools.count()
while not stopping.is_set():
    try:
        with closing(Consumer(CONSUMER_SETTINGS)) as consumer:
            copier = Copier(consumer)
            while not stopping.is_set():
                copier.copy_batch()
    except KafkaException as error:
        print(f"{time.strftime('%T')} {NAME}: {error}", file=sys.stderr, flush=True)
        stopping.wait(0.2)
    # Destroy the old producer, so that its retries cannot fence the next one.
    copier = None
    journal.flush()
