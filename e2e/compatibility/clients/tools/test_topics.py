"""kafka-topics.sh, and kafka-configs.sh for topics and brokers."""

import pytest
from harness import wait_until


@pytest.fixture
def configs(topic):
    return f"configs --entity-type topics --entity-name {topic}"


@pytest.mark.parametrize("config", ["", "--config retention.ms=99000"], ids=["plain", "configured"])
def test_topic_is_created(tools, client, name, config):
    line = f"topics --create --topic {name} --partitions 2 --replication-factor 1 {config}"
    tools.succeeds(line, rf"^Created topic {name}\.$")
    wait_until("the topic is listed", lambda: name in client.topics())
    assert client.partitions(name) == [0, 1]
    assert client.config(name)["retention.ms"] == ("99000" if config else "604800000")


@pytest.mark.parametrize(
    "options",
    [
        "--create --if-not-exists",
        "--alter --partitions 3",
        "--describe --unavailable-partitions",
        "--delete",
    ],
)
def test_operation_on_an_existing_topic_succeeds(tools, topic, options):
    tools.succeeds(f"topics {options} --topic {topic}")


def test_existing_topic_cannot_be_created(tools, topic):
    tools.fails(f"topics --create --topic {topic}", f"Topic '{topic}' already exists")


@pytest.mark.parametrize(
    "options, error",
    [
        ("--topic 'bad name'", "InvalidTopicException"),
        ("--topic bad --replication-factor 5", "InvalidReplicationFactorException"),
        ("--topic bad --config retention.ms=soon", "InvalidConfigurationException|Invalid value"),
    ],
    ids=["name", "replicas", "config"],
)
def test_invalid_topic_is_rejected(tools, options, error):
    tools.fails(f"topics --create {options}", error)


def test_topic_is_listed(tools, topic):
    tools.succeeds("topics --list", f"^{topic}$")


def test_topic_is_described_with_each_partition(tools, topic):
    tools.succeeds(
        f"topics --describe --topic {topic}",
        rf"^Topic: {topic}\tTopicId: [\w-]{{22}}\tPartitionCount: 2\tReplicationFactor: 1"
        r"\tConfigs: .*retention.ms=990000",
        rf"^\tTopic: {topic}\tPartition: 0\tLeader: \d+\tReplicas: \d+\tIsr: \d+",
        rf"^\tTopic: {topic}\tPartition: 1\tLeader: \d+",
    )


@pytest.mark.parametrize("action", ["describe", "delete"])
def test_unknown_topic_is_an_error(tools, name, action):
    tools.fails(f"topics --{action} --topic {name}", f"Topic '{name}' does not exist")


def test_if_exists_skips_an_unknown_topic(tools, name):
    tools.succeeds(f"topics --delete --if-exists --topic {name}")


def test_partition_count_cannot_be_reduced(tools, topic):
    error = "InvalidPartitionsException|would not be an increase|currently has"
    tools.fails(f"topics --alter --topic {topic} --partitions 1", error)


@pytest.mark.parametrize(
    "change",
    ["--add-config retention.ms=77000,max.message.bytes=5000", "--delete-config retention.ms"],
)
def test_configs_are_altered(tools, configs, topic, change):
    tools.succeeds(
        f"{configs} --alter {change}", rf"^Completed updating config for topic {topic}\.$"
    )


def test_altered_configs_are_described(tools, configs, topic):
    tools.succeeds(f"{configs} --alter --add-config retention.ms=77000,max.message.bytes=5000")
    tools.succeeds(
        f"{configs} --describe",
        f"^Dynamic configs for topic {topic} are:",
        r"retention.ms=77000 sensitive=false synonyms=\{DYNAMIC_TOPIC_CONFIG:retention.ms=77000",
        "max.message.bytes=5000",
    )


def test_all_configs_include_the_defaults(tools, configs):
    default = r"cleanup.policy=delete sensitive=false synonyms=\{DEFAULT_CONFIG"
    tools.succeeds(f"{configs} --describe --all", default, "compression.type=producer")


def test_invalid_config_value_is_rejected(tools, configs):
    tools.fails(f"{configs} --alter --add-config retention.ms=soon", "Invalid value soon")


def test_unknown_config_is_rejected(tools, configs):
    error = "InvalidConfigurationException|Unknown topic config"
    tools.fails(f"{configs} --alter --add-config no.such=1", error)


def test_broker_configs_are_described(tools, broker_id):
    tools.succeeds(
        f"configs --entity-type brokers --entity-name {broker_id} --describe --all",
        f"^All configs for broker {broker_id} are:",
        "message.max.bytes=1048588",
        "num.partitions=1",
    )
