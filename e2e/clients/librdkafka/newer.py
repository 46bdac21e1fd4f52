"""librdkafka checks for the consumer group protocol (group.protocol=consumer, KIP-848).

Usage: newer.py BOOTSTRAP PEER
"""

import time

from confluent_kafka import (
    ConsumerGroupState,
    ConsumerGroupTopicPartitions,
    ConsumerGroupType,
    KafkaException,
    TopicPartition,
)
from confluent_kafka.admin import NewPartitions, NewTopic
from peer import BOOTSTRAP, admin, consumer, create_topic, expect_error, result, send
from statements import TIMEOUT_S, end, eventually, expect, host, name, states


class Member:
    """A consumer that records its rebalance callbacks in `events`, which members may share."""

    def __init__(self, group, label, events=None, before_revoked=None, **settings):
        self.label, self.events, self.before_revoked = (
            label,
            [] if events is None else events,
            before_revoked,
        )
        self.records, self.errors, self.error_messages = [], [], []
        self.reader = consumer(
            group_protocol="consumer",
            group_id=group,
            client_id=label,
            metadata_max_age_ms=3_000,
            topic_metadata_refresh_interval_ms=1_000,
            **settings,
        )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.reader.close()

    def subscribe(self, *topics):
        self.reader.subscribe(
            list(topics), on_assign=self._assigned, on_revoke=self._revoked, on_lost=self._lost
        )
        return self

    def _assigned(self, reader, partitions):
        reader.incremental_assign(partitions)
        self.events.append((self.label, "assigned", partition_names(partitions)))

    def _revoked(self, reader, partitions):
        if self.before_revoked:
            self.before_revoked()
        self.events.append((self.label, "revoked", partition_names(partitions)))
        reader.incremental_unassign(partitions)

    def _lost(self, reader, partitions):
        self.events.append((self.label, "lost", partition_names(partitions)))
        reader.incremental_unassign(partitions)

    def poll_once(self):
        message = self.reader.poll(0.05)
        if message is not None and message.error():
            self.errors.append(message.error().name())
            self.error_messages.append(message.error().str())
        elif message is not None:
            self.records.append(message)

    @property
    def owned(self):
        return partition_names(self.reader.assignment())

    def wait_until_owns(self, *expected):
        poll_until(f"the member owns {sorted(expected)}", lambda: self.owned == set(expected), self)
        return self

    def commit(self, topic, partition, offset):
        (response,) = self.reader.commit(
            offsets=[TopicPartition(topic, partition, offset)], asynchronous=False
        )
        return response.error and response.error.name()


def partition_names(partitions):
    return {f"{p.topic}-{p.partition}" for p in partitions}


def partitions_of(topic, count):
    return [f"{topic}-{p}" for p in range(count)]


def poll_until(what, condition, *members):
    """Polls each member in turn until the condition is true."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        for member in members:
            member.poll_once()
        if condition():
            return
        if time.monotonic() > deadline:
            status = ", ".join(
                f"{m.label} owns {sorted(m.owned)}, {m.errors[-3:]}" for m in members
            )
            raise AssertionError(f"timed out after {TIMEOUT_S} s waiting until {what}: {status}")


def committed(group):
    response = result(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))
    return {p.partition: p.offset for p in response.topic_partitions}


def describe(group):
    return result(admin.describe_consumer_groups([group]))


def each_owns_two(*members):
    return lambda: all(len(m.owned) == 2 for m in members)


@states(
    "consumer protocol: a member that subscribes by name is assigned all partitions and resumes "
    "from the committed offset"
)
def _():
    one, two, group = create_topic("names", 2), create_topic("names"), name("librdkafka", "group")
    send([{"topic": one, "partition": 0, "value": str(i).encode()} for i in range(10)])
    with (
        Member(group, "m")
        .subscribe(one, two)
        .wait_until_owns(*partitions_of(one, 2), *partitions_of(two, 1)) as member
    ):
        poll_until("the member has read all records", lambda: len(member.records) == 10, member)
        expect("commit error", None, member.commit(one, 0, 7))
    with Member(group, "m").subscribe(one, two) as member:
        poll_until(
            "the member has read the remaining records", lambda: len(member.records) == 3, member
        )
        expect("first offset", 7, member.records[0].offset())


@states(
    "consumer protocol: a broker-side regex subscription matches existing and new topics, and can "
    "be combined with topic names"
)
def _():
    prefix, named, group = (
        name("librdkafka", "regex"),
        create_topic("named"),
        name("librdkafka", "group"),
    )

    def create(label, partitions):
        result(admin.create_topics([NewTopic(f"{prefix}-{label}", partitions, 1)]))

    create("1", 2)
    with Member(group, "m").subscribe(f"^{prefix}-[[:digit:]]+", named) as member:
        member.wait_until_owns(*partitions_of(f"{prefix}-1", 2), *partitions_of(named, 1))
        create("x", 1)
        create("2", 1)
        member.wait_until_owns(
            *partitions_of(f"{prefix}-1", 2),
            *partitions_of(f"{prefix}-2", 1),
            *partitions_of(named, 1),
        )


@states(
    "consumer protocol: a regex that RE2 cannot parse is a fatal error (INVALID_REGULAR_EXPRESSION)"
)
def _():
    # librdkafka validates the regex first, so use a backreference: librdkafka accepts it and RE2
    # does not.
    with Member(name("librdkafka", "group"), "m").subscribe(r"^(a)\1") as member:
        poll_until("the member reports an error", lambda: member.errors, member)
        expect(
            "error",
            ({"_FATAL"}, True),
            (set(member.errors), "expression" in member.error_messages[0]),
        )


@states(
    "consumer protocol: added partitions are assigned without any revocation, and the partitions "
    "of a deleted topic are revoked"
)
def _():
    topic, other, group = (
        create_topic("growing", 2),
        create_topic("stays"),
        name("librdkafka", "group"),
    )
    with (
        Member(group, "m")
        .subscribe(topic, other)
        .wait_until_owns(*partitions_of(topic, 2), *partitions_of(other, 1)) as member
    ):
        result(admin.create_partitions([NewPartitions(topic, 4)]))
        member.wait_until_owns(*partitions_of(topic, 4), *partitions_of(other, 1))
        expect("revoked or lost partitions", [], [t for t in member.events if t[1] != "assigned"])
        result(admin.delete_topics([topic]))
        member.wait_until_owns(*partitions_of(other, 1))
        expect(
            "last callback",
            ("m", "revoked", set(partitions_of(topic, 4))),
            [t for t in member.events if t[2]][-1],
        )


@states(
    "consumer protocol: a partition is revoked before it is reassigned, its owner can commit "
    "during revocation, and no other partition moves"
)
def _():
    topic, group, events, commit_errors = (
        create_topic("handover", 4),
        name("librdkafka", "group"),
        [],
        [],
    )
    with (
        Member(group, "first", events)
        .subscribe(topic)
        .wait_until_owns(*partitions_of(topic, 4)) as first
    ):
        owned_before = first.owned
        first.before_revoked = lambda: commit_errors.append(first.commit(topic, 3, 33))
        with Member(group, "second", events).subscribe(topic) as second:
            poll_until(
                "each member owns two partitions", each_owns_two(first, second), first, second
            )
            moved = owned_before - first.owned
            expect(
                "callbacks",
                [
                    ("first", "assigned", owned_before),
                    ("first", "revoked", moved),
                    ("second", "assigned", moved),
                ],
                [t for t in events if t[2]],
            )
            expect("errors of commits during revocation", [None], commit_errors)
            expect("commit", {3: 33}, committed(group))


@states(
    "consumer protocol: group.remote.assignor=range co-partitions topics, and uniform balances "
    "across topics"
)
def _():
    for assignor, partitions, per_member in (("range", 2, 2), ("uniform", 1, 1)):
        one, two, group = (
            create_topic(assignor, partitions),
            create_topic(assignor, partitions),
            name("librdkafka", "group"),
        )
        with (
            Member(group, "a", group_remote_assignor=assignor).subscribe(one, two) as a,
            Member(group, "b", group_remote_assignor=assignor).subscribe(one, two) as b,
        ):
            poll_until(
                f"each member owns {per_member} partitions ({assignor})",
                lambda: len(a.owned) == per_member and len(b.owned) == per_member,
                a,
                b,
            )
            expect("assignor", assignor, describe(group).partition_assignor)
            if assignor == "range":
                expect(
                    "distinct partition numbers per member",
                    {1},
                    {len({p.partition for p in m.reader.assignment()}) for m in (a, b)},
                )


@states(
    "consumer protocol: an unknown server-side assignor is a fatal error (UNSUPPORTED_ASSIGNOR)"
)
def _():
    topic = create_topic("nonsense")
    with Member(name("librdkafka", "group"), "m", group_remote_assignor="nonsense").subscribe(
        topic
    ) as member:
        poll_until("the member reports an error", lambda: member.errors, member)
        expect(
            "error",
            ({"_FATAL"}, True),
            (set(member.errors), "assignor" in member.error_messages[0]),
        )


@states("consumer protocol: close and unsubscribe both leave the group immediately")
def _():
    topic, group = create_topic("leave", 4), name("librdkafka", "group")
    with Member(group, "stays").subscribe(topic) as staying:
        with Member(group, "leaves").subscribe(topic) as leaving:
            poll_until(
                "each member owns two partitions", each_owns_two(staying, leaving), staying, leaving
            )
        expect("members", 1, len(describe(group).members))
        staying.wait_until_owns(*partitions_of(topic, 4))
        staying.reader.unsubscribe()
        poll_until("the member has left", lambda: not describe(group).members, staying)
        expect("assignment", set(), staying.owned)
        staying.subscribe(topic).wait_until_owns(*partitions_of(topic, 4))
    expect("state", ConsumerGroupState.EMPTY, describe(group).state)


@states(
    "consumer protocol: a static member that closes and rejoins regains its partitions without a "
    "rebalance"
)
def _():
    topic, group = create_topic("static", 4), name("librdkafka", "group")
    with Member(group, "other").subscribe(topic) as other:
        with Member(group, "m", group_instance_id="one").subscribe(topic) as member:
            poll_until(
                "each member owns two partitions", each_owns_two(other, member), other, member
            )
            owned_before = member.owned
        event_count = len(other.events)
        expect("members", 2, len(describe(group).members))
        with Member(group, "m", group_instance_id="one").subscribe(topic) as member:
            poll_until(
                "the member regains its partitions",
                lambda: member.owned == owned_before,
                other,
                member,
            )
            expect("callbacks of the other member", event_count, len(other.events))


@states(
    "consumer protocol: a second member with the same group.instance.id is rejected, and the "
    "first is unaffected"
)
def _():
    topic, group = create_topic("unreleased"), name("librdkafka", "group")
    with (
        Member(group, "first", group_instance_id="one")
        .subscribe(topic)
        .wait_until_owns(*partitions_of(topic, 1)) as first,
        Member(group, "second", group_instance_id="one").subscribe(topic) as second,
    ):
        poll_until("the member reports an error", lambda: second.errors, first, second)
        expect(
            "error",
            ({"_FATAL"}, True),
            (set(second.errors), "instance" in second.error_messages[0]),
        )
        expect("commit error of the first member", None, first.commit(topic, 0, 1))


@states("consumer protocol: a non-member cannot commit offsets to a group that has members")
def _():
    topic, group = create_topic("outsider"), name("librdkafka", "group")
    with Member(group, "m").subscribe(topic).wait_until_owns(*partitions_of(topic, 1)):
        outsider = consumer(group_id=group)
        try:
            expect_error(
                "UNKNOWN_MEMBER_ID",
                lambda: outsider.commit(offsets=[TopicPartition(topic, 0, 5)], asynchronous=False),
            )
        finally:
            outsider.close()
        expect("commits", {}, committed(group))


@states(
    "consumer protocol: a member that exceeds max.poll.interval.ms leaves the group and then "
    "rejoins"
)
def _():
    topic, group = create_topic("slow", 2), name("librdkafka", "group")
    with (
        Member(group, "slow", max_poll_interval_ms=3_000)
        .subscribe(topic)
        .wait_until_owns(*partitions_of(topic, 2)) as slow
    ):
        eventually("the member has left the group", lambda: not describe(group).members)
        poll_until(
            "the member's partitions are revoked or lost",
            lambda: [t for t in slow.events if t[1] != "assigned"],
            slow,
        )
        slow.wait_until_owns(*partitions_of(topic, 2))
        expect("commit error", None, slow.commit(topic, 0, 3))


@states(
    "consumer protocol: ConsumerGroupDescribe returns the type, state, assignor, members and "
    "assignments; ListGroups filters by type and state"
)
def _():
    topic, group = create_topic("describe", 3), name("librdkafka", "group")
    with (
        Member(group, "described", group_instance_id="one")
        .subscribe(topic)
        .wait_until_owns(*partitions_of(topic, 3)) as member
    ):
        eventually(
            "the group is stable", lambda: describe(group).state == ConsumerGroupState.STABLE
        )
        description = describe(group)
        expect("type", ConsumerGroupType.CONSUMER, description.type)
        expect("assignor", "uniform", description.partition_assignor)
        (listed_member,) = description.members
        expect(
            "member",
            ("described", "one", member.reader.memberid(), host(BOOTSTRAP)),
            (
                listed_member.client_id,
                listed_member.group_instance_id,
                listed_member.member_id,
                listed_member.host,
            ),
        )
        expect(
            "assignment",
            {0, 1, 2},
            {p.partition for p in listed_member.assignment.topic_partitions},
        )
        expect(
            "target assignment",
            {0, 1, 2},
            {p.partition for p in listed_member.target_assignment.topic_partitions},
        )

        def listed(**filters):
            return group in [
                g.group_id for g in admin.list_consumer_groups(**filters).result(TIMEOUT_S).valid
            ]

        expect(
            "listed",
            (True, False, True, False),
            (
                listed(types={ConsumerGroupType.CONSUMER}),
                listed(types={ConsumerGroupType.CLASSIC}),
                listed(states={ConsumerGroupState.STABLE}),
                listed(states={ConsumerGroupState.EMPTY}),
            ),
        )


@states(
    "consumer protocol: offsets can be altered, and the group deleted, only while the group is "
    "empty"
)
def _():
    topic, group = create_topic("alter"), name("librdkafka", "group")

    def alter(offset):
        try:
            response = result(
                admin.alter_consumer_group_offsets(
                    [ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, offset)])]
                )
            )
        except KafkaException as error:
            return error.args[0].name()
        return response.topic_partitions[0].error and response.topic_partitions[0].error.name()

    with Member(group, "m").subscribe(topic).wait_until_owns(*partitions_of(topic, 1)):
        expect("with a member", "UNKNOWN_MEMBER_ID", alter(1))
        expect_error("NON_EMPTY_GROUP", lambda: result(admin.delete_consumer_groups([group])))
    expect("without members", None, alter(42))
    expect("offsets", {0: 42}, committed(group))
    result(admin.delete_consumer_groups([group]))
    expect("offsets", {}, committed(group))


end()
