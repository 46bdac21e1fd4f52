"""Both protocols in one group: the online upgrade from the classic protocol, and the downgrade."""

from itertools import cycle

import pytest

from .member import (
    CONSUMER_PROTOCOL_LIBRARIES,
    COOPERATIVE,
    LIBRARIES,
    RANGE,
    UNIFORM,
    MemberConfig,
)


def replace_classic_members(group):
    classic = [member for member in group.members.values() if member.config.protocol == "classic"]
    for member, library in zip(classic, cycle(CONSUMER_PROTOCOL_LIBRARIES)):
        group.leave(member.name)
        group.join(MemberConfig(library, UNIFORM))


class MixedProtocolTests:
    """A subclass chooses the `assignor` and the `libraries` of the classic members."""

    @pytest.fixture
    def group(self, shared_group):
        group = shared_group
        if not group.members:
            group.create_topic("orders", 8)
            group.create_topic("temporary", 2)
            group.subscription = ["orders", "temporary"]
            # Java joins first to become the leader. A librdkafka leader adds user data to
            # cooperative assignments, and Kafka does not upgrade such a group.
            for library in self.libraries:
                group.join(MemberConfig(library, self.assignor), wait=library == "java")
            group.wait_until_stable()
            assert group.describe().type == "Classic"
            for library in CONSUMER_PROTOCOL_LIBRARIES:
                group.join(MemberConfig(library, UNIFORM))
                assert group.describe().type == "Consumer"
        return group

    def test_group_continues_after_its_upgrade(self, group):
        group.assert_healthy()

    def test_added_partitions_are_assigned(self, group):
        group.grow_topic("orders", 12)
        group.assert_healthy()

    def test_deleted_topic_loses_its_owners_and_offsets(self, group):
        group.delete_topic("temporary")
        group.subscription = ["orders"]
        group.assert_healthy()

    @pytest.mark.parametrize("stop", ["leave", "kill"])
    def test_members_of_both_protocols_stop_and_rejoin(self, group, stop):
        for library in CONSUMER_PROTOCOL_LIBRARIES:
            for protocol in ("classic", "consumer"):
                group.replace(f"{library}-{protocol}-0", getattr(group, stop))
        group.assert_healthy()

    def test_paused_members_of_both_protocols_are_removed_and_rejoin(self, group):
        for name in ("librdkafka-classic-0", "java-consumer-0"):
            group.pause_until_evicted(name)
        group.assert_healthy()

    @pytest.mark.parametrize("shutdown", ["stop", "kill"])
    def test_group_continues_after_a_broker_restart(self, group, shutdown):
        group.restart_broker(shutdown)
        group.assert_healthy()

    def test_classic_members_are_replaced_one_by_one(self, group):
        replace_classic_members(group)
        assert {member.protocol for member in group.describe().members} == {"consumer"}
        group.assert_healthy()

    def test_group_is_downgraded_when_the_last_consumer_protocol_member_leaves(self, group):
        group.keep_only_orders()
        replace_classic_members(group)
        for name, library in zip(list(group.members), cycle(self.libraries)):
            group.join(MemberConfig(library, self.assignor))
            assert group.describe().type == "Consumer"
            group.leave(name)
            group.wait_until_stable()
        assert group.describe().type == "Classic"
        group.assert_healthy()

    def test_all_records_are_read_and_committed(self, group):
        group.drain()
        assert group.describe().state == "Empty"


class TestEager(MixedProtocolTests):
    assignor = RANGE
    libraries = LIBRARIES


class TestCooperative(MixedProtocolTests):
    assignor = COOPERATIVE
    # kafka-python keeps claiming partitions that it has lost, so they would stay unassigned.
    libraries = ["java", "librdkafka", "franz-go"]
