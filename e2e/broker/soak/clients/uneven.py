"""Arguments: BOOTSTRAP TOPIC PARTITIONS RATE

Writes RATE records per second as producer 0, with per-partition sequence numbers. The rates follow
Zipf's law: partition N gets 1/(N + 1) as many records as partition 0.
"""

import itertools
import random
import sys

from harness.client_pool import Throttle, stopping, watch_stdin

from .worker import HEADER, MAX_BACKLOG_S, PADDING, Sender, emit

BOOTSTRAP, TOPIC = sys.argv[1:3]
PARTITIONS, RATE = int(sys.argv[3]), float(sys.argv[4])
ID = 0
# Small batches let even the slowest partition get one in each round of sealing.
CHUNK = 32
CUMULATIVE_WEIGHTS = list(itertools.accumulate(1 / rank for rank in range(1, PARTITIONS + 1)))
# No send may fail, even while all brokers recover from a power cut.
DELIVERY_TIMEOUT_S = 300

watch_stdin()
sender, throttle = Sender(BOOTSTRAP, DELIVERY_TIMEOUT_S), Throttle(RATE, MAX_BACKLOG_S)
sent, choices = [0] * PARTITIONS, random.Random(1).choices
while not stopping.is_set():
    throttle.wait(CHUNK)
    [partition] = choices(range(PARTITIONS), cum_weights=CUMULATIVE_WEIGHTS)
    first = sent[partition]
    for number in range(first, first + CHUNK):
        sender.send(TOPIC, HEADER.pack(ID, number) + PADDING, partition)
    sent[partition] += CHUNK
    sender.poll()
sender.flush()
emit("sent", producer=ID, records=sent)
