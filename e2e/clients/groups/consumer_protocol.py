"""Scenarios for the consumer group protocol (KIP-848), in which the broker assigns partitions."""

from member_pool import REMOTE, BackgroundProducer
from scenario import (
    check_invariants,
    drain,
    leave_all,
    partitions_of,
    step,
    wait_for_offset_deletion,
    wait_for_progress,
    wait_until,
)
from statements import expect, name

UNIFORM = REMOTE + "uniform"


def consumer_protocol_libraries(harness):
    return [f for f in harness.libraries if f in ("java", "librdkafka")]


def consumer_protocol(harness):
    base, libraries = name("members", "consumer"), consumer_protocol_libraries(harness)
    orders, temporary, later = (f"{base}-{label}" for label in ("orders", "deleted", "later"))
    by_name, by_regex = [orders, temporary, later], f"^{base}-(orders|deleted|later)"
    harness.admin.create(orders, 6)
    harness.admin.create(temporary, 2)
    group, producer, all_partitions = (
        harness.new_group("consumer"),
        BackgroundProducer(harness.bootstrap),
        partitions_of(orders, 6) | partitions_of(temporary, 2),
    )
    producer.add_partitions(orders, range(6))
    temporary_producer = BackgroundProducer(harness.bootstrap, per_second=10)
    temporary_producer.add_partitions(temporary, range(2))
    try:

        @step(
            group,
            "consumer protocol: when a member joins, with topic names or a regex, only the "
            "partitions that move are revoked",
        )
        def _():
            for topics in (by_name, by_regex):
                for library in libraries:
                    before = {
                        m.name: (m, m.assigned, len(m.revoked)) for m in group.members.values()
                    }
                    group.join(library, topics, assignor=UNIFORM)
                    group.wait_until_stable(all_partitions)
                    for member, owned, count in before.values():
                        revoked = set().union(*member.revoked[count:])
                        expect(
                            f"partitions revoked from {member.name} and returned when {library} "
                            "joined",
                            set(),
                            revoked & member.assigned,
                        )
                        expect(
                            f"partitions {member.name} gained when {library} joined",
                            set(),
                            member.assigned - owned,
                        )
                        expect(
                            f"partitions {member.name} lost when {library} joined", [], member.lost
                        )
            expect("type", "Consumer", group.describe().type)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(group, "consumer protocol: added partitions are assigned")
        def _():
            harness.admin.grow(orders, 9)
            all_partitions.update(partitions_of(orders, 9))
            producer.add_partitions(orders, range(6, 9))
            group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "consumer protocol: a topic created later is assigned to the members that subscribed "
            "by name or regex",
        )
        def _():
            harness.admin.create(later, 3)
            all_partitions.update(partitions_of(later, 3))
            producer.add_partitions(later, range(3))
            group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "consumer protocol: deleting a topic unassigns its partitions and deletes its "
            "committed offsets",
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
            "consumer protocol: a member that leaves is removed immediately and its partitions "
            "are reassigned",
        )
        def _():
            for library in libraries:
                group.members[f"{library}-new-0"].leave()
                expect(
                    "still listed",
                    [],
                    [
                        m.client_id
                        for m in group.describe().members
                        if m.client_id == f"{library}-new-0"
                    ],
                )
                group.wait_until_stable(all_partitions)
                group.join(library, by_name, assignor=UNIFORM)
            group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(group, "consumer protocol: a killed member is removed after its session timeout")
        def _():
            for library in libraries:
                killed = group.members[f"{library}-new-1"]
                killed.kill()
                expect(
                    "still listed",
                    [killed.id],
                    [m.member_id for m in group.describe().members if m.member_id == killed.id],
                )
                group.wait_until_stable(all_partitions)
                group.join(library, by_regex, assignor=UNIFORM)
            group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "consumer protocol: a paused member is removed after its session timeout, and rejoins "
            "when resumed",
        )
        def _():
            for member in [group.members[f"{library}-new-0"] for library in libraries]:
                pause_and_resume(group, member, all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        broker_restart_steps(harness, group, "consumer protocol", all_partitions)

        @step(
            group,
            "consumer protocol: finally, all records are read, all commits and their metadata are "
            "stored, and the group is empty",
        )
        def _():
            drain(group, producer)
            check_invariants(group)
            leave_all(group)
            check_invariants(group)
    finally:
        group.close()


def pause_and_resume(group, member, all_partitions):
    member.pause()
    del group.members[member.name]
    group.wait_until_stable(all_partitions)
    group.members[member.name] = member
    member.resume()
    group.wait_until_stable(all_partitions)


def broker_restart_steps(harness, group, prefix, all_partitions):
    for description, command in [("is restarted", "stop"), ("is killed", "kill")]:
        if harness.broker is None:
            print(f"# not run against an external broker: the broker {description}")
            continue

        @step(
            group,
            f"{prefix}: after the broker {description}, the group continues with no lost commit "
            "and no partition owned twice",
        )
        def _():
            harness.restart(command)
            group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)


def consumer_protocol_static(harness):
    topic, libraries = name("members", "consumer-static"), consumer_protocol_libraries(harness)
    harness.admin.create(topic, 6)
    group, producer, all_partitions = (
        harness.new_group("consumer-static"),
        BackgroundProducer(harness.bootstrap),
        partitions_of(topic, 6),
    )
    # This leaves a member enough time to restart on a busy machine.
    harness.admin.configure(group.group, consumer_session_timeout_ms=60_000)
    producer.add_partitions(topic, range(6))

    def join(library, client=None):
        return group.join(
            library, [topic], assignor=UNIFORM, instance=f"instance-{library}", name=client
        )

    try:

        @step(
            group,
            "consumer protocol, static members: describing the group returns each "
            "group.instance.id",
        )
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
            "consumer protocol, static members: a closed member that rejoins in time regains its "
            "partitions without a rebalance",
        )
        def _():
            for library in libraries:
                others = {
                    m.name: len(m.assignments)
                    for m in group.members.values()
                    if m.library != library
                }
                epoch, before = group.describe().epoch, group.members[f"{library}-new-0"].assigned
                group.members[f"{library}-new-0"].leave()
                expect("listed members", len(libraries), len(group.describe().members))
                rejoined = join(library)
                group.wait_until_stable(all_partitions)
                expect(f"{library}: group epoch", epoch, group.describe().epoch)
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
            "consumer protocol, static members: a second member with the same group.instance.id "
            "is rejected, and the first is unaffected",
        )
        def _():
            for library in libraries:
                second = join(library, client=f"{library}-second")
                del group.members[second.name]
                try:
                    wait_until(
                        f"the second {library} member is rejected with UNRELEASED_INSTANCE_ID",
                        lambda: second.fenced is None,
                    )
                finally:
                    second.kill()
                group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        if harness.broker is not None:

            @step(
                group,
                "consumer protocol, static members: the group epoch is unchanged after a broker "
                "crash",
            )
            def _():
                epoch = group.describe().epoch
                harness.restart("kill")
                group.wait_until_stable(all_partitions)
                wait_for_progress(group, all_partitions)
                expect("epoch", epoch, group.describe().epoch)
                check_invariants(group)

        @step(
            group,
            "consumer protocol, static members: the instance id of a killed member is released "
            "when its session expires",
        )
        def _():
            harness.admin.configure(group.group, consumer_session_timeout_ms=15_000)
            # The new session timeout applies from each member's next heartbeat.
            wait_for_progress(group, all_partitions)
            for library in libraries:
                group.members[f"{library}-new-0"].kill()
                group.wait_until_stable(all_partitions)
                join(library)
                group.wait_until_stable(all_partitions)
            wait_for_progress(group, all_partitions)
            check_invariants(group)

        @step(
            group,
            "consumer protocol, static members: finally, all records are read and all commits are "
            "stored",
        )
        def _():
            drain(group, producer)
            check_invariants(group)
    finally:
        group.close()
