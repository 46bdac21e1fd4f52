"""Reads from one broker with raw requests, so that no prefetching adds to the measured work."""

import struct
from collections import defaultdict
from itertools import batched

from harness.wire_client import WireClient

from .programs import TIMEOUT_S, ClientError

# The default of max.partition.fetch.bytes.
PARTITION_FETCH_BYTES = 1 << 20
PARTITIONS_PER_FETCH = 16
# A batch's base offset, length, last offset delta and first timestamp.
BATCH_HEADER = struct.Struct(">qi11xiq")
# A batch's length excludes its first two fields.
LOG_OVERHEAD_BYTES = 12


class OldRecords:
    """A partition is a (topic, number) pair."""

    def __init__(self, node):
        self._address = node.address
        self._client = WireClient(node.address, TIMEOUT_S)

    def timestamp_at(self, partition, offset):
        """Returns the first timestamp of the batch that contains an offset."""
        return BATCH_HEADER.unpack_from(self._fetch({partition: offset}, 1)[partition])[-1]

    def look_up(self, partitions, timestamp_ms):
        """Sends one ListOffsets request, which must find a record in every partition."""
        by_topic = defaultdict(list)
        for topic, number in partitions:
            by_topic[topic].append({"PartitionIndex": number, "Timestamp": timestamp_ms})
        topics = [{"Name": topic, "Partitions": wanted} for topic, wanted in by_topic.items()]

        body = {"ReplicaId": -1, "Topics": topics}
        for topic in self._client.send(self._address, "ListOffsets", 7, body)["Topics"]:
            if any(found["ErrorCode"] or found["Offset"] < 0 for found in topic["Partitions"]):
                raise ClientError(f"no offsets for the time {timestamp_ms}: {topic}")

    def consume(self, partitions, end_offset, record_bytes, max_bytes):
        """Reads partitions up to `end_offset`, until about `max_bytes`. Returns the bytes read."""
        total_bytes = 0
        for fetched in batched(partitions, PARTITIONS_PER_FETCH):
            offsets = dict.fromkeys(fetched, 0)
            while offsets and total_bytes < max_bytes:
                # The additional record leaves room for the batch headers.
                remaining_bytes = (end_offset - min(offsets.values()) + 1) * record_bytes
                fetched = self._fetch(offsets, min(remaining_bytes, PARTITION_FETCH_BYTES))

                for partition, records in fetched.items():
                    for size_bytes, next_offset in _whole_batches(records):
                        total_bytes += size_bytes
                        offsets[partition] = next_offset
                    if offsets[partition] >= end_offset:
                        del offsets[partition]
        return total_bytes

    def _fetch(self, offsets, partition_bytes):
        by_topic = defaultdict(list)
        for (topic, number), offset in offsets.items():
            by_topic[topic].append(
                {"Partition": number, "FetchOffset": offset, "PartitionMaxBytes": partition_bytes}
            )
        topics = [{"Topic": topic, "Partitions": wanted} for topic, wanted in by_topic.items()]

        body = {"MaxBytes": PARTITIONS_PER_FETCH * PARTITION_FETCH_BYTES, "Topics": topics}
        body |= {"MinBytes": 1, "MaxWaitMs": 10_000}
        fetched = {}
        for topic in self._client.send(self._address, "Fetch", 12, body)["Responses"]:
            for partition in topic["Partitions"]:
                if partition["ErrorCode"]:
                    raise ClientError(f"cannot fetch from {topic['Topic']}: {partition}")
                fetched[topic["Topic"], partition["PartitionIndex"]] = partition["Records"] or b""

        if not any(fetched.values()):
            raise ClientError(f"no records at {offsets}")
        return fetched


def _whole_batches(records):
    """Yields the size and the end offset of each batch. Kafka may cut the last one short."""
    position = 0
    while position + BATCH_HEADER.size <= len(records):
        base_offset, length, last_delta, _ = BATCH_HEADER.unpack_from(records, position)
        position += LOG_OVERHEAD_BYTES + length
        if position <= len(records):
            yield LOG_OVERHEAD_BYTES + length, base_offset + last_delta + 1
