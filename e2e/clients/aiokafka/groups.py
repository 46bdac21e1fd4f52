"""aiokafka checks for group membership, offset commits and the group admin APIs."""

import asyncio

from aiokafka import ConsumerRebalanceListener, TopicPartition, errors
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from aiokafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from aiokafka.coordinator.assignors.sticky.sticky_assignor import StickyPartitionAssignor
from aiokafka.structs import OffsetAndMetadata
from peer import admin, consumer, create_topic, eventually, numbered_records, poll, send, states
from statements import expect, name


def run():
    async def wait_for_assignment(reader, count):
        async def is_assigned():
            await reader.getmany(timeout_ms=50)
            return len(reader.assignment()) == count

        await eventually(f"the member owns {count} partitions", is_assigned)

    async def start_member(group, topic, **settings):
        reader = await consumer(
            group_id=group,
            session_timeout_ms=10_000,
            heartbeat_interval_ms=500,
            metadata_max_age_ms=2_000,
            **settings,
        )
        reader.subscribe([topic])
        return reader

    @states("groups: a committed offset keeps its metadata, and a later member resumes from it")
    async def resumed():
        topic, group = await create_topic("resume", 2), name("aiokafka", "group")
        await send(numbered_records(topic, 10))
        partition = TopicPartition(topic, 0)
        reader = await start_member(group, topic)
        try:
            expect("first read", list(range(10)), [m.offset for m in await poll(reader, 10)])
            await reader.commit({partition: OffsetAndMetadata(7, "schön ✓")})
        finally:
            await reader.stop()
        offsets = await admin.list_consumer_group_offsets(group)
        expect(
            "offsets listed by the admin client",
            {partition: (7, "schön ✓")},
            {p: (k.offset, k.metadata) for p, k in offsets.items()},
        )
        reader = await start_member(group, topic)
        try:
            expect("read again", [7, 8, 9], [m.offset for m in await poll(reader, 3)])
            expect(
                "committed",
                (7, None),
                (
                    await reader.committed(partition),
                    await reader.committed(TopicPartition(topic, 1)),
                ),
            )
            await reader.seek_to_committed(partition)
            expect("after seek_to_committed", 7, await reader.position(partition))
        finally:
            await reader.stop()

    @states("groups: auto-commit commits the position when the member leaves")
    async def auto_commit():
        topic, group = await create_topic("auto"), name("aiokafka", "group")
        await send(numbered_records(topic, 20))
        reader = await start_member(
            group, topic, enable_auto_commit=True, auto_commit_interval_ms=100_000
        )
        try:
            await poll(reader, 20)
        finally:
            await reader.stop()
        offsets = await admin.list_consumer_group_offsets(group)
        expect("committed", [20], [k.offset for k in offsets.values()])

    for assignor in (RangePartitionAssignor, RoundRobinPartitionAssignor, StickyPartitionAssignor):

        @states(
            f"groups: {assignor.name}: a second member gets half of the partitions, and they "
            "return to the first when it leaves"
        )
        async def rebalanced():
            topic, group = await create_topic("shared", 4), name("aiokafka", "group")
            callbacks = []

            class Listener(ConsumerRebalanceListener):
                async def on_partitions_revoked(self, revoked):
                    callbacks.append(("revoked", len(revoked)))

                async def on_partitions_assigned(self, assigned):
                    callbacks.append(("assigned", len(assigned)))

            first = await start_member(group, topic, partition_assignment_strategy=[assignor])
            second = None
            try:
                first.subscribe([topic], listener=Listener())
                await wait_for_assignment(first, 4)
                second = await start_member(group, topic, partition_assignment_strategy=[assignor])
                await asyncio.gather(wait_for_assignment(first, 2), wait_for_assignment(second, 2))
                expect("assigned partitions", 4, len(first.assignment() | second.assignment()))
                await send([r for p in range(4) for r in numbered_records(topic, 5, p)])
                actual, expected = await asyncio.gather(poll(first, 10), poll(second, 10))
                expect(
                    "records read",
                    {(p, o) for p in range(4) for o in range(5)},
                    {(m.partition, m.offset) for m in actual + expected},
                )
                await second.stop()
                second = None
                await wait_for_assignment(first, 4)
                expect(
                    "rebalance listener callbacks",
                    [
                        ("assigned", 4),
                        ("revoked", 4),
                        ("assigned", 2),
                        ("revoked", 2),
                        ("assigned", 4),
                    ],
                    callbacks[-5:],
                )
            finally:
                await first.stop()
                if second:
                    await second.stop()

    @states("groups: a pattern subscription picks up topics that are created later")
    async def pattern():
        first_topic, group = await create_topic("pattern"), name("aiokafka", "group")
        prefix = first_topic.rsplit("-", 1)[0]
        reader = await consumer(group_id=group, metadata_max_age_ms=500)
        try:
            reader.subscribe(pattern=f"^{prefix}-.*$")
            await wait_for_assignment(reader, 1)
            await create_topic("pattern")
            await wait_for_assignment(reader, 2)
        finally:
            await reader.stop()

    @states("groups: when a static member rejoins within its session timeout, no partition moves")
    async def static():
        topic, group = await create_topic("static", 2), name("aiokafka", "group")
        one = await start_member(group, topic, group_instance_id="one")
        two = await start_member(group, topic, group_instance_id="two")
        try:
            await asyncio.gather(wait_for_assignment(one, 1), wait_for_assignment(two, 1))
            before, others = one.assignment(), two.assignment()
            await one.stop()
            one = await start_member(group, topic, group_instance_id="one")
            await wait_for_assignment(one, 1)
            expect("assignment after rejoining", before, one.assignment())
            expect("assignment of the other member", others, two.assignment())
        finally:
            await one.stop()
            await two.stop()

    @states(
        "groups: DescribeGroups returns the state, assignor and members; the group is listed; an "
        "unknown group is Dead"
    )
    async def described():
        topic, group = await create_topic("describe", 3), name("aiokafka", "group")

        async def describe(group_id):
            (response,) = await admin.describe_consumer_groups([group_id])
            (description,) = response.groups
            return description

        reader = await start_member(
            group,
            topic,
            client_id="described",
            partition_assignment_strategy=[RangePartitionAssignor],
        )
        try:
            await wait_for_assignment(reader, 3)
            description = await describe(group)
            expect(
                "code, name, state, type, assignor",
                (0, group, "Stable", "consumer", "range"),
                tuple(description[:5]),
            )
            (member,) = description[5]
            expect("client id and host", ("described", "/127.0.0.1"), tuple(member[-4:-2]))
            expect(
                "listed",
                True,
                (group, "consumer") in [tuple(g[:2]) for g in await admin.list_consumer_groups()],
            )
        finally:
            await reader.stop()

        async def empty():
            return (await describe(group))[2] == "Empty"

        await eventually("the group is empty when its member has left", empty)
        expect(
            "state of an unknown group", "Dead", (await describe(name("aiokafka", "unknown")))[2]
        )

    @states("groups: FindCoordinator returns the only broker")
    async def coordinator():
        expect(
            "coordinator",
            (await admin.describe_cluster())["controller_id"],
            await admin.find_coordinator(name("aiokafka", "group")),
        )

    @states("groups: a member evicted for exceeding max_poll_interval_ms cannot commit offsets")
    async def fenced():
        topic, group = await create_topic("fenced"), name("aiokafka", "group")
        first = await start_member(group, topic, max_poll_interval_ms=1_500)
        try:
            await wait_for_assignment(first, 1)
            await send(numbered_records(topic, 3))
            second = await start_member(group, topic)
            try:
                # The first member stops polling and leaves the group, so the second takes over its
                # partition.
                await wait_for_assignment(second, 1)
                try:
                    await first.commit({TopicPartition(topic, 0): 1})
                    raise AssertionError("the commit succeeded")
                except (errors.CommitFailedError, errors.IllegalStateError):
                    # Either the broker rejected the commit, or the client already knew that it had
                    # lost the partition.
                    pass
                expect("committed", {}, await admin.list_consumer_group_offsets(group))
            finally:
                await second.stop()
        finally:
            await first.stop()
