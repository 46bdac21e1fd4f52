"""Static membership (KIP-345): a member with an instance ID keeps its place over a restart."""

import time

import pytest
from harness import assert_stays, wait_until

from .group import SESSION_MS, STATIC_SESSION_MS
from .member import CONSUMER_PROTOCOL_LIBRARIES, RANGE, UNIFORM, MemberConfig


@pytest.fixture
def group(request, shared_group):
    group = shared_group
    group.admin.configure(group.id, consumer_session_timeout_ms=STATIC_SESSION_MS)
    if not group.members:
        group.create_topic("orders", 6)
        for library in request.cls.libraries:
            group.join(MemberConfig(library, request.cls.assignor, is_static=True))
    return group


def assert_instance_ids(group, libraries):
    instances = sorted(member.instance for member in group.describe().members)
    assert instances == sorted(f"instance-{library}" for library in libraries)


def restart_without_rebalance(group, member, stop):
    """Stops a member with `Group.leave` or `Group.kill`, and returns its successor."""
    owned = member.assigned
    others = [other for other in group.members.values() if other is not member]
    assignment_counts = [other.assignment_count for other in others]
    stopped_at = time.monotonic()
    stop(member.name)
    assert len(group.describe().members) == len(others) + 1
    successor = group.join(member.config)
    restart_s = time.monotonic() - stopped_at
    assert successor.assigned == owned, f"the restart took {restart_s:.0f} s"
    assert [other.assignment_count for other in others] == assignment_counts
    return successor


class TestClassicProtocol:
    libraries = ["java", "librdkafka", "kafka-python", "franz-go"]
    assignor = RANGE

    def test_instance_ids_are_described(self, group):
        assert_instance_ids(group, self.libraries)
        group.assert_healthy()

    def test_restarted_member_regains_its_partitions_without_a_rebalance(self, group):
        for member in list(group.members.values()):
            generation = max(other.generation for other in group.members.values())
            # Two members are killed and two are closed. Closing franz-go would leave the group.
            stop = group.kill if member.config.library in ("java", "franz-go") else group.leave
            assert restart_without_rebalance(group, member, stop).generation == generation
        group.assert_healthy()

    def test_second_member_with_the_same_instance_id_fences_the_first(self, group):
        for name in ("java-classic-0", "librdkafka-classic-0"):
            first = group.members.pop(name)
            group.join(first.config)
            first.wait_for_exit()
            assert first.is_fenced
        group.assert_healthy()

    def test_member_ids_and_assignments_survive_a_broker_crash(self, group):
        # The generation may change: a leader rejoins if it has seen partitions without a leader,
        # and franz-go rejoins after losing its coordinator.
        before = {member.id: member.assigned for member in group.members.values()}
        group.restart_broker("kill")
        group.assert_healthy()
        group.wait_until_stable()
        assert {member.id: member.assigned for member in group.members.values()} == before

    def test_all_records_are_read_and_committed(self, group):
        group.drain()


class TestConsumerProtocol:
    libraries = CONSUMER_PROTOCOL_LIBRARIES
    assignor = UNIFORM

    def test_instance_ids_are_described(self, group):
        assert_instance_ids(group, self.libraries)
        group.assert_healthy()

    def test_restarted_member_regains_its_partitions_without_a_rebalance(self, group):
        epoch = group.describe().epoch
        for member in list(group.members.values()):
            restart_without_rebalance(group, member, group.leave)
            assert group.describe().epoch == epoch
        group.assert_healthy()

    def test_second_member_with_the_same_instance_id_is_rejected(self, group):
        for first in group.members.values():
            second = group.start_member(first.config, f"{first.name}-second")
            wait_until("the second member is rejected", lambda: second.is_fenced)
            group.wait_until_stable()
        group.assert_healthy()

    def test_group_epoch_survives_a_broker_crash(self, group):
        epoch = group.describe().epoch
        group.restart_broker("kill")
        group.assert_healthy()
        assert group.describe().epoch == epoch

    def test_instance_id_of_a_killed_member_is_released_when_its_session_expires(self, group):
        group.admin.configure(group.id, consumer_session_timeout_ms=SESSION_MS)
        # The new timeout applies from each member's next heartbeat.
        assert_stays("the group is stable", lambda: group.describe().state == "Stable", 2)
        for name in list(group.members):
            group.replace(name, group.kill)
        group.assert_healthy()

    def test_all_records_are_read_and_committed(self, group):
        group.drain()
