"""Requests that describe and change the configs of one resource, whose type is `kind`."""

from .errors import codes

TOPIC, BROKER, LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32
SET, DELETE, APPEND, SUBTRACT = range(4)


def sort_configs(response):
    if isinstance(response, dict):
        for result in response["Results"]:
            result["Configs"].sort(key=lambda config: config["Name"])
    return response


def describe(broker, kind, version, name, keys=None):
    resource = {"ResourceType": kind, "ResourceName": name, "ConfigurationKeys": keys}
    body = {"Resources": [resource], "IncludeSynonyms": True, "IncludeDocumentation": True}
    return sort_configs(broker.request("DescribeConfigs", version, body))


def alteration(kind, name, operations):
    configs = [dict(zip(("Name", "ConfigOperation", "Value"), each)) for each in operations]
    return {"ResourceType": kind, "ResourceName": name, "Configs": configs}


def alter(broker, kind, version, description, name, operations, expected=None):
    """Returns a case that validates a list of (key, operation, value), and changes nothing."""
    body = {"Resources": [alteration(kind, name, operations)], "ValidateOnly": True}
    return broker.case("IncrementalAlterConfigs", version, description, body, expected)


def apply(broker, kind, description, name, operations):
    """Like `alter`, but makes the change, and returns when it has taken effect."""
    body = {"Resources": [alteration(kind, name, operations)]}
    case = broker.case("IncrementalAlterConfigs", 1, description, body, codes("NONE"))
    broker.wait_for_metadata()
    return case


def replace(broker, kind, version, description, name, entries):
    """Returns a case that validates a list of (key, value) with the older AlterConfigs API."""
    configs = [{"Name": key, "Value": value} for key, value in entries]
    resource = {"ResourceType": kind, "ResourceName": name, "Configs": configs}
    body = {"Resources": [resource], "ValidateOnly": True}
    return broker.case("AlterConfigs", version, description, body)
