"""Cases for API versions, metadata, topics, configs and quotas.

Each case is a tuple (name, response, expected), where `expected` lists the error codes that Kafka
must return, or is None if they are not checked.
"""

import time

from data_cases import codes
from protocol import CLIENT as CLIENT_ID
from protocol import batch

UNKNOWN_ID = b"unknown-topic-id"
CLIENT = {"ClientSoftwareName": "differential", "ClientSoftwareVersion": "1"}


def versions(side):
    for v in side.versions("ApiVersions"):
        yield f"ApiVersions v{v}", side.request("ApiVersions", v, CLIENT), codes("NONE")
    yield (
        "ApiVersions v3: a client name with a space",
        side.request("ApiVersions", 3, {**CLIENT, "ClientSoftwareName": "a b"}),
        codes("INVALID_REQUEST"),
    )
    yield (
        "ApiVersions v3: no client name",
        side.request("ApiVersions", 3, {}),
        codes("INVALID_REQUEST"),
    )
    # A client that is newer than the broker gets a version 0 response.
    frame = side.protocol.header(18, 99, flexible=True) + side.protocol.encode(
        "ApiVersionsRequest", 3, CLIENT
    )
    yield "ApiVersions v99", side.send_frame(frame, "ApiVersions", 0), codes("UNSUPPORTED_VERSION")


def metadata(side):
    side.create("metadata", 3)
    for v in side.versions("Metadata"):

        def case(name, expected, topics, only_own=False, v=v, **fields):
            response = side.request(
                "Metadata", v, {"Topics": topics, "AllowAutoTopicCreation": False, **fields}
            )
            if isinstance(response, dict):
                for topic in response["Topics"]:
                    topic["Partitions"].sort(key=lambda p: p["PartitionIndex"])
                if only_own:  # Ignore unrelated topics.
                    response["Topics"] = sorted(
                        (t for t in response["Topics"] if t["Name"] == side.name("metadata")),
                        key=lambda t: t["Name"],
                    )
            return (
                f"Metadata v{v}: {name}",
                response,
                expected if expected is None else codes(*expected),
            )

        yield case("all topics", None, [] if v == 0 else None, only_own=True)
        if v >= 1:
            yield case("no topics", None, [])
        yield case("a topic", ["NONE"], [{"Name": side.name("metadata")}])
        if v >= 4:  # Earlier versions auto-create the topic.
            yield case(
                "an unknown topic", ["UNKNOWN_TOPIC_OR_PARTITION"], [{"Name": side.name("missing")}]
            )
            yield case(
                "a known and an unknown topic",
                None,
                [{"Name": side.name("metadata")}, {"Name": side.name("missing")}],
            )
            yield case("a topic twice", None, [{"Name": side.name("metadata")}] * 2)
        yield case("an invalid name", ["INVALID_TOPIC_EXCEPTION"], [{"Name": "bad name"}])
        yield case("an empty name", None, [{"Name": ""}])
        if v >= 8:
            yield case(
                "authorized operations",
                None,
                [{"Name": side.name("metadata")}],
                IncludeTopicAuthorizedOperations=True,
                **({"IncludeClusterAuthorizedOperations": True} if v <= 10 else {}),
            )
        if v >= 10:
            yield case("by id", None, [{"TopicId": side.ids["metadata"], "Name": None}])
            yield case("an id twice", None, [{"TopicId": side.ids["metadata"], "Name": None}] * 2)
            yield case("an unknown id twice", None, [{"TopicId": UNKNOWN_ID, "Name": None}] * 2)
            yield case(
                "one by name, one by id",
                None,
                [{"Name": side.name("missing")}, {"TopicId": side.ids["metadata"], "Name": None}],
            )
            yield case("by an unknown id", None, [{"TopicId": UNKNOWN_ID, "Name": None}])
            yield case("by neither name nor id", None, [{"Name": None}])
            yield case(
                "by name and id",
                None,
                [{"TopicId": side.ids["metadata"], "Name": side.name("metadata")}],
            )
    for v in side.versions("DescribeCluster"):
        for endpoint in (1, 2, 9) if v >= 1 else (1,):
            yield (
                f"DescribeCluster v{v}: endpoint type {endpoint}",
                side.request("DescribeCluster", v, {"EndpointType": endpoint}),
                None,
            )
        yield (
            f"DescribeCluster v{v}: authorized operations",
            side.request(
                "DescribeCluster",
                v,
                {"IncludeClusterAuthorizedOperations": True, "EndpointType": 1},
            ),
            None,
        )
    for name, topics, limit, cursor in (
        ("a topic", ["metadata"], 2_000, None),
        ("the first page", ["metadata"], 2, None),
        ("the second page", ["metadata"], 2, ("metadata", 2)),
        ("an unknown topic", ["missing"], 2_000, None),
        ("a known and an unknown topic", ["metadata", "missing"], 2_000, None),
        ("a limit of 0", ["metadata"], 0, None),
        ("a cursor past the last partition", ["metadata"], 2_000, ("metadata", 9)),
        ("a negative cursor", ["metadata"], 2_000, ("metadata", -1)),
    ):
        yield (
            f"DescribeTopicPartitions: {name}",
            side.request(
                "DescribeTopicPartitions",
                0,
                {
                    "Topics": [{"Name": side.name(t)} for t in topics],
                    "ResponsePartitionLimit": limit,
                    "Cursor": cursor
                    and {"TopicName": side.name(cursor[0]), "PartitionIndex": cursor[1]},
                },
            ),
            None,
        )
    for v in side.versions("DescribeLogDirs"):
        for label in ("metadata", "missing"):
            response = side.request(
                "DescribeLogDirs",
                v,
                {"Topics": [{"Topic": side.name(label), "Partitions": [0, 2]}]},
            )
            if isinstance(response, dict):
                for topic in (t for result in response["Results"] for t in result["Topics"]):
                    topic["Partitions"].sort(key=lambda p: p["PartitionIndex"])
            yield f"DescribeLogDirs v{v}: {label}", response, None
    for v in side.versions("FindCoordinator"):
        key = {"Key": "k", "CoordinatorKeys": ["k"]}
        if v >= 1:
            yield (
                f"FindCoordinator v{v}: an invalid key type",
                side.request("FindCoordinator", v, {**key, "KeyType": 9}),
                codes("INVALID_REQUEST"),
            )
        if v >= 4:
            yield (
                f"FindCoordinator v{v}: no keys",
                side.request("FindCoordinator", v, {"KeyType": 0}),
                None,
            )


def topics(side):
    side.create("exists", 2)
    name = side.name

    def topic(label, partitions=1, replicas=1, **fields):
        return {
            "Name": name(label),
            "NumPartitions": partitions,
            "ReplicationFactor": replicas,
            **fields,
        }

    def config(key, value):
        return {"Configs": [{"Name": key, "Value": value}]}

    manual = {"NumPartitions": -1, "ReplicationFactor": -1}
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
        (
            "manual assignment",
            [{**topic("new"), **manual, "Assignments": [{"PartitionIndex": 0, "BrokerIds": [1]}]}],
        ),
        (
            "manual assignment together with counts",
            [topic("new", Assignments=[{"PartitionIndex": 0, "BrokerIds": [1]}])],
        ),
        (
            "manual assignment to an unknown broker",
            [
                {
                    **topic("new"),
                    **manual,
                    "Assignments": [{"PartitionIndex": 0, "BrokerIds": [99]}],
                }
            ],
        ),
        (
            "manual assignment starting at partition 1",
            [{**topic("new"), **manual, "Assignments": [{"PartitionIndex": 1, "BrokerIds": [1]}]}],
        ),
        (
            "manual assignment with no brokers",
            [{**topic("new"), **manual, "Assignments": [{"PartitionIndex": 0, "BrokerIds": []}]}],
        ),
    )
    for v in side.versions("CreateTopics"):
        for description, requested in requests:
            yield (
                f"CreateTopics v{v}: {description}",
                side.request(
                    "CreateTopics",
                    v,
                    {"Topics": requested, "timeoutMs": 10_000, "validateOnly": True},
                ),
                None,
            )
        if v >= 4:
            yield (
                f"CreateTopics v{v}: default partition count and replication factor",
                side.request(
                    "CreateTopics",
                    v,
                    {"Topics": [topic("new", -1, -1)], "timeoutMs": 10_000, "validateOnly": True},
                ),
                None,
            )
    for v in side.versions("CreatePartitions"):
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
            item = {
                "Name": name(label),
                "Count": count,
                "Assignments": assignment and [{"BrokerIds": b} for b in assignment],
            }
            yield (
                f"CreatePartitions v{v}: {description}",
                side.request(
                    "CreatePartitions",
                    v,
                    {"Topics": [item], "TimeoutMs": 10_000, "ValidateOnly": True},
                ),
                None,
            )
        duplicated = [{"Name": name("exists"), "Count": c, "Assignments": None} for c in (5, 6)]
        yield (
            f"CreatePartitions v{v}: a topic twice",
            side.request(
                "CreatePartitions",
                v,
                {"Topics": duplicated, "TimeoutMs": 10_000, "ValidateOnly": True},
            ),
            None,
        )
    for v in side.versions("DeleteTopics"):
        if v < 6:
            for description, names in (
                ("an unknown topic", [name("missing")]),
                ("an unknown topic twice", [name("missing")] * 2),
                ("no topics", []),
            ):
                yield (
                    f"DeleteTopics v{v}: {description}",
                    side.request("DeleteTopics", v, {"TopicNames": names, "TimeoutMs": 10_000}),
                    None,
                )
        else:
            for description, requested in (
                ("an unknown topic", [{"Name": name("missing")}]),
                ("an unknown topic id", [{"Name": None, "TopicId": UNKNOWN_ID}]),
                ("by name and id", [{"Name": name("exists"), "TopicId": side.ids["exists"]}]),
                ("by neither name nor id", [{"Name": None}]),
                ("no topics", []),
            ):
                yield (
                    f"DeleteTopics v{v}: {description}",
                    side.request("DeleteTopics", v, {"Topics": requested, "TimeoutMs": 10_000}),
                    None,
                )
            yield (
                f"DeleteTopics v{v}: a topic by id",
                side.request(
                    "DeleteTopics",
                    v,
                    {
                        "Topics": [{"Name": None, "TopicId": side.ids["exists"]}],
                        "TimeoutMs": 10_000,
                    },
                ),
                codes("NONE"),
            )


TOPIC, BROKER, LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32


def configs(side):
    topic = side.name("configs")
    side.create("configs", retention_ms=4711)
    resources = (
        (
            "selected topic configs",
            TOPIC,
            topic,
            ["retention.ms", "cleanup.policy", "compression.type"],
        ),
        ("an unknown config", TOPIC, topic, ["no.such"]),
        ("an empty key list", TOPIC, topic, []),
        ("an unknown topic", TOPIC, side.name("missing"), None),
        ("an invalid topic", TOPIC, "bad name", None),
        (
            "selected broker configs",
            BROKER,
            "1",
            ["message.max.bytes", "num.partitions", "auto.create.topics.enable"],
        ),
        ("an unknown broker", BROKER, "99", ["num.partitions"]),
        ("a non-numeric broker id", BROKER, "x", ["num.partitions"]),
        ("cluster-wide broker defaults", BROKER, "", None),
        ("an unknown type", 99, "x", None),
        ("an empty topic name", TOPIC, "", None),
    )
    for v in side.versions("DescribeConfigs"):
        for description, kind, name, keys in resources:
            response = side.request(
                "DescribeConfigs",
                v,
                {
                    "Resources": [
                        {"ResourceType": kind, "ResourceName": name, "ConfigurationKeys": keys}
                    ],
                    "IncludeSynonyms": True,
                    "IncludeDocumentation": v >= 3,
                },
            )
            yield f"DescribeConfigs v{v}: {description}", sort_configs(response), None
    yield (
        "DescribeConfigs v4: all topic configs",
        sort_configs(
            side.request(
                "DescribeConfigs",
                4,
                {
                    "Resources": [
                        {"ResourceType": TOPIC, "ResourceName": topic, "ConfigurationKeys": None}
                    ]
                },
            )
        ),
        codes("NONE"),
    )
    SET, DELETE, APPEND, SUBTRACT = range(4)
    changes = (
        ("set", [("retention.ms", SET, "5")]),
        ("delete", [("retention.ms", DELETE, None)]),
        ("append", [("cleanup.policy", APPEND, "compact")]),
        ("subtract", [("cleanup.policy", SUBTRACT, "compact")]),
        ("append to a number", [("retention.ms", APPEND, "5")]),
        ("an invalid value", [("retention.ms", SET, "x")]),
        ("an unknown config", [("no.such", SET, "x")]),
        ("delete an unknown config", [("no.such", DELETE, None)]),
        ("set to null", [("retention.ms", SET, None)]),
        ("an unknown operation", [("retention.ms", 9, "5")]),
        ("a duplicate entry", [("retention.ms", SET, "5"), ("retention.ms", SET, "6")]),
        ("an empty list", []),
    )
    for v in side.versions("IncrementalAlterConfigs"):
        for description, ops in changes:
            item = {
                "ResourceType": TOPIC,
                "ResourceName": topic,
                "Configs": [{"Name": n, "ConfigOperation": o, "Value": x} for n, o, x in ops],
            }
            yield (
                f"IncrementalAlterConfigs v{v}: {description}",
                side.request(
                    "IncrementalAlterConfigs", v, {"Resources": [item], "ValidateOnly": True}
                ),
                None,
            )
        for description, kind, name in (
            ("an unknown topic", TOPIC, side.name("missing")),
            ("an unknown type", 99, "x"),
            ("an unknown broker", BROKER, "99"),
            ("a non-numeric broker id", BROKER, "x"),
        ):
            item = {
                "ResourceType": kind,
                "ResourceName": name,
                "Configs": [{"Name": "retention.ms", "ConfigOperation": SET, "Value": "5"}],
            }
            yield (
                f"IncrementalAlterConfigs v{v}: {description}",
                side.request(
                    "IncrementalAlterConfigs", v, {"Resources": [item], "ValidateOnly": True}
                ),
                None,
            )
        item = {
            "ResourceType": TOPIC,
            "ResourceName": topic,
            "Configs": [{"Name": "retention.ms", "ConfigOperation": SET, "Value": "5"}],
        }
        yield (
            f"IncrementalAlterConfigs v{v}: a topic twice",
            side.request(
                "IncrementalAlterConfigs", v, {"Resources": [item, item], "ValidateOnly": True}
            ),
            None,
        )
    for v in side.versions("AlterConfigs"):
        for description, name, entries in (
            ("set", topic, [("retention.ms", "5")]),
            ("an invalid value", topic, [("retention.ms", "x")]),
            ("an unknown config", topic, [("no.such", "5")]),
            ("set to null", topic, [("retention.ms", None)]),
            ("an empty list", topic, []),
            ("an unknown topic", side.name("missing"), [("retention.ms", "5")]),
        ):
            item = {
                "ResourceType": TOPIC,
                "ResourceName": name,
                "Configs": [{"Name": n, "Value": x} for n, x in entries],
            }
            yield (
                f"AlterConfigs v{v}: {description}",
                side.request("AlterConfigs", v, {"Resources": [item], "ValidateOnly": True}),
                None,
            )


def group_configs(side):
    """Group configs can be set before the group exists, so these cases do not create one."""
    group, session, heartbeat = (
        side.name("group"),
        "consumer.session.timeout.ms",
        "consumer.heartbeat.interval.ms",
    )
    SET, DELETE, APPEND, SUBTRACT = range(4)

    def alter(v, name, ops, validate_only):
        item = {
            "ResourceType": GROUP,
            "ResourceName": name,
            "Configs": [{"Name": n, "ConfigOperation": o, "Value": x} for n, o, x in ops],
        }
        return side.request(
            "IncrementalAlterConfigs", v, {"Resources": [item], "ValidateOnly": validate_only}
        )

    def describe(v, name, keys=None):
        return sort_configs(
            side.request(
                "DescribeConfigs",
                v,
                {
                    "Resources": [
                        {"ResourceType": GROUP, "ResourceName": name, "ConfigurationKeys": keys}
                    ],
                    "IncludeSynonyms": True,
                    "IncludeDocumentation": v >= 3,
                },
            )
        )

    def await_source(source):
        """Waits for the config source to change.

        Kafka's broker applies a change shortly after its controller has accepted it.
        """
        deadline = time.monotonic() + 20
        while describe(4, group, [session])["Results"][0]["Configs"][0]["ConfigSource"] != source:
            assert time.monotonic() < deadline, (
                f"{side.address} did not apply the config of {group} within 20 s"
            )
            time.sleep(0.05)

    for v in side.versions("DescribeConfigs"):
        for description, name, keys in (
            ("one config", group, [session]),
            ("an unknown config", group, ["no.such"]),
            ("an empty name", "", None),
        ):
            yield f"DescribeConfigs v{v}: a group, {description}", describe(v, name, keys), None
    yield "DescribeConfigs v4: all group configs", describe(4, group), codes("NONE")
    changes = (
        ("set", [(session, SET, "50000")], "NONE"),
        ("below the minimum", [(session, SET, "44999")], "INVALID_CONFIG"),
        ("above the maximum", [(heartbeat, SET, "15001")], "INVALID_CONFIG"),
        ("0", [("consumer.assignment.interval.ms", SET, "0")], "NONE"),
        ("a negative value", [("consumer.assignment.interval.ms", SET, "-1")], "INVALID_CONFIG"),
        ("surrounding spaces", [(session, SET, " 50000 ")], "NONE"),
        ("a non-numeric value", [(session, SET, "x")], "INVALID_CONFIG"),
        ("empty", [(session, SET, "")], "INVALID_CONFIG"),
        ("null", [(session, SET, None)], "INVALID_REQUEST"),
        ("a broker config", [("group.max.size", SET, "5")], "INVALID_CONFIG"),
        ("an unknown config", [("no.such", SET, "5")], "INVALID_CONFIG"),
        ("delete an unknown config", [("no.such", DELETE, None)], "NONE"),
        ("append to a number", [(session, APPEND, "5")], "INVALID_CONFIG"),
        ("subtract from an unknown config", [("no.such", SUBTRACT, "5")], "INVALID_CONFIG"),
        (
            "a duplicate entry",
            [(session, SET, "50000"), (session, DELETE, None)],
            "INVALID_REQUEST",
        ),
        ("an empty list", [], "NONE"),
        (
            "one valid and one invalid entry",
            [(session, SET, "50000"), (heartbeat, SET, "1")],
            "INVALID_CONFIG",
        ),
        ("a share group config", [("share.session.timeout.ms", SET, "50000")], "NONE"),
        (
            "an invalid share group config",
            [("share.isolation.level", SET, "none")],
            "INVALID_CONFIG",
        ),
    )
    for v in side.versions("IncrementalAlterConfigs"):
        for description, ops, expected in changes:
            yield (
                f"IncrementalAlterConfigs v{v}: a group, {description}",
                alter(v, group, ops, True),
                codes(expected),
            )
        yield (
            f"IncrementalAlterConfigs v{v}: a group with an empty name",
            alter(v, "", [(session, SET, "50000")], True),
            codes("INVALID_REQUEST"),
        )
    for v in side.versions("AlterConfigs"):
        for description, entries in (
            ("set", [(session, "50000")]),
            ("below the minimum", [(session, "1")]),
            ("an unknown config", [("no.such", "5")]),
            ("an empty list", []),
        ):
            item = {
                "ResourceType": GROUP,
                "ResourceName": group,
                "Configs": [{"Name": n, "Value": x} for n, x in entries],
            }
            yield (
                f"AlterConfigs v{v}: a group, {description}",
                side.request("AlterConfigs", v, {"Resources": [item], "ValidateOnly": True}),
                None,
            )
    yield (
        "IncrementalAlterConfigs v1: a group, applied",
        alter(1, group, [(session, SET, "50000"), (heartbeat, SET, "6000")], False),
        codes("NONE"),
    )
    await_source(8)
    yield (
        "DescribeConfigs v4: a group's overrides",
        describe(4, group, [session, heartbeat]),
        codes("NONE"),
    )
    side.create("listed")
    requested = (
        ("everything", []),
        ("groups", [GROUP]),
        ("topics", [TOPIC]),
        ("brokers", [BROKER, LOGGER]),
        ("client metrics", [CLIENT_METRICS]),
        ("groups twice", [GROUP, GROUP]),
        ("an unknown type", [GROUP, 99]),
        ("no type", [0]),
    )
    for v in side.versions("ListConfigResources"):
        for description, kinds in requested if v else requested[:1]:
            yield (
                f"ListConfigResources v{v}: {description}",
                own_resources(
                    side, side.request("ListConfigResources", v, {"ResourceTypes": kinds})
                ),
                None,
            )
    yield (
        "IncrementalAlterConfigs v1: a group, delete",
        alter(1, group, [(session, DELETE, None), (heartbeat, DELETE, None)], False),
        codes("NONE"),
    )
    await_source(5)
    yield (
        "ListConfigResources v1: groups after their configs are deleted",
        own_resources(side, side.request("ListConfigResources", 1, {"ResourceTypes": [GROUP]})),
        codes("NONE"),
    )


def own_resources(side, response):
    """Drops the resources of other runs and sorts the rest, since Kafka's order is arbitrary."""
    if isinstance(response, dict):
        listed = (
            r
            for r in response["ConfigResources"]
            if r.get("ResourceType") in (BROKER, LOGGER) or side.run_id in r["ResourceName"]
        )
        response["ConfigResources"] = sorted(
            listed, key=lambda r: (r.get("ResourceType"), r["ResourceName"])
        )
    return response


def sort_configs(response):
    if isinstance(response, dict):
        for result in response["Results"]:
            result["Configs"].sort(key=lambda c: c["Name"])
    return response


def quotas(side):
    """Uses unique entity names and removes its quotas, so that no other case is throttled."""
    user, client, ip = side.name("user"), side.name("client"), "192.0.2.7"
    produce, percentage, connections = (
        "producer_byte_rate",
        "request_percentage",
        "connection_creation_rate",
    )

    def sort_entries(response):
        """Sorts entities, entity types and keys, since Kafka's order is arbitrary."""
        if isinstance(response, dict):
            for entry in response["Entries"] or []:
                entry["Entity"].sort(key=lambda part: part["EntityType"])
                entry.get("Values", []).sort(key=lambda value: value["Key"])
            (response["Entries"] or []).sort(
                key=lambda entry: [
                    (part["EntityType"], part["EntityName"] or "") for part in entry["Entity"]
                ]
            )
        return response

    def entry(entity, *ops):
        return {
            "Entity": [{"EntityType": kind, "EntityName": name} for kind, name in entity],
            "Ops": [
                {"Key": key, "Value": 0.0 if value is None else value, "Remove": value is None}
                for key, value in ops
            ],
        }

    def alter(v, entries, validate_only=True):
        return sort_entries(
            side.request(
                "AlterClientQuotas", v, {"Entries": entries, "ValidateOnly": validate_only}
            )
        )

    def describe(v, components, strict=True):
        components = [
            {"EntityType": kind, "MatchType": match_type, "Match": match}
            for kind, match_type, match in components
        ]
        return sort_entries(
            side.request("DescribeClientQuotas", v, {"Components": components, "Strict": strict})
        )

    def await_entities(count):
        """Waits until the user has `count` quota entities.

        Kafka's broker applies a change shortly after its controller has accepted it.
        """
        deadline = time.monotonic() + 20
        while len(describe(1, [("user", EXACT, user)], strict=False)["Entries"]) != count:
            assert time.monotonic() < deadline, (
                f"{side.address} did not report {count} entities within 20 s"
            )
            time.sleep(0.05)

    EXACT, DEFAULT, SPECIFIED = range(3)
    user_entity = [("user", user)]
    alterations = (
        ("set", [entry(user_entity, (produce, 1024.0))], "NONE"),
        ("an empty list", [entry(user_entity)], "NONE"),
        ("no entities", [], None),
        (
            "a user and a client id",
            [entry([("user", user), ("client-id", None)], (percentage, 12.5))],
            "NONE",
        ),
        ("a fraction of a byte", [entry(user_entity, (produce, 1.5))], "INVALID_REQUEST"),
        ("0", [entry(user_entity, (produce, 0.0))], "INVALID_REQUEST"),
        ("a negative value", [entry(user_entity, (percentage, -1.0))], "INVALID_REQUEST"),
        ("a value that is too large", [entry(user_entity, (produce, 1e19))], "INVALID_REQUEST"),
        ("an unknown key", [entry(user_entity, ("no.such", 1.0))], "INVALID_REQUEST"),
        ("remove an unknown key", [entry(user_entity, ("no.such", None))], "NONE"),
        ("a key twice", [entry(user_entity, (produce, 1.0), (produce, 2.0))], "INVALID_REQUEST"),
        (
            "an entity twice",
            [entry(user_entity, (produce, 1.0)), entry(user_entity, (produce, 2.0))],
            "INVALID_REQUEST",
        ),
        ("an entity type twice", [entry([("user", None), ("user", user)], (produce, 1.0))], "NONE"),
        ("an unknown entity type", [entry([("group", user)], (produce, 1.0))], "INVALID_REQUEST"),
        ("an empty entity", [entry([], (produce, 1.0))], "INVALID_REQUEST"),
        ("an empty name", [entry([("user", "")], (produce, 1.0))], "INVALID_REQUEST"),
        ("an IP address", [entry([("ip", ip)], (connections, 5.0))], "NONE"),
        ("a byte rate for an IP address", [entry([("ip", ip)], (produce, 5.0))], "INVALID_REQUEST"),
        (
            "a connection rate for a user",
            [entry(user_entity, (connections, 5.0))],
            "INVALID_REQUEST",
        ),
        (
            "a connection rate that is too large",
            [entry([("ip", ip)], (connections, 1e10))],
            "INVALID_REQUEST",
        ),
        (
            "an invalid IP address",
            [entry([("ip", "300.0.0.1")], (connections, 5.0))],
            "INVALID_REQUEST",
        ),
        (
            "an IP address and a user",
            [entry([("ip", ip), ("user", user)], (connections, 5.0))],
            "INVALID_REQUEST",
        ),
        (
            "one valid and one invalid entry",
            [entry(user_entity, (produce, 1.0)), entry([("user", None)], (produce, 0.5))],
            None,
        ),
    )
    for v in side.versions("AlterClientQuotas"):
        for description, entries, expected in alterations:
            yield (
                f"AlterClientQuotas v{v}: {description}",
                alter(v, entries),
                expected if expected is None else codes(expected),
            )
    filters = (
        ("a user", [("user", EXACT, user)], "NONE"),
        (
            "any client id of a user",
            [("user", EXACT, user), ("client-id", SPECIFIED, None)],
            "NONE",
        ),
        ("the default client id", [("user", EXACT, user), ("client-id", DEFAULT, None)], "NONE"),
        ("an IP address", [("ip", EXACT, ip)], "NONE"),
        ("no filter components", [], "NONE"),
        ("an empty entity type", [("", EXACT, user)], "INVALID_REQUEST"),
        ("an unknown entity type", [("group", EXACT, user)], "UNSUPPORTED_VERSION"),
        (
            "an entity type twice",
            [("user", EXACT, user), ("user", DEFAULT, None)],
            "INVALID_REQUEST",
        ),
        ("an exact match without a name", [("user", EXACT, None)], "INVALID_REQUEST"),
        ("a default match with a name", [("user", DEFAULT, user)], "INVALID_REQUEST"),
        ("a match-any with a name", [("user", SPECIFIED, user)], "INVALID_REQUEST"),
        ("an unknown match type", [("user", 3, None)], "INVALID_REQUEST"),
        ("an IP address and a user", [("ip", EXACT, ip), ("user", EXACT, user)], "INVALID_REQUEST"),
    )
    for v in side.versions("AlterClientQuotas"):
        entities = (
            user_entity,
            [("user", user), ("client-id", client)],
            [("user", user), ("client-id", None)],
        )
        given = [entry(entity, (produce, 1024.0), (percentage, 12.5)) for entity in entities]
        yield f"AlterClientQuotas v{v}: applied", alter(v, given, False), codes("NONE")
        await_entities(3)
        for description, components, expected in filters:
            yield (
                f"DescribeClientQuotas v{v}: {description}",
                describe(v, components),
                codes(expected),
            )
        yield (
            f"DescribeClientQuotas v{v}: a user, not strict",
            describe(v, [("user", EXACT, user)], strict=False),
            codes("NONE"),
        )
        yield (
            f"AlterClientQuotas v{v}: remove one key",
            alter(v, [entry(entities[1], (produce, None))], False),
            codes("NONE"),
        )
        yield (
            f"AlterClientQuotas v{v}: remove all keys",
            alter(
                v,
                [entry(entity, (produce, None), (percentage, None)) for entity in entities],
                False,
            ),
            codes("NONE"),
        )
        await_entities(0)


def throttling(side):
    """Compares the throttle time of a client over its quota, and whether it is muted for that long.

    Each quota applies only to this test's client id and is removed after its case.
    """
    name = side.create("throttled", retention_ms=-1)
    large_batch = batch([bytes(130_000)])

    def set_quota(key, value):
        """Sets a quota (None removes it), and gives Kafka's broker time to apply it."""
        entity = {
            "Entity": [{"EntityType": "client-id", "EntityName": CLIENT_ID}],
            "Ops": [{"Key": key, "Value": value or 0.0, "Remove": value is None}],
        }
        response = side.request(
            "AlterClientQuotas", 1, {"Entries": [entity], "ValidateOnly": False}
        )
        assert response["Entries"][0]["ErrorCode"] == 0, (
            f"{side.address} failed to set {key}: {response}"
        )
        time.sleep(0.5)

    def measure_throttle(response):
        if not isinstance(response, dict):
            return response
        started = time.monotonic()
        side.request("ApiVersions", 0, {})
        throttle_s = response.pop("ThrottleTimeMs") / 1000
        response["ThrottleTimeSeconds"] = round(throttle_s)
        response["UnmutedEarly"] = time.monotonic() - started < throttle_s - 0.5
        return response

    def topic(label, partitions):
        return {"Name": side.name(label), "NumPartitions": partitions, "ReplicationFactor": 1}

    set_quota("producer_byte_rate", 10_000.0)
    yield (
        "throttling: Produce",
        measure_throttle(side.produce("throttled", large_batch)),
        codes("NONE"),
    )
    set_quota("producer_byte_rate", None)
    set_quota("consumer_byte_rate", 10_000.0)
    yield (
        "throttling: Fetch",
        measure_throttle(
            side.request(
                "Fetch",
                11,
                {
                    "ReplicaId": -1,
                    "MaxWaitMs": 0,
                    "MinBytes": 1,
                    "MaxBytes": 10_000_000,
                    "SessionEpoch": -1,
                    "Topics": [
                        {
                            "Topic": name,
                            "Partitions": [
                                {
                                    "Partition": 0,
                                    "FetchOffset": 0,
                                    "PartitionMaxBytes": 1_000_000,
                                    "CurrentLeaderEpoch": -1,
                                }
                            ],
                        }
                    ],
                },
            )
        ),
        codes("NONE"),
    )
    set_quota("consumer_byte_rate", None)
    set_quota("controller_mutation_rate", 1.0)
    response = side.request(
        "CreateTopics",
        7,
        {"Topics": [topic("many", 14), topic("one", 1)], "timeoutMs": 10_000, "validateOnly": True},
    )
    if isinstance(response, dict):
        response["Topics"] = [
            {"Name": t["Name"], "ErrorCode": t["ErrorCode"]}
            for t in sorted(response["Topics"], key=lambda t: t["Name"])
        ]
    yield "throttling: CreateTopics", measure_throttle(response), [89]  # THROTTLING_QUOTA_EXCEEDED
    set_quota("controller_mutation_rate", None)
