"""Produces a record to every partition at a fixed interval, to measure gaps in availability.

Usage: probe.py BOOTSTRAP JOURNAL TOPIC PARTITIONS INTERVAL_MS

Each acknowledgment is journaled as `PARTITION TIME`, and each stall of this process as
`late SECONDS TIME`. The producer is an idempotent librdkafka client, otherwise with default settings.
"""

import sys
import time

from confluent_kafka import Producer
from worker import Journal, now, stopping, watch_stdin

BOOTSTRAP, JOURNAL, TOPIC = sys.argv[1:4]
PARTITIONS, INTERVAL_S = int(sys.argv[4]), float(sys.argv[5]) / 1000
# Longer stalls of this process are journaled, so that they are not mistaken for cluster outages.
STALL_THRESHOLD_S = 0.1
VALUE = b"." * 100


def on_delivery(error, message):
    if error is None:
        journal.write(str(message.partition()), now())
    else:
        journal.write("refused", message.partition(), error.name(), now())


watch_stdin()
journal = Journal(JOURNAL)
producer = Producer(
    {
        "bootstrap.servers": BOOTSTRAP,
        "enable.idempotence": True,
        "acks": "all",
        "linger.ms": 0,
        "log_level": 3,
    }
)
due = time.monotonic()
while not stopping.is_set():
    for partition in range(PARTITIONS):
        try:
            producer.produce(TOPIC, VALUE, partition=partition, on_delivery=on_delivery)
        except BufferError:
            pass  # the queue is full after a long outage, so enough records are pending
    due += INTERVAL_S
    while True:
        remaining = due - time.monotonic()
        producer.poll(max(0.0, min(remaining, INTERVAL_S)))
        if remaining <= 0:
            break
    if -remaining > STALL_THRESHOLD_S:
        journal.write("late", f"{-remaining:.3f}", now())
        due = time.monotonic()
    journal.flush()
producer.purge()
producer.flush(10)
journal.flush()
