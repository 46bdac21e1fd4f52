"""Usage: read.py BOOTSTRAP JOURNAL NAME TOPICS ISOLATION RACK

Tails all partitions. The consumer is periodically replaced with a new one, which starts at the
beginning or at an offset that was already read. RACK is the client.rack setting, or "-" for none.
"""

import random
import sys
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
from worker import (
    LIFETIME_S,
    REQUEST_TIMEOUT_S,
    Journal,
    decode,
    now,
    partitions_of,
    stopping,
    watch_stdin,
)

BOOTSTRAP, JOURNAL, NAME, TOPICS, ISOLATION, RACK = sys.argv[1:7]
# The probability that a session starts at offset 0. It decreases once the average partition has
# more than SMALL_PARTITION_RECORDS records.
FULL_READ_PROBABILITY, SMALL_PARTITION_RECORDS = 0.4, 2000
# Other sessions start up to this many records before the highest offset read so far.
MAX_REWIND = 1000


def settings():
    rack = {} if RACK == "-" else {"client.rack": RACK}
    return rack | {
        "bootstrap.servers": BOOTSTRAP,
        "group.id": NAME,
        "enable.auto.commit": False,
        "isolation.level": "read_" + ISOLATION,
        # Retention is off, so an out-of-range position means a dirty read or a wrong response.
        "auto.offset.reset": "error",
        "check.crcs": True,
        "fetch.wait.max.ms": 200,
        "socket.timeout.ms": REQUEST_TIMEOUT_S * 1000,
        "topic.metadata.refresh.interval.ms": 5000,
        "log_level": 3,
    }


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
    consumer = Consumer(settings())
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
            record = decode(partition, message.value())
            if record is None:
                journal.violation(
                    f"{name} read a corrupt record at offset {message.offset()} of {partition}: "
                    f"{message.value()[:60]}"
                )
                continue
            journal.write("r", name, partition, message.offset(), *record)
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
