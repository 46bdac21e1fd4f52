"""A broker for each module, and the group that its consecutive tests share."""

import pytest

from ..programs import go_command, java_command, node_command, python_command
from .group import SESSION_MS, Group

SETTINGS = {
    # A client must not create a deleted topic again.
    "auto.create.topics.enable": "false",
    # The consumer protocol gets the timeouts that the classic members choose for themselves.
    "group.consumer.session.timeout.ms": SESSION_MS,
    "group.consumer.min.session.timeout.ms": SESSION_MS,
    "group.consumer.heartbeat.interval.ms": 500,
    "group.consumer.min.heartbeat.interval.ms": 500,
}
# A killed Kafka broker leads its partitions as soon as it restarts, is fenced when its old session
# expires, and then leads again. If it is still loading groups at that point, Kafka 4.3.1 serves
# them from partially loaded state. A long session avoids that.
KAFKA_SETTINGS = SETTINGS | {"broker.session.timeout.ms": 20_000}


@pytest.fixture(scope="module")
def broker(system, start_module_cluster):
    settings = KAFKA_SETTINGS if system.name == "kafka" else SETTINGS
    return start_module_cluster(settings=settings).nodes[1]


@pytest.fixture(scope="session")
def commands():
    return {
        "admin": java_command("Administrator"),
        "java": java_command("GroupMember"),
        "librdkafka": python_command("groups.librdkafka_member"),
        "kafka-python": python_command("groups.kafka_python_member"),
        "franz-go": go_command("member"),
        "kafkajs": node_command("kafkajs/member.cjs"),
    }


@pytest.fixture(scope="module")
def reusable_groups(broker):
    """The groups that passed tests have left running, by the tests' module or class."""
    groups = {}
    yield groups
    for group in groups.values():
        group.close()


@pytest.fixture
def shared_group(request, broker, commands, reusable_groups, tmp_path_factory):
    """The previous test's group, or else a new one without topics and members."""
    scope, failures = request.node.parent, request.session.testsfailed
    group = reusable_groups.pop(scope, None)
    group = group or Group(broker, commands, tmp_path_factory.mktemp("members"))
    yield group
    if group.members and request.session.testsfailed == failures:
        reusable_groups[scope] = group
    else:
        group.close()
