"""The classic protocol, in which the group's leader computes the assignment."""

import pytest

from .member import COOPERATIVE, LIBRARIES, RANGE, MemberConfig


class TestEager:
    @pytest.fixture
    def group(self, shared_group):
        group = shared_group
        if not group.members:
            group.create_topic("orders", 6)
            group.create_topic("temporary", 2)
            group.subscription = ["orders", "temporary"]
            # The first member leads. Only a leader watches for new partitions, and KafkaJS never
            # does.
            for library in LIBRARIES:
                group.join(MemberConfig(library, RANGE))
        return group

    def test_all_libraries_share_the_partitions(self, group):
        group.assert_healthy()

    def test_added_partitions_are_assigned(self, group):
        group.grow_topic("orders", 9)
        group.assert_healthy()

    def test_deleted_topic_loses_its_owners_and_offsets(self, group):
        group.delete_topic("temporary")
        group.assert_healthy()

    def test_leaving_member_is_removed_at_once(self, group):
        group.keep_only_orders()
        for name in ("librdkafka-classic-0", "kafka-python-classic-0"):
            group.replace(name, group.leave)
        group.assert_healthy()

    def test_killed_leader_is_removed_after_its_session_timeout(self, group):
        group.keep_only_orders()
        group.replace("java-classic-0", group.kill)
        group.assert_healthy()

    def test_paused_member_is_removed_and_rejoins(self, group):
        group.keep_only_orders()
        for name in ("librdkafka-classic-0", "java-classic-0"):
            group.pause_until_evicted(name)
        group.assert_healthy()

    @pytest.mark.parametrize("shutdown", ["stop", "kill"])
    def test_group_continues_after_a_broker_restart(self, group, shutdown):
        group.keep_only_orders()
        group.restart_broker(shutdown)
        group.assert_healthy()

    def test_all_records_are_read_and_committed(self, group):
        group.drain()
        assert group.describe().state == "Empty"


class TestCooperative:
    @pytest.fixture
    def group(self, shared_group):
        if not shared_group.members:
            shared_group.create_topic("orders", 8)
            for library in ("java", "librdkafka", "kafka-python", "franz-go"):
                shared_group.join_incrementally(MemberConfig(library, COOPERATIVE))
        return shared_group

    def test_joins_revoke_only_the_partitions_that_move(self, group):
        group.assert_healthy()

    def test_others_keep_their_partitions_when_a_member_leaves_or_is_killed(self, group):
        for name, stop in [("franz-go-classic-0", group.leave), ("java-classic-0", group.kill)]:
            before = {member: member.assigned for member in group.members.values()}
            stop(name)
            group.wait_until_stable()
            for member in group.members.values():
                assert member.assigned >= before[member], member.name
        group.assert_healthy()

    def test_all_records_are_read_and_committed(self, group):
        group.drain()
        assert group.describe().state == "Empty"
