"""Cases for the quorum, features, elections, reassignments, log directories and client metrics.

Each case is a tuple (name, response, expected), where `expected` lists the error codes that Kafka
must return, or is None if they are not checked.
"""

import time
import uuid

from admin_cases import sort_configs
from data_cases import codes

CLUSTER_METADATA = "__cluster_metadata"
CLIENT_METRICS = 16
SET, DELETE, APPEND, SUBTRACT = range(4)
UNKNOWN_BROKER = 99


def quorum(side):
    def request_for(*topics):
        return {
            "Topics": [
                {"TopicName": t, "Partitions": [{"PartitionIndex": p} for p in ps]}
                for t, ps in topics
            ]
        }

    for v in side.versions("DescribeQuorum"):
        for description, body in (
            ("the metadata partition", request_for((CLUSTER_METADATA, [0]))),
            ("another partition", request_for((CLUSTER_METADATA, [1]))),
            ("another topic", request_for((side.name("missing"), [0]))),
            ("an empty list", request_for()),
            ("no partitions", request_for((CLUSTER_METADATA, []))),
            ("two topics", request_for((CLUSTER_METADATA, [0]), (side.name("missing"), [0]))),
            ("the metadata partition twice", request_for((CLUSTER_METADATA, [0, 0]))),
        ):
            yield (
                f"DescribeQuorum v{v}: {description}",
                without_positions(side.request("DescribeQuorum", v, body)),
                None,
            )


def without_positions(response):
    """Normalizes epochs, offsets and times, which depend on each broker's metadata history.

    What remains to compare is that the log is not empty and that no voter lags.
    """
    for partition in (
        (p for t in response["Topics"] for p in t["Partitions"])
        if isinstance(response, dict)
        else ()
    ):
        end = max(partition["HighWatermark"], 0)
        for field in ("LeaderEpoch", "HighWatermark"):
            partition[field] = "<positive>" if partition[field] > 0 else partition[field]
        for voter in partition["CurrentVoters"]:
            voter["LogEndOffset"] = (
                "<caught up>" if voter["LogEndOffset"] >= end else voter["LogEndOffset"]
            )
            for field in ("LastFetchTimestamp", "LastCaughtUpTimestamp"):
                if field in voter:
                    voter[field] = (
                        "<now>" if abs(voter[field] - time.time() * 1000) < 60_000 else voter[field]
                    )
    return response


def features(side):
    def update(v, name, level, upgrade_type, validate_only=True):
        item = {"Feature": name, "MaxVersionLevel": level}
        item |= {"AllowDowngrade": upgrade_type != 1} if v == 0 else {"UpgradeType": upgrade_type}
        return side.request(
            "UpdateFeatures",
            v,
            {
                "timeoutMs": 20_000,
                "FeatureUpdates": [item],
                **({"ValidateOnly": validate_only} if v else {}),
            },
        )

    for v in side.versions("UpdateFeatures"):
        # Version 0 has no ValidateOnly flag, so these updates must either fail or change nothing.
        for description, name, level, kind in (
            ("an unknown feature", "no.such", 1, 1),
            ("a level too high", "group.version", 9, 1),
            ("a negative level", "group.version", -1, 1),
            ("an empty name", "", 1, 1),
            ("the current level", "group.version", 1, 1),
            ("the current level, as a downgrade", "group.version", 1, 2),
            ("a lower level, as an upgrade", "group.version", 0, 1),
            ("metadata.version too high", "metadata.version", 99, 1),
            ("metadata.version 0", "metadata.version", 0, 2),
            ("metadata.version too low", "metadata.version", 6, 3),
            ("a lower metadata.version, as an upgrade", "metadata.version", 20, 1),
        ):
            yield f"UpdateFeatures v{v}: {description}", update(v, name, level, kind), None
        if v:
            for description, name, level, kind in (
                ("a safe downgrade", "group.version", 0, 2),
                ("an unsafe downgrade", "group.version", 0, 3),
                ("type 0", "group.version", 1, 0),
                ("type 9", "group.version", 1, 9),
                ("a safe downgrade of metadata.version", "metadata.version", 25, 2),
                ("an unsafe downgrade of metadata.version", "metadata.version", 25, 3),
            ):
                yield f"UpdateFeatures v{v}: {description}", update(v, name, level, kind), None
        item = {"Feature": "group.version", "MaxVersionLevel": 1}
        yield (
            f"UpdateFeatures v{v}: a feature twice",
            side.request(
                "UpdateFeatures", v, {"timeoutMs": 20_000, "FeatureUpdates": [item, item]}
            ),
            None,
        )
        yield (
            f"UpdateFeatures v{v}: no updates",
            side.request("UpdateFeatures", v, {"timeoutMs": 20_000, "FeatureUpdates": []}),
            None,
        )


def elections(side):
    side.create("elect", 2)
    topic = side.name("elect")
    for v in side.versions("ElectLeaders"):
        for kind in (0, 1, 9) if v >= 1 else (0,):
            for description, requested in (
                ("a partition", [(topic, [0])]),
                ("two partitions", [(topic, [1, 0])]),
                ("an unknown partition", [(topic, [7, 0])]),
                ("a negative partition", [(topic, [-1])]),
                ("an unknown topic", [(side.name("missing"), [0])]),
                ("no partitions", [(topic, [])]),
                ("no topics", []),
                ("a topic twice", [(topic, [0]), (topic, [0])]),
                ("a partition twice", [(topic, [0, 0])]),
                ("all", None),
            ):
                body = {
                    "TopicPartitions": requested
                    if requested is None
                    else [{"Topic": t, "Partitions": p} for t, p in requested],
                    "TimeoutMs": 20_000,
                }
                if v >= 1:
                    body["ElectionType"] = kind
                response = side.request("ElectLeaders", v, body)
                # Ignore unrelated topics.
                if requested is None and isinstance(response, dict):
                    results = response["ReplicaElectionResults"]
                    response["ReplicaElectionResults"] = [r for r in results if r["Topic"] == topic]
                yield f"ElectLeaders v{v}: type {kind}, {description}", response, None


def reassignments(side):
    side.create("reassign", 2)
    topic, missing_topic = side.name("reassign"), side.name("missing")
    for v in side.versions("AlterPartitionReassignments"):
        for description, requested in (
            ("to the current replica", [(topic, [(0, [1])])]),
            ("to an unknown broker", [(topic, [(0, [UNKNOWN_BROKER])])]),
            ("to the current replica and an unknown broker", [(topic, [(0, [1, UNKNOWN_BROKER])])]),
            ("to the same broker twice", [(topic, [(0, [1, 1])])]),
            ("to no brokers", [(topic, [(0, [])])]),
            ("to a negative broker id", [(topic, [(0, [-1])])]),
            ("cancel", [(topic, [(0, None)])]),
            ("cancel an unknown partition", [(topic, [(7, None)])]),
            ("an unknown topic", [(missing_topic, [(0, [1])])]),
            ("cancel an unknown topic", [(missing_topic, [(0, None)])]),
            ("an unknown partition", [(topic, [(7, [1])])]),
            ("a negative partition", [(topic, [(-1, [1])])]),
            ("one valid and one invalid entry", [(topic, [(0, [1]), (1, [UNKNOWN_BROKER])])]),
            ("a partition twice", [(topic, [(0, [1]), (0, [1])])]),
            ("a topic twice", [(topic, [(0, [1])]), (topic, [(1, [1])])]),
            ("an empty list", []),
            ("no partitions", [(topic, [])]),
        ):
            for allow_rf_change in (True, False) if v >= 1 else (True,):
                body = {
                    "TimeoutMs": 20_000,
                    "Topics": [
                        {
                            "Name": t,
                            "Partitions": [{"PartitionIndex": p, "Replicas": r} for p, r in ps],
                        }
                        for t, ps in requested
                    ],
                }
                if v >= 1:
                    body["AllowReplicationFactorChange"] = allow_rf_change
                response = side.request("AlterPartitionReassignments", v, body)
                yield (
                    f"AlterPartitionReassignments v{v}: "
                    f"{description}{'' if allow_rf_change else ', fixed replica count'}",
                    response,
                    None,
                )
    for v in side.versions("ListPartitionReassignments"):
        for description, requested in (
            ("all", None),
            ("none", []),
            ("a topic", [(topic, [0, 1])]),
            ("an unknown partition", [(topic, [7])]),
            ("an unknown topic", [(missing_topic, [0])]),
            ("no partitions", [(topic, [])]),
        ):
            body = {
                "TimeoutMs": 20_000,
                "Topics": requested
                if requested is None
                else [{"Name": t, "PartitionIndexes": p} for t, p in requested],
            }
            yield (
                f"ListPartitionReassignments v{v}: {description}",
                side.request("ListPartitionReassignments", v, body),
                None,
            )


def directories(side):
    side.create("directories", 2)
    topic, missing_topic = side.name("directories"), side.name("missing")
    current_dir = side.request(
        "DescribeLogDirs", 4, {"Topics": [{"Topic": topic, "Partitions": [0]}]}
    )["Results"][0]["LogDir"]
    for v in side.versions("AlterReplicaLogDirs"):
        for description, requested in (
            ("the current directory", [(current_dir, [(topic, [0, 1])])]),
            ("an unknown directory", [("/no/such", [(topic, [0])])]),
            ("a relative path", [("data", [(topic, [0])])]),
            ("an empty path", [("", [(topic, [0])])]),
            ("an unknown topic", [(current_dir, [(missing_topic, [0])])]),
            ("an unknown partition", [(current_dir, [(topic, [7])])]),
            ("an unknown topic to an unknown directory", [("/no/such", [(missing_topic, [0])])]),
            ("an empty list", []),
            ("two directories", [("/no/such", [(topic, [0])]), (current_dir, [(topic, [1])])]),
            (
                "one partition to two directories",
                [("/no/such", [(topic, [0])]), (current_dir, [(topic, [0])])],
            ),
        ):
            body = {
                "Dirs": [
                    {"Path": d, "Topics": [{"Name": t, "Partitions": p} for t, p in ts]}
                    for d, ts in requested
                ]
            }
            response = side.request("AlterReplicaLogDirs", v, body)
            if isinstance(response, dict):
                response["Results"].sort(key=lambda r: r["TopicName"])
                for result in response["Results"]:
                    result["Partitions"].sort(key=lambda p: p["PartitionIndex"])
            yield f"AlterReplicaLogDirs v{v}: {description}", response, None


def brokers(side):
    for v in side.versions("UnregisterBroker"):
        for description, broker in (
            ("an unknown broker", UNKNOWN_BROKER),
            ("a negative broker id", -1),
        ):
            yield (
                f"UnregisterBroker v{v}: {description}",
                side.request("UnregisterBroker", v, {"BrokerId": broker}),
                None,
            )


# Encodes an OTLP MetricsData message with one counter:
# resource_metrics { scope_metrics { metrics { name, sum { data_points { as_int } } } } }
def otlp(name):
    def field(number, data):
        assert len(data) < 128
        return bytes([number << 3 | 2, len(data)]) + data

    point = b"\x19" + (1).to_bytes(8, "little") + b"\x31" + (5).to_bytes(8, "little", signed=True)
    metric = field(1, name.encode()) + field(7, field(1, point) + b"\x10\x01\x18\x01")
    return field(1, field(2, field(2, metric)))


def telemetry(side):
    name = side.name("metrics")

    def alter(v, ops, resource=name, validate_only=True):
        item = {
            "ResourceType": CLIENT_METRICS,
            "ResourceName": resource,
            "Configs": [{"Name": n, "ConfigOperation": o, "Value": x} for n, o, x in ops],
        }
        return side.request(
            "IncrementalAlterConfigs", v, {"Resources": [item], "ValidateOnly": validate_only}
        )

    def describe(v, resource=name, keys=None):
        return sort_configs(
            side.request(
                "DescribeConfigs",
                v,
                {
                    "Resources": [
                        {
                            "ResourceType": CLIENT_METRICS,
                            "ResourceName": resource,
                            "ConfigurationKeys": keys,
                        }
                    ],
                    "IncludeSynonyms": True,
                    "IncludeDocumentation": v >= 3,
                },
            )
        )

    def await_interval(value):
        deadline = time.monotonic() + 20
        while not any(
            c["Name"] == "interval.ms" and c["Value"] == value
            for r in describe(4)["Results"]
            for c in r["Configs"]
        ):
            assert time.monotonic() < deadline, (
                f"{side.address} did not apply the config of {name} within 20 s"
            )
            time.sleep(0.05)

    changes = (
        ("interval.ms", [("interval.ms", SET, "1000")]),
        ("interval.ms too small", [("interval.ms", SET, "99")]),
        ("interval.ms too large", [("interval.ms", SET, "3600001")]),
        ("a non-numeric interval.ms", [("interval.ms", SET, "x")]),
        ("an empty interval.ms", [("interval.ms", SET, "")]),
        ("all metrics", [("metrics", SET, "*")]),
        ("no metrics", [("metrics", SET, "")]),
        ("two metrics", [("metrics", SET, "org.apache.kafka.a, org.b")]),
        ("append a metric", [("metrics", APPEND, "org.c")]),
        ("append to a number", [("interval.ms", APPEND, "5")]),
        (
            "match",
            [("match", SET, "client_software_name=apache-kafka-java,client_software_version=4.*")],
        ),
        ("an unknown selector", [("match", SET, "no_such=x")]),
        ("an invalid pattern", [("match", SET, "client_id=(")]),
        ("match without a value", [("match", SET, "client_id")]),
        ("an empty match", [("match", SET, "")]),
        ("match: two equal signs", [("match", SET, "client_id=a=b")]),
        ("an unknown config", [("no.such", SET, "5")]),
        ("delete", [("interval.ms", DELETE, None)]),
        ("delete an unknown config", [("no.such", DELETE, None)]),
        ("set to null", [("interval.ms", SET, None)]),
        ("an empty list", []),
    )
    for v in side.versions("IncrementalAlterConfigs"):
        for description, ops in changes:
            yield (
                f"IncrementalAlterConfigs v{v}: client metrics, {description}",
                alter(v, ops),
                None,
            )
        yield (
            f"IncrementalAlterConfigs v{v}: client metrics without a name",
            alter(v, [("interval.ms", SET, "1000")], resource=""),
            None,
        )
    for v in side.versions("DescribeConfigs"):
        for description, resource, keys in (
            ("nothing set", name, None),
            ("an empty name", "", None),
        ):
            yield (
                f"DescribeConfigs v{v}: client metrics, {description}",
                describe(v, resource, keys),
                None,
            )
    for v in side.versions("AlterConfigs"):
        item = {
            "ResourceType": CLIENT_METRICS,
            "ResourceName": name,
            "Configs": [{"Name": "interval.ms", "Value": "1000"}],
        }
        yield (
            f"AlterConfigs v{v}: client metrics",
            side.request("AlterConfigs", v, {"Resources": [item], "ValidateOnly": True}),
            None,
        )

    zero, client, unknown_client = bytes(16), uuid.uuid4().bytes, uuid.uuid4().bytes

    def subscriptions(v, client):
        return side.request("GetTelemetrySubscriptions", v, {"ClientInstanceId": client})

    def push(v, client, subscription, metrics=b"", **fields):
        return side.request(
            "PushTelemetry",
            v,
            {
                "ClientInstanceId": client,
                "SubscriptionId": subscription,
                "Metrics": metrics,
                **fields,
            },
        )

    for v in side.versions("GetTelemetrySubscriptions"):
        yield f"GetTelemetrySubscriptions v{v}: no subscriptions", subscriptions(v, zero), None
    # Match only this test's client id, so that other clients are not affected.
    yield (
        "IncrementalAlterConfigs v1: client metrics, applied",
        alter(
            1,
            [
                ("interval.ms", SET, "2000"),
                ("metrics", SET, "org.apache.kafka.producer"),
                ("match", SET, "client_id=differential"),
            ],
            validate_only=False,
        ),
        codes("NONE"),
    )
    await_interval("2000")
    yield "DescribeConfigs v4: client metrics", describe(4), codes("NONE")
    yield (
        "DescribeConfigs v4: one client metrics config",
        describe(4, keys=["metrics"]),
        codes("NONE"),
    )
    for v in side.versions("GetTelemetrySubscriptions"):
        client, unknown_client = uuid.uuid4().bytes, uuid.uuid4().bytes
        response = subscriptions(v, client)
        subscription = response["SubscriptionId"] if isinstance(response, dict) else 0
        yield f"GetTelemetrySubscriptions v{v}: the first time", response, None
        yield f"GetTelemetrySubscriptions v{v}: too soon", subscriptions(v, client), None
        yield f"PushTelemetry v{v}: without an id", push(v, zero, subscription), None
        yield (
            f"PushTelemetry v{v}: a wrong subscription id",
            push(v, client, subscription + 1),
            None,
        )
        yield (
            f"PushTelemetry v{v}: a valid push after an error",
            push(v, client, subscription, otlp("org.apache.kafka.producer.x")),
            None,
        )
        yield (
            f"PushTelemetry v{v}: too soon",
            push(v, client, subscription, otlp("org.apache.kafka.producer.x")),
            None,
        )
        time.sleep(2.2)
        yield (
            f"PushTelemetry v{v}: not OTLP",
            push(v, client, subscription, b"\xff\xff\xff\xff"),
            None,
        )
        time.sleep(2.2)
        yield (
            f"PushTelemetry v{v}: an unknown compression",
            push(v, client, subscription, otlp("a"), CompressionType=9),
            None,
        )
        time.sleep(2.2)
        yield (
            f"PushTelemetry v{v}: invalid gzip data",
            push(v, client, subscription, otlp("a"), CompressionType=1),
            None,
        )
        time.sleep(2.2)
        yield (
            f"PushTelemetry v{v}: too large",
            push(v, client, subscription, bytes(1_100_000)),
            None,
        )
        yield (
            f"PushTelemetry v{v}: terminating, before the interval",
            push(v, client, subscription, otlp("a"), Terminating=True),
            None,
        )
        yield (
            f"PushTelemetry v{v}: terminating a second time",
            push(v, client, subscription, otlp("a"), Terminating=True),
            None,
        )
        yield (
            f"PushTelemetry v{v}: an unknown client",
            push(v, unknown_client, subscription, otlp("a")),
            None,
        )
        yield f"PushTelemetry v{v}: no metrics", push(v, uuid.uuid4().bytes, subscription), None
    yield (
        "IncrementalAlterConfigs v1: client metrics, all deleted",
        alter(
            1,
            [("interval.ms", DELETE, None), ("metrics", DELETE, None), ("match", DELETE, None)],
            validate_only=False,
        ),
        codes("NONE"),
    )
