"""The requests of a share group's members and administrators. Resources are named by labels."""

import base64
import hashlib

from .broker import UNKNOWN_ID, poll
from .errors import succeeded

OPEN, CLOSE = 0, -1
# A fetch that is expected to get records waits this long. Kafka loads its state in the background.
RECORDS_WAIT_MS = 5000


def member_fields(broker, group, member):
    """Returns the group id, and a member id in the form of a UUID, which Kafka requires."""
    digest = hashlib.sha256(member.encode()).digest()[:16]
    member_id = base64.urlsafe_b64encode(digest).decode().rstrip("=")
    return {"GroupId": broker.name(group), "MemberId": member_id}


def join_request(broker, group, member, topics):
    names = [broker.name(topic) for topic in topics]
    return member_fields(broker, group, member) | {"SubscribedTopicNames": names}


def join(broker, group, member, topics):
    """Sends heartbeats until one is answered with partitions, and returns that response."""
    body = join_request(broker, group, member, topics)

    def heartbeat():
        response = broker.request_with_retries("ShareGroupHeartbeat", 1, body)
        assert succeeded(response), f"{broker} rejected a heartbeat: {response}"
        body["MemberEpoch"] = response["MemberEpoch"]
        return response

    return poll(heartbeat, lambda response: (response["Assignment"] or {}).get("TopicPartitions"))


def alter_request(broker, group, topics, offset=0, indexes=(0,)):
    starts = [{"PartitionIndex": index, "StartOffset": offset} for index in indexes]
    entries = [{"TopicName": broker.name(topic), "Partitions": starts} for topic in topics]
    return {"GroupId": broker.name(group), "Topics": entries}


def describe_request(broker, group, topics=None, indexes=(0,)):
    entries = topics and [{"TopicName": broker.name(t), "Partitions": indexes} for t in topics]
    return {"Groups": [{"GroupId": broker.name(group), "Topics": entries}]}


def delete_request(broker, group, topics):
    entries = [{"TopicName": broker.name(topic)} for topic in topics]
    return {"GroupId": broker.name(group), "Topics": entries}


def create_group(broker, group, topics, indexes=(0,)):
    """Creates an empty group at offset 0."""
    body = alter_request(broker, group, topics, indexes=indexes)
    broker.wait_for(f"creates the share group {group}", "AlterShareGroupOffsets", 0, body)


class Session:
    """A member's share session for one partition.

    An acknowledgement is a tuple of a first offset, a last offset, and one or more types.
    """

    def __init__(self, broker, version, group, topic, member="first", index=0):
        self._broker, self._version, self._index = broker, version, index
        self._member = member_fields(broker, group, member)
        self._topic_id = broker.ids.get(topic, UNKNOWN_ID)
        self._epoch = OPEN

    def fetch(self, *acknowledgements, **fields):
        body = self.fetch_request(*acknowledgements, **fields)
        return self._broker.request("ShareFetch", self._version, body)

    def acknowledge(self, *acknowledgements, **fields):
        body = self.request(*acknowledgements, **fields)
        return self._broker.request("ShareAcknowledge", self._version, body)

    def fetch_request(self, *acknowledgements, **fields):
        limits = {"MaxWaitMs": RECORDS_WAIT_MS, "MinBytes": 1, "MaxRecords": 500, "BatchSize": 500}
        return limits | self.request(*acknowledgements, **fields)

    def request(self, *acknowledgements, epoch=None, **fields):
        """Returns the fields that both APIs have. Without `epoch`, it takes the next epoch."""
        if epoch is None:
            epoch = self._epoch
            self._epoch += 1

        batches = [
            {"FirstOffset": first, "LastOffset": last, "AcknowledgeTypes": types}
            for first, last, *types in acknowledgements
        ]
        partition = {"PartitionIndex": self._index, "AcknowledgementBatches": batches}
        topics = [{"TopicId": self._topic_id, "Partitions": [partition]}]
        return self._member | {"ShareSessionEpoch": epoch, "Topics": topics} | fields
