"""Scenarios with both protocols in one group: online upgrade from classic, and downgrade back."""

from classic import cooperative_libraries
from consumer_protocol import (
    UNIFORM,
    broker_restart_steps,
    consumer_protocol_libraries,
    pause_and_resume,
)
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


def mixed(harness):
    _mixed(harness, "range", list(harness.libraries))


def mixed_cooperative(harness):
    # kafka-python is excluded. It keeps claiming partitions that it has lost and never releases
    # them, so the partitions that should move stay unassigned.
    _mixed(
        harness,
        "cooperative-sticky",
        [f for f in cooperative_libraries(harness) if f != "kafka-python"],
    )


def _mixed(harness, assignor, libraries):
    prefix, consumer_protocol = f"mixed with {assignor}", consumer_protocol_libraries(harness)
    orders, temporary = name("members", "mixed"), name("members", "mixed-deleted")
    harness.admin.create(orders, 8)
    harness.admin.create(temporary, 2)
    group, producer, all_partitions = (
        harness.new_group("mixed"),
        BackgroundProducer(harness.bootstrap),
        partitions_of(orders, 8) | partitions_of(temporary, 2),
    )
    producer.add_partitions(orders, range(8))
    temporary_producer = BackgroundProducer(harness.bootstrap, per_second=10)
    temporary_producer.add_partitions(temporary, range(2))

    def topics(library):
        # KafkaJS exits when a subscribed topic is deleted, and a franz-go leader keeps assigning
        # it, so neither subscribes to the temporary topic.
        return (
            [orders]
            if library in ("kafkajs", "franz-go") or temporary in group.deleted_topics
            else [orders, temporary]
        )

    def check_group_recovers():
        group.wait_until_stable(all_partitions)
        wait_for_progress(group, all_partitions)
        check_invariants(group)

    try:

        @step(
            group,
            f"{prefix}: a classic group upgrades online when the first consumer-protocol member "
            "joins",
        )
        def _():
            # Java joins first to become the leader. A librdkafka leader adds user data to
            # cooperative-sticky assignments, and Kafka does not upgrade such a group.
            for library in sorted(libraries, key=lambda library: library != "java"):
                group.join(library, topics(library), assignor=assignor)
                if library == "java":
                    group.wait_until_stable(all_partitions)
            group.wait_until_stable(all_partitions)
            expect("type", "Classic", group.describe().type)
            for library in consumer_protocol:
                group.join(library, topics(library), assignor=UNIFORM)
                group.wait_until_stable(all_partitions)
                expect("type", "Consumer", group.describe().type)
            check_group_recovers()

        @step(group, f"{prefix}: added partitions are assigned")
        def _():
            harness.admin.grow(orders, 12)
            all_partitions.update(partitions_of(orders, 12))
            producer.add_partitions(orders, range(8, 12))
            check_group_recovers()

        @step(
            group,
            f"{prefix}: deleting a topic unassigns its partitions and deletes its committed "
            "offsets",
        )
        def _():
            temporary_producer.stop()
            group.deleted_topics.add(temporary)
            harness.admin.delete(temporary)
            all_partitions.difference_update(partitions_of(temporary, 2))
            group.wait_until_stable(all_partitions)
            wait_for_offset_deletion(group, temporary)
            check_group_recovers()

        @step(group, f"{prefix}: members of both protocols can leave or be killed, and then rejoin")
        def _():
            for action in ("leave", "kill"):
                for library in consumer_protocol:
                    for member in (f"{library}-0", f"{library}-new-0"):
                        previous = group.members[member]
                        getattr(previous, action)()
                        group.wait_until_stable(all_partitions)
                        group.join(
                            library,
                            topics(library),
                            assignor=UNIFORM if previous.uses_consumer_protocol else assignor,
                        )
                        group.wait_until_stable(all_partitions)
            check_group_recovers()

        @step(
            group,
            f"{prefix}: paused members of both protocols are removed after their session timeout, "
            "and rejoin when resumed",
        )
        def _():
            for member in (group.members["librdkafka-0"], group.members["java-new-0"]):
                pause_and_resume(group, member, all_partitions)
            check_group_recovers()

        broker_restart_steps(harness, group, prefix, all_partitions)

        @step(group, f"{prefix}: all classic members can be replaced one by one")
        def _():
            for n, old in enumerate(
                [m for m in group.members.values() if not m.uses_consumer_protocol]
            ):
                old.leave()
                library = consumer_protocol[n % len(consumer_protocol)]
                group.join(library, topics(library), assignor=UNIFORM)
                group.wait_until_stable(all_partitions)
            expect(
                "classic members",
                [],
                [m.client_id for m in group.describe().members if m.protocol != "consumer"],
            )
            check_group_recovers()

        @step(
            group,
            f"{prefix}: the group downgrades to classic when the last consumer-protocol member "
            "leaves",
        )
        def _():
            for n, old in enumerate(list(group.members.values())):
                library = libraries[n % len(libraries)]
                group.join(library, topics(library), assignor=assignor)
                group.wait_until_stable(all_partitions)
                expect("type", "Consumer", group.describe().type)
                old.leave()
                group.wait_until_stable(all_partitions)
            expect("type", "Classic", group.describe().type)
            check_group_recovers()

        @step(
            group,
            f"{prefix}: finally, all records are read, all commits and their metadata are stored, "
            "and the group is empty",
        )
        def _():
            drain(group, producer)
            check_invariants(group)
            leave_all(group)
            check_invariants(group)
    finally:
        group.close()
