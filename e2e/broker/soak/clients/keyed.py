"""Arguments: BOOTSTRAP TOPIC PARTITIONS KEYS RATE

Writes successive versions of a fixed set of keys, with an occasional tombstone.
"""

import random
import sys

from harness.client_pool import Throttle, stopping, watch_stdin

from .compacted import encode, is_tombstone, partition_of
from .worker import CHUNK, HEADER, MAX_BACKLOG_S, PADDING, Sender, emit

BOOTSTRAP, TOPIC = sys.argv[1:3]
PARTITIONS, KEYS = int(sys.argv[3]), int(sys.argv[4])
RATE = float(sys.argv[5])

watch_stdin()
sender, throttle = Sender(BOOTSTRAP), Throttle(RATE, MAX_BACKLOG_S)
# The newest version of each key, or -1 if the key was never written.
newest, written = [-1] * KEYS, 0
rng = random.Random(42)
while not stopping.is_set():
    throttle.wait(CHUNK)
    for _ in range(CHUNK):
        # Skew the distribution, so that a few keys are hot and most are rarely written.
        key = int(rng.random() ** 2 * KEYS)
        newest[key] = version = newest[key] + 1
        value = None if is_tombstone(version) else HEADER.pack(key, version) + PADDING
        sender.send(TOPIC, value, partition_of(key, PARTITIONS), encode(key, version))
    written += CHUNK
    sender.poll()
sender.flush()
emit("newest", versions=newest, written=written)
