"""Arguments: BOOTSTRAP GROUP TOPIC ASSIGNOR [SETTING=VALUE ...]

A consumer group member. ASSIGNOR is range, cooperative-sticky, or consumer (the KIP-848 protocol).

The member reports ranges to the test (see ledger.py). A range is a contiguous span of offsets
that it read from one partition in one generation. Each range is reported before it is committed, so
the test knows of everything committed even if the member is killed between the two steps.
"""

import struct
import sys
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition
from harness.client_pool import member_settings, stopping, watch_stdin

from .worker import HEADER, consumer_config, emit, report_violation

BOOTSTRAP, GROUP, TOPIC, ASSIGNOR = sys.argv[1:5]
SETTINGS = dict(argument.split("=") for argument in sys.argv[5:])
INCREMENTAL = ASSIGNOR != "range"
REPORT_INTERVAL_S = 1.0


class Range:
    def __init__(self, offset):
        self.begin = self.end = offset
        self.first, self.next = {}, {}


ranges, owned, generation = {}, set(), -1


def report(commit_asynchronously=None):
    """Reports all ranges, and also commits them unless `commit_asynchronously` is None."""
    nonempty = [(partition, r) for partition, r in ranges.items() if r.end > r.begin]
    for partition, r in nonempty:
        emit(
            "range",
            assignor=ASSIGNOR,
            generation=generation,
            partition=partition,
            begin=r.begin,
            end=r.end,
            first=r.first,
            next=r.next,
        )
        ranges[partition] = Range(r.end)
    if nonempty and commit_asynchronously is not None:
        try:
            consumer.commit(
                offsets=[TopicPartition(TOPIC, p, r.end) for p, r in nonempty],
                asynchronous=commit_asynchronously,
            )
        except KafkaException as error:
            # The member was removed from the group. The new owner will read these records again.
            emit("commit failed", error=error.args[0].name())


def current_generation():
    # The group metadata is documented as opaque, but there is no other way to get the generation.
    # It starts with "CGMDv2:", followed by the generation.
    return struct.unpack_from("=i", consumer.consumer_group_metadata(), 7)[0]


def on_assign(_, partitions):
    consumer.incremental_assign(partitions) if INCREMENTAL else consumer.assign(partitions)
    owned.update(p.partition for p in partitions)
    emit("assigned", generation=current_generation(), partitions=len(owned))


def unassign(partitions):
    for p in partitions:
        owned.discard(p.partition)
        ranges.pop(p.partition, None)
    consumer.incremental_unassign(partitions) if INCREMENTAL else consumer.unassign()


def on_revoke(_, partitions):
    report(commit_asynchronously=False)
    unassign(partitions)


def on_lost(_, partitions):
    report()
    unassign(partitions)


def process(messages):
    for message in messages:
        if message.error():
            emit("consumer error", error=message.error().name())
            if message.error().fatal():
                report_violation(f"a member of {GROUP} had a fatal error: {message.error()}")
                stopping.set()
            continue
        partition, offset = message.partition(), message.offset()
        if partition not in owned:
            continue  # The partition was revoked while this batch was being collected.
        producer, sequence = HEADER.unpack_from(message.value())
        r = ranges.get(partition)
        if r is None:
            r = ranges[partition] = Range(offset)
        elif r.end != offset:
            report()
            r = ranges[partition] = Range(offset)
        expected = r.next.get(producer)
        if expected is None:
            r.first[producer] = sequence
        elif expected != sequence:
            report_violation(
                f"{GROUP}, partition {partition}: offset {offset} has record {sequence} of "
                f"producer {producer}, expected {expected}"
            )
        r.next[producer] = sequence + 1
        r.end = offset + 1


watch_stdin()
consumer = Consumer(consumer_config(BOOTSTRAP, GROUP) | member_settings(ASSIGNOR) | SETTINGS)
consumer.subscribe([TOPIC], on_assign=on_assign, on_revoke=on_revoke, on_lost=on_lost)
report_at = 0.0
while not stopping.is_set():
    messages = consumer.consume(500, 0.3)
    if (new_generation := current_generation()) != generation:
        report()  # The ranges read so far belong to the previous generation.
        generation = new_generation
    process(messages)
    if time.monotonic() > report_at:
        report(commit_asynchronously=True)
        report_at = time.monotonic() + REPORT_INTERVAL_S
report(commit_asynchronously=False)
consumer.close()
emit("left")
