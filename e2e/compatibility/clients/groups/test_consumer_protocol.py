"""The consumer protocol (KIP-848), in which the broker computes the assignment."""

import pytest
from harness import wait_until

from .member import CONSUMER_PROTOCOL_LIBRARIES, UNIFORM, MemberConfig

SUBSCRIBED_BY_NAME = ["java-consumer-0", "librdkafka-consumer-0"]
SUBSCRIBED_BY_REGEX = ["java-consumer-1", "librdkafka-consumer-1"]


@pytest.fixture
def group(shared_group):
    group = shared_group
    if not group.members:
        group.create_topic("orders", 6)
        group.create_topic("temporary", 2)
        group.subscription = ["orders", "temporary", "later"]
        for by_regex in (False, True):
            for library in CONSUMER_PROTOCOL_LIBRARIES:
                group.join_incrementally(MemberConfig(library, UNIFORM, by_regex))
    return group


def test_joins_revoke_only_the_partitions_that_move(group):
    assert group.describe().type == "Consumer"
    group.assert_healthy()


def test_added_partitions_are_assigned(group):
    group.grow_topic("orders", 9)
    group.assert_healthy()


def test_topic_that_is_created_later_is_assigned(group):
    group.create_topic("later", 3)
    group.assert_healthy()


def test_deleted_topic_loses_its_owners_and_offsets(group):
    group.delete_topic("temporary")
    # With a regex, the Java client 4.3 requests metadata by topic ID. The response for a deleted
    # topic has no name, as in Apache Kafka. The client then throws an IllegalStateException and
    # never refreshes its metadata again, so it must restart before it can take another topic.
    java = group.members["java-consumer-1"]
    wait_until("the Java member releases the topic", lambda: java.assigned <= group.partitions())
    group.replace(java.name, group.leave)
    group.assert_healthy()


def test_leaving_member_is_removed_at_once(group):
    for name in SUBSCRIBED_BY_NAME:
        group.replace(name, group.leave)
    group.assert_healthy()


def test_killed_member_is_removed_after_its_session_timeout(group):
    for name in SUBSCRIBED_BY_REGEX:
        group.replace(name, group.kill)
    group.assert_healthy()


def test_paused_member_is_removed_and_rejoins(group):
    for name in SUBSCRIBED_BY_NAME:
        group.pause_until_evicted(name)
    group.assert_healthy()


@pytest.mark.parametrize("shutdown", ["stop", "kill"])
def test_group_continues_after_a_broker_restart(group, shutdown):
    group.restart_broker(shutdown)
    group.assert_healthy()


def test_all_records_are_read_and_committed(group):
    group.drain()
    assert group.describe().state == "Empty"
