"""Authorization of the requests that describe and change topics and configs."""

import uuid

from ..cases import Case, differential
from ..configs import BROKER, CLIENT_METRICS, GROUP, LOGGER, TOPIC
from ..errors import codes
from .matrix import ANYONE, EVERYTHING, MIXED, ONE, PRINCIPALS, Matrix, covers, denials
from .requests import (
    commit_request,
    fetch_request,
    metadata_request,
    offset_fetch_request,
    produce_request,
)

CREATE = "Topic:Create|Cluster:Create"
DELETE = "Topic:Delete|Cluster:Delete"
TIMEOUT = {"TimeoutMs": 30_000}


def by_id(sandbox, labels):
    return [{"Name": None, "TopicId": sandbox.topic_id(label)} for label in labels]


def lists_granted(response):
    return "granted" in response["Topics"]


def partition_counts(sandbox, name):
    def view(response):
        return {label: len(topic["Partitions"]) for label, topic in response["Topics"].items()}

    return sandbox.state(name, "Metadata", 12, {"Topics": None}, view)


@differential
@covers("Metadata", "DescribeTopicPartitions")
def test_metadata(broker):
    matrix = Matrix(broker)
    matrix.create_topics("granted", "granted2", "a-hidden", "hidden", partitions=2)
    describe = "Topic:Describe"
    yield from matrix.one_and_mixed(
        "Metadata",
        lambda labels, _: metadata_request(matrix.topics(labels)),
        describe,
        only=[4, 8, 13],
    )
    yield from matrix.one_and_mixed(
        "Metadata",
        lambda labels, _: metadata_request(by_id(matrix, labels)),
        describe,
        name="by id",
        only=[12, 13],
    )
    yield from matrix.cases(
        "Metadata",
        "all topics",
        lambda version, _: metadata_request(None if version else []),
        describe,
        also=[1, 10],
        allowed=lists_granted,
    )
    invalid = matrix.topics(["granted?", "hidden?"])
    for name, create in (("invalid names", False), ("invalid names, with auto-creation", True)):
        yield from matrix.cases(
            "Metadata", name, metadata_request(invalid, create), None, only=[12]
        )
    for label, needs in (
        ("granted", "Topic:Describe+Topic:Create|Topic:Describe+Cluster:Create"),
        ("hidden", None),
    ):
        # Whether the response already describes the new topic depends on timing.
        yield from matrix.cases(
            "Metadata",
            f"auto-creation of a {label} topic",
            lambda version, c, label=label: metadata_request(
                matrix.topics([f"{label}-{version}-{c.index}"]), True
            ),
            needs,
            view=denials,
        )

    api = "DescribeTopicPartitions"
    yield from matrix.one_and_mixed(
        api, lambda labels, _: {"Topics": matrix.topics(labels)}, describe
    )
    body = {"Topics": matrix.topics(["a-hidden", "granted", "hidden"]), "ResponsePartitionLimit": 2}
    yield from matrix.cases(api, "denied topics and the partition limit", body, None)
    yield partition_counts(matrix, "Metadata: the topics after auto-creation")
    cursor = {"TopicName": matrix.name("granted2"), "PartitionIndex": 0}
    body = {"ResponsePartitionLimit": 2, "Cursor": cursor}
    yield from matrix.cases(api, "a page of all topics that ends before a hidden one", body, None)
    yield from matrix.cases(api, "all topics", {}, describe, allowed=lists_granted)


@differential
@covers("CreateTopics", "CreatePartitions", "DeleteTopics")
def test_topics(broker):
    matrix = Matrix(broker)
    matrix.create_topics("granted", "hidden")

    def create(labels, partitions=1, **fields):
        entries = matrix.topics(labels, NumPartitions=partitions, ReplicationFactor=1)
        return {"Topics": entries, **fields}

    def with_one_config(response):
        for topic in response["Topics"].values():
            if topic.get("Configs"):
                topic["Configs"] = {"retention.ms": topic["Configs"]["retention.ms"]}
        return response

    def expand(labels, count, **fields):
        return {"Topics": matrix.topics(labels, Count=count, Assignments=None), **TIMEOUT, **fields}

    def delete(labels):
        return {
            "TopicNames": [matrix.name(x) for x in labels],
            "Topics": matrix.topics(labels),
            **TIMEOUT,
        }

    def own_topics(prefix):
        """Creates a topic for each principal. Returns a function from a client to its labels."""
        labels = [f"granted-{prefix}-{index}" for index in range(len(PRINCIPALS))]
        for topic in matrix.prepare("CreateTopics", 7, create(labels))["Topics"]:
            matrix.admin.ids[matrix.comparable(topic["Name"])] = uuid.UUID(topic["TopicId"]).bytes
        matrix.admin.wait_for_metadata()
        return lambda client: [labels[client.index]]

    for name, body, needs, only in (
        (
            "a new topic",
            lambda version, c: create([f"granted-new-{version}-{c.index}"]),
            CREATE,
            [2, 5, 7],
        ),
        ("mixed", create(MIXED, validateOnly=True), None, None),
        ("an existing topic", create(ONE), CREATE, [7]),
        ("an invalid partition count", create(["granted-invalid"], 0), CREATE, [7]),
        ("a duplicate", create(["granted-twice"] * 2), ANYONE, [7]),
        ("the metadata topic", create(["__cluster_metadata"]), ANYONE, [7]),
    ):
        yield from matrix.cases("CreateTopics", name, body, needs, only=only, view=with_one_config)

    own = own_topics("named")
    for name, body, needs in (
        ("one resource", lambda version, c: expand(own(c), 2 + bool(version)), "Topic:Alter"),
        ("mixed", expand(MIXED, 2, ValidateOnly=True), None),
        ("a duplicate", expand(ONE * 2, 2), ANYONE),
    ):
        yield from matrix.cases("CreatePartitions", name, body, needs)
    yield partition_counts(matrix, "CreateTopics and CreatePartitions: the topics afterwards")

    by_name = "Topic:Delete+Topic:Describe|Cluster:Delete"
    yield from matrix.cases(
        "DeleteTopics", "by name", lambda _, c: delete(own(c)), by_name, only=[6]
    )
    own = own_topics("old")
    yield from matrix.cases(
        "DeleteTopics", "by name", lambda _, c: delete(own(c)), by_name, only=[1]
    )
    own = own_topics("id")
    yield from matrix.cases(
        "DeleteTopics",
        "by id",
        lambda _, c: {"Topics": by_id(matrix, own(c)), **TIMEOUT},
        DELETE,
        only=[6],
    )
    yield partition_counts(matrix, "DeleteTopics: the topics afterwards")
    yield from matrix.cases("DeleteTopics", "a duplicate", delete(ONE * 2), ANYONE, only=[6])
    yield from matrix.cases("DeleteTopics", "missing topics", delete(MIXED[2:]), None)
    body = {"Topics": by_id(matrix, MIXED[2:]), **TIMEOUT}
    yield from matrix.cases("DeleteTopics", "missing topics, by id", body, ANYONE, only=[6])


@differential
@covers("DescribeConfigs", "AlterConfigs", "IncrementalAlterConfigs", "ListConfigResources")
def test_configs(broker):
    matrix = Matrix(broker)
    matrix.create_topics("granted", "hidden")
    kinds = (
        ("topic", TOPIC, "Topic", "retention.ms"),
        ("group", GROUP, "Group", "consumer.session.timeout.ms"),
        ("client metrics", CLIENT_METRICS, "Cluster", "interval.ms"),
        ("broker", BROKER, "Cluster", "log.retention.ms"),
    )

    def resources(kind, labels, **fields):
        names = ["1"] if kind in (BROKER, LOGGER) else [matrix.name(x) for x in labels]
        return {"Resources": [{"ResourceType": kind, "ResourceName": n, **fields} for n in names]}

    def values(response):
        for result in response["Results"].values():
            result["Configs"] = {key: config["Value"] for key, config in result["Configs"].items()}
        return response

    def describe(kind, labels, key):
        return resources(kind, labels, ConfigurationKeys=[key])

    for name, kind, resource_type, key in kinds:
        yield from matrix.one_and_mixed(
            "DescribeConfigs",
            lambda labels, _, kind=kind, key=key: describe(kind, labels, key),
            f"{resource_type}:DescribeConfigs",
            name=name,
            view=values,
        )
        for api in ("AlterConfigs", "IncrementalAlterConfigs"):

            def alter(labels, client, kind=kind, key=key):
                config = {"Name": key, "Value": str(50_000 + client.index)}
                # Only a topic is really changed. Its final value shows the last allowed principal.
                return resources(kind, labels, Configs=[config]) | {"ValidateOnly": kind != TOPIC}

            only = None if kind == TOPIC else broker.versions(api)[-1:]
            yield from matrix.one_and_mixed(
                api, alter, f"{resource_type}:AlterConfigs", name, only=only
            )
    body = describe(TOPIC, MIXED, "retention.ms")
    yield matrix.state(
        "AlterConfigs: the topic configs afterwards", "DescribeConfigs", 4, body, values
    )

    body = describe(LOGGER, (), "root")
    yield from matrix.cases(
        "DescribeConfigs", "loggers", body, "Cluster:DescribeConfigs", view=denials
    )
    body = describe(BROKER, (), "listener.name.client.plain.sasl.jaas.config")
    yield from matrix.cases(
        "DescribeConfigs", "passwords", body, "Cluster:DescribeConfigs", only=[4], view=values
    )
    api, invalid = "IncrementalAlterConfigs", {"Name": "retention.ms", "Value": "x"}
    for name, body, needs in (
        ("an invalid topic config", resources(TOPIC, ONE, Configs=[invalid]), "Topic:AlterConfigs"),
        ("a duplicate resource", resources(TOPIC, ONE * 2, Configs=[invalid]), ANYONE),
        ("an unknown resource type", resources(3, ONE, Configs=[invalid]), ANYONE),
    ):
        yield from matrix.cases(api, name, body, needs, only=[1])
    body = resources(LOGGER, (), Configs=[{"Name": "root", "Value": "INFO"}])
    body["ValidateOnly"] = True
    yield from matrix.cases(api, "loggers", body, "Cluster:AlterConfigs", only=[1], view=denials)
    body = {"ResourceTypes": [TOPIC]}
    yield from matrix.cases("ListConfigResources", "topics", body, "Cluster:DescribeConfigs")


@differential
def test_existence(broker):
    """Checks whether a principal without Describe can tell a hidden topic from a missing one."""
    matrix = Matrix(broker)
    matrix.create_topics("hidden", records=1)
    client = matrix.clients["Group:Read+Topic:Read"]
    requests = (
        ("Produce", 12, 13, lambda x, _: produce_request(matrix, [x])),
        ("Fetch", 12, 13, lambda x, _: fetch_request(matrix, [x])),
        ("OffsetCommit", 9, 10, lambda x, _: commit_request(matrix, "granted", [x])),
        ("OffsetFetch", 9, 10, lambda x, _: offset_fetch_request(matrix, ONE, [x])),
        ("Metadata", 12, 13, lambda _, topics: metadata_request(topics)),
        ("DeleteTopics", 6, 6, lambda _, topics: {"Topics": topics, **TIMEOUT}),
    )
    for api, name_version, id_version, body in requests:
        for kind, version in (("name", name_version), ("id", id_version)):
            texts = set()
            for label in ("hidden", "missing"):
                topics = by_id(matrix, [label]) if kind == "id" else matrix.topics([label])
                response = matrix.send(client, api, version, body(label, topics))
                # Only what the client sent may differ. Error messages are compared too.
                sent = (
                    str(uuid.UUID(bytes=matrix.topic_id(label)))
                    if kind == "id"
                    else matrix.name(label)
                )
                texts.add(repr(response).replace(sent, "<topic>"))
            name = f"{api} v{version}: a hidden and a missing topic, by {kind}"
            yield Case(name, {"RevealsExistence": len(texts) > 1})

    # A client keeps using the old id of a recreated topic until an error makes it refresh metadata.
    matrix.create_topics("granted")
    matrix.prepare("DeleteTopics", 6, {"Topics": matrix.topics(ONE), **TIMEOUT})
    matrix.admin.wait_for_metadata()
    for api, _, version, body in requests[:4]:
        request = body("granted", None)
        response = matrix.compared(matrix.clients[EVERYTHING], api, version, request)
        name = f"{api} v{version}: the id of a deleted topic, with all rights on its name"
        yield Case(name, response, codes("UNKNOWN_TOPIC_ID"))
