"""Authorization of the transactional requests. Each principal gets its own transactional id."""

import itertools

from harness.protocol import batch

from ..broker import poll
from ..cases import differential
from ..transactions import OFFSETS_TOPIC, TRANSACTION_TIMEOUT_MS, TRANSACTIONAL
from .matrix import MIXED, ONE, PRINCIPALS, Matrix, covers
from .requests import list_offsets_request, offset_fetch_request, produce_request

WRITE = "TransactionalId:Write"


def init_request(transactional_id, timeout_ms=TRANSACTION_TIMEOUT_MS):
    return {"TransactionalId": transactional_id, "TransactionTimeoutMs": timeout_ms}


def start_producer(sandbox, label):
    """Initializes a transactional id. Returns the fields that identify its producer."""
    response = sandbox.prepare("InitProducerId", 4, init_request(sandbox.name(label)))
    fields = {field: response[field] for field in ("ProducerId", "ProducerEpoch")}
    return {"TransactionalId": sandbox.name(label), **fields}


def add_partitions_request(sandbox, producer, labels, partition=0):
    entry = {**producer, "Topics": sandbox.topics(labels, Partitions=[partition])}
    return {"Transactions": [entry], **{f"V3AndBelow{k}": v for k, v in entry.items()}}


def start_transaction(sandbox, label, labels, partition=0):
    producer = start_producer(sandbox, label)
    body = add_partitions_request(sandbox, producer, labels, partition)
    sandbox.prepare("AddPartitionsToTxn", 3, body)
    return producer


@differential
@covers(
    "InitProducerId",
    "AddPartitionsToTxn",
    "AddOffsetsToTxn",
    "TxnOffsetCommit",
    "EndTxn",
    "WriteTxnMarkers",
)
def test_transactions(broker):
    matrix = Matrix(broker)
    partitions = range(len(PRINCIPALS))
    matrix.create_topics("granted", "hidden", partitions=len(partitions))
    new_labels = (f"granted-{number}" for number in itertools.count())

    def new_producer():
        return start_producer(matrix, next(new_labels))

    def produce(labels, client, **fields):
        producer = start_transaction(matrix, next(new_labels), MIXED[:2], client.index)
        records = batch(
            [b"x"], producer=producer["ProducerId"], epoch=0, sequence=0, attributes=TRANSACTIONAL
        )
        fields = {"TransactionalId": producer["TransactionalId"], **fields}
        return produce_request(matrix, labels, [client.index], records, **fields)

    def add_offsets(*_):
        return {**new_producer(), "GroupId": matrix.name("granted")}

    def commit_offsets(labels, client):
        body = add_offsets()
        matrix.prepare("AddOffsetsToTxn", 3, body)
        entries = [{"PartitionIndex": client.index, "CommittedOffset": 1}]
        return {**body, "Topics": matrix.topics(labels, with_id=True, Partitions=entries)}

    def end(_, client):
        return {**start_transaction(matrix, next(new_labels), ONE, client.index), "Committed": True}

    def markers(labels, client):
        topics = matrix.topics(labels, PartitionIndexes=[client.index])
        return {"Markers": [{"ProducerId": 1_000_000, "Topics": topics}]}

    for name, body, needs in (
        ("idempotent", init_request(None), "Cluster:IdempotentWrite|Topic:Write"),
        ("transactional", lambda *_: init_request(matrix.name(next(new_labels))), WRITE),
        ("an invalid timeout", init_request(matrix.name("granted"), -1), WRITE),
        ("an empty transactional id", init_request(""), None),
    ):
        yield from matrix.cases("InitProducerId", name, body, needs)

    api, needs = "AddPartitionsToTxn", f"{WRITE}+Topic:Write"
    for only, rule in (([0, 3], needs), ([5], "Cluster:ClusterAction")):
        yield from matrix.one_and_mixed(
            api,
            lambda labels, _: add_partitions_request(matrix, new_producer(), labels),
            rule,
            only=only,
        )
    body = add_partitions_request(matrix, new_producer(), ["granted", OFFSETS_TOPIC])
    yield from matrix.cases(api, "an internal topic", body, None, only=[3])

    yield from matrix.one_and_mixed("Produce", produce, needs, "transactional", also=[12])
    yield from matrix.cases(
        "Produce",
        "a transactional batch without a transactional id",
        lambda _, client: produce(ONE, client, TransactionalId=None),
        None,
        only=[12],
    )
    yield from matrix.cases("AddOffsetsToTxn", "a group", add_offsets, f"{WRITE}+Group:Read")
    yield from matrix.one_and_mixed(
        "TxnOffsetCommit", commit_offsets, f"{WRITE}+Group:Read+Topic:Read", also=[5]
    )
    body = offset_fetch_request(matrix, ONE, MIXED[:2], partitions) | {"RequireStable": True}
    yield matrix.state("TxnOffsetCommit: the pending offsets afterwards", "OffsetFetch", 8, body)
    yield from matrix.cases("EndTxn", "a commit", end, WRITE)
    yield from matrix.one_and_mixed(
        "WriteTxnMarkers", markers, "Cluster:Alter|Cluster:ClusterAction"
    )

    poll(
        lambda: matrix.prepare("ListTransactions", 0, {"StateFilters": ["PrepareCommit"]}),
        lambda response: not response["TransactionStates"],
    )
    yield matrix.state("transactions: their states afterwards", "ListTransactions", 0, {})
    body = list_offsets_request(matrix, MIXED[:2], partitions)
    yield matrix.state("transactions: the end offsets afterwards", "ListOffsets", 5, body)


@differential
@covers("DescribeTransactions", "ListTransactions")
def test_transaction_listings(broker):
    matrix = Matrix(broker)
    matrix.create_topics("granted", "hidden")
    for label in MIXED[:2]:
        start_transaction(matrix, label, MIXED[:2])
    yield from matrix.one_and_mixed(
        "DescribeTransactions",
        lambda labels, _: {"TransactionalIds": [matrix.name(label) for label in labels]},
        "TransactionalId:Describe",
    )
    yield from matrix.cases(
        "ListTransactions",
        "all transactions",
        {},
        "TransactionalId:Describe",
        allowed=lambda response: "granted" in response["TransactionStates"],
    )
