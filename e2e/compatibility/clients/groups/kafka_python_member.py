"""A consumer group member that reports its events on standard output.

See groups/member.py for the arguments and the output format.
"""

import logging
import os
import sys
import threading

from kafka import ConsumerRebalanceListener, KafkaConsumer, errors
from kafka.coordinator.assignors.cooperative_sticky import CooperativeStickyAssignor
from kafka.coordinator.assignors.range import RangePartitionAssignor
from kafka.structs import OffsetAndMetadata

BOOTSTRAP, GROUP, NAME, TOPICS, ASSIGNOR, SESSION_MS, INSTANCE = sys.argv[1:8]
ASSIGNORS = {"range": RangePartitionAssignor, "cooperative-sticky": CooperativeStickyAssignor}
logging.basicConfig(level=logging.WARNING)
leaving = threading.Event()


def report(*words):
    print(*words, flush=True)


def wait_for_leave_command():
    sys.stdin.readline()
    leaving.set()


def format_partitions(partitions):
    return ",".join(f"{p.topic}:{p.partition}" for p in partitions) or "-"


class Listener(ConsumerRebalanceListener):
    def on_partitions_assigned(self, assigned):
        group = consumer.group_metadata()
        report(
            "assigned",
            group.generation_id,
            group.member_id,
            format_partitions(consumer.assignment()),
        )

    def on_partitions_revoked(self, revoked):
        report("revoked", format_partitions(revoked))

    def on_partitions_lost(self, lost):
        report("lost", format_partitions(lost))


settings = {}
if INSTANCE != "-":
    settings["group_instance_id"] = INSTANCE
consumer = KafkaConsumer(
    bootstrap_servers=BOOTSTRAP,
    group_id=GROUP,
    client_id=NAME,
    partition_assignment_strategy=[ASSIGNORS[ASSIGNOR]],
    session_timeout_ms=int(SESSION_MS),
    heartbeat_interval_ms=500,
    metadata_max_age_ms=2000,
    auto_offset_reset="earliest",
    enable_auto_commit=False,
    allow_auto_create_topics=False,
    **settings,
)
consumer.subscribe(TOPICS.split(","), listener=Listener())
threading.Thread(target=wait_for_leave_command, daemon=True).start()
while not leaving.is_set():
    try:
        batches = consumer.poll(timeout_ms=200)
        generation = consumer.group_metadata().generation_id
        offsets = {}
        for p, records in batches.items():
            report("read", generation, p.topic, p.partition, records[0].offset, records[-1].offset)
            offsets[p] = OffsetAndMetadata(records[-1].offset + 1, "by " + NAME, -1)
        if offsets:
            consumer.commit(offsets)
            for p, committed in offsets.items():
                report("committed", generation, p.topic, p.partition, committed.offset)
    except errors.FencedInstanceIdError as fenced:
        report("fenced", type(fenced).__name__)
        sys.stdout.flush()
        os._exit(3)
    except errors.KafkaError as error:
        report("refused", type(error).__name__)
consumer.close()
report("left")
