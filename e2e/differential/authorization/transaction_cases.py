"""Authorization of the transactional requests. Each principal gets its own transactional id."""

import itertools

from protocol import batch
from transaction_client import OFFSETS_TOPIC, TRANSACTION_TIMEOUT_MS, TRANSACTIONAL, poll

from .data_cases import list_offsets_request, produce_request
from .group_cases import offset_fetch_request
from .matrix import MIXED, ONE, PRINCIPALS, Matrix

WRITE = "TransactionalId:Write"


def init_request(transactional_id, timeout_ms=TRANSACTION_TIMEOUT_MS):
    return {"TransactionalId": transactional_id, "TransactionTimeoutMs": timeout_ms}


def start_producer(fixture, label):
    """Initializes a transactional id. Returns the fields that identify its producer."""
    response = fixture.prepare("InitProducerId", 4, init_request(fixture.name(label)))
    fields = {field: response[field] for field in ("ProducerId", "ProducerEpoch")}
    return {"TransactionalId": fixture.name(label), **fields}


def add_partitions_request(fixture, producer, labels, partition=0):
    entry = {**producer, "Topics": fixture.topics(labels, Partitions=[partition])}
    return {"Transactions": [entry], **{f"V3AndBelow{k}": v for k, v in entry.items()}}


def start_transaction(fixture, label, labels, partition=0):
    producer = start_producer(fixture, label)
    body = add_partitions_request(fixture, producer, labels, partition)
    fixture.prepare("AddPartitionsToTxn", 3, body)
    return producer


def transactions(side):
    m = Matrix(side, "transactions")
    partitions = range(len(PRINCIPALS))
    m.create_topics("granted", "hidden", partitions=len(partitions))
    new_labels = (f"granted-{number}" for number in itertools.count())

    def new_producer():
        return start_producer(m, next(new_labels))

    def produce(labels, client, **fields):
        producer = start_transaction(m, next(new_labels), MIXED[:2], client.index)
        records = batch(
            [b"x"], producer=producer["ProducerId"], epoch=0, sequence=0, attributes=TRANSACTIONAL
        )
        fields = {"TransactionalId": producer["TransactionalId"], **fields}
        return produce_request(m, labels, [client.index], records, **fields)

    def add_offsets(*_):
        return {**new_producer(), "GroupId": m.name("granted")}

    def commit_offsets(labels, client):
        body = add_offsets()
        m.prepare("AddOffsetsToTxn", 3, body)
        entries = [{"PartitionIndex": client.index, "CommittedOffset": 1}]
        return {**body, "Topics": m.topics(labels, Partitions=entries)}

    def end(_, client):
        return {**start_transaction(m, next(new_labels), ONE, client.index), "Committed": True}

    def markers(labels, client):
        topics = m.topics(labels, PartitionIndexes=[client.index])
        return {"Markers": [{"ProducerId": 1_000_000, "Topics": topics}]}

    for name, body, needs in (
        ("idempotent", init_request(None), "Cluster:IdempotentWrite|Topic:Write"),
        ("transactional", lambda *_: init_request(m.name(next(new_labels))), WRITE),
        ("an invalid timeout", init_request(m.name("granted"), -1), WRITE),
        ("an empty transactional id", init_request(""), None),
    ):
        yield from m.cases("InitProducerId", name, body, needs)

    api, needs = "AddPartitionsToTxn", f"{WRITE}+Topic:Write"
    for only, rule in (([0, 3], needs), ([5], "Cluster:ClusterAction")):
        yield from m.one_and_mixed(
            api,
            lambda labels, _: add_partitions_request(m, new_producer(), labels),
            rule,
            only=only,
        )
    body = add_partitions_request(m, new_producer(), ["granted", OFFSETS_TOPIC])
    yield from m.cases(api, "an internal topic", body, None, only=[3])

    yield from m.one_and_mixed("Produce", produce, needs, "transactional", also=[12])
    yield from m.cases(
        "Produce",
        "a transactional batch without a transactional id",
        lambda _, client: produce(ONE, client, TransactionalId=None),
        None,
        only=[12],
    )
    yield from m.cases("AddOffsetsToTxn", "a group", add_offsets, f"{WRITE}+Group:Read")
    yield from m.one_and_mixed("TxnOffsetCommit", commit_offsets, f"{WRITE}+Group:Read+Topic:Read")
    body = offset_fetch_request(m, ONE, MIXED[:2], partitions) | {"RequireStable": True}
    yield m.state("TxnOffsetCommit: the pending offsets afterwards", "OffsetFetch", 8, body)
    yield from m.cases("EndTxn", "a commit", end, WRITE)
    yield from m.one_and_mixed("WriteTxnMarkers", markers, "Cluster:Alter|Cluster:ClusterAction")

    poll(
        lambda: m.prepare("ListTransactions", 0, {"StateFilters": ["PrepareCommit"]}),
        lambda response: not response["TransactionStates"],
    )
    yield m.state("transactions: their states afterwards", "ListTransactions", 0, {})
    body = list_offsets_request(m, MIXED[:2], partitions)
    yield m.state("transactions: the end offsets afterwards", "ListOffsets", 5, body)


def transaction_listings(side):
    m = Matrix(side, "listings")
    m.create_topics("granted", "hidden")
    for label in MIXED[:2]:
        start_transaction(m, label, MIXED[:2])
    yield from m.one_and_mixed(
        "DescribeTransactions",
        lambda labels, _: {"TransactionalIds": [m.name(label) for label in labels]},
        "TransactionalId:Describe",
    )
    yield from m.cases(
        "ListTransactions",
        "all transactions",
        {},
        "TransactionalId:Describe",
        allowed=lambda response: "granted" in response["TransactionStates"],
    )
