"""The record format of the compacted topic, and a reader that verifies it.

A key is an integer. The value's header repeats the key and adds a version. A tombstone has no
value, so only its position between two other versions identifies it.
"""

import struct
import time

from confluent_kafka import OFFSET_BEGINNING, KafkaException, TopicPartition

from .worker import HEADER, TIMEOUT_S

KEY = struct.Struct("<I")
TOMBSTONE_EVERY = 20


def is_tombstone(version):
    return version % TOMBSTONE_EVERY == TOMBSTONE_EVERY - 1


def partition_of(key, partitions):
    return key % partitions


def encode(key, _version):
    return KEY.pack(key)


def read(consumer, topic, partitions, timeout_s=TIMEOUT_S):
    """Reads a topic from its log start offsets to its current end offsets.

    Returns the newest version of each key (None for a tombstone), the number of records, and a list
    of violations.
    """
    newest, versions, count, violations = {}, {}, 0, []
    ends = {
        p: consumer.get_watermark_offsets(
            TopicPartition(topic, p), timeout=timeout_s, cached=False
        )[1]
        for p in range(partitions)
    }
    consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in ends])
    last, deadline = dict.fromkeys(ends, -1), time.monotonic() + timeout_s
    # Detect the end by the consumer's position, because compaction may have removed the last
    # records.
    while any(
        p.offset < ends[p.partition]
        for p in consumer.position([TopicPartition(topic, p) for p in ends if ends[p]])
    ):
        if time.monotonic() > deadline:
            violations.append(
                f"{topic} could not be read to its end within {timeout_s} s: at {last} of {ends}"
            )
            break
        for message in consumer.consume(500, 0.5):
            if message.error():
                raise KafkaException(message.error())
            partition, offset = message.partition(), message.offset()
            if offset <= last[partition]:
                violations.append(
                    f"{topic}-{partition}: offset {offset} came after {last[partition]}"
                )
            last[partition] = offset
            (key,) = KEY.unpack(message.key())
            count += 1
            value = message.value()
            if value is None:
                newest[key] = None
                continue
            value_key, version = HEADER.unpack_from(value)
            if value_key != key:
                violations.append(
                    f"{topic}-{partition}: the record at {offset} has key {key} and a value of "
                    f"key {value_key}"
                )
            if version <= versions.get(key, -1):
                violations.append(
                    f"{topic}-{partition}: version {version} of key {key} at {offset} came after "
                    f"{versions[key]}"
                )
            newest[key] = versions[key] = version
    consumer.unassign()
    return newest, count, violations


def missing(expected, newest):
    """Returns (key, expected, found) for each key that lacks its newest acknowledged version."""
    mismatches = []
    for key, version in enumerate(expected):
        if version < 0:
            continue
        # A tombstone may still be present, or compaction may have removed the key entirely.
        expected_version = None if is_tombstone(version) else version
        if newest.get(key) != expected_version:
            mismatches.append((key, expected_version, newest.get(key)))
    return mismatches
