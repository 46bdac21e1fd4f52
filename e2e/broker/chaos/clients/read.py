"""Arguments: BOOTSTRAP JOURNAL NAME TOPICS ISOLATION RACK

Tails all partitions. The consumer is periodically replaced with a new one, which starts at the
beginning or at an offset that was already read. RACK is the client.rack setting, or "-" for none.
"""

import random
import sys
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
from harness.client_pool import stopping, watch_stdin

from .journal import Journal, now, partitions_of
from .settings import LIFETIME_S, consumer_settings

BOOTSTRAP, JOURNAL, NAME, TOPICS, ISOLATION, RACK = sys.argv[1:7]
# The probability that a session starts at offset 0. It decreases once the average partition has
# more than SMALL_PARTITION_RECORDS records.
FULL_READ_PROBABILITY, SMALL_PARTITION_RECORDS = 0.4, 2000
# Other sessions start up to this many records before the highest offset read so far.
MAX_REWIND = 1000


def start_offsets(count):
    """Returns the start offset in each partition for session number `count`."""
    probability = FULL_READ_PROBABILITY * min(
        1, SMALL_PARTITION_RECORDS * len(partitions) / max(1, sum(ends.values()))
    )
    if not count or random.random() < probability:
        return dict.fromkeys(partitions, 0)
    return {
        partition: random.randint(
            max(0, ends.get(partition, 0) - MAX_REWIND), ends.get(partition, 0)
        )
        for partition in partitions
    }


def run_session(count):
    name = f"{NAME}.{count}"
    journal.write("o", name, ISOLATION)
    starts = start_offsets(count)
    for partition, offset in starts.items():
        journal.write("p", name, partition, offset)
    rack = {} if RACK == "-" else {"client.rack": RACK}
    consumer = Consumer(consumer_settings(BOOTSTRAP, NAME, ISOLATION) | rack)
    consumer.assign(
        [TopicPartition(*partitions[partition], offset) for partition, offset in starts.items()]
    )
    # Track the position, because librdkafka's out-of-range error does not include the offset.
    until, reached = time.monotonic() + random.uniform(*LIFETIME_S), dict(starts)
    while not stopping.is_set() and time.monotonic() < until:
        for message in consumer.consume(500, 0.3):
            partition = f"{message.topic()}-{message.partition()}"
            if error := message.error():
                if error.code() == KafkaError._AUTO_OFFSET_RESET:
                    journal.write(
                        "x", name, partition, reached.get(partition, -1), now(), error.str()
                    )
                    until = 0
                continue
            journal.record_read(name, message)
            reached[partition] = message.offset() + 1
            ends[partition] = max(ends.get(partition, 0), message.offset() + 1)
        journal.flush()
    consumer.close()
    journal.flush()


watch_stdin()
journal, partitions, ends, sessions = Journal(JOURNAL), partitions_of(TOPICS), {}, 0
while not stopping.is_set():
    try:
        run_session(sessions)
    except KafkaException as error:
        print(f"{NAME}: {error}", file=sys.stderr, flush=True)
        stopping.wait(1)
    sessions += 1
