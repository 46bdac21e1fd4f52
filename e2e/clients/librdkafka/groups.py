"""librdkafka checks for offset commits and the group admin APIs."""

from confluent_kafka import (
    ConsumerGroupState,
    ConsumerGroupTopicPartitions,
    ConsumerGroupType,
    TopicPartition,
)
from peer import BOOTSTRAP
from statements import eventually, expect, host, name, states


def run(admin, create_topic, send, consumer, poll, result, expect_error):
    def start_member(group, topic, **settings):
        """Returns a consumer that owns all partitions of the topic.

        It sends heartbeats in the background, so the caller does not need to poll it.
        """
        reader = consumer(group_id=group, **settings)
        reader.subscribe([topic])

        def is_assigned():
            reader.poll(0.1)
            return reader.assignment()

        eventually("the member owns partitions", is_assigned)
        return reader

    def commit(group, offsets):
        reader = consumer(group_id=group)
        try:
            (response,) = reader.commit(offsets=offsets, asynchronous=False)
            return response.error
        finally:
            reader.close()

    # Commit metadata is not compared, because confluent-kafka 2.16.1 reads past its end.
    def committed(group):
        response = result(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))
        return {p.partition: p.offset for p in response.topic_partitions}

    def describe(group):
        return result(admin.describe_consumer_groups([group]))

    def list_groups(**filters):
        return {g.group_id: g for g in admin.list_consumer_groups(**filters).result(60).valid}

    @states("groups: a consumer resumes from the most recently committed offset")
    def _():
        topic, group = create_topic("commit", 2), name("librdkafka", "group")
        send([{"topic": topic, "partition": 0, "value": str(i).encode()} for i in range(10)])
        for offset in (8, 7):
            commit(group, [TopicPartition(topic, 0, offset, "schön ✓")])
        expect("offsets listed by the admin client", {0: 7}, committed(group))
        reader = consumer(group_id=group)
        try:
            reader.subscribe([topic])
            expect("offsets", [7, 8, 9], [m.offset() for m in poll(reader, 3)])
            expect(
                "committed",
                [7, -1001],
                [
                    p.offset
                    for p in reader.committed(
                        [TopicPartition(topic, 0), TopicPartition(topic, 1)], 60
                    )
                ],
            )
        finally:
            reader.close()

    @states("groups: commit metadata larger than offset.metadata.max.bytes is rejected")
    def _():
        topic, group = create_topic("long"), name("librdkafka", "group")
        # The limit is 4096, but confluent-kafka 2.16.1 sends one more byte than it is given.
        commit(group, [TopicPartition(topic, 0, 1, "m" * 4095)])
        expect_error(
            "OFFSET_METADATA_TOO_LARGE",
            lambda: commit(group, [TopicPartition(topic, 0, 2, "m" * 4097)]),
        )
        expect("offset", {0: 1}, committed(group))

    @states(
        "groups: DescribeGroups returns the state, assignor, members and assignments; ListGroups "
        "filters by state"
    )
    def _():
        topic, group = create_topic("describe", 3), name("librdkafka", "group")
        reader = start_member(
            group,
            topic,
            client_id="described",
            group_instance_id="one",
            partition_assignment_strategy="roundrobin",
        )
        try:
            description = describe(group)
            expect("state", ConsumerGroupState.STABLE, description.state)
            expect("type", ConsumerGroupType.CLASSIC, description.type)
            expect("assignor", "roundrobin", description.partition_assignor)
            (member,) = description.members
            expect(
                "member",
                ("described", "one", reader.memberid(), host(BOOTSTRAP)),
                (member.client_id, member.group_instance_id, member.member_id, member.host),
            )
            expect(
                "assignment", {0, 1, 2}, {p.partition for p in member.assignment.topic_partitions}
            )
            expect(
                "listed as stable",
                True,
                group
                in list_groups(
                    states={ConsumerGroupState.STABLE}, types={ConsumerGroupType.CLASSIC}
                ),
            )
            expect(
                "listed as empty", False, group in list_groups(states={ConsumerGroupState.EMPTY})
            )
        finally:
            reader.close()
        expect("members after the static member has closed", 1, len(describe(group).members))

    @states("groups: offsets can be altered only while the group is empty")
    def _():
        topic, group = create_topic("alter"), name("librdkafka", "group")

        def alter(offset):
            response = result(
                admin.alter_consumer_group_offsets(
                    [ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, offset)])]
                )
            )
            return response.topic_partitions[0].error

        expect("without members", None, alter(42))
        reader = start_member(group, topic)
        try:
            expect("with a member", "UNKNOWN_MEMBER_ID", alter(1).name())
        finally:
            reader.close()
        expect("offsets", {0: 42}, committed(group))

    @states(
        "groups: DeleteGroups removes a group and its offsets, but rejects a non-empty or unknown "
        "group"
    )
    def _():
        topic, group = create_topic("delete"), name("librdkafka", "group")

        def delete():
            return result(admin.delete_consumer_groups([group]))

        reader = start_member(group, topic)
        try:
            reader.commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)
            expect_error("NON_EMPTY_GROUP", delete)
        finally:
            reader.close()
        delete()
        expect("offsets", {}, committed(group))
        expect_error("GROUP_ID_NOT_FOUND", delete)
