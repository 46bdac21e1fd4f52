"""Usage: watch_commits.py BOOTSTRAP JOURNAL NAME TOPICS GROUPS

Repeatedly fetches and journals the committed offsets of the groups, without joining them.
"""

import sys

from confluent_kafka import Consumer, KafkaException, TopicPartition
from worker import REQUEST_TIMEOUT_S, Journal, now, partitions_of, stopping, watch_stdin

BOOTSTRAP, JOURNAL, NAME, TOPICS, GROUPS = sys.argv[1:6]
INTERVAL_S = 0.5


def create_consumer(group):
    # This consumer never subscribes, so it can query the coordinator without becoming a member.
    return Consumer(
        {
            "bootstrap.servers": BOOTSTRAP,
            "group.id": group,
            "enable.auto.commit": False,
            "socket.timeout.ms": REQUEST_TIMEOUT_S * 1000,
            "log_level": 3,
        }
    )


def record_committed_offsets(group, consumer):
    began = now()
    for p in consumer.committed(
        [TopicPartition(*p) for p in partitions], timeout=REQUEST_TIMEOUT_S
    ):
        if p.error is None:
            journal.write(
                "g", group, f"{p.topic}-{p.partition}", max(p.offset, -1), began, now(), NAME
            )


watch_stdin()
journal, partitions = Journal(JOURNAL), list(partitions_of(TOPICS).values())
watched = {group: create_consumer(group) for group in GROUPS.split(",")}
while not stopping.wait(INTERVAL_S):
    for group, consumer in watched.items():
        try:
            record_committed_offsets(group, consumer)
        except KafkaException:
            pass  # The next iteration retries.
    journal.flush()
