"""Sends raw requests to partition leaders and coordinators."""

import random

from .protocol import Connection, batch, checked_in_protocol

TIMEOUT_S = 10
GROUP_KEY, TRANSACTION_KEY = 0, 1
TRANSACTIONAL_ATTRIBUTE = 0x10


def transactional_batch(values, timestamp_ms, producer_id, epoch, sequence):
    return batch(values, timestamp_ms, producer_id, epoch, sequence, TRANSACTIONAL_ATTRIBUTE)


class WireClient:
    """Each method makes one attempt, and raises OSError if it gets no usable response.

    A partition is a (topic, number) pair. Addresses are cached until `forget_addresses`.
    """

    def __init__(self, bootstrap, timeout_s=TIMEOUT_S):
        self._timeout_s = timeout_s
        self.protocol = checked_in_protocol()
        self.bootstrap = bootstrap.split(",")
        self.addresses = {}

    def forget_addresses(self):
        self.addresses.clear()

    def send(self, address, api, version, body):
        with Connection(address, self._timeout_s) as connection:
            connection.send(self.protocol.request(api, version, body))
            response = connection.receive()
        if isinstance(response, str):
            raise OSError(f"{api} to {address}: {response}")
        return self.protocol.decode_response(api, version, response)

    def partitions(self, topic):
        """Returns the partitions of a topic, and caches the addresses of their leaders."""
        body = {"Topics": [{"Name": topic}], "AllowAutoTopicCreation": False}
        metadata = self.send(random.choice(self.bootstrap), "Metadata", 9, body)
        brokers = {b["NodeId"]: f"{b['Host']}:{b['Port']}" for b in metadata["Brokers"]}
        leaders = {
            (topic, partition["PartitionIndex"]): brokers.get(partition["LeaderId"])
            for partition in metadata["Topics"][0]["Partitions"]
        }
        if not leaders:
            raise OSError(f"{topic} has no partitions: {metadata['Topics']}")
        self.addresses |= leaders
        return sorted(leaders)

    def to_leader(self, partition, api, version, body):
        if not self.addresses.get(partition):
            self.partitions(partition[0])
        if not self.addresses.get(partition):
            raise OSError(f"{partition} has no leader")
        return self.send(self.addresses[partition], api, version, body)

    def to_coordinator(self, key_type, key, api, version, body):
        if (key_type, key) not in self.addresses:
            lookup = {"Key": key, "KeyType": key_type}
            found = self.send(random.choice(self.bootstrap), "FindCoordinator", 3, lookup)
            if found["ErrorCode"]:
                raise OSError(f"{key} has no coordinator: error {found['ErrorCode']}")
            self.addresses[key_type, key] = f"{found['Host']}:{found['Port']}"
        return self.send(self.addresses[key_type, key], api, version, body)

    def producers(self, partition):
        body = {"Topics": [{"Name": partition[0], "PartitionIndexes": [partition[1]]}]}
        response = self.to_leader(partition, "DescribeProducers", 0, body)
        return only_partition(response, partition)["ActiveProducers"]

    def end_offset(self, partition, read_committed):
        latest = {"PartitionIndex": partition[1], "Timestamp": -1}
        body = {
            "ReplicaId": -1,
            "IsolationLevel": int(read_committed),
            "Topics": [{"Name": partition[0], "Partitions": [latest]}],
        }
        response = self.to_leader(partition, "ListOffsets", 7, body)
        return only_partition(response, partition)["Offset"]

    def led_partitions(self, address, partitions):
        """Returns those of `partitions` for which the broker at `address` answers as the leader."""
        by_topic = {}
        for topic, number in partitions:
            by_topic.setdefault(topic, []).append({"PartitionIndex": number, "Timestamp": -1})
        topics = [{"Name": topic, "Partitions": latest} for topic, latest in by_topic.items()]

        response = self.send(address, "ListOffsets", 7, {"ReplicaId": -1, "Topics": topics})
        return {
            (topic["Name"], partition["PartitionIndex"])
            for topic in response["Topics"]
            for partition in topic["Partitions"]
            if not partition["ErrorCode"]
        }

    def stable_offset(self, group, partition):
        """Returns a group's committed offset. It is an error if a transaction has one pending."""
        body = {
            "GroupId": group,
            "Topics": [{"Name": partition[0], "PartitionIndexes": [partition[1]]}],
            "RequireStable": True,
        }
        response = self.to_coordinator(GROUP_KEY, group, "OffsetFetch", 7, body)
        return only_partition(response, partition)["CommittedOffset"]


def only_partition(response, partition):
    if response.get("ErrorCode") or response["Topics"][0]["Partitions"][0]["ErrorCode"]:
        raise OSError(f"a request for {partition} failed: {response}")
    return response["Topics"][0]["Partitions"][0]
