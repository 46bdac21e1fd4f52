"""The administration of client quotas, and their enforcement."""

import time

from harness.protocol import batch

from .cases import Case, differential
from .errors import codes

# The match types of a DescribeClientQuotas filter.
EXACT, DEFAULT, SPECIFIED = range(3)


@differential
def test_quotas(broker):
    user, client, ip = broker.name("user"), broker.name("client"), "192.0.2.7"
    produce, percentage = "producer_byte_rate", "request_percentage"
    connections = "connection_creation_rate"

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

    def entry(entity, *operations):
        ops = [
            {"Key": key, "Value": 0.0 if value is None else value, "Remove": value is None}
            for key, value in operations
        ]
        return {
            "Entity": [{"EntityType": kind, "EntityName": name} for kind, name in entity],
            "Ops": ops,
        }

    def alter(version, entries, validate_only=True):
        body = {"Entries": entries, "ValidateOnly": validate_only}
        return sort_entries(broker.request("AlterClientQuotas", version, body))

    def describe(version, components, strict=True):
        components = [
            {"EntityType": kind, "MatchType": match_type, "Match": match}
            for kind, match_type, match in components
        ]
        body = {"Components": components, "Strict": strict}
        return sort_entries(broker.request("DescribeClientQuotas", version, body))

    def entity_count():
        broker.wait_for_metadata()
        return len(describe(1, [("user", EXACT, user)], strict=False)["Entries"])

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
    for version in broker.versions("AlterClientQuotas"):
        for description, entries, expected in alterations:
            response = alter(version, entries)
            yield Case(
                f"AlterClientQuotas v{version}: {description}",
                response,
                expected and codes(expected),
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
    for version in broker.versions("AlterClientQuotas"):
        entities = (
            user_entity,
            [("user", user), ("client-id", client)],
            [("user", user), ("client-id", None)],
        )
        given = [entry(entity, (produce, 1024.0), (percentage, 12.5)) for entity in entities]
        response = alter(version, given, False)
        yield Case(f"AlterClientQuotas v{version}: applied", response, codes("NONE"))
        assert entity_count() == 3
        for description, components, expected in filters:
            response = describe(version, components)
            yield Case(f"DescribeClientQuotas v{version}: {description}", response, codes(expected))
        response = describe(version, [("user", EXACT, user)], strict=False)
        yield Case(f"DescribeClientQuotas v{version}: a user, not strict", response, codes("NONE"))
        response = alter(version, [entry(entities[1], (produce, None))], False)
        yield Case(f"AlterClientQuotas v{version}: remove one key", response, codes("NONE"))
        response = alter(
            version,
            [entry(entity, (produce, None), (percentage, None)) for entity in entities],
            False,
        )
        yield Case(f"AlterClientQuotas v{version}: remove all keys", response, codes("NONE"))
        assert entity_count() == 0


@differential
def test_throttling(broker):
    """Compares the throttle time of a client over its quota, and whether it is muted that long."""
    broker.create("throttled", retention_ms=-1)
    large_batch = batch([bytes(130_000)])

    def set_quota(key, value):
        broker.set_quota(broker.client_id, key, value)
        broker.wait_for_metadata()

    def measure_throttle(response):
        if not isinstance(response, dict):
            return response
        started = time.monotonic()
        broker.request("ApiVersions", 0, {})
        throttle_s = response.pop("ThrottleTimeMs") / 1000
        response["ThrottleTimeSeconds"] = round(throttle_s)
        response["UnmutedEarly"] = time.monotonic() - started < throttle_s - 0.5
        return response

    def topic(label, partitions):
        return {"Name": broker.name(label), "NumPartitions": partitions, "ReplicationFactor": 1}

    set_quota("producer_byte_rate", 10_000.0)
    response = measure_throttle(broker.produce("throttled", large_batch))
    yield Case("throttling: Produce", response, codes("NONE"))
    set_quota("producer_byte_rate", None)
    set_quota("consumer_byte_rate", 10_000.0)
    response = measure_throttle(broker.fetch(11, "throttled", 0))
    yield Case("throttling: Fetch", response, codes("NONE"))
    set_quota("consumer_byte_rate", None)
    set_quota("controller_mutation_rate", 1.0)
    body = {
        "Topics": [topic("many", 14), topic("one", 1)],
        "timeoutMs": 10_000,
        "validateOnly": True,
    }
    response = broker.request("CreateTopics", 7, body)
    if isinstance(response, dict):
        response["Topics"] = [
            {"Name": t["Name"], "ErrorCode": t["ErrorCode"]}
            for t in sorted(response["Topics"], key=lambda t: t["Name"])
        ]
    response = measure_throttle(response)
    yield Case("throttling: CreateTopics", response, codes("THROTTLING_QUOTA_EXCEEDED"))
    set_quota("controller_mutation_rate", None)
