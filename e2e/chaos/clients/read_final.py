"""Usage: read_final.py BOOTSTRAP JOURNAL NAME TOPICS ISOLATION SECONDS

Reads every partition once, from offset 0 to the high watermark, within SECONDS.
"""

import sys
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition
from worker import REQUEST_TIMEOUT_S, Journal, decode, now, partitions_of

BOOTSTRAP, JOURNAL, NAME, TOPICS, ISOLATION = sys.argv[1:6]
deadline = time.monotonic() + float(sys.argv[6])


def high_watermark(partition):
    while True:
        try:
            return consumer.get_watermark_offsets(
                TopicPartition(*partition), timeout=REQUEST_TIMEOUT_S, cached=False
            )[1]
        except KafkaException as error:
            if time.monotonic() > deadline:
                sys.exit(f"cannot get the high watermark of {partition}: {error}")
            time.sleep(0.5)


journal, partitions = Journal(JOURNAL), partitions_of(TOPICS)
consumer = Consumer(
    {
        "bootstrap.servers": BOOTSTRAP,
        "group.id": NAME,
        "enable.auto.commit": False,
        "isolation.level": "read_" + ISOLATION,
        "auto.offset.reset": "error",
        "check.crcs": True,
        "socket.timeout.ms": REQUEST_TIMEOUT_S * 1000,
        "log_level": 3,
    }
)
ends = {
    partition: high_watermark(topic_partition) for partition, topic_partition in partitions.items()
}
journal.write("o", NAME, "final")
for partition in partitions:
    journal.write("p", NAME, partition, 0)
consumer.assign([TopicPartition(*topic_partition, 0) for topic_partition in partitions.values()])
remaining = {partition for partition, end in ends.items() if end}
while remaining and time.monotonic() < deadline:
    for message in consumer.consume(1000, 0.3):
        partition = f"{message.topic()}-{message.partition()}"
        if message.error():
            print(f"{NAME}, {partition}: {message.error()}", file=sys.stderr, flush=True)
            continue
        if message.offset() >= ends[partition]:
            continue
        record = decode(partition, message.value())
        if record is None:
            journal.violation(
                f"{NAME} read a corrupt record at offset {message.offset()} of {partition}: "
                f"{message.value()[:60]}"
            )
            continue
        journal.write("r", NAME, partition, message.offset(), *record)
    # Use the consumer's position, because the last offsets may hold no record.
    for position in consumer.position(
        [TopicPartition(*partitions[partition]) for partition in remaining]
    ):
        if position.offset >= ends[name := f"{position.topic}-{position.partition}"]:
            remaining.discard(name)
for partition in partitions:
    if partition not in remaining:
        journal.write("e", NAME, partition, ends[partition], now())
consumer.close()
journal.flush()
if remaining:
    sys.exit(f"{NAME} did not reach the end of {sorted(remaining)}")
