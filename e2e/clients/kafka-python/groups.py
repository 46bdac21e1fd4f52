"""kafka-python checks for offset commits and the group admin APIs."""

from kafka import KafkaConsumer, TopicPartition, errors
from kafka.admin import MemberToRemove
from kafka.structs import OffsetAndMetadata
from statements import eventually, expect, host, name, states

# kafka-python 3.0.12 permanently loses its assignment if a poll times out while a SyncGroup request
# is in flight. Polls must therefore last longer than a rebalance.
POLL_MS = 3_000


def run(bootstrap, admin, create_topic, send, expect_error):
    def consumer(group, **settings):
        return KafkaConsumer(
            bootstrap_servers=bootstrap,
            group_id=group,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            **settings,
        )

    def start_member(group, topic, **settings):
        """Returns a consumer that owns all partitions of the topic.

        It sends heartbeats in the background, so the caller does not need to poll it.
        """
        reader = consumer(group, **settings)
        reader.subscribe([topic])

        def is_assigned():
            reader.poll(timeout_ms=POLL_MS)
            return reader.assignment()

        eventually("the member owns partitions", is_assigned)
        return reader

    def commit(group, offsets):
        reader = consumer(group)
        try:
            reader.assign(list(offsets))
            reader.commit(offsets)
        finally:
            reader.close()

    def committed(group):
        return {
            p: (entry.offset, entry.metadata)
            for p, entry in admin.list_group_offsets(group)[group].items()
        }

    def describe(group):
        return admin.describe_groups([group])[group]

    @states("groups: a committed offset keeps its metadata, and a consumer resumes from it")
    def _():
        topic, group = create_topic("commit", 2), name("kafka-python", "group")
        send([{"topic": topic, "partition": 0, "value": str(i).encode()} for i in range(10)])
        first, uncommitted = TopicPartition(topic, 0), TopicPartition(topic, 1)
        commit(group, {first: OffsetAndMetadata(7, "schön ✓", -1)})
        expect("offsets listed by the admin client", {first: (7, "schön ✓")}, committed(group))
        reader = consumer(group)
        try:
            reader.subscribe([topic])
            expect("committed", (7, None), (reader.committed(first), reader.committed(uncommitted)))
            received = []

            def read():
                for records in reader.poll(timeout_ms=POLL_MS).values():
                    received.extend(records)
                return len(received) >= 3

            eventually("the remaining records are read", read)
            expect("offsets", [7, 8, 9], [r.offset for r in received])
        finally:
            reader.close()

    @states("groups: commit metadata larger than offset.metadata.max.bytes is rejected")
    def _():
        topic, group = TopicPartition(create_topic("long"), 0), name("kafka-python", "group")
        commit(group, {topic: OffsetAndMetadata(1, "m" * 4096, -1)})
        expect_error(
            errors.OffsetMetadataTooLargeError,
            lambda: commit(group, {topic: OffsetAndMetadata(2, "m" * 4097, -1)}),
        )
        expect("offset", 1, committed(group)[topic][0])

    @states(
        "groups: DescribeGroups returns the state, assignor and members; ListGroups filters by "
        "state and type"
    )
    def _():
        topic, group = create_topic("describe", 3), name("kafka-python", "group")
        reader = start_member(group, topic, client_id="described")
        try:
            response = describe(group)
            expect("state", "Stable", response["group_state"])
            expect(
                "protocol",
                ("consumer", "range"),
                (response["protocol_type"], response["protocol_data"]),
            )
            (member,) = response["members"]
            expect("client id", "described", member["client_id"])
            expect("member id", reader.group_metadata().member_id, member["member_id"])
            expect("host", host(bootstrap), member["client_host"])
            listed = [
                g["group_id"]
                for g in admin.list_groups(states_filter=["Stable"], types_filter=["classic"])
            ]
            expect("listed as stable", True, group in listed)
            expect(
                "listed as empty",
                False,
                group in [g["group_id"] for g in admin.list_groups(states_filter=["Empty"])],
            )
        finally:
            reader.close()
        expect("state after the member has left", "Empty", describe(group)["group_state"])

    @states("groups: offsets can be altered and deleted only while the group is empty")
    def _():
        topic, group = create_topic("alter", 2), name("kafka-python", "group")
        one, two = TopicPartition(topic, 0), TopicPartition(topic, 1)
        offset_three = OffsetAndMetadata(3, "manual", -1)
        expect(
            "altered",
            {errors.NoError},
            set(admin.alter_group_offsets(group, {one: offset_three, two: offset_three}).values()),
        )
        reader = start_member(group, topic)
        try:
            expect(
                "altering with a member",
                errors.UnknownMemberIdError,
                admin.alter_group_offsets(group, {one: offset_three})[one],
            )
            expect(
                "deleting with a member",
                errors.GroupSubscribedToTopicError,
                admin.delete_group_offsets(group, [one])[one],
            )
        finally:
            reader.close()
        expect("deleted", {one: errors.NoError}, admin.delete_group_offsets(group, [one]))
        expect("remaining offsets", {two: (3, "manual")}, committed(group))

    @states(
        "groups: DeleteGroups removes a group and its offsets, but rejects a non-empty or unknown "
        "group"
    )
    def _():
        topic, group = create_topic("delete"), name("kafka-python", "group")
        reader = start_member(group, topic)
        try:
            reader.commit({TopicPartition(topic, 0): OffsetAndMetadata(0, "", -1)})
            expect("with a member", {group: "NonEmptyGroupError"}, admin.delete_groups([group]))
        finally:
            reader.close()
        expect("without members", {group: "OK"}, admin.delete_groups([group]))
        expect("offsets", {}, committed(group))
        expect("second deletion", {group: "GroupIdNotFoundError"}, admin.delete_groups([group]))

    @states("groups: a closed static member stays in the group until it is removed by instance id")
    def _():
        topic, group = create_topic("remove"), name("kafka-python", "group")
        start_member(group, topic, group_instance_id="one").close()
        expect("members", ["one"], [m["group_instance_id"] for m in describe(group)["members"]])
        admin.remove_group_members(group, [MemberToRemove(group_instance_id="one")])
        expect("state", "Empty", describe(group)["group_state"])
