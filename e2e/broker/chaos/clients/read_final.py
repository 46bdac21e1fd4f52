"""Arguments: BOOTSTRAP JOURNAL NAME TOPICS ISOLATION SECONDS

Reads every partition once, from offset 0 to the high watermark, within SECONDS.
"""

import sys
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition

from .journal import Journal, now, partitions_of
from .settings import REQUEST_TIMEOUT_S, consumer_settings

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
consumer = Consumer(consumer_settings(BOOTSTRAP, NAME, ISOLATION))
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
        journal.record_read(NAME, message)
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
