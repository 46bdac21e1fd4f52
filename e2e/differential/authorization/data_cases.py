"""Authorization of the requests that write, read and delete records."""

from data_cases import codes
from protocol import CLOSED, batch
from transaction_client import OFFSETS_TOPIC, STATE_TOPIC

from .acls import acl
from .fixture import Client, Fixture
from .matrix import MIXED, ONE, PRINCIPALS, Matrix, denials

RECORDS = batch([b"x"])
UNKNOWN_PARTITION = 999


def produce_request(fixture, labels, partitions=(0,), records=RECORDS, **fields):
    data = [{"Index": index, "Records": records} for index in partitions]
    topics = fixture.topics(labels, with_id=True, PartitionData=data)
    return {"Acks": -1, "TimeoutMs": 30_000, "TopicData": topics, **fields}


def fetch_request(fixture, labels, partitions=(0,), **fields):
    entries = [{"Partition": index, "PartitionMaxBytes": 10_000} for index in partitions]
    return {"Topics": fixture.topics(labels, "Topic", True, Partitions=entries), **fields}


def list_offsets_request(fixture, labels, partitions=(0,), timestamp=-1, replica=-1):
    entries = [{"PartitionIndex": index, "Timestamp": timestamp} for index in partitions]
    topics = fixture.topics(labels, Partitions=entries)
    return {"ReplicaId": replica, "Topics": topics, "TimeoutMs": 30_000}


def delete_records_request(fixture, labels, partition, offset):
    entries = [{"PartitionIndex": partition, "Offset": offset}]
    return {"Topics": fixture.topics(labels, Partitions=entries), "TimeoutMs": 30_000}


def produce(side):
    """Each principal uses its own partition, so the final offsets show who changed what."""
    m = Matrix(side, "produce")
    m.create_topics("granted", "hidden", partitions=len(PRINCIPALS), records=1)

    def log_offsets(name, timestamp):
        body = list_offsets_request(m, MIXED[:2], range(len(PRINCIPALS)), timestamp)
        return m.state(name, "ListOffsets", 5, body)

    def idempotent(_, client):
        producer = m.prepare("InitProducerId", 4, {"TransactionalId": None})["ProducerId"]
        records = batch([b"x"], producer=producer, epoch=0, sequence=0)
        return produce_request(m, ONE, [client.index], records)

    def with_fields(**fields):
        return lambda _, client: produce_request(m, ONE, [client.index], **fields)

    yield from m.one_and_mixed(
        "Produce",
        lambda labels, client: produce_request(m, labels, [client.index]),
        "Topic:Write",
        also=[12],
    )
    for name, body in (
        ("idempotent", idempotent),
        ("an unknown partition", produce_request(m, ONE, [UNKNOWN_PARTITION])),
        ("invalid acks", produce_request(m, ONE, Acks=2)),
        ("a corrupt batch", with_fields(records=batch([b"x"], crc=1))),
        ("a transactional id with a plain batch", with_fields(TransactionalId=m.name("hidden"))),
    ):
        yield from m.cases("Produce", name, body, "Topic:Write", only=[12])

    responses = {}
    for principal, client in m.clients.items():
        client.connection.send(side.protocol.request("Produce", 9, with_fields(Acks=0)(9, client)))
        is_open = client.request("Metadata", 1, {"Topics": []}) != CLOSED
        responses[principal] = {"IsOpen": is_open}
    name = "Produce v9: a denial with acks=0 closes the connection"
    yield m.case(name, responses, "Topic:Write", lambda response: response["IsOpen"])
    # A last write with acks=all ensures that the one with acks=0 is committed.
    m.prepare("Produce", 9, produce_request(m, ONE, range(len(PRINCIPALS))))
    yield log_offsets("Produce: the end offsets afterwards", -1)

    yield from m.one_and_mixed(
        "DeleteRecords",
        lambda labels, client: delete_records_request(m, labels, client.index, 1),
        "Topic:Delete",
    )
    yield log_offsets("DeleteRecords: the start offsets afterwards", -2)


def reads(side):
    m = Matrix(side, "reads")
    m.create_topics("granted", "hidden", records=3)
    partitions = (0, UNKNOWN_PARTITION)
    yield from m.one_and_mixed(
        "Fetch", lambda labels, _: fetch_request(m, labels), "Topic:Read", also=[12]
    )
    body = fetch_request(m, ONE, [UNKNOWN_PARTITION])
    yield from m.cases("Fetch", "an unknown partition", body, "Topic:Read")
    for name, replica, needs in (
        ("a follower's replica id", 5, "Cluster:ClusterAction"),
        ("the debugging replica id", -2, "Topic:Read"),
    ):
        body = fetch_request(m, ONE, ReplicaId=replica, ReplicaState={"ReplicaId": replica})
        yield from m.cases("Fetch", name, body, needs, only=[4, 12], view=denials)
    yield from m.one_and_mixed(
        "ListOffsets",
        lambda labels, _: list_offsets_request(m, labels, partitions),
        "Topic:Describe",
    )
    for name, body in (
        ("a duplicate partition", list_offsets_request(m, ONE, (0, 0))),
        ("a follower's replica id", list_offsets_request(m, ONE, replica=5)),
    ):
        yield from m.cases("ListOffsets", name, body, "Topic:Describe", only=[7], view=denials)
    epochs = [{"Partition": index, "LeaderEpoch": 0} for index in partitions]
    yield from m.one_and_mixed(
        "OffsetForLeaderEpoch",
        lambda labels, _: {"Topics": m.topics(labels, "Topic", Partitions=epochs)},
        "Topic:Describe|Cluster:ClusterAction",
    )

    def describe_producers(labels, _=None):
        return {"Topics": m.topics(labels, PartitionIndexes=partitions)}

    yield from m.one_and_mixed("DescribeProducers", describe_producers, "Topic:Read")
    yield from m.cases(
        "DescribeProducers", "an invalid name", describe_producers(["granted?"]), None
    )


def fetch_sessions(side):
    f = Fixture(side, "sessions")
    f.create_topics("first", "second", records=1)
    alice, bob = Client(side, "alice"), Client(side, "bob")
    denied = codes("TOPIC_AUTHORIZATION_FAILED")

    def allow(*labels):
        # Describe stays allowed, so that the existence of the topics is no secret.
        describe = acl("Topic:Describe", "*", principal="User:*")
        f.set_acls([describe, *(acl("Topic:Read", f.name(label)) for label in labels)])

    for v in (7, side.versions("Fetch")[-1]):

        def start(v=v):
            body = fetch_request(f, ("first", "second"), SessionEpoch=0)
            return f.prepare_as(alice, "Fetch", v, body)["SessionId"]

        def case(name, client, session, epoch, expected, v=v):
            response = f.compared(client, "Fetch", v, {"SessionId": session, "SessionEpoch": epoch})
            return f"Fetch v{v}, in a session: {name}", response, expected

        allow("first", "second")
        session = start()
        yield case("both topics are allowed", alice, session, 1, [])
        allow("first")
        yield case("one topic was revoked", alice, session, 2, denied)
        yield case("the topic is still revoked", alice, session, 3, denied)
        allow("first", "second")
        yield case("the topic was granted again", alice, session, 4, [])
        yield case("the owner's second connection", Client(side, "alice"), session, 5, [])
        yield case("another principal continues it", bob, session, 6, denied)
        session = start()
        yield case("another principal closes it", bob, session, -1, [])
        expected = codes("FETCH_SESSION_ID_NOT_FOUND")
        yield case("the owner continues it after that", alice, session, 1, expected)


def internal_topics(side):
    m = Matrix(side, "internal", prefix="__")
    internal = (OFFSETS_TOPIC, STATE_TOPIC)
    yield from m.cases(
        "Metadata",
        "internal topics",
        {"Topics": m.topics(internal), "IncludeTopicAuthorizedOperations": True},
        "Topic:Describe",
        only=[1, 12],
    )
    for api, version, body, needs in (
        ("Produce", 12, produce_request(m, internal), "Topic:Write"),
        ("Fetch", 12, fetch_request(m, internal), "Topic:Read"),
        ("ListOffsets", 7, list_offsets_request(m, internal), "Topic:Describe"),
        ("DeleteRecords", 2, delete_records_request(m, internal, 0, 0), "Topic:Delete"),
    ):
        yield from m.cases(api, "internal topics", body, needs, only=[version], view=denials)
