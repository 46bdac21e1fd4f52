"""Arguments: BOOTSTRAP JOURNAL NAME TOPICS RATE

Runs an idempotent kafka-python producer, and periodically replaces it with a new instance.
"""

import random
import sys
import time

from harness.client_pool import Throttle, stopping, watch_stdin
from kafka import KafkaProducer

from .journal import Journal, RecordTracker, partitions_of
from .settings import LIFETIME_S, PENDING_LIMIT, REQUEST_TIMEOUT_S

BOOTSTRAP, JOURNAL, NAME, TOPICS = sys.argv[1:5]
RATE = float(sys.argv[5])
# Longer than any outage. After a delivery timeout, kafka-python can get out-of-order sequence
# errors forever, also from Apache Kafka.
DELIVERY_TIMEOUT_S = 120


class ProducerSession:
    def __init__(self, number):
        self.records = RecordTracker(journal, f"{NAME}.{number}", partitions)
        self.until = time.monotonic() + random.uniform(*LIFETIME_S)
        self.producer = KafkaProducer(
            bootstrap_servers=BOOTSTRAP.split(","),
            enable_idempotence=True,
            acks="all",
            linger_ms=5,
            metadata_max_age_ms=5000,
            request_timeout_ms=REQUEST_TIMEOUT_S * 1000,
            delivery_timeout_ms=DELIVERY_TIMEOUT_S * 1000,
            max_block_ms=5000,
        )

    def send(self):
        partition, sequence, value = self.records.new()
        topic, number = partitions[partition]
        try:
            future = self.producer.send(
                topic, value, key=self.records.name.encode(), partition=number
            )
        except Exception as error:
            # Metadata was unavailable or the buffer was full, so the record was never sent.
            self.records.not_sent(partition, sequence, type(error).__name__)
            return
        future.add_callback(
            lambda metadata: self.records.acknowledged(partition, sequence, metadata.offset)
        )
        future.add_errback(
            lambda reason: self.records.unknown(partition, sequence, type(reason).__name__)
        )


def start_session(number):
    while not stopping.is_set():
        try:
            return ProducerSession(number)
        except Exception as error:
            print(f"{NAME}.{number}: {error!r}", file=sys.stderr, flush=True)
            time.sleep(1)
    return None


watch_stdin()
journal, partitions, throttle = Journal(JOURNAL), partitions_of(TOPICS), Throttle(RATE)
count, current = 0, start_session(0)
while not stopping.is_set():
    if time.monotonic() > current.until:
        # Wait for the outcome of all pending records before starting the next producer.
        current.producer.close(timeout=DELIVERY_TIMEOUT_S + REQUEST_TIMEOUT_S)
        count += 1
        current = start_session(count)
        continue
    if current.records.pending < PENDING_LIMIT:
        throttle.wait()
        current.send()
    else:
        time.sleep(0.1)
    journal.flush()
if current is not None:
    current.producer.close(timeout=DELIVERY_TIMEOUT_S + REQUEST_TIMEOUT_S)
    if current.records.pending:
        print(f"{current.records.pending} records are still pending", file=sys.stderr)
journal.flush()
