"""Scenarios for the classic group protocol, in which the group leader computes the assignment."""

from member_pool import BackgroundProducer
from scenario import (
    check_invariants,
    drain,
    leave_all,
    partitions_of,
    step,
    wait_for_offset_deletion,
    wait_for_progress,
)
from statements import expect, name

EAGER_ONLY = ("kafkajs",)


def cooperative_libraries(harness):
    return [f for f in harness.libraries if f not in EAGER_ONLY]


def eager(harness):
    orders, temporary = name("members", "orders"), name("members", "deleted")
    harness.admin.create(orders, 6)
    harness.admin.create(temporary, 2)
    group, producer, all_partitions = (
        harness.new_group("range"),
        BackgroundProducer(harness.bootstrap),
        partitions_of(orders, 6) | partitions_of(temporary, 2),
    )
    producer.add_partitions(orders, range(6))
    # Use a separate producer for the topic that is deleted later, because a producer that still
    # knows the topic would re-create it.
    temporary_producer = BackgroundProducer(harness.bootstrap, per_second=10)
    temporary_producer.add_partitions(temporary, range(2))
    try:

        @step(group, "range: all client libraries share the partitions as they join one by one")
        def _():
            # The first member becomes the leader. Only a leader watches for new partitions, and
            # KafkaJS never does.
            # KafkaJS exits when a subscribed topic is deleted, and a franz-go leader keeps
            # assigning it, so neither subscribes to the temporary topic.
            for library in harness.libraries:
                group.join(
                    library, [orders] if library in ("kafkajs", "franz-go") else [orders, temporary]
                )
                group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(group, "range: added partitions are assigned")
        def _():
            harness.admin.grow(orders, 9)
            all_partitions.update(partitions_of(orders, 9))
            producer.add_partitions(orders, range(6, 9))
            group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "range: deleting a topic unassigns its partitions and deletes its committed offsets",
        )
        def _():
            temporary_producer.stop()
            group.deleted_topics.add(temporary)
            harness.admin.delete(temporary)
            all_partitions.difference_update(partitions_of(temporary, 2))
            group.wait_until_stable(all_partitions)
            wait_for_offset_deletion(group, temporary)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "range: a member that leaves is removed immediately and its partitions are reassigned",
        )
        def _():
            for library in ["librdkafka", "kafka-python"]:
                group.members[f"{library}-0"].leave()
                expect(
                    "still listed",
                    [],
                    [
                        m.client_id
                        for m in group.describe().members
                        if m.client_id == f"{library}-0"
                    ],
                )
                group.wait_until_stable(all_partitions)
                group.join(library, [orders])
            group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "range: a killed member is removed after its session timeout, even if it is the leader",
        )
        def _():
            killed = group.members["java-0"]
            killed.kill()
            expect(
                "still listed",
                [killed.id],
                [m.member_id for m in group.describe().members if m.member_id == killed.id],
            )
            group.wait_until_stable(all_partitions)
            group.join("java", [orders])
            group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "range: a paused member is removed after its session timeout, and rejoins when resumed",
        )
        def _():
            for member in [group.members["librdkafka-0"], group.members["java-0"]]:
                member.pause()
                # Once its session expires, the other members take over its partitions.
                del group.members[member.name]
                group.wait_until_stable(all_partitions)
                group.members[member.name] = member
                member.resume()
                group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        for description, command in [("is restarted", "stop"), ("is killed", "kill")]:
            if harness.broker is None:
                print(f"# not run against an external broker: the broker {description}")
                continue

            @step(
                group,
                f"range: after the broker {description}, the group continues with no lost commit "
                "and no partition owned twice",
            )
            def _():
                harness.restart(command)
                group.wait_until_stable(all_partitions)
                wait_for_progress(group, all_partitions)
                check_invariants(group)

        @step(
            group,
            "range: finally, all records are read, all commits and their metadata are stored, and "
            "the group is empty",
        )
        def _():
            drain(group, producer)
            check_invariants(group)
            leave_all(group)
            check_invariants(group)
    finally:
        group.close()


def cooperative(harness):
    topic, libraries = name("members", "cooperative"), cooperative_libraries(harness)
    harness.admin.create(topic, 8)
    group, producer, all_partitions = (
        harness.new_group("cooperative"),
        BackgroundProducer(harness.bootstrap),
        partitions_of(topic, 8),
    )
    producer.add_partitions(topic, range(8))
    try:

        @step(
            group,
            "cooperative-sticky: when a member joins, only the partitions that move are revoked",
        )
        def _():
            for library in libraries:
                before = {m.name: (m, m.assigned, len(m.revoked)) for m in group.members.values()}
                group.join(library, [topic], assignor="cooperative-sticky")
                group.wait_until_stable(all_partitions)
                for member, owned, count in before.values():
                    revoked = set().union(*member.revoked[count:])
                    expect(
                        f"partitions revoked from {member.name} and returned when {library} joined",
                        set(),
                        revoked & member.assigned,
                    )
                    expect(
                        f"partitions {member.name} gained when {library} joined",
                        set(),
                        member.assigned - owned,
                    )
                    expect(f"partitions {member.name} lost when {library} joined", [], member.lost)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "cooperative-sticky: the remaining members keep their partitions when a member leaves "
            "or is killed",
        )
        def _():
            for library, action in [(libraries[-1], "leave"), (libraries[0], "kill")]:
                before = {m.name: m.assigned for m in group.members.values()}
                getattr(group.members[f"{library}-0"], action)()
                group.wait_until_stable(all_partitions)
                for member in group.members.values():
                    expect(
                        f"partitions revoked from {member.name}",
                        set(),
                        before[member.name] - member.assigned,
                    )
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "cooperative-sticky: finally, all records are read, all commits are stored, and the "
            "group is empty",
        )
        def _():
            drain(group, producer)
            check_invariants(group)
            leave_all(group)
    finally:
        group.close()


def static(harness):
    topic = name("members", "static")
    harness.admin.create(topic, 6)
    group, producer, all_partitions = (
        harness.new_group("static"),
        BackgroundProducer(harness.bootstrap),
        partitions_of(topic, 6),
    )
    producer.add_partitions(topic, range(6))
    libraries = cooperative_libraries(harness)

    def join(library, client=None):
        return group.join(
            library, [topic], session_ms=120_000, instance=f"instance-{library}", name=client
        )

    try:

        @step(group, "static members: describing the group returns each group.instance.id")
        def _():
            for library in libraries:
                join(library)
                group.wait_until_stable(all_partitions)
            expect(
                "instances",
                sorted(f"instance-{f}" for f in libraries),
                sorted(m.instance for m in group.describe().members),
            )
            wait_for_progress(group, all_partitions)

        @step(
            group,
            "static members: a killed or closed member that rejoins in time regains its "
            "partitions without a rebalance",
        )
        def _():
            for library in libraries:
                others = {
                    m.name: len(m.assignments)
                    for m in group.members.values()
                    if m.library != library
                }
                generation, before = (
                    max(m.generation for m in group.members.values()),
                    group.members[f"{library}-0"].assigned,
                )
                # franz-go's Close leaves the group even for a static member, so kill it instead.
                # The other libraries stay in the group when closed.
                group.members[f"{library}-0"].kill() if library in (
                    "java",
                    "franz-go",
                ) else group.members[f"{library}-0"].leave()
                expect("listed members", len(libraries), len(group.describe().members))
                rejoined = join(library)
                group.wait_until_stable(all_partitions)
                expect(f"{library}: generation", generation, rejoined.generation)
                expect(f"{library}: partitions", before, rejoined.assigned)
                expect(
                    f"{library}: assignment counts of the other members",
                    others,
                    {n: len(group.members[n].assignments) for n in others},
                )
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "static members: a second member with the same group.instance.id fences the first",
        )
        def _():
            for library in [f for f in libraries if f in ("java", "librdkafka")]:
                first = group.members.pop(f"{library}-0")
                join(library)
                try:
                    first.wait_for_exit()
                finally:
                    first.kill()
                expect(
                    f"{library}: the first member reported that it is fenced",
                    True,
                    first.fenced is not None,
                )
                group.wait_until_stable(all_partitions)
            check_invariants(group)

        if harness.broker is not None:

            @step(
                group,
                "static members: member ids and assignments survive a broker crash shorter than "
                "the session timeout",
            )
            def _():
                # The generation may change: a group leader rejoins if it saw leaderless partitions,
                # and franz-go rejoins after losing its coordinator.
                before = {m.name: (m.id, m.assigned) for m in group.members.values()}
                harness.restart("kill")
                group.wait_until_stable(all_partitions)
                wait_for_progress(group, all_partitions)
                expect(
                    "members and partitions",
                    before,
                    {m.name: (m.id, m.assigned) for m in group.members.values()},
                )
                check_invariants(group)

        @step(group, "static members: finally, all records are read and all commits are stored")
        def _():
            drain(group, producer)
            check_invariants(group)
    finally:
        group.close()
