"""Usage: load.py BOOTSTRAP JOURNAL TOPIC PARTITIONS MB_PER_SECOND

Generates background load: writes 1 KB records to all partitions with acks=all.
"""

import random
import sys
import time

from confluent_kafka import Producer
from worker import stopping, watch_stdin

BOOTSTRAP, _, TOPIC = sys.argv[1:4]
PARTITIONS, RATE = int(sys.argv[4]), float(sys.argv[5]) * 1000
VALUE = random.Random(42).randbytes(1000)
# Records are sent in ticks. After a stall, at most one second of missed ticks is made up.
TICK_S = 0.02

watch_stdin()
# Idempotence is off. With it, librdkafka allows only five requests in flight and busy-waits until
# it can send the next.
producer = Producer(
    {
        "bootstrap.servers": BOOTSTRAP,
        "acks": "all",
        "linger.ms": 5,
        "log_level": 3,
        "queue.buffering.max.kbytes": 16384,
    }
)
partition, due = 0, time.monotonic()
while not stopping.is_set():
    for _ in range(int(RATE * TICK_S)):
        try:
            producer.produce(TOPIC, VALUE, partition=partition)
        except BufferError:
            break
        partition = (partition + 1) % PARTITIONS
    producer.poll(0)
    due = max(due + TICK_S, time.monotonic() - 1)
    time.sleep(max(0.0, due - time.monotonic()))
producer.purge()
producer.flush(10)
