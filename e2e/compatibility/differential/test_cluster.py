"""The quorum, features, elections, reassignments and log directories."""

import time

from .broker import CLUSTER_METADATA, UNKNOWN_BROKER
from .cases import Case, differential


@differential
def test_quorum(broker):
    def request_for(*topics):
        return {
            "Topics": [
                {"TopicName": t, "Partitions": [{"PartitionIndex": p} for p in ps]}
                for t, ps in topics
            ]
        }

    for version in broker.versions("DescribeQuorum"):
        for description, body in (
            ("the metadata partition", request_for((CLUSTER_METADATA, [0]))),
            ("another partition", request_for((CLUSTER_METADATA, [1]))),
            ("another topic", request_for((broker.name("missing"), [0]))),
            ("an empty list", request_for()),
            ("no partitions", request_for((CLUSTER_METADATA, []))),
            ("two topics", request_for((CLUSTER_METADATA, [0]), (broker.name("missing"), [0]))),
            ("the metadata partition twice", request_for((CLUSTER_METADATA, [0, 0]))),
        ):
            response = without_positions(broker.request("DescribeQuorum", version, body))
            yield Case(f"DescribeQuorum v{version}: {description}", response)


def without_positions(response):
    """Normalizes epochs, offsets and times, which depend on each broker's metadata history.

    What remains to compare is that the log is not empty and that no voter lags.
    """
    topics = response["Topics"] if isinstance(response, dict) else ()
    for partition in (each for topic in topics for each in topic["Partitions"]):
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


@differential
def test_features(broker):
    def update(version, description, name, level, upgrade_type):
        item = {"Feature": name, "MaxVersionLevel": level}
        item |= {"AllowDowngrade": upgrade_type != 1, "UpgradeType": upgrade_type}
        body = {"timeoutMs": 20_000, "FeatureUpdates": [item], "ValidateOnly": True}
        return broker.case("UpdateFeatures", version, description, body)

    for version in broker.versions("UpdateFeatures"):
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
            yield update(version, description, name, level, kind)
        if version:
            for description, name, level, kind in (
                ("a safe downgrade", "group.version", 0, 2),
                ("an unsafe downgrade", "group.version", 0, 3),
                ("type 0", "group.version", 1, 0),
                ("type 9", "group.version", 1, 9),
                ("a safe downgrade of metadata.version", "metadata.version", 25, 2),
                ("an unsafe downgrade of metadata.version", "metadata.version", 25, 3),
            ):
                yield update(version, description, name, level, kind)
        item = {"Feature": "group.version", "MaxVersionLevel": 1}
        body = {"timeoutMs": 20_000, "FeatureUpdates": [item, item]}
        yield broker.case("UpdateFeatures", version, "a feature twice", body)
        body = {"timeoutMs": 20_000, "FeatureUpdates": []}
        yield broker.case("UpdateFeatures", version, "no updates", body)


@differential
def test_elections(broker):
    topic = broker.create("elect", 2)
    for version in broker.versions("ElectLeaders"):
        for kind in (0, 1, 9) if version >= 1 else (0,):
            for description, requested in (
                ("a partition", [(topic, [0])]),
                ("two partitions", [(topic, [1, 0])]),
                ("an unknown partition", [(topic, [7, 0])]),
                ("a negative partition", [(topic, [-1])]),
                ("an unknown topic", [(broker.name("missing"), [0])]),
                ("no partitions", [(topic, [])]),
                ("no topics", []),
                ("a topic twice", [(topic, [0]), (topic, [0])]),
                ("a partition twice", [(topic, [0, 0])]),
                ("all", None),
            ):
                topics = requested and [{"Topic": t, "Partitions": p} for t, p in requested]
                body = {"TopicPartitions": topics, "TimeoutMs": 20_000, "ElectionType": kind}
                response = broker.request("ElectLeaders", version, body)
                # Ignore unrelated topics.
                if requested is None and isinstance(response, dict):
                    results = response["ReplicaElectionResults"]
                    response["ReplicaElectionResults"] = [r for r in results if r["Topic"] == topic]
                yield Case(f"ElectLeaders v{version}: type {kind}, {description}", response)


@differential
def test_reassignments(broker):
    broker.create("reassign", 2)
    topic, missing_topic = broker.name("reassign"), broker.name("missing")
    for version in broker.versions("AlterPartitionReassignments"):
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
            for allow_rf_change in (True, False) if version >= 1 else (True,):
                topics = [
                    {"Name": t, "Partitions": [{"PartitionIndex": p, "Replicas": r} for p, r in ps]}
                    for t, ps in requested
                ]
                body = {
                    "TimeoutMs": 20_000,
                    "Topics": topics,
                    "AllowReplicationFactorChange": allow_rf_change,
                }
                name = description if allow_rf_change else f"{description}, fixed replica count"
                yield broker.case("AlterPartitionReassignments", version, name, body)
    for version in broker.versions("ListPartitionReassignments"):
        for description, requested in (
            ("all", None),
            ("none", []),
            ("a topic", [(topic, [0, 1])]),
            ("an unknown partition", [(topic, [7])]),
            ("an unknown topic", [(missing_topic, [0])]),
            ("no partitions", [(topic, [])]),
        ):
            topics = requested and [{"Name": t, "PartitionIndexes": p} for t, p in requested]
            body = {"TimeoutMs": 20_000, "Topics": topics}
            yield broker.case("ListPartitionReassignments", version, description, body)


@differential
def test_log_directories(broker):
    broker.create("directories", 2)
    topic, missing_topic = broker.name("directories"), broker.name("missing")
    body = {"Topics": [{"Topic": topic, "Partitions": [0]}]}
    current_dir = broker.request("DescribeLogDirs", 4, body)["Results"][0]["LogDir"]
    for version in broker.versions("AlterReplicaLogDirs"):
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
            dirs = [
                {"Path": d, "Topics": [{"Name": t, "Partitions": p} for t, p in ts]}
                for d, ts in requested
            ]
            body = {"Dirs": dirs}
            response = broker.request("AlterReplicaLogDirs", version, body)
            if isinstance(response, dict):
                response["Results"].sort(key=lambda r: r["TopicName"])
                for result in response["Results"]:
                    result["Partitions"].sort(key=lambda p: p["PartitionIndex"])
            yield Case(f"AlterReplicaLogDirs v{version}: {description}", response)


@differential
def test_unregister_broker(broker):
    for version in broker.versions("UnregisterBroker"):
        for description, broker_id in (
            ("an unknown broker", UNKNOWN_BROKER),
            ("a negative broker id", -1),
        ):
            yield broker.case("UnregisterBroker", version, description, {"BrokerId": broker_id})
