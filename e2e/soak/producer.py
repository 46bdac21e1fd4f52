"""Usage: producer.py BOOTSTRAP TOPIC PARTITIONS ID RATE

Writes records with per-partition sequence numbers at RATE records per second (0: unlimited).
"""

import sys

from confluent_kafka import Producer
from worker import CHUNK, HEADER, PADDING, Sender, Throttle, emit, stopping, watch_stdin

BOOTSTRAP, TOPIC = sys.argv[1:3]
PARTITIONS, ID = int(sys.argv[3]), int(sys.argv[4])
RATE = float(sys.argv[5])
# Use a new producer ID every minute, to expose a broker that never expires producer state.
PRODUCER_LIFETIME_S = 60

watch_stdin()
sender, throttle = Sender(BOOTSTRAP, Producer, PRODUCER_LIFETIME_S), Throttle(RATE)
sent, partition = [0] * PARTITIONS, ID % PARTITIONS
while not stopping.is_set():
    if not throttle.due(CHUNK):
        sender.poll(0.02)
        continue
    first = sent[partition]
    for number in range(first, first + CHUNK):
        sender.send(TOPIC, HEADER.pack(ID, number) + PADDING, partition)
    sent[partition] += CHUNK
    throttle.sent += CHUNK
    partition = (partition + 1) % PARTITIONS
    sender.poll(0)
sender.flush()
emit("sent", topic=TOPIC, producer=ID, records=sent, refused=sender.failed)
