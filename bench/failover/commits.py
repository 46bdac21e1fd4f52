"""Commits offsets continuously, to measure how long group coordinators are unavailable.

Usage: commits.py BOOTSTRAP JOURNAL TOPIC GROUPS INTERVAL_MS

Each group commits synchronously every INTERVAL_MS, using librdkafka's defaults. Each acknowledged
commit is journaled as `GROUP TIME`. The groups map to different partitions of `__consumer_offsets`
if it has at least GROUPS partitions.
"""

import sys
import threading

from confluent_kafka import Consumer, KafkaException, TopicPartition
from worker import Journal, now, stopping, watch_stdin

BOOTSTRAP, JOURNAL, TOPIC = sys.argv[1:4]
GROUPS, INTERVAL_S = int(sys.argv[4]), float(sys.argv[5]) / 1000


def commit(number):
    # Group ids that differ only in the last digit hash to consecutive partitions.
    consumer = Consumer(
        {
            "bootstrap.servers": BOOTSTRAP,
            "group.id": f"commits-{number}",
            "enable.auto.commit": False,
            "log_level": 3,
        }
    )
    offset = 0
    while not stopping.wait(INTERVAL_S):
        offset += 1
        try:
            consumer.commit(offsets=[TopicPartition(TOPIC, 0, offset)], asynchronous=False)
        except KafkaException:
            continue  # the group currently has no coordinator
        journal.write(str(number), now())
        journal.flush()
    consumer.close()


watch_stdin()
journal = Journal(JOURNAL)
threads = [threading.Thread(target=commit, args=(number,)) for number in range(GROUPS)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
