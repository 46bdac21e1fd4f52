"""Arguments: BOOTSTRAP TOPIC PARTITIONS ID RATE

Writes records with per-partition sequence numbers at RATE records per second (inf: unlimited).
"""

import sys

from harness.client_pool import Throttle, stopping, watch_stdin

from .worker import CHUNK, HEADER, MAX_BACKLOG_S, PADDING, Sender, emit

BOOTSTRAP, TOPIC = sys.argv[1:3]
PARTITIONS, ID = int(sys.argv[3]), int(sys.argv[4])
RATE = float(sys.argv[5])

watch_stdin()
sender, throttle = Sender(BOOTSTRAP), Throttle(RATE, MAX_BACKLOG_S)
sent, partition = [0] * PARTITIONS, ID % PARTITIONS
while not stopping.is_set():
    throttle.wait(CHUNK)
    first = sent[partition]
    for number in range(first, first + CHUNK):
        sender.send(TOPIC, HEADER.pack(ID, number) + PADDING, partition)
    sent[partition] += CHUNK
    partition = (partition + 1) % PARTITIONS
    sender.poll()
sender.flush()
emit("sent", producer=ID, records=sent)
