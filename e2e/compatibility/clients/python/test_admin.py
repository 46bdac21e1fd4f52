"""The admin clients manage topics, their records and their configs, and describe the cluster."""

import kafka.admin
import pytest
from aiokafka.admin import config_resource
from confluent_kafka import KafkaError, TopicCollection
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, ConfigSource
from harness import wait_until
from harness.clients import TIMEOUT_S

from .client import (
    EARLIEST,
    LATEST,
    MAX_TIMESTAMP,
    RETAIN_FOREVER,
    numbered_records,
    only,
    random_bytes,
)
from .librdkafka_client import result

DEFAULT_RETENTION_MS = "604800000"
# Each change has a config, an operation, its operand, and the resulting value.
INCREMENTAL_CHANGES = [
    ("retention.ms", "SET", "99", "99"),
    ("cleanup.policy", "APPEND", "compact", "delete,compact"),
    ("cleanup.policy", "SUBTRACT", "delete", "compact"),
    ("retention.ms", "DELETE", None, DEFAULT_RETENTION_MS),
]


@pytest.fixture
def configured_topic(client):
    topic = client.new_topic(retention_ms=4711)
    config = client.config(topic)
    assert (config["retention.ms"], config["max.message.bytes"]) == ("4711", "1048588")
    return topic


def wait_for_config(client, topic, name, value):
    wait_until(f"{name} is {value}", lambda: client.config(topic)[name] == value)


@only("librdkafka", "kafka-python")
def test_offsets_are_listed_by_position_and_by_timestamp(client):
    topic = client.new_topic(**RETAIN_FOREVER)
    records = [{"value": b"v", "timestamp_ms": stamp} for stamp in (5_000, 9_000, 7_000, 8_000)]
    client.send(topic, records, linger_ms=100)
    for timestamp, offset in {EARLIEST: 0, LATEST: 4, MAX_TIMESTAMP: 1, 8_500: 1}.items():
        for level in ("read_uncommitted", "read_committed"):
            assert client.list_offsets(topic, timestamp, isolation_level=level) == [offset]


def test_delete_records_advances_the_log_start_up_to_the_end(client, topic):
    client.send(topic, numbered_records(20))
    assert client.delete_records(topic, 6) == 6
    assert client.read(topic, 1, offset=0)[0].offset == 6
    with client.raises(KafkaError.OFFSET_OUT_OF_RANGE):
        client.delete_records(topic, 21)
    assert client.delete_records(topic, LATEST) == 20


def test_topic_is_created_listed_expanded_and_deleted(client):
    topic = client.new_topic(3)
    assert topic in client.topics()
    assert client.partitions(topic) == [0, 1, 2]
    client.create_partitions(topic, 5)
    wait_until("the topic has five partitions", lambda: client.partitions(topic) == [0, 1, 2, 3, 4])
    with client.raises(KafkaError.INVALID_PARTITIONS):
        client.create_partitions(topic, 4)
    client.delete_topic(topic)
    wait_until("the topic is no longer listed", lambda: topic not in client.topics())
    with client.raises(KafkaError.UNKNOWN_TOPIC_OR_PART):
        client.delete_topic(topic)


@only("librdkafka")
def test_topic_is_described_with_its_replicas(client):
    topic = client.new_topic(3)
    partition = client.topics()[topic].partitions[0]
    assert partition.replicas == [partition.leader]
    found = result(client.admin.describe_topics(TopicCollection([topic])))
    assert (found.name, len(found.partitions), found.is_internal) == (topic, 3, False)


def test_invalid_or_only_validated_topic_is_not_created(client, topic, name):
    with client.raises(KafkaError.TOPIC_ALREADY_EXISTS):
        client.create_topic(topic)
    with client.raises(KafkaError.TOPIC_EXCEPTION):
        client.create_topic("bad name")
    with client.raises(KafkaError.INVALID_REPLICATION_FACTOR):
        client.create_topic(name, replicas=4)
    for config in ({"retention_ms": "soon"}, {"no_such_setting": 1}):
        with client.raises(KafkaError.INVALID_CONFIG):
            client.create_topic(name, **config)
    if client.name == "aiokafka":
        with client.raises(KafkaError.INVALID_PARTITIONS):
            client.create_topic(name, partitions=0)
    if client.name == "kafka-python":
        # A bare name asks for the broker's default partition count and replication factor.
        client.admin.create_topics([name], validate_only=True)
    client.create_topic(name, validate_only=True)
    assert name not in client.topics()


@only("librdkafka")
def test_configs_have_sources_and_change_incrementally(client, configured_topic):
    def alter(name, operation, operand):
        change = ConfigEntry(name, operand, incremental_operation=AlterConfigOpType[operation])
        resource = ConfigResource("topic", configured_topic, incremental_configs=[change])
        result(client.admin.incremental_alter_configs([resource]))

    entries = client.config_entries(configured_topic)
    assert entries["retention.ms"].source == ConfigSource.DYNAMIC_TOPIC_CONFIG.value
    assert entries["max.message.bytes"].source == ConfigSource.DEFAULT_CONFIG.value
    for name, operation, operand, value in INCREMENTAL_CHANGES:
        alter(name, operation, operand)
        wait_for_config(client, configured_topic, name, value)
    with client.raises(KafkaError.INVALID_CONFIG):
        alter("retention.ms", "SET", "soon")


@only("kafka-python")
def test_configs_change_incrementally(client, configured_topic):
    def alter(name, operation, operand):
        kind, changes = kafka.admin.ConfigResourceType.TOPIC, {name: (operation, operand)}
        resource = kafka.admin.ConfigResource(kind, configured_topic, configs=changes)
        return client.admin.alter_configs([resource])

    for name, operation, operand, value in INCREMENTAL_CHANGES:
        alter(name, operation, operand)
        wait_for_config(client, configured_topic, name, value)
    # Unlike the other admin calls, alter_configs returns its error.
    assert "InvalidConfigurationError" in str(alter("retention.ms", "SET", "soon"))


@only("aiokafka")
def test_alter_configs_resets_the_omitted_configs(client, configured_topic):
    def error_of_altering(config):
        kind = config_resource.ConfigResourceType.TOPIC
        resource = config_resource.ConfigResource(kind, configured_topic, config)
        (response,) = client.admin.alter_configs([resource])
        return response.resources[0][0]

    assert error_of_altering({"cleanup.policy": "compact"}) == KafkaError.NO_ERROR
    wait_for_config(client, configured_topic, "cleanup.policy", "compact")
    assert client.config(configured_topic)["retention.ms"] == DEFAULT_RETENTION_MS
    assert error_of_altering({"retention.ms": "soon"}) == KafkaError.INVALID_CONFIG


@only("librdkafka")
def test_cluster_is_described_with_its_id_and_controller(client):
    cluster = client.admin.describe_cluster().result(TIMEOUT_S)
    (broker,) = cluster.nodes
    assert len(cluster.cluster_id) == 22
    assert f"{broker.host}:{broker.port}" == client.bootstrap
    assert cluster.controller.id == broker.id


@only("kafka-python")
def test_cluster_is_described_with_its_log_directories(client, topic):
    cluster = client.admin.describe_cluster()
    (broker,) = cluster["brokers"]
    assert len(cluster["cluster_id"]) == 22
    assert f"{broker['host']}:{broker['port']}" == client.bootstrap
    client.send(topic, [{"value": random_bytes(300_000)}])
    (directories,) = client.admin.describe_log_dirs([topic])
    assert topic in str(directories)


@only("aiokafka")
def test_cluster_is_described_with_its_controller(client):
    cluster = client.admin.describe_cluster()
    (broker,) = cluster["brokers"]
    assert f"{broker['host']}:{broker['port']}" == client.bootstrap
    assert cluster["controller_id"] == broker["node_id"]
