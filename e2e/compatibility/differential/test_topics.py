"""The requests that create, expand and delete topics."""

from .broker import UNKNOWN_ID
from .cases import differential
from .errors import codes


@differential
def test_create_topics(broker):
    broker.create("exists", 2)
    name = broker.name

    def topic(label, partitions=1, replicas=1, **fields):
        return {
            "Name": name(label),
            "NumPartitions": partitions,
            "ReplicationFactor": replicas,
            **fields,
        }

    def config(key, value):
        return {"Configs": [{"Name": key, "Value": value}]}

    def assigned(partition, brokers, counts=(-1, -1)):
        assignment = {"PartitionIndex": partition, "BrokerIds": brokers}
        return [topic("new", *counts, Assignments=[assignment])]

    requests = (
        ("validate only", [topic("new")]),
        ("an existing topic", [topic("exists")]),
        ("an invalid name", [{**topic("new"), "Name": "bad name"}]),
        ("an empty name", [{**topic("new"), "Name": ""}]),
        ("too many replicas", [topic("new", 1, 9)]),
        ("0 replicas", [topic("new", 1, 0)]),
        ("0 partitions", [topic("new", 0)]),
        ("-2 partitions", [topic("new", -2)]),
        ("a config", [topic("new", **config("retention.ms", "5"))]),
        ("an unknown config", [topic("new", **config("no.such", "5"))]),
        ("an invalid value", [topic("new", **config("retention.ms", "x"))]),
        ("a null value", [topic("new", **config("retention.ms", None))]),
        ("a duplicate entry", [topic("new"), topic("new")]),
        ("no topics", []),
        ("manual assignment", assigned(0, [1])),
        ("manual assignment together with counts", assigned(0, [1], counts=(1, 1))),
        ("manual assignment to an unknown broker", assigned(0, [99])),
        ("manual assignment starting at partition 1", assigned(1, [1])),
        ("manual assignment with no brokers", assigned(0, [])),
    )
    for version in broker.versions("CreateTopics"):
        for description, requested in requests:
            body = {"Topics": requested, "timeoutMs": 10_000, "validateOnly": True}
            yield broker.case("CreateTopics", version, description, body)
        if version >= 4:
            body = {"Topics": [topic("new", -1, -1)], "timeoutMs": 10_000, "validateOnly": True}
            yield broker.case(
                "CreateTopics", version, "default partition count and replication factor", body
            )


@differential
def test_create_partitions(broker):
    broker.create("exists", 2)
    name = broker.name
    for version in broker.versions("CreatePartitions"):
        for description, label, count, assignment in (
            ("validate only", "exists", 5, None),
            ("fewer partitions", "exists", 1, None),
            ("the same partition count", "exists", 2, None),
            ("an unknown topic", "missing", 3, None),
            ("0", "exists", 0, None),
            ("manual assignment", "exists", 3, [[1]]),
            ("manual assignment with too few partitions", "exists", 4, [[1]]),
            ("manual assignment to an unknown broker", "exists", 3, [[99]]),
            ("manual assignment with no brokers", "exists", 3, [[]]),
        ):
            assignments = assignment and [{"BrokerIds": b} for b in assignment]
            item = {"Name": name(label), "Count": count, "Assignments": assignments}
            body = {"Topics": [item], "TimeoutMs": 10_000, "ValidateOnly": True}
            yield broker.case("CreatePartitions", version, description, body)
        duplicated = [{"Name": name("exists"), "Count": c, "Assignments": None} for c in (5, 6)]
        body = {"Topics": duplicated, "TimeoutMs": 10_000, "ValidateOnly": True}
        yield broker.case("CreatePartitions", version, "a topic twice", body)


@differential
def test_delete_topics(broker):
    broker.create("exists", 2)
    name = broker.name
    for version in broker.versions("DeleteTopics"):
        if version < 6:
            for description, names in (
                ("an unknown topic", [name("missing")]),
                ("an unknown topic twice", [name("missing")] * 2),
                ("no topics", []),
            ):
                body = {"TopicNames": names, "TimeoutMs": 10_000}
                yield broker.case("DeleteTopics", version, description, body)
        else:
            for description, requested in (
                ("an unknown topic", [{"Name": name("missing")}]),
                ("an unknown topic id", [{"Name": None, "TopicId": UNKNOWN_ID}]),
                ("by name and id", [{"Name": name("exists"), "TopicId": broker.ids["exists"]}]),
                ("by neither name nor id", [{"Name": None}]),
                ("no topics", []),
            ):
                body = {"Topics": requested, "TimeoutMs": 10_000}
                yield broker.case("DeleteTopics", version, description, body)
            topics = [{"Name": None, "TopicId": broker.ids["exists"]}]
            body = {"Topics": topics, "TimeoutMs": 10_000}
            yield broker.case("DeleteTopics", version, "a topic by id", body, codes("NONE"))
