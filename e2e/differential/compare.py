"""Compares two responses, ignoring the fields that may differ between any two brokers."""

import collections
import re
import tomllib

# Maps a field to (normalizer, reason it may differ). The normalizer replaces the value with a
# placeholder but preserves whether it is set.
ALLOWED = {
    "ClusterId": (lambda v: v and "<cluster id>", "each cluster has its own id"),
    "Host": (lambda v: v and "<host>", "each broker has its own address"),
    "Port": (lambda v: "<port>" if v > 0 else v, "each broker has its own address"),
    "TopicId": (lambda v: v if set(v) <= set("0-") else "<topic id>", "ids are random"),
    "SessionId": (lambda v: "<session>" if v else 0, "ids are random"),
    "ClientInstanceId": (
        lambda v: v if set(v) <= set("0-") else "<client instance id>",
        "ids are random",
    ),
    "SubscriptionId": (lambda v: v and "<subscription>", "the value is implementation-specific"),
    "ProducerId": (
        lambda v: "<producer id>" if v >= 0 else v,
        "ids are sequential and depend on earlier requests",
    ),
    "LogAppendTimeMs": (lambda v: "<time>" if v >= 0 else v, "it depends on the current time"),
    "LastTimestamp": (lambda v: "<time>" if v > 0 else v, "it depends on the current time"),
    "TransactionStartTimeMs": (
        lambda v: "<time>" if v > 0 else v,
        "it depends on the current time",
    ),
    "LogDir": (lambda v: v and "<log dir>", "each broker has its own directory"),
    "TotalBytes": (lambda v: "<bytes>" if v > 0 else v, "it depends on the disk"),
    "UsableBytes": (lambda v: "<bytes>" if v > 0 else v, "it depends on the disk"),
    "PartitionSize": (
        lambda v: "<bytes>" if v > 0 else v,
        "the size on disk is implementation-specific",
    ),
    "ErrorMessage": (
        lambda v: v if not v else "<text>",
        "the wording may differ; only its presence is compared",
    ),
    "BatchIndexErrorMessage": (
        lambda v: v if not v else "<text>",
        "the wording may differ; only its presence is compared",
    ),
    "Documentation": (
        lambda v: v and "<text>",
        "the wording may differ; only its presence is compared",
    ),
    "FinalizedFeaturesEpoch": (
        lambda v: "<epoch>" if v >= 0 else v,
        "it depends on the number of metadata changes",
    ),
}

# Reasons why ApiVersions responses may differ.
FEATURES = "features are advertised once implemented, and have their own tests"
NEEDS_PLUGIN = (
    "Kafka advertises the client telemetry APIs only with a receiver plugin; Millrace has a "
    "built-in receiver"
)
CONTROLLER_ONLY = (
    "Kafka serves this API only on controller listeners; any Millrace broker can be a controller"
)
EXTRA_APIS = {71: NEEDS_PLUGIN, 72: NEEDS_PLUGIN, 82: CONTROLLER_ONLY}
MISSING_APIS = "APIs that are not implemented yet are not advertised"


class ByPrincipal(dict):
    """The responses to one request, by principal. `allowed` lists those that were not denied."""

    def __init__(self, responses, allowed):
        super().__init__(responses)
        self.allowed = allowed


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


def normalize(value, tag, name=None):
    """Replaces the ALLOWED fields with placeholders, and removes this side's tag from names."""
    if name in ALLOWED and value is not None:
        return ALLOWED[name][0](value)
    if isinstance(value, dict):
        return {k: normalize(v, tag, k) for k, v in value.items()}
    if isinstance(value, list):
        return [normalize(v, tag, name) for v in value]
    if isinstance(value, str):
        return value.replace(f"-{tag}-", "-*-")
    if isinstance(value, bytes):
        return value.hex()
    return value


def api_versions(kafka, other):
    """Removes the allowed differences from two ApiVersions responses.

    Returns both responses and the reasons for what was removed.
    """
    explained = []
    if not isinstance(kafka, dict) or not isinstance(other, dict):
        return kafka, other, explained
    kafka, other = dict(kafka), dict(other)
    for field in ("SupportedFeatures", "FinalizedFeatures", "FinalizedFeaturesEpoch"):
        if kafka.pop(field, None) != other.pop(field, None):
            explained.append(f"{field}: {FEATURES}")
    kafka_items = {a["ApiKey"]: a for a in kafka["ApiKeys"]}
    other_items = {a["ApiKey"]: a for a in other["ApiKeys"]}
    extra = sorted(set(other_items) - set(kafka_items))
    if extra and set(extra) <= set(EXTRA_APIS):
        explained.extend(f"api key {key}: {EXTRA_APIS[key]}" for key in extra)
        other_items = {k: a for k, a in other_items.items() if k not in extra}
        other["ApiKeys"] = list(other_items.values())
    missing = sorted(set(kafka_items) - set(other_items))
    if missing and set(other_items) < set(kafka_items):
        explained.append(f"api keys {missing}: {MISSING_APIS}")
        kafka["ApiKeys"] = [a for a in kafka["ApiKeys"] if a["ApiKey"] in other_items]
    kafka["ApiKeys"] = sorted(kafka["ApiKeys"], key=lambda a: a["ApiKey"])
    other["ApiKeys"] = sorted(other["ApiKeys"], key=lambda a: a["ApiKey"])
    return kafka, other, explained


SPECIFIC_ERROR = (
    "Kafka returns UNKNOWN_SERVER_ERROR; the other broker may return a more specific error, but "
    "not success"
)
KAFKA_NEVER_RESPONDS = (
    "Kafka never responds to this request; the other broker may return an error or close the "
    "connection"
)


def drop_unknown_server_errors(kafka, other):
    """Removes errors where Kafka has UNKNOWN_SERVER_ERROR and the other broker a specific code.

    Returns the number of errors removed.
    """
    if isinstance(kafka, list) and isinstance(other, list) and len(kafka) == len(other):
        return sum(drop_unknown_server_errors(a, b) for a, b in zip(kafka, other))
    if not isinstance(kafka, dict) or not isinstance(other, dict):
        return 0
    count = sum(drop_unknown_server_errors(kafka[key], other.get(key)) for key in kafka)
    if kafka.get("ErrorCode") == -1 and other.get("ErrorCode") not in (0, -1, None):
        for field in ("ErrorCode", "ErrorMessage"):
            kafka.pop(field, None)
            other.pop(field, None)
        count += 1
    return count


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
            return [
                d
                for i, (a, b) in enumerate(zip(kafka, other))
                for d in differences(a, b, f"{path}[{i}]")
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


class KnownDifferences:
    """The known differences in explained.toml. Counts matches in order to detect unused entries."""

    def __init__(self, path):
        with open(path, "rb") as file:
            entries = tomllib.load(file)["explained"]
        self.entries = [
            (re.compile(e["case"]), re.compile(e["difference"]), e["reason"]) for e in entries
        ]
        self.counts = collections.Counter()

    def split(self, case, found):
        """Returns the unexplained differences, and the reasons for the explained ones."""
        unexplained, reasons = [], []
        for difference in found:
            for i, (case_pattern, difference_pattern, reason) in enumerate(self.entries):
                if case_pattern.fullmatch(case) and difference_pattern.fullmatch(difference):
                    self.counts[i] += 1
                    reasons.append(reason)
                    break
            else:
                unexplained.append(difference)
        return unexplained, reasons

    def unused(self):
        """Returns the entries that matched no difference."""
        return [
            f"{case.pattern} | {difference.pattern}"
            for i, (case, difference, _) in enumerate(self.entries)
            if not self.counts[i]
        ]


def abbreviate(value):
    text = re.sub(r"\s+", " ", repr(value))
    return text if len(text) <= 160 else f"{text[:160]}... ({len(text)} characters)"


def error_codes(response):
    """Returns the distinct nonzero error codes of a response, in order of appearance."""
    found = []

    def walk(value):
        if isinstance(value, dict):
            for key, inner in value.items():
                if key in ("ErrorCode", "PartitionErrorCode") and inner and inner not in found:
                    found.append(inner)
                walk(inner)
        elif isinstance(value, list):
            for inner in value:
                walk(inner)

    walk(response)
    return found
