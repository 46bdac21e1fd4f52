"""Compares two responses, ignoring the fields that may differ between any two brokers."""

import collections
import re

from harness.protocol import CLOSED, NO_RESPONSE

from .errors import error_codes


def _if_set(placeholder):
    return lambda value: value and placeholder


def _if_at_least(minimum, placeholder):
    return lambda value: placeholder if value >= minimum else value


def _if_not_nil(placeholder):
    return lambda uuid: uuid if set(uuid) <= set("0-") else placeholder


# The fields that differ between any two brokers. Only whether they are set is compared.
PLACEHOLDERS = {
    # Each broker has its own address and disk, and each implementation its own file format.
    "Host": _if_set("<host>"),
    "Port": _if_at_least(1, "<port>"),
    "LogDir": _if_set("<log dir>"),
    "TotalBytes": _if_at_least(1, "<bytes>"),
    "UsableBytes": _if_at_least(1, "<bytes>"),
    "PartitionSize": _if_at_least(1, "<bytes>"),
    # These values are random, or depend on earlier requests.
    "ClusterId": _if_set("<cluster id>"),
    "TopicId": _if_not_nil("<topic id>"),
    "SessionId": _if_set("<session>"),
    "ClientInstanceId": _if_not_nil("<client instance id>"),
    "SubscriptionId": _if_set("<subscription>"),
    "ProducerId": _if_at_least(0, "<producer id>"),
    "FinalizedFeaturesEpoch": _if_at_least(0, "<epoch>"),
    # These values come from the clock.
    "LogAppendTimeMs": _if_at_least(0, "<time>"),
    "LastTimestamp": _if_at_least(1, "<time>"),
    "TransactionStartTimeMs": _if_at_least(1, "<time>"),
    # Millrace has its own wording.
    "ErrorMessage": _if_set("<text>"),
    "AcknowledgeErrorMessage": _if_set("<text>"),
    "BatchIndexErrorMessage": _if_set("<text>"),
    "StatusDetail": _if_set("<text>"),
    "Documentation": _if_set("<text>"),
}
# Kafka advertises the client telemetry APIs (71, 72) only with a receiver plugin, and
# UpdateRaftVoter (82) only on controller listeners. Every Millrace broker serves them.
EXTRA_API_KEYS = {71, 72, 82}
# Millrace adds this tagged field to DescribeShareGroupOffsets. Kafka's clients skip it.
REDELIVERY_TAG = "tag 10010"


def compare(kafka, other):
    """Returns the differences between the responses of Apache Kafka and the broker under test."""
    kafka, other = normalize(kafka), normalize(other)
    # Where Kafka never responds, the other broker may fail the request, but not accept it.
    if kafka == NO_RESPONSE and (other == CLOSED or error_codes(other)):
        return []
    if all(isinstance(response, dict) and "ApiKeys" in response for response in (kafka, other)):
        keep_common_apis(kafka, other)
    drop_unknown_server_errors(kafka, other)
    return differences(kafka, other)


def merge_principals(found):
    """Merges the differences of a ByPrincipal that are the same for several principals."""
    principals = collections.defaultdict(list)
    for difference in found:
        principal, rest = re.fullmatch(r"(.+?)(?:\.|: )(.*)", difference).groups()
        principals[rest].append(principal)
    return [
        f"{rest} (as {', '.join(names[:3])}{f' and {len(names) - 3} more' * (len(names) > 3)})"
        for rest, names in principals.items()
    ]


def normalize(value, field=None):
    """Returns a copy of a response with PLACEHOLDERS, and with bytes in hexadecimal."""
    if field in PLACEHOLDERS and value is not None:
        return PLACEHOLDERS[field](value)
    if isinstance(value, dict):
        return {key: normalize(inner, key) for key, inner in value.items() if key != REDELIVERY_TAG}
    if isinstance(value, list):
        return [normalize(inner, field) for inner in value]
    return value.hex() if isinstance(value, bytes) else value


def keep_common_apis(kafka, other):
    """Removes the allowed differences from two ApiVersions responses.

    The other broker may omit the APIs that it does not implement. Features have their own tests.
    """
    kafka_keys, other_keys = ({api["ApiKey"] for api in each["ApiKeys"]} for each in (kafka, other))
    compared = other_keys - (EXTRA_API_KEYS - kafka_keys)
    for response in (kafka, other):
        apis = [api for api in response["ApiKeys"] if api["ApiKey"] in compared]
        response["ApiKeys"] = sorted(apis, key=lambda api: api["ApiKey"])
        for field in ("SupportedFeatures", "FinalizedFeatures", "FinalizedFeaturesEpoch"):
            response.pop(field, None)


def drop_unknown_server_errors(kafka, other):
    """Removes errors where Kafka has UNKNOWN_SERVER_ERROR and the other broker a specific code."""
    if isinstance(kafka, list) and isinstance(other, list) and len(kafka) == len(other):
        for pair in zip(kafka, other):
            drop_unknown_server_errors(*pair)
    elif isinstance(kafka, dict) and isinstance(other, dict):
        for key in kafka:
            drop_unknown_server_errors(kafka[key], other.get(key))
        if kafka.get("ErrorCode") == -1 and other.get("ErrorCode") not in (0, -1, None):
            for field in ("ErrorCode", "ErrorMessage"):
                kafka.pop(field, None)
                other.pop(field, None)


def differences(kafka, other, path=""):
    """Returns one line for each path at which the responses differ, with both values."""
    if isinstance(kafka, dict) and isinstance(other, dict):
        found = []
        for key in [*kafka, *(k for k in other if k not in kafka)]:
            found += differences(
                kafka.get(key, "absent"), other.get(key, "absent"), f"{path}.{key}" if path else key
            )
        return found
    if isinstance(kafka, list) and isinstance(other, list):
        if len(kafka) == len(other):
            # The position of a config changes with every release, so its name identifies it.
            by_name = path.endswith(".Configs") and has_unique_names(kafka)
            labels = [config["Name"] for config in kafka] if by_name else range(len(kafka))
            return [
                d
                for label, a, b in zip(labels, kafka, other)
                for d in differences(a, b, f"{path}[{label}]")
            ]
        if has_unique_names(kafka) and has_unique_names(other):
            kafka_items, other_items = ({v["Name"]: v for v in values} for values in (kafka, other))
            both = [n for n in kafka_items if n in other_items]
            return [f"{path}: {describe_difference(kafka, other)}"] + [
                d for n in both for d in differences(kafka_items[n], other_items[n], f"{path}[{n}]")
            ]
    return [] if kafka == other else [f"{path or 'response'}: {describe_difference(kafka, other)}"]


def has_unique_names(values):
    """Returns whether every item has a distinct Name field."""
    return all(isinstance(v, dict) and v.get("Name") is not None for v in values) and len(
        {v["Name"] for v in values}
    ) == len(values)


def describe_difference(kafka, other):
    """Summarizes a difference: lists by their items' names, long strings by the first mismatch."""
    if (
        isinstance(kafka, list)
        and isinstance(other, list)
        and all(isinstance(v, dict) and "Name" in v for v in kafka + other)
    ):
        kafka_items, other_items = [v["Name"] for v in kafka], [v["Name"] for v in other]
        return (
            f"only kafka has {[n for n in kafka_items if n not in other_items]}, only the other "
            f"has {[n for n in other_items if n not in kafka_items]}"
        )
    if isinstance(kafka, str) and isinstance(other, str) and min(len(kafka), len(other)) > 80:
        position = next(
            (i for i, (a, b) in enumerate(zip(kafka, other)) if a != b), min(len(kafka), len(other))
        )
        return (
            f"from character {position} on: kafka "
            f"...{abbreviate(kafka[max(0, position - 20) : position + 60])}, other "
            f"...{abbreviate(other[max(0, position - 20) : position + 60])}"
        )
    return f"kafka {abbreviate(kafka)}, other {abbreviate(other)}"


def abbreviate(value):
    text = re.sub(r"\s+", " ", repr(value))
    return text if len(text) <= 160 else f"{text[:160]}... ({len(text)} characters)"
