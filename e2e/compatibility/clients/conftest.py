"""The broker that the tests of a module share, and unique names on it."""

import os
import uuid

import pytest

pytest.register_assert_rewrite(
    "compatibility.clients.check_program", "compatibility.clients.groups.group"
)

# All other settings keep their defaults, because the tests check those defaults.
SETTINGS = {
    # A check of DescribeConfigs expects this setting to come from the properties file.
    "num.partitions": 1,
    # Each step of a rebalance in the consumer protocol waits for a heartbeat.
    "group.consumer.heartbeat.interval.ms": 500,
    "group.consumer.min.heartbeat.interval.ms": 500,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
}
KAFKA_SETTINGS = SETTINGS | {
    "share.coordinator.state.topic.num.partitions": 4,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
}

# An existing broker must not depend on the `system` fixture, which requires Millrace's binaries.
if os.environ.get("CLIENTS_BOOTSTRAP"):

    @pytest.fixture(scope="module")
    def bootstrap():
        return os.environ["CLIENTS_BOOTSTRAP"]

else:

    @pytest.fixture(scope="module")
    def bootstrap(system, start_module_cluster):
        settings = KAFKA_SETTINGS if system.name == "kafka" else SETTINGS
        return start_module_cluster(settings=settings).bootstrap


@pytest.fixture
def name():
    """An unused name for a topic or another resource."""
    return f"name-{uuid.uuid4().hex}"


@pytest.fixture
def group_id(name):
    return f"group-{name}"
