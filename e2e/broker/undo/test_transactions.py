"""A transaction that is open at the deletion of its topic ends in that topic as it does elsewhere."""

import time
from contextlib import suppress

import pytest
from confluent_kafka import TopicPartition
from harness import wait_until
from harness.clients import consume, create_topic
from harness.topic_data import committed, open_consumer, write
from harness.wire_client import GROUP_KEY, TRANSACTION_KEY, WireClient, transactional_batch

from .support import MILLRACE_ONLY, create_filled, delete

pytestmark = MILLRACE_ONLY


class Transaction:
    """One transaction in raw requests, whose versions select the protocol (KIP-890)."""

    def __init__(self, cluster, name, is_v2):
        self._client, self._name, self._is_v2 = WireClient(cluster.bootstrap), name, is_v2
        body = {"TransactionalId": name, "TransactionTimeoutMs": 120_000}
        response = self._to_coordinator(TRANSACTION_KEY, "InitProducerId", 4, body)
        self._producer = response["ProducerId"], response["ProducerEpoch"]
        self._identity = {key: response[key] for key in ("ProducerId", "ProducerEpoch")}
        self._identity["TransactionalId"] = name

    def produce(self, topic, value):
        if not self._is_v2:
            fields = self._identity | {"Topics": [{"Name": topic, "Partitions": [0]}]}
            body = {f"V3AndBelow{key}": field for key, field in fields.items()}
            self._to_coordinator(TRANSACTION_KEY, "AddPartitionsToTxn", 3, body)

        records = transactional_batch([value], int(time.time() * 1000), *self._producer, 0)
        data = [{"Name": topic, "PartitionData": [{"Index": 0, "Records": records}]}]
        body = {"TransactionalId": self._name, "Acks": -1, "TimeoutMs": 5000, "TopicData": data}
        version = 12 if self._is_v2 else 11
        self._retry("Produce", lambda: self._client.to_leader((topic, 0), "Produce", version, body))

    def commit_offset(self, topic, offset):
        """Commits for the group that has the transaction's name."""
        body = self._identity | {"GroupId": self._name}
        if not self._is_v2:
            self._to_coordinator(TRANSACTION_KEY, "AddOffsetsToTxn", 3, body)
        topics = [{"Name": topic, "Partitions": [{"PartitionIndex": 0, "CommittedOffset": offset}]}]
        version = 5 if self._is_v2 else 3
        self._to_coordinator(GROUP_KEY, "TxnOffsetCommit", version, body | {"Topics": topics})

    def end(self, commits):
        body = self._identity | {"Committed": commits}
        self._to_coordinator(TRANSACTION_KEY, "EndTxn", 5 if self._is_v2 else 3, body)

    def _to_coordinator(self, key_type, api, version, body):
        return self._retry(
            api, lambda: self._client.to_coordinator(key_type, self._name, api, version, body)
        )

    def _retry(self, api, send):
        def attempt():
            self._client.forget_addresses()
            with suppress(OSError):
                response = send()
                return not has_error(response) and response

        return wait_until(f"{api} succeeds", attempt)


def has_error(part):
    if isinstance(part, dict):
        return any(
            value if key.endswith("ErrorCode") else has_error(value) for key, value in part.items()
        )
    return isinstance(part, list) and any(map(has_error, part))


def read_committed(cluster, topic, count):
    with open_consumer(cluster, config={"isolation.level": "read_committed"}) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        return [value for _, value in consume(consumer, count)]


@pytest.mark.parametrize("commits", [True, False], ids=["commit", "abort"])
@pytest.mark.parametrize("is_v2", [False, True], ids=["v1", "v2"])
def test_transaction_ends_in_a_kept_topic_beside_a_namesake(cluster, ctl, name, is_v2, commits):
    create_filled(cluster, name, [b"before"])
    transaction = Transaction(cluster, name, is_v2)
    transaction.produce(name, b"open")
    transaction.commit_offset(name, 1)

    delete(cluster, name)
    create_topic(cluster, name)
    transaction.end(commits)
    ctl.run(f"topic undelete {name} --as {name}-old")

    # A transaction that is still open would hide the last record.
    write(cluster, f"{name}-old", [b"after"])
    expected = [b"before", b"open", b"after"] if commits else [b"before", b"after"]
    assert read_committed(cluster, f"{name}-old", len(expected)) == expected
    wait_until(
        "the group has the transaction's outcome",
        lambda: committed(cluster, name, f"{name}-old") == (1 if commits else None),
    )
    assert committed(cluster, name, name) is None


@pytest.mark.parametrize("is_v2", [False, True], ids=["v1", "v2"])
def test_transaction_commits_after_its_topic_has_come_back_under_another_name(
    cluster, ctl, name, is_v2
):
    create_filled(cluster, name, [b"before"])
    transaction = Transaction(cluster, name, is_v2)
    transaction.produce(name, b"open")
    transaction.commit_offset(name, 1)

    delete(cluster, name)
    ctl.run(f"topic undelete {name} --as {name}-old")
    transaction.end(commits=True)

    assert read_committed(cluster, f"{name}-old", 2) == [b"before", b"open"]
    wait_until("the offset is committed", lambda: committed(cluster, name, f"{name}-old") == 1)
