"""librdkafka with the consumer group protocol (KIP-848)."""

from functools import partial

import pytest
from confluent_kafka import ConsumerGroupState, ConsumerGroupType, KafkaError, TopicPartition
from harness import wait_until

from .client import numbered_records, only

pytestmark = only("librdkafka")


class Member:
    """A consumer that appends its rebalance callbacks to `events`, which members may share."""

    def __init__(self, client, *topics, events=None, **settings):
        self.events = [] if events is None else events
        self.records, self.errors = [], []
        self.before_revocation = lambda: None
        settings |= {"metadata_max_age_ms": 3_000, "topic_metadata_refresh_interval_ms": 1_000}
        self.consumer = client.consumer(group_protocol="consumer", **settings)
        self.subscribe(*topics)

    def subscribe(self, *topics):
        kinds = ("assign", "revoke", "lost")
        callbacks = {f"on_{kind}": partial(self._on_rebalance, kind) for kind in kinds}
        self.consumer.subscribe(list(topics), **callbacks)

    def _on_rebalance(self, kind, consumer, partitions):
        self.events.append((self, kind, pairs(partitions)))
        if kind == "revoke":
            self.before_revocation()
        if kind == "assign":
            consumer.incremental_assign(partitions)
        else:
            consumer.incremental_unassign(partitions)

    def owned(self):
        return pairs(self.consumer.assignment())

    def has_released_partitions(self):
        return any(kind != "assign" for _, kind, _ in self.events)

    def wait_until_owns(self, partition_counts):
        expected = {(topic, n) for topic, count in partition_counts.items() for n in range(count)}
        poll_until(f"the member owns {partition_counts}", lambda: self.owned() == expected, self)
        return self

    def commit(self, topic, partition, offset):
        """Returns the partition's error, or None."""
        offsets = [TopicPartition(topic, partition, offset)]
        return self.consumer.commit(offsets=offsets, asynchronous=False)[0].error

    def assert_fatal_error(self, word):
        poll_until("the member reports an error", lambda: self.errors, self)
        assert {error.code() for error in self.errors} == {KafkaError._FATAL}
        assert word in self.errors[0].str()


@pytest.fixture
def join(client, group_id):
    return partial(Member, client, group_id=group_id)


def pairs(partitions):
    return {(entry.topic, entry.partition) for entry in partitions}


def poll_until(description, condition, *members):
    def poll():
        for member in members:
            for message in member.consumer.consume(1, 0.05):
                if message.error():
                    member.errors.append(message.error())
                else:
                    member.records.append(message)
        return condition()

    wait_until(description, poll, interval_s=0)


def wait_until_each_owns(count, *members):
    def is_balanced():
        return all(len(member.owned()) == count for member in members)

    poll_until(f"each member owns {count} partitions", is_balanced, *members)


def test_member_owns_all_partitions_and_resumes_from_the_commit(client, join):
    first, second = client.new_topic(2), client.new_topic()
    client.send(first, numbered_records(10))
    member = join(first, second).wait_until_owns({first: 2, second: 1})
    poll_until("all records are read", lambda: len(member.records) == 10, member)
    assert member.commit(first, 0, 7) is None
    member.consumer.close()
    member = join(first, second)
    poll_until("the remaining records are read", lambda: len(member.records) == 3, member)
    assert member.records[0].offset() == 7


def test_regex_beside_a_name_matches_existing_and_new_topics(client, join, topic, name):
    client.create_topic(f"{name}-1", 2)
    member = join(f"^{name}-[[:digit:]]+", topic).wait_until_owns({f"{name}-1": 2, topic: 1})
    client.create_topic(f"{name}-x")
    client.create_topic(f"{name}-2")
    member.wait_until_owns({f"{name}-1": 2, f"{name}-2": 1, topic: 1})


def test_invalid_regex_is_a_fatal_error(join):
    # librdkafka validates the regex first. It accepts a backreference, but RE2 does not.
    join(r"^(a)\1").assert_fatal_error("expression")


def test_partitions_are_added_without_revocation_and_revoked_with_their_topic(client, join):
    topic, other = client.new_topic(2), client.new_topic()
    member = join(topic, other).wait_until_owns({topic: 2, other: 1})
    client.create_partitions(topic, 4)
    member.wait_until_owns({topic: 4, other: 1})
    assert not member.has_released_partitions()
    client.delete_topic(topic)
    member.wait_until_owns({other: 1})
    changes = [(kind, partitions) for _, kind, partitions in member.events if partitions]
    assert changes[-1] == ("revoke", {(topic, n) for n in range(4)})


def test_partition_is_revoked_and_can_be_committed_before_it_moves(client, join, group_id):
    topic, events, commit_errors = client.new_topic(4), [], []
    first = join(topic, events=events).wait_until_owns({topic: 4})
    before = first.owned()
    first.before_revocation = lambda: commit_errors.append(first.commit(topic, 3, 33))
    second = join(topic, events=events)
    wait_until_each_owns(2, first, second)
    first.before_revocation = lambda: None
    moved = before - first.owned()
    expected = [(first, "assign", before), (first, "revoke", moved), (second, "assign", moved)]
    assert [(member, kind, changed) for member, kind, changed in events if changed] == expected
    assert commit_errors == [None]
    assert client.committed(group_id) == {3: 33}


@pytest.mark.parametrize("assignor, partitions", [("range", 2), ("uniform", 1)])
def test_remote_assignor_divides_two_topics(client, join, group_id, assignor, partitions):
    topics = client.new_topic(partitions), client.new_topic(partitions)
    members = [join(*topics, group_remote_assignor=assignor) for _ in range(2)]
    wait_until_each_owns(partitions, *members)
    assert client.describe_group(group_id).partition_assignor == assignor
    for member in members:
        assert len({number for _, number in member.owned()}) == 1


def test_unknown_assignor_is_a_fatal_error(join, topic):
    join(topic, group_remote_assignor="nonsense").assert_fatal_error("assignor")


def test_close_and_unsubscribe_leave_the_group_at_once(client, join, group_id):
    topic = client.new_topic(4)
    staying, leaving = join(topic), join(topic)
    wait_until_each_owns(2, staying, leaving)
    leaving.consumer.close()
    assert len(client.describe_group(group_id).members) == 1
    staying.wait_until_owns({topic: 4})
    staying.consumer.unsubscribe()
    poll_until("the member has left", lambda: not client.describe_group(group_id).members, staying)
    assert staying.owned() == set()
    staying.subscribe(topic)
    staying.wait_until_owns({topic: 4}).consumer.close()
    assert client.describe_group(group_id).state == ConsumerGroupState.EMPTY


def test_static_member_regains_its_partitions_without_a_rebalance(client, join, group_id):
    topic = client.new_topic(4)
    other, member = join(topic), join(topic, group_instance_id="one")
    wait_until_each_owns(2, other, member)
    before, other_events = member.owned(), list(other.events)
    member.consumer.close()
    assert len(client.describe_group(group_id).members) == 2
    member = join(topic, group_instance_id="one")
    poll_until("the member regains its partitions", lambda: member.owned() == before, other, member)
    assert other.events == other_events


def test_second_member_with_the_same_instance_id_is_rejected(join, topic):
    first = join(topic, group_instance_id="one").wait_until_owns({topic: 1})
    join(topic, group_instance_id="one").assert_fatal_error("instance")
    assert first.commit(topic, 0, 1) is None


def test_outsider_cannot_commit_to_a_group_with_members(client, join, topic, group_id):
    join(topic).wait_until_owns({topic: 1})
    outsider = client.consumer(group_id=group_id)
    with client.raises(KafkaError.UNKNOWN_MEMBER_ID):
        outsider.commit(offsets=[TopicPartition(topic, 0, 5)], asynchronous=False)
    assert client.committed(group_id) == {}


def test_member_that_exceeds_the_poll_interval_leaves_and_rejoins(client, join, group_id):
    topic = client.new_topic(2)
    slow = join(topic, max_poll_interval_ms=3_000).wait_until_owns({topic: 2})
    wait_until("the member has left", lambda: not client.describe_group(group_id).members)
    poll_until("the partitions are revoked or lost", slow.has_released_partitions, slow)
    assert slow.wait_until_owns({topic: 2}).commit(topic, 0, 3) is None


def test_group_is_described_and_listed_by_type_and_state(client, join, group_id):
    topic, stable = client.new_topic(3), ConsumerGroupState.STABLE
    joined = join(topic, client_id="described", group_instance_id="one").wait_until_owns({topic: 3})
    wait_until("the group is stable", lambda: client.describe_group(group_id).state == stable)
    group = client.describe_group(group_id)
    assert (group.type, group.partition_assignor) == (ConsumerGroupType.CONSUMER, "uniform")
    (member,) = group.members
    assert (member.client_id, member.group_instance_id) == ("described", "one")
    assert (member.member_id, member.host) == (joined.consumer.memberid(), client.member_host())
    assert pairs(member.assignment.topic_partitions) == joined.owned()
    assert pairs(member.target_assignment.topic_partitions) == joined.owned()
    assert group_id in client.groups(types={ConsumerGroupType.CONSUMER})
    assert group_id not in client.groups(types={ConsumerGroupType.CLASSIC})
    assert group_id in client.groups(states={stable})
    assert group_id not in client.groups(states={ConsumerGroupState.EMPTY})


def test_only_an_empty_group_can_be_altered_or_deleted(client, join, topic, group_id):
    member = join(topic).wait_until_owns({topic: 1})
    with client.raises(KafkaError.UNKNOWN_MEMBER_ID):
        client.alter_offset(group_id, topic, 1)
    with client.raises(KafkaError.NON_EMPTY_GROUP):
        client.delete_group(group_id)
    member.consumer.close()
    client.alter_offset(group_id, topic, 42)
    assert client.committed(group_id) == {0: 42}
    client.delete_group(group_id)
    assert client.committed(group_id) == {}
