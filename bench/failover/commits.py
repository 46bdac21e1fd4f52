"""commits.py BOOTSTRAP JOURNAL TOPIC GROUPS EVERY_MS: so many groups, each with a coordinator of its own as long as `__consumer_offsets` has as many partitions, commit an
offset every so often, one commit at a time; each that is acknowledged is written down as `GROUP TIME`. librdkafka and its defaults."""

import sys
import threading

from confluent_kafka import Consumer, KafkaException, TopicPartition
from role import Journal, begin, leaving, now

BOOTSTRAP, JOURNAL, TOPIC = sys.argv[1:4]
GROUPS, EVERY_S = int(sys.argv[4]), float(sys.argv[5]) / 1000


def commit(number):
    # Names that differ in their last digit have coordinators that follow one another.
    consumer = Consumer(
        {
            "bootstrap.servers": BOOTSTRAP,
            "group.id": f"commits-{number}",
            "enable.auto.commit": False,
            "log_level": 3,
        }
    )
    offset = 0
    while not leaving.wait(EVERY_S):
        offset += 1
        try:
            consumer.commit(offsets=[TopicPartition(TOPIC, 0, offset)], asynchronous=False)
        except KafkaException:
            continue  # nobody coordinates the group at the moment
        journal.write(str(number), now())
        journal.flush()
    consumer.close()


begin()
journal = Journal(JOURNAL)
threads = [threading.Thread(target=commit, args=(number,)) for number in range(GROUPS)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
