"""Arguments: BOOTSTRAP JOURNAL NAME TOPICS GROUPS

Repeatedly fetches and journals the committed offsets of the groups, without joining them.
"""

import sys

from confluent_kafka import Consumer, KafkaException, TopicPartition
from harness.client_pool import stopping, watch_stdin

from .journal import Journal, now, partitions_of
from .settings import REQUEST_TIMEOUT_S, consumer_settings

BOOTSTRAP, JOURNAL, NAME, TOPICS, GROUPS = sys.argv[1:6]
INTERVAL_S = 0.5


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
# These consumers never subscribe, so they query the coordinator without becoming members.
watched = {group: Consumer(consumer_settings(BOOTSTRAP, group)) for group in GROUPS.split(",")}
while not stopping.wait(INTERVAL_S):
    for group, consumer in watched.items():
        try:
            record_committed_offsets(group, consumer)
        except KafkaException:
            pass  # The next iteration retries.
    journal.flush()
