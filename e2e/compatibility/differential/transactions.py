"""Raw transactional requests, with responses made comparable between brokers.

Two rules keep the cases deterministic. A request is retried while the coordinator is loading or
busy, and a request that ends a transaction returns only after the markers are written.
"""

import dataclasses
import struct

from harness.protocol import batch, crc32c

from .broker import READY_TIMEOUT_S, RETRY_TIMEOUT_S, UNKNOWN_ID, BrokerClient, poll
from .errors import succeeded

OFFSETS_TOPIC, STATE_TOPIC = "__consumer_offsets", "__transaction_state"
TRANSACTIONAL, CONTROL = 0x10, 0x20
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
COMMIT, ABORT = True, False
OUTCOMES = {"commit": COMMIT, "abort": ABORT}
# Long enough that no transaction times out during a run.
TRANSACTION_TIMEOUT_MS = 600_000
# Kafka returns most lists in hash order, so they are sorted by the first of these fields they have.
SORT_FIELDS = ("Name", "Topic", "TransactionalId", "Key", "PartitionIndex", "Index", "Producer")


@dataclasses.dataclass(frozen=True)
class TransactionProtocol:
    """The request versions that select one of the two transaction protocols (KIP-890)."""

    name: str
    produce: int
    offset_commit: int
    end: int


V1 = TransactionProtocol("V1", produce=11, offset_commit=4, end=4)
V2 = TransactionProtocol("V2", produce=12, offset_commit=5, end=5)


def send(broker, api, version, body, timeout_s=RETRY_TIMEOUT_S):
    return comparable(broker, broker.request_with_retries(api, version, body, timeout_s))


def comparable(broker, value, field=None):
    """Sorts unordered lists, and adds the label of each producer id, since the ids differ."""
    if isinstance(value, dict):
        value = {key: comparable(broker, inner, key) for key, inner in value.items()}
        if value.get("ProducerId", -1) >= 0:
            value["Producer"] = broker.producer_labels.get(value["ProducerId"], "unknown")
    elif isinstance(value, list):
        value = [comparable(broker, inner) for inner in value]
        if field != "AbortedTransactions":
            value.sort(key=sort_key)
    return value


def sort_key(item):
    if not isinstance(item, dict):
        return item
    return next((item[field] for field in SORT_FIELDS if field in item), 0)


def wait_for_coordinators(broker):
    """Makes the broker create both internal topics, and waits until it has loaded them."""
    for api, version, body in (
        ("FindCoordinator", 3, {"Key": "any", "KeyType": 0}),
        ("FindCoordinator", 3, {"Key": "any", "KeyType": 1}),
        ("ListGroups", 0, {}),
        ("ListTransactions", 0, {}),
        ("InitProducerId", 4, {"TransactionalId": None}),
    ):
        response = send(broker, api, version, body, READY_TIMEOUT_S)
        assert succeeded(response), f"{broker} rejected {api}: {response}"


def create_topic(broker, label, partitions=1):
    """Creates a topic that keeps its records, in a single segment.

    The records have old timestamps and the markers current ones. By default, Kafka would roll a
    segment between them, and it returns only one segment per fetch.
    """
    broker.create(label, partitions, retention_ms=-1, segment_ms=2**62)


def topic_name(broker, label):
    return label if label in (OFFSETS_TOPIC, STATE_TOPIC) else broker.name(label)


def offsets_partition(broker, group):
    """Returns a group's partition of the offsets topic, from Java's hash code of its id."""
    response = broker.request("Metadata", 12, {"Topics": [{"Name": OFFSETS_TOPIC}]})
    hash_code = 0
    for character in broker.name(group):
        hash_code = (31 * hash_code + ord(character) + 2**31) % 2**32 - 2**31
    return abs(hash_code) % len(response["Topics"][0]["Partitions"])


@dataclasses.dataclass
class Producer:
    """A transactional producer. Topics and groups are named by their labels.

    A `partitions` argument maps topic labels to lists of partition indexes.
    """

    broker: BrokerClient
    transactional_id: str | None
    id: int = -1
    epoch: int = -1
    sequences: dict = dataclasses.field(default_factory=dict)

    @classmethod
    def start(cls, broker, label, epoch=0, timeout_ms=TRANSACTION_TIMEOUT_MS):
        """Initializes a new transactional id repeatedly, until it has the given epoch."""
        producer = cls(broker, broker.name(label))
        for _ in range(epoch + 1):
            response = producer.init(timeout_ms=timeout_ms)
            assert succeeded(response), f"{broker} failed to initialize {label}: {response}"
        return producer

    def copy(self, **changes):
        return dataclasses.replace(self, **changes)

    def identity(self):
        return {
            "TransactionalId": self.transactional_id,
            "ProducerId": self.id,
            "ProducerEpoch": self.epoch,
        }

    def init(self, version=5, timeout_ms=TRANSACTION_TIMEOUT_MS, resume=False, retry=True):
        """Sends InitProducerId. With `resume`, it includes the producer's id and epoch."""
        body = self.identity() if resume else {"TransactionalId": self.transactional_id}
        body["TransactionTimeoutMs"] = timeout_ms
        response = send(
            self.broker, "InitProducerId", version, body, RETRY_TIMEOUT_S if retry else 0
        )
        if succeeded(response):
            if self.transactional_id not in self.broker.producer_labels.values():
                self.broker.producer_labels[response["ProducerId"]] = self.transactional_id
            self.id, self.epoch = response["ProducerId"], response["ProducerEpoch"]
        self.wait_for_markers()
        return comparable(self.broker, response)

    def transaction(self, partitions, verify_only=False):
        """Returns an entry of a batched AddPartitionsToTxn request."""
        topics = [
            {"Name": topic_name(self.broker, label), "Partitions": indexes}
            for label, indexes in partitions.items()
        ]
        return {**self.identity(), "VerifyOnly": verify_only, "Topics": topics}

    def add_partitions(self, version, partitions, verify_only=False):
        entry = self.transaction(partitions, verify_only)
        body = {f"V3AndBelow{field}": entry[field] for field in (*self.identity(), "Topics")}
        return send(self.broker, "AddPartitionsToTxn", version, {**body, "Transactions": [entry]})

    def add_offsets(self, version, group):
        body = {**self.identity(), "GroupId": group and self.broker.name(group)}
        return send(self.broker, "AddOffsetsToTxn", version, body)

    def produce(self, version, topic, indexes=(0,), sequence=None, attributes=TRANSACTIONAL):
        """Sends two records to each partition, by default with the next sequence numbers."""
        data = []
        for index in indexes:
            first = self.sequences.get((topic, index, self.epoch), 0)
            records = batch(
                [b"a", b"b"],
                producer=self.id,
                epoch=self.epoch,
                sequence=first if sequence is None else sequence,
                attributes=attributes,
            )
            data.append({"Index": index, "Records": records})
        name = topic_name(self.broker, topic)
        body = {
            "TransactionalId": self.transactional_id,
            "Acks": -1,
            "TimeoutMs": 30_000,
            "TopicData": [self.broker.topic(topic, Name=name, PartitionData=data)],
        }
        response = send(self.broker, "Produce", version, body)
        if sequence is None and isinstance(response, dict):
            for result in (p for t in response["Responses"] for p in t["PartitionResponses"]):
                key = (topic, result["Index"], self.epoch)
                if not result["ErrorCode"]:
                    self.sequences[key] = self.sequences.get(key, 0) + 2
        return response

    def write(self, protocol, topic, indexes=(0,)):
        """Produces as a client of the protocol does: V1 first adds the partitions."""
        if protocol is V1:
            self.add_partitions(3, {topic: list(indexes)})
        return self.produce(protocol.produce, topic, indexes)

    def commit_offsets(self, version, group, partitions, offset, metadata="note", **member):
        item = {"CommittedOffset": offset, "CommittedLeaderEpoch": 0, "CommittedMetadata": metadata}
        topics = [
            {
                "Name": self.broker.name(label),
                "TopicId": self.broker.ids.get(label, UNKNOWN_ID),
                "Partitions": [{"PartitionIndex": index, **item} for index in indexes],
            }
            for label, indexes in partitions.items()
        ]
        body = {**self.identity(), "GroupId": group and self.broker.name(group), "Topics": topics}
        return send(self.broker, "TxnOffsetCommit", version, {**body, **member})

    def end(self, version, outcome):
        """Sends EndTxn, and adopts the id and epoch that version 5 returns."""
        response = send(self.broker, "EndTxn", version, {**self.identity(), "Committed": outcome})
        if succeeded(response) and version >= V2.end:
            self.id, self.epoch = response["ProducerId"], response["ProducerEpoch"]
        self.wait_for_markers()
        return response

    def describe(self):
        body = {"TransactionalIds": [self.transactional_id]}
        return send(self.broker, "DescribeTransactions", 0, body)

    def wait_for_markers(self):
        poll(self.describe, lambda response: not state_of(response).startswith("Prepare"))

    def invalid_copies(self, fenced):
        """Returns (description, producer, error) for each way to misidentify this producer."""
        unmapped = "INVALID_PRODUCER_ID_MAPPING"
        missing = self.broker.name("missing")
        return (
            ("an unknown transactional id", self.copy(transactional_id=missing), unmapped),
            ("an empty transactional id", self.copy(transactional_id=""), "INVALID_REQUEST"),
            ("a wrong producer id", self.copy(id=self.id + 1_000_000), unmapped),
            ("the previous epoch", self.copy(epoch=self.epoch - 1), fenced),
            ("an older epoch", self.copy(epoch=self.epoch - 2), fenced),
            ("a future epoch", self.copy(epoch=self.epoch + 1), fenced),
        )


def state_of(response):
    return response["TransactionStates"][0]["TransactionState"]


def fenced_error(version, first_version):
    """Returns PRODUCER_FENCED, or its translation for versions that predate it (KIP-588)."""
    return "PRODUCER_FENCED" if version >= first_version else "INVALID_PRODUCER_EPOCH"


def describe_producers(broker, topic, indexes=(0,)):
    body = {"Topics": [{"Name": broker.name(topic), "PartitionIndexes": list(indexes)}]}
    return send(broker, "DescribeProducers", 0, body)


def read(broker, topic, offset=0, version=12, isolation=READ_COMMITTED, **options):
    """Fetches one partition, and replaces its records with a description of each batch.

    Kafka may also list aborted transactions that start after the last returned batch. Consumers
    ignore those, so they are removed.
    """
    fields = {"IsolationLevel": isolation}
    response = comparable(
        broker, broker.fetch(version, topic, offset, request_fields=fields, **options)
    )
    for result in response["Responses"] if isinstance(response, dict) else ():
        for partition in result["Partitions"]:
            batches = partition["Records"] = list(
                decode_batches(broker, partition["Records"] or b"")
            )
            last_offset = batches[-1]["LastOffset"] if batches else -1
            if aborted := partition["AbortedTransactions"]:
                aborted[:] = [a for a in aborted if a["FirstOffset"] <= last_offset]
    return response


def decode_batches(broker, data):
    header = struct.Struct(">qiibIhiqqqhii")
    while len(data) >= header.size:
        offset, length, leader_epoch, magic, crc, attributes, delta, *rest = header.unpack_from(
            data
        )
        first_time, max_time, producer_id, epoch, sequence, count = rest
        end = 12 + length
        yield {
            "BaseOffset": offset,
            "LastOffset": offset + delta,
            "LeaderEpoch": leader_epoch,
            "Magic": magic,
            "ValidChecksum": crc == crc32c(data[21:end]),
            "Attributes": attributes,
            # The broker sets a marker's timestamps from its clock.
            "Timestamps": [t > 0 if attributes & CONTROL else t for t in (first_time, max_time)],
            "Producer": broker.producer_labels.get(producer_id, min(producer_id, 0)),
            "ProducerEpoch": epoch,
            "BaseSequence": sequence,
            "Count": count,
            "Records": data[header.size : end],
        }
        data = data[end:]


def marker(producer, partitions, outcome=ABORT, coordinator_epoch=0, transaction_version=0):
    return {
        "ProducerId": producer.id,
        "ProducerEpoch": producer.epoch,
        "TransactionResult": outcome,
        "Topics": [
            {"Name": topic_name(producer.broker, label), "PartitionIndexes": indexes}
            for label, indexes in partitions.items()
        ],
        "CoordinatorEpoch": coordinator_epoch,
        "TransactionVersion": transaction_version,
    }


def write_markers(broker, version, *markers):
    return send(broker, "WriteTxnMarkers", version, {"Markers": markers})
