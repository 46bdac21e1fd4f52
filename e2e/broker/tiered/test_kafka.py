"""Compares the settings and the offsets with Apache Kafka, which runs its `LocalTieredStorage`."""

import itertools

import pytest
from harness import wait_until
from harness.installed import KAFKA_VERSION, maven_file
from harness.protocol import batch
from harness.systems import Kafka
from harness.wire_client import WireClient

from .support import (
    EARLIEST,
    EARLIEST_LOCAL,
    LATEST,
    LATEST_TIERED,
    MAX_TIMESTAMP,
    PENDING_UPLOAD,
    DirectoryBucket,
    Partition,
    cluster_options,
)

pytestmark = pytest.mark.millrace_only("the test starts Apache Kafka itself")
INVALID_CONFIG, TOPIC_RESOURCE, SET, DELETE = 40, 2, 0, 1
ENABLED = {"remote.storage.enable": "true"}
PAUSED = ENABLED | {"remote.log.copy.disable": "true"}
PACKAGE = "org.apache.kafka.server.log.remote.storage"
_numbers = itertools.count()


@pytest.fixture(scope="module")
def clusters(start_module_cluster, tmp_path_factory):
    jar = maven_file(f"org.apache.kafka:kafka-storage:{KAFKA_VERSION}:jar:test-fixtures")
    clients = maven_file(f"org.apache.kafka:kafka-clients:{KAFKA_VERSION}:jar:test-fixtures")
    settings = {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.manager.class.name": f"{PACKAGE}.LocalTieredStorage",
        "remote.log.storage.manager.class.path": f"{jar}:{clients}",
        "rsm.config.dir": tmp_path_factory.mktemp("kafka-bucket"),
        "remote.log.metadata.manager.listener.name": "PLAINTEXT",
        "rlmm.config.remote.log.metadata.topic.replication.factor": 1,
        "rlmm.config.remote.log.metadata.topic.min.isr": 1,
        "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
        "remote.log.manager.task.interval.ms": 200,
        "log.retention.check.interval.ms": 200,
        "log.initial.task.delay.ms": 200,
    }
    bucket = DirectoryBucket(tmp_path_factory.mktemp("bucket"))
    return [
        start_module_cluster(system=Kafka(), settings=settings),
        start_module_cluster(**cluster_options(bucket)),
    ]


def send(cluster, api, version, body):
    return WireClient(cluster.bootstrap).send(cluster.bootstrap, api, version, body)


def create(cluster, name, config):
    configs = [{"Name": key, "Value": str(value)} for key, value in config.items()]
    topic = {"Name": name, "NumPartitions": 1, "ReplicationFactor": 1, "Configs": configs}
    response = send(cluster, "CreateTopics", 7, {"Topics": [topic], "timeoutMs": 10_000})
    return response["Topics"][0]["ErrorCode"]


def alter(cluster, name, changes):
    """A value of None deletes the setting."""
    configs = [
        {"Name": key, "ConfigOperation": DELETE if value is None else SET, "Value": value}
        for key, value in changes.items()
    ]
    resource = {"ResourceType": TOPIC_RESOURCE, "ResourceName": name, "Configs": configs}
    response = send(cluster, "IncrementalAlterConfigs", 1, {"Resources": [resource]})
    return response["Responses"][0]["ErrorCode"]


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        (ENABLED, 0),
        (ENABLED | {"cleanup.policy": "compact"}, INVALID_CONFIG),
        (ENABLED | {"cleanup.policy": "compact,delete"}, INVALID_CONFIG),
        (ENABLED | {"cleanup.policy": ""}, 0),
        (ENABLED | {"retention.ms": 10, "local.retention.ms": 10}, 0),
        (ENABLED | {"retention.ms": 10, "local.retention.ms": 11}, INVALID_CONFIG),
        (ENABLED | {"retention.ms": 10, "local.retention.ms": -1}, INVALID_CONFIG),
        (ENABLED | {"retention.ms": -1, "local.retention.ms": -1}, 0),
        (ENABLED | {"local.retention.ms": 10**10}, INVALID_CONFIG),
        (ENABLED | {"local.retention.ms": -3}, INVALID_CONFIG),
        (ENABLED | {"retention.bytes": 10, "local.retention.bytes": 11}, INVALID_CONFIG),
        (ENABLED | {"retention.bytes": 10, "local.retention.bytes": -1}, INVALID_CONFIG),
        (ENABLED | {"local.retention.bytes": 10}, 0),
        ({"retention.ms": 10, "local.retention.ms": 11}, 0),
        (PAUSED, 0),
        (PAUSED | {"local.retention.ms": 10}, INVALID_CONFIG),
        (PAUSED | {"local.retention.bytes": 10}, INVALID_CONFIG),
        (PAUSED | {"retention.ms": 10, "local.retention.ms": 10}, 0),
        ({"remote.log.copy.disable": "true", "local.retention.ms": 10}, 0),
    ],
    ids=str,
)
def test_creation_is_validated_alike(clusters, config, expected):
    name = f"created-{next(_numbers)}"
    assert [create(cluster, name, config) for cluster in clusters] == [expected] * 2


@pytest.mark.parametrize(
    ("config", "changes", "expected"),
    [
        ({}, ENABLED, 0),
        ({"cleanup.policy": "compact"}, ENABLED, INVALID_CONFIG),
        (ENABLED, {"cleanup.policy": "compact"}, INVALID_CONFIG),
        (ENABLED, {"remote.storage.enable": "false"}, INVALID_CONFIG),
        (ENABLED, {"remote.storage.enable": None}, INVALID_CONFIG),
        (ENABLED, {"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}, 0),
        (ENABLED | {"remote.log.delete.on.disable": "true"}, {"remote.storage.enable": None}, 0),
        (ENABLED | {"local.retention.ms": 10}, PAUSED, INVALID_CONFIG),
        (ENABLED | {"local.retention.ms": 10}, {"retention.ms": "9"}, INVALID_CONFIG),
    ],
    ids=str,
)
def test_changes_are_validated_alike(clusters, config, changes, expected):
    name = f"altered-{next(_numbers)}"
    for cluster in clusters:
        assert create(cluster, name, config) == 0
        Partition(cluster, name).wait_for(LATEST, 0)
    assert [alter(cluster, name, changes) for cluster in clusters] == [expected] * 2


def test_tiered_topic_is_rejected_alike_without_tiered_storage(start_cluster):
    clusters = [start_cluster(system=Kafka()), start_cluster()]
    assert [create(cluster, "events", ENABLED) for cluster in clusters] == [INVALID_CONFIG] * 2


def observe_offsets(cluster):
    """Takes a topic through its life, and returns what ListOffsets and Fetch say at each stage."""
    partition, observed = Partition(cluster, "offsets"), {}

    def observe(stage):
        timestamps = [LATEST, EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, PENDING_UPLOAD]
        for timestamp in [*timestamps, MAX_TIMESTAMP, 0, 2000, 2001, 4000, 9000]:
            observed[stage, timestamp] = partition.lookup(timestamp)
        for offset in range(6):
            fetched = partition.fetch(offset, max_wait_ms=100)
            fields = "ErrorCode", "HighWatermark", "LastStableOffset", "LogStartOffset"
            observed[stage, "fetch", offset] = [fetched[field] for field in fields]

    def produce(timestamp_ms):
        # Two such batches do not fit in a segment.
        data = [{"Index": 0, "Records": batch([bytes(600_000)], timestamp_ms)}]
        topics = [{"Name": "offsets", "PartitionData": data}]
        response = partition.send(
            "Produce", 9, {"Acks": -1, "TimeoutMs": 9000, "TopicData": topics}
        )
        assert response["Responses"][0]["PartitionResponses"][0]["ErrorCode"] == 0

    assert create(cluster, "offsets", ENABLED | {"segment.bytes": 1 << 20, "retention.ms": -1}) == 0
    partition.wait_for(LATEST, 0)
    wait_until("the bucket can be searched", lambda: partition.offset(0) == -1)
    observe("empty")
    if cluster.system.name == "millrace":
        # Kafka never uploads its active segment. This holds back the last batch in the same way.
        lag = {"remote.copy.lag.bytes": "1", "remote.copy.lag.ms": "-1"}
        assert alter(cluster, "offsets", lag | {"segment.ms": "1"}) == 0
    for timestamp_ms in (1000, 2000, 3000, 4000):
        produce(timestamp_ms)
    partition.wait_for(LATEST_TIERED, 2)
    observe("uploaded")
    assert alter(cluster, "offsets", {"local.retention.bytes": "1000"}) == 0
    partition.wait_for(EARLIEST_LOCAL, 3)
    wait_until("the bucket is readable", lambda: partition.fetch(0)["Records"])
    observe("dropped locally")
    partition.delete_records(1)
    observe("deleted records")
    disable = {"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}
    assert alter(cluster, "offsets", disable) == 0
    partition.wait_for(EARLIEST, 3)
    observe("disabled")
    return observed


def test_offsets_are_alike(clusters):
    kafka, millrace = map(observe_offsets, clusters)
    # Before the first upload, Kafka does not know which offset it will upload next.
    pending = [observed.pop(("empty", PENDING_UPLOAD))["Offset"] for observed in (kafka, millrace)]
    assert pending == [-1, 0]
    differences = {key: (kafka[key], millrace[key]) for key in kafka if kafka[key] != millrace[key]}
    assert not differences, "\n".join(map(str, differences.items()))
