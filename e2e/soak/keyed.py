"""Usage: keyed.py BOOTSTRAP TOPIC PARTITIONS KEYS RATE

Writes successive versions of a fixed set of keys, with an occasional tombstone.
"""

import random
import sys

from compacted import encode, is_tombstone, partition_of
from confluent_kafka import Producer
from worker import CHUNK, HEADER, PADDING, Sender, Throttle, emit, stopping, watch_stdin

BOOTSTRAP, TOPIC = sys.argv[1:3]
PARTITIONS, KEYS = int(sys.argv[3]), int(sys.argv[4])
RATE = float(sys.argv[5])
PRODUCER_LIFETIME_S = 60

watch_stdin()
sender, throttle = Sender(BOOTSTRAP, Producer, PRODUCER_LIFETIME_S), Throttle(RATE)
# The newest version of each key, or -1 if the key was never written.
newest, written = [-1] * KEYS, 0
rng = random.Random(42)
while not stopping.is_set():
    if not throttle.due(CHUNK):
        sender.poll(0.02)
        continue
    for _ in range(CHUNK):
        # Skew the distribution, so that a few keys are hot and most are rarely written.
        key = int(rng.random() ** 2 * KEYS)
        newest[key] = version = newest[key] + 1
        value = None if is_tombstone(version) else HEADER.pack(key, version) + PADDING
        sender.send(TOPIC, value, partition_of(key, PARTITIONS), encode(key, version))
    throttle.sent += CHUNK
    written += CHUNK
    sender.poll(0)
sender.flush()
emit("newest", topic=TOPIC, versions=newest, written=written, refused=sender.failed)
