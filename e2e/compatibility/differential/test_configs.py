"""The configs of topics, brokers and groups."""

from .cases import Case, differential
from .configs import (
    APPEND,
    BROKER,
    CLIENT_METRICS,
    DELETE,
    GROUP,
    LOGGER,
    SET,
    SUBTRACT,
    TOPIC,
    alter,
    alteration,
    apply,
    describe,
    replace,
    sort_configs,
)
from .errors import codes

# Values of the ConfigSource field.
DEFAULT_SOURCE, GROUP_SOURCE = 5, 8


@differential
def test_describe_configs(broker):
    topic = broker.create("configs", retention_ms=4711)
    resources = (
        (
            "selected topic configs",
            TOPIC,
            topic,
            ["retention.ms", "cleanup.policy", "compression.type"],
        ),
        ("an unknown config", TOPIC, topic, ["no.such"]),
        ("an empty key list", TOPIC, topic, []),
        ("an unknown topic", TOPIC, broker.name("missing"), None),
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
    for version in broker.versions("DescribeConfigs"):
        for description, kind, name, keys in resources:
            response = describe(broker, kind, version, name, keys)
            yield Case(f"DescribeConfigs v{version}: {description}", response)
    resource = {"ResourceType": TOPIC, "ResourceName": topic, "ConfigurationKeys": None}
    response = sort_configs(broker.request("DescribeConfigs", 4, {"Resources": [resource]}))
    yield Case("DescribeConfigs v4: all topic configs", response, codes("NONE"))


@differential
def test_alter_configs(broker):
    topic = broker.create("configs", retention_ms=4711)
    valid = [("retention.ms", SET, "5")]
    changes = (
        ("set", valid),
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
    for version in broker.versions("IncrementalAlterConfigs"):
        for description, operations in changes:
            yield alter(broker, TOPIC, version, description, topic, operations)
        for description, kind, name in (
            ("an unknown topic", TOPIC, broker.name("missing")),
            ("an unknown type", 99, "x"),
            ("an unknown broker", BROKER, "99"),
            ("a non-numeric broker id", BROKER, "x"),
        ):
            yield alter(broker, kind, version, description, name, valid)
        body = {"Resources": [alteration(TOPIC, topic, valid)] * 2, "ValidateOnly": True}
        yield broker.case("IncrementalAlterConfigs", version, "a topic twice", body)
    for version in broker.versions("AlterConfigs"):
        for description, name, entries in (
            ("set", topic, [("retention.ms", "5")]),
            ("an invalid value", topic, [("retention.ms", "x")]),
            ("an unknown config", topic, [("no.such", "5")]),
            ("set to null", topic, [("retention.ms", None)]),
            ("an empty list", topic, []),
            ("an unknown topic", broker.name("missing"), [("retention.ms", "5")]),
        ):
            yield replace(broker, TOPIC, version, description, name, entries)


@differential
def test_group_configs(broker):
    """Group configs can be set before the group exists, so these cases do not create one."""
    group = broker.name("group")
    session, heartbeat = "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"

    def session_source():
        (result,) = describe(broker, GROUP, 4, group, [session])["Results"]
        return result["Configs"][0]["ConfigSource"]

    for version in broker.versions("DescribeConfigs"):
        for description, name, keys in (
            ("one config", group, [session]),
            ("an unknown config", group, ["no.such"]),
            ("an empty name", "", None),
        ):
            response = describe(broker, GROUP, version, name, keys)
            yield Case(f"DescribeConfigs v{version}: a group, {description}", response)
    response = describe(broker, GROUP, 4, group)
    yield Case("DescribeConfigs v4: all group configs", response, codes("NONE"))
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
        ("a streams group config", [("streams.session.timeout.ms", SET, "50000")], "NONE"),
        ("a share group config", [("share.session.timeout.ms", SET, "50000")], "NONE"),
        (
            "an invalid share group config",
            [("share.isolation.level", SET, "none")],
            "INVALID_CONFIG",
        ),
    )
    for version in broker.versions("IncrementalAlterConfigs"):
        for description, operations, error in changes:
            yield alter(
                broker, GROUP, version, f"a group, {description}", group, operations, codes(error)
            )
        operations, invalid = [(session, SET, "50000")], codes("INVALID_REQUEST")
        yield alter(broker, GROUP, version, "a group with an empty name", "", operations, invalid)
    for version in broker.versions("AlterConfigs"):
        for description, entries in (
            ("set", [(session, "50000")]),
            ("below the minimum", [(session, "1")]),
            ("an unknown config", [("no.such", "5")]),
            ("an empty list", []),
        ):
            yield replace(broker, GROUP, version, f"a group, {description}", group, entries)
    operations = [(session, SET, "50000"), (heartbeat, SET, "6000")]
    yield apply(broker, GROUP, "a group, applied", group, operations)
    assert session_source() == GROUP_SOURCE
    response = describe(broker, GROUP, 4, group, [session, heartbeat])
    yield Case("DescribeConfigs v4: a group's overrides", response, codes("NONE"))
    broker.create("listed")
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
    for version in broker.versions("ListConfigResources"):
        for description, kinds in requested if version else requested[:1]:
            response = list_resources(broker, version, kinds)
            yield Case(f"ListConfigResources v{version}: {description}", response)
    operations = [(session, DELETE, None), (heartbeat, DELETE, None)]
    yield apply(broker, GROUP, "a group, delete", group, operations)
    assert session_source() == DEFAULT_SOURCE
    response = list_resources(broker, 1, [GROUP])
    yield Case(
        "ListConfigResources v1: groups after their configs are deleted", response, codes("NONE")
    )


def list_resources(broker, version, kinds):
    """Lists the brokers and this test's resources, sorted because Kafka's order is arbitrary."""
    response = broker.request("ListConfigResources", version, {"ResourceTypes": kinds})
    if isinstance(response, dict):
        listed = response["ConfigResources"]
        listed[:] = [
            resource
            for resource in listed
            if resource.get("ResourceType") in (BROKER, LOGGER)
            or resource["ResourceName"].startswith(broker.name(""))
        ]
        listed.sort(key=lambda resource: (resource.get("ResourceType"), resource["ResourceName"]))
    return response
