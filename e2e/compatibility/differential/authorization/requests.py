"""Builders of the requests that the tests of several modules send."""

from harness.protocol import batch

RECORDS = batch([b"x"])


def produce_request(sandbox, labels, partitions=(0,), records=RECORDS, **fields):
    data = [{"Index": index, "Records": records} for index in partitions]
    topics = sandbox.topics(labels, with_id=True, PartitionData=data)
    return {"Acks": -1, "TimeoutMs": 30_000, "TopicData": topics, **fields}


def fetch_request(sandbox, labels, partitions=(0,), **fields):
    entries = [{"Partition": index, "PartitionMaxBytes": 10_000} for index in partitions]
    return {"Topics": sandbox.topics(labels, "Topic", True, Partitions=entries), **fields}


def list_offsets_request(sandbox, labels, partitions=(0,), timestamp=-1, replica=-1):
    entries = [{"PartitionIndex": index, "Timestamp": timestamp} for index in partitions]
    topics = sandbox.topics(labels, Partitions=entries)
    return {"ReplicaId": replica, "Topics": topics, "TimeoutMs": 30_000}


def metadata_request(topics, create=False):
    return {
        "Topics": topics,
        "AllowAutoTopicCreation": create,
        "IncludeClusterAuthorizedOperations": True,
        "IncludeTopicAuthorizedOperations": True,
    }


def commit_request(sandbox, group, labels, partitions=(0,), offset=1):
    entries = [{"PartitionIndex": index, "CommittedOffset": offset} for index in partitions]
    topics = sandbox.topics(labels, with_id=True, Partitions=entries)
    return {"GroupId": sandbox.name(group), "Topics": topics}


def offset_fetch_request(sandbox, groups, labels, partitions=(0,)):
    """Versions before 8 ask only for the first group. Without labels, it asks for all topics."""

    def topics(with_id):
        return labels and sandbox.topics(labels, with_id=with_id, PartitionIndexes=partitions)

    entries = [{"GroupId": sandbox.name(group), "Topics": topics(True)} for group in groups]
    return {"GroupId": entries[0]["GroupId"], "Topics": topics(False), "Groups": entries}
