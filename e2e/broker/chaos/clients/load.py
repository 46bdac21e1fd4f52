"""Arguments: BOOTSTRAP TOPIC PARTITIONS MB_PER_SECOND

Generates background load: writes 1 KB records to all partitions with acks=all.
"""

import random
import sys

from confluent_kafka import Producer
from harness.client_pool import Throttle, stopping, watch_stdin

BOOTSTRAP, TOPIC = sys.argv[1:3]
PARTITIONS, RATE = int(sys.argv[3]), float(sys.argv[4]) * 1000
VALUE = random.Random(42).randbytes(1000)
# The records are sent in bursts, 50 times per second.
BURST = max(1, int(RATE / 50))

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
partition, throttle = 0, Throttle(RATE, max_backlog_s=1)
while not stopping.is_set():
    for _ in range(BURST):
        try:
            producer.produce(TOPIC, VALUE, partition=partition)
        except BufferError:
            break
        partition = (partition + 1) % PARTITIONS
    producer.poll(0)
    throttle.wait(BURST)
producer.purge()
producer.flush(10)
