"""Authorization of the requests that write, read and delete records."""

from harness.protocol import CLOSED, batch

from ..cases import Case, closes_connections, differential
from ..errors import codes
from ..transactions import OFFSETS_TOPIC, STATE_TOPIC
from .acls import acl
from .matrix import MIXED, ONE, PRINCIPALS, Matrix, covers, denials
from .requests import fetch_request, list_offsets_request, produce_request
from .sandbox import Client, Sandbox

UNKNOWN_PARTITION = 999


def delete_records_request(sandbox, labels, partition, offset):
    entries = [{"PartitionIndex": partition, "Offset": offset}]
    return {"Topics": sandbox.topics(labels, Partitions=entries), "TimeoutMs": 30_000}


@closes_connections("with acks=0 were rejected: TOPIC_AUTHORIZATION_FAILED")
@differential
@covers("Produce", "DeleteRecords")
def test_produce(broker):
    """Each principal uses its own partition, so the final offsets show who changed what."""
    matrix = Matrix(broker)
    matrix.create_topics("granted", "hidden", partitions=len(PRINCIPALS), records=1)

    def log_offsets(name, timestamp):
        body = list_offsets_request(matrix, MIXED[:2], range(len(PRINCIPALS)), timestamp)
        return matrix.state(name, "ListOffsets", 5, body)

    def idempotent(_, client):
        producer = matrix.prepare("InitProducerId", 4, {"TransactionalId": None})["ProducerId"]
        records = batch([b"x"], producer=producer, epoch=0, sequence=0)
        return produce_request(matrix, ONE, [client.index], records)

    def with_fields(**fields):
        return lambda _, client: produce_request(matrix, ONE, [client.index], **fields)

    yield from matrix.one_and_mixed(
        "Produce",
        lambda labels, client: produce_request(matrix, labels, [client.index]),
        "Topic:Write",
        also=[12],
    )
    for name, body in (
        ("idempotent", idempotent),
        ("an unknown partition", produce_request(matrix, ONE, [UNKNOWN_PARTITION])),
        ("invalid acks", produce_request(matrix, ONE, Acks=2)),
        ("a corrupt batch", with_fields(records=batch([b"x"], crc=1))),
        (
            "a transactional id with a plain batch",
            with_fields(TransactionalId=matrix.name("hidden")),
        ),
    ):
        yield from matrix.cases("Produce", name, body, "Topic:Write", only=[12])

    responses = {}
    for principal, client in matrix.clients.items():
        client.connection.send(
            broker.protocol.request("Produce", 9, with_fields(Acks=0)(9, client))
        )
        is_open = client.request("Metadata", 1, {"Topics": []}) != CLOSED
        responses[principal] = {"IsOpen": is_open}
    name = "Produce v9: a denial with acks=0 closes the connection"
    yield matrix.case(name, responses, "Topic:Write", lambda response: response["IsOpen"])
    # A last write with acks=all ensures that the one with acks=0 is committed.
    matrix.prepare("Produce", 9, produce_request(matrix, ONE, range(len(PRINCIPALS))))
    yield log_offsets("Produce: the end offsets afterwards", -1)

    yield from matrix.one_and_mixed(
        "DeleteRecords",
        lambda labels, client: delete_records_request(matrix, labels, client.index, 1),
        "Topic:Delete",
    )
    yield log_offsets("DeleteRecords: the start offsets afterwards", -2)


@differential
@covers("Fetch", "ListOffsets", "OffsetForLeaderEpoch", "DescribeProducers")
def test_reads(broker):
    matrix = Matrix(broker)
    matrix.create_topics("granted", "hidden", records=3)
    partitions = (0, UNKNOWN_PARTITION)
    yield from matrix.one_and_mixed(
        "Fetch", lambda labels, _: fetch_request(matrix, labels), "Topic:Read", also=[12]
    )
    body = fetch_request(matrix, ONE, [UNKNOWN_PARTITION])
    yield from matrix.cases("Fetch", "an unknown partition", body, "Topic:Read")
    for name, replica, needs in (
        ("a follower's replica id", 5, "Cluster:ClusterAction"),
        ("the debugging replica id", -2, "Topic:Read"),
    ):
        body = fetch_request(matrix, ONE, ReplicaId=replica, ReplicaState={"ReplicaId": replica})
        yield from matrix.cases("Fetch", name, body, needs, only=[4, 12], view=denials)
    yield from matrix.one_and_mixed(
        "ListOffsets",
        lambda labels, _: list_offsets_request(matrix, labels, partitions),
        "Topic:Describe",
    )
    for name, body in (
        ("a duplicate partition", list_offsets_request(matrix, ONE, (0, 0))),
        ("a follower's replica id", list_offsets_request(matrix, ONE, replica=5)),
    ):
        yield from matrix.cases("ListOffsets", name, body, "Topic:Describe", only=[7], view=denials)
    epochs = [{"Partition": index, "LeaderEpoch": 0} for index in partitions]
    yield from matrix.one_and_mixed(
        "OffsetForLeaderEpoch",
        lambda labels, _: {"Topics": matrix.topics(labels, "Topic", Partitions=epochs)},
        "Topic:Describe|Cluster:ClusterAction",
    )

    def describe_producers(labels, _=None):
        return {"Topics": matrix.topics(labels, PartitionIndexes=partitions)}

    yield from matrix.one_and_mixed("DescribeProducers", describe_producers, "Topic:Read")
    yield from matrix.cases(
        "DescribeProducers", "an invalid name", describe_producers(["granted?"]), None
    )


@differential
def test_fetch_sessions(broker):
    sandbox = Sandbox(broker)
    sandbox.create_topics("first", "second", records=1)
    alice, bob = Client(broker, "alice"), Client(broker, "bob")
    denied = codes("TOPIC_AUTHORIZATION_FAILED")

    def allow(*labels):
        # Describe stays allowed, so that the existence of the topics is no secret.
        describe = acl("Topic:Describe", "*", principal="User:*")
        sandbox.set_acls([describe, *(acl("Topic:Read", sandbox.name(label)) for label in labels)])

    for version in (7, broker.versions("Fetch")[-1]):

        def start(version=version):
            body = fetch_request(sandbox, ("first", "second"), SessionEpoch=0)
            return sandbox.prepare_as(alice, "Fetch", version, body)["SessionId"]

        def case(name, client, session, epoch, expected, version=version):
            response = sandbox.compared(
                client, "Fetch", version, {"SessionId": session, "SessionEpoch": epoch}
            )
            return Case(f"Fetch v{version}, in a session: {name}", response, expected)

        allow("first", "second")
        session = start()
        yield case("both topics are allowed", alice, session, 1, [])
        allow("first")
        yield case("one topic was revoked", alice, session, 2, denied)
        yield case("the topic is still revoked", alice, session, 3, denied)
        allow("first", "second")
        yield case("the topic was granted again", alice, session, 4, [])
        yield case("the owner's second connection", Client(broker, "alice"), session, 5, [])
        yield case("another principal continues it", bob, session, 6, denied)
        session = start()
        yield case("another principal closes it", bob, session, -1, [])
        expected = codes("FETCH_SESSION_ID_NOT_FOUND")
        yield case("the owner continues it after that", alice, session, 1, expected)


@differential
def test_internal_topics(broker):
    matrix = Matrix(broker, prefix="__")
    internal = (OFFSETS_TOPIC, STATE_TOPIC)
    yield from matrix.cases(
        "Metadata",
        "internal topics",
        {"Topics": matrix.topics(internal), "IncludeTopicAuthorizedOperations": True},
        "Topic:Describe",
        only=[1, 12],
    )
    for api, version, body, needs in (
        ("Produce", 12, produce_request(matrix, internal), "Topic:Write"),
        ("Fetch", 12, fetch_request(matrix, internal), "Topic:Read"),
        ("ListOffsets", 7, list_offsets_request(matrix, internal), "Topic:Describe"),
        ("DeleteRecords", 2, delete_records_request(matrix, internal, 0, 0), "Topic:Delete"),
    ):
        yield from matrix.cases(api, "internal topics", body, needs, only=[version], view=denials)
