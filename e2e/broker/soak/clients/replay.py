"""Arguments: BOOTSTRAP DELETED COMPACTED PARTITIONS COMPACTED_PARTITIONS

Reads old records while retention and compaction run. Each round reads the oldest records of one
partition of the topic DELETED, and then the whole topic COMPACTED.
"""

import random
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition
from harness.client_pool import stopping, watch_stdin

from . import compacted
from .worker import HEADER, TIMEOUT_S, consumer_config, emit, report_violation

BOOTSTRAP, DELETED, COMPACTED = sys.argv[1:4]
PARTITIONS, COMPACTED_PARTITIONS = int(sys.argv[4]), int(sys.argv[5])
INTERVAL_S = 20
RECORDS = 20_000


def replay_from_log_start(partition):
    consumer.assign([TopicPartition(DELETED, partition, OFFSET_BEGINNING)])
    next_offset, next_sequence, count = None, {}, 0
    while count < RECORDS:
        messages = consumer.consume(500, 2)
        if not messages:
            break
        for message in messages:
            if message.error():
                raise KafkaException(message.error())
            offset = message.offset()
            producer, sequence = HEADER.unpack_from(message.value())
            if next_offset is not None and offset != next_offset:
                start, _ = consumer.get_watermark_offsets(
                    TopicPartition(DELETED, partition), timeout=TIMEOUT_S, cached=False
                )
                if offset < next_offset or start < offset:
                    report_violation(
                        f"replay of {DELETED}-{partition}: expected offset {next_offset}, got "
                        f"{offset}; the log starts at {start}"
                    )
                next_sequence.clear()  # Retention deleted the records in between.
            elif next_sequence.get(producer, sequence) != sequence:
                report_violation(
                    f"replay of {DELETED}-{partition}: record {sequence} of producer {producer} "
                    f"at {offset} instead of {next_sequence[producer]}"
                )
            next_offset, next_sequence[producer] = offset + 1, sequence + 1
            count += 1
    consumer.unassign()
    return count


watch_stdin()
consumer = Consumer(consumer_config(BOOTSTRAP, "replay"))
while not stopping.wait(INTERVAL_S):
    count = replay_from_log_start(random.randrange(PARTITIONS))
    _, kept, violations = compacted.read(consumer, COMPACTED, COMPACTED_PARTITIONS)
    for violation in violations:
        report_violation(violation)
    emit("replayed", records=count, compacted=kept)
consumer.close()
