import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.admin.ListGroupsOptions;
import org.apache.kafka.clients.admin.MemberDescription;
import org.apache.kafka.clients.admin.MemberToRemove;
import org.apache.kafka.clients.admin.RemoveMembersFromConsumerGroupOptions;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.FencedInstanceIdException;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.GroupNotEmptyException;
import org.apache.kafka.common.errors.GroupSubscribedToTopicException;
import org.apache.kafka.common.errors.InvalidGroupIdException;
import org.apache.kafka.common.errors.InvalidSessionTimeoutException;
import org.apache.kafka.common.errors.OffsetMetadataTooLarge;
import org.apache.kafka.common.errors.UnknownMemberIdException;

/**
 * Checks for offset commits and group administration with the classic group protocol. The suite in
 * e2e/compatibility/clients/groups covers rebalancing between members.
 */
final class Groups {
    private Groups() {}

    static void run(Broker broker) {
        commits(broker);
        describingAndListing(broker);
        alteringOffsets(broker);
        deleting(broker);
        removingMembers(broker);
    }

    /**
     * Joins the group and waits for an assignment. The consumer then heartbeats in the background,
     * so the caller does not need to poll.
     */
    private static KafkaConsumer<byte[], byte[]> joinGroup(
            Broker broker, String group, String topic, Object... extraSettings) throws Exception {
        Object[] settings = java.util.stream.Stream.concat(
                        java.util.Arrays.stream(
                                new Object[] {"group.id", group, "enable.auto.commit", false}),
                        java.util.Arrays.stream(extraSettings))
                .toArray();
        KafkaConsumer<byte[], byte[]> member = broker.consumer(settings);
        member.subscribe(List.of(topic));
        Broker.waitUntil("the member has an assignment", () -> {
            member.poll(Duration.ofMillis(100));
            return !member.assignment().isEmpty();
        });
        return member;
    }

    private static void commit(
            Broker broker, String group, Map<TopicPartition, OffsetAndMetadata> offsets) {
        try (KafkaConsumer<byte[], byte[]> consumer =
                broker.consumer("group.id", group, "enable.auto.commit", false)) {
            consumer.assign(offsets.keySet());
            consumer.commitSync(offsets);
        }
    }

    private static Map<TopicPartition, OffsetAndMetadata> committedOffsets(
            Broker broker, String group)
            throws Exception {
        return Broker.get(
                broker.admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata());
    }

    private static ConsumerGroupDescription describeGroup(Broker broker, String group)
            throws Exception {
        return Broker.get(broker.admin.describeConsumerGroups(List.of(group)).all()).get(group);
    }

    private static void commits(Broker broker) {
        Checks.check(
                "groups: a committed offset keeps its metadata and leader epoch; other partitions"
                        + " have none",
                () -> {
                    String topic = broker.topic("commit", 3);
                    String group = broker.name("group");
                    TopicPartition first = new TopicPartition(topic, 0);
                    TopicPartition second = new TopicPartition(topic, 1);
                    TopicPartition uncommitted = new TopicPartition(topic, 2);
                    Map<TopicPartition, OffsetAndMetadata> offsets = Map.of(
                            first,
                            new OffsetAndMetadata(7, java.util.Optional.of(0), "schön ✓"),
                            second,
                            new OffsetAndMetadata(1_000_000_000_000L));
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("group.id", group, "enable.auto.commit", false)) {
                        consumer.assign(List.of(first, second, uncommitted));
                        consumer.commitSync(offsets);
                        Map<TopicPartition, OffsetAndMetadata> actual =
                                consumer.committed(Set.of(first, second, uncommitted));
                        Checks.expect("first", offsets.get(first), actual.get(first));
                        Checks.expect("second", offsets.get(second), actual.get(second));
                        Checks.expect(
                                "partition without a commit", null, actual.get(uncommitted));
                    }
                    Checks.expect(
                            "offsets listed by the admin client",
                            offsets,
                            committedOffsets(broker, group));
                });
        Checks.check("groups: a consumer resumes at the most recently committed offset", () -> {
            String topic = broker.topic("resume", 1);
            String group = broker.name("group");
            broker.send(Broker.numberedRecords(topic, 20));
            TopicPartition partition = new TopicPartition(topic, 0);
            commit(broker, group, Map.of(partition, new OffsetAndMetadata(15)));
            commit(broker, group, Map.of(partition, new OffsetAndMetadata(12)));
            try (KafkaConsumer<byte[], byte[]> consumer = broker.consumer("group.id", group)) {
                consumer.subscribe(List.of(topic));
                Checks.expect("first", 12L, Broker.poll(consumer, 8).get(0).offset());
            }
            Checks.expect(
                    "offset committed on close",
                    20L,
                    committedOffsets(broker, group).get(partition).offset());
        });
        Checks.check(
                "groups: commit metadata is accepted up to offset.metadata.max.bytes and rejected"
                        + " above it",
                () -> {
                    String topic = broker.topic("long", 1);
                    String group = broker.name("group");
                    TopicPartition partition = new TopicPartition(topic, 0);
                    commit(
                            broker,
                            group,
                            Map.of(partition, new OffsetAndMetadata(1, "m".repeat(4096))));
                    Checks.expectError(
                            OffsetMetadataTooLarge.class,
                            () -> commit(
                                    broker,
                                    group,
                                    Map.of(partition, new OffsetAndMetadata(2, "m".repeat(4097)))));
                    Checks.expect(
                            "offset",
                            1L,
                            committedOffsets(broker, group).get(partition).offset());
                });
        Checks.check(
                "groups: a non-member cannot commit offsets to a group that has members", () -> {
                    String topic = broker.topic("non-member", 1);
                    String group = broker.name("group");
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(broker, group, topic)) {
                        Checks.expectError(
                                CommitFailedException.class,
                                () -> commit(
                                        broker,
                                        group,
                                        Map.of(
                                                new TopicPartition(topic, 0),
                                                new OffsetAndMetadata(5))));
                        Checks.expect("commits", Map.of(), committedOffsets(broker, group));
                    }
                });
        Checks.check("groups: a session timeout outside the broker's range is rejected", () -> {
            String topic = broker.topic("session", 1);
            Checks.expectError(InvalidSessionTimeoutException.class, () -> {
                try (KafkaConsumer<byte[], byte[]> consumer = broker.consumer(
                        "group.id",
                        broker.name("group"),
                        "session.timeout.ms",
                        5_999,
                        "heartbeat.interval.ms",
                        1_000)) {
                    consumer.subscribe(List.of(topic));
                    consumer.poll(Duration.ofSeconds(30));
                }
            });
        });
    }

    private static void describingAndListing(Broker broker) {
        Checks.check(
                "groups: describe returns the state, the assignor, the members and their"
                        + " assignments",
                () -> {
                    String topic = broker.topic("describe", 3);
                    String group = broker.name("group");
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(
                            broker,
                            group,
                            topic,
                            "client.id",
                            "described",
                            "group.instance.id",
                            "instance-1",
                            "client.rack",
                            "rack-1")) {
                        ConsumerGroupDescription actual = describeGroup(broker, group);
                        Checks.expect("state", GroupState.STABLE, actual.groupState());
                        Checks.expect("type", GroupType.CLASSIC, actual.type());
                        Checks.expect("assignor", "range", actual.partitionAssignor());
                        Checks.expect("simple", false, actual.isSimpleConsumerGroup());
                        Checks.expect(
                                "coordinator",
                                Broker.get(broker.admin.describeCluster().nodes())
                                        .iterator()
                                        .next()
                                        .id(),
                                actual.coordinator().id());
                        Checks.expect("members", 1, actual.members().size());
                        MemberDescription description =
                                actual.members().iterator().next();
                        Checks.expect("client id", "described", description.clientId());
                        Checks.expect(
                                "member id",
                                member.groupMetadata().memberId(),
                                description.consumerId());
                        Checks.expect(
                                "member id starts with the instance id",
                                true,
                                description.consumerId().startsWith("instance-1-"));
                        Checks.expect(
                                "instance id",
                                java.util.Optional.of("instance-1"),
                                description.groupInstanceId());
                        Checks.expect("host", broker.host(), description.host());
                        Checks.expect(
                                "assignment",
                                member.assignment(),
                                description.assignment().topicPartitions());
                    }
                    Checks.expect(
                            "members after the static member closed",
                            1,
                            describeGroup(broker, group).members().size());
                });
        Checks.check("groups: a dynamic member's ID starts with its client ID", () -> {
            String topic = broker.topic("id", 1);
            String group = broker.name("group");
            try (KafkaConsumer<byte[], byte[]> member =
                    joinGroup(broker, group, topic, "client.id", "client")) {
                Checks.expect(
                        "member id",
                        true,
                        member.groupMetadata().memberId().startsWith("client-"));
                Checks.expect("generation", 1, member.groupMetadata().generationId());
            }
            ConsumerGroupDescription afterLeaving = describeGroup(broker, group);
            Checks.expect(
                    "state after the member left", GroupState.EMPTY, afterLeaving.groupState());
            Checks.expect(
                    "members after the member left", 0, afterLeaving.members().size());
        });
        Checks.check(
                "groups: list returns each group's state, type and protocol, and can filter on"
                        + " them",
                () -> {
                    String topic = broker.topic("list", 1);
                    String active = broker.name("active");
                    String empty = broker.name("empty");
                    String simple = broker.name("simple");
                    joinGroup(broker, empty, topic).close();
                    commit(
                            broker,
                            simple,
                            Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(1)));
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(broker, active, topic)) {
                        Map<String, GroupListing> all = listGroups(broker, new ListGroupsOptions());
                        Checks.expect(
                                "active",
                                new GroupListing(
                                        active,
                                        java.util.Optional.of(GroupType.CLASSIC),
                                        "consumer",
                                        java.util.Optional.of(GroupState.STABLE)),
                                all.get(active));
                        Checks.expect(
                                "empty",
                                java.util.Optional.of(GroupState.EMPTY),
                                all.get(empty).groupState());
                        Checks.expect(
                                "protocol of the empty group",
                                "consumer",
                                all.get(empty).protocol());
                        Checks.expect(
                                "protocol of the simple consumer group",
                                "",
                                all.get(simple).protocol());
                        Set<String> testGroups = Set.of(active, empty, simple);
                        Checks.expect(
                                "stable",
                                Set.of(active),
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                broker,
                                                new ListGroupsOptions()
                                                        .inGroupStates(
                                                                Set.of(GroupState.STABLE)))));
                        Checks.expect(
                                "empty",
                                Set.of(empty, simple),
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                broker,
                                                new ListGroupsOptions()
                                                        .inGroupStates(Set.of(GroupState.EMPTY)))));
                        Checks.expect(
                                "classic",
                                testGroups,
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                broker,
                                                new ListGroupsOptions()
                                                        .withTypes(Set.of(GroupType.CLASSIC)))));
                        Checks.expect(
                                "share",
                                Set.of(),
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                broker,
                                                new ListGroupsOptions()
                                                        .withTypes(Set.of(GroupType.SHARE)))));
                        Checks.expect(
                                "protocol",
                                Set.of(active, empty),
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                broker,
                                                new ListGroupsOptions()
                                                        .withProtocolTypes(Set.of("consumer")))));
                    }
                });
        Checks.check("groups: an unknown group is not found and has no offsets", () -> {
            String group = broker.name("unknown");
            Checks.expectError(
                    GroupIdNotFoundException.class, () -> describeGroup(broker, group));
            Checks.expect("offsets", Map.of(), committedOffsets(broker, group));
            Checks.expectError(
                    GroupIdNotFoundException.class,
                    () -> Broker.get(
                            broker.admin.deleteConsumerGroups(List.of(group)).all()));
        });
    }

    private static Map<String, GroupListing> listGroups(Broker broker, ListGroupsOptions options)
            throws Exception {
        return Broker.get(broker.admin.listGroups(options).all()).stream()
                .collect(java.util.stream.Collectors.toMap(GroupListing::groupId, g -> g));
    }

    private static Set<String> filterListed(
            Set<String> testGroups, Map<String, GroupListing> listGroups) {
        return testGroups.stream()
                .filter(listGroups::containsKey)
                .collect(java.util.stream.Collectors.toSet());
    }

    private static void alteringOffsets(Broker broker) {
        Checks.check(
                "groups: the admin client can alter offsets only while the group is empty", () -> {
                    String topic = broker.topic("alter", 2);
                    String group = broker.name("group");
                    TopicPartition partition = new TopicPartition(topic, 0);
                    Map<TopicPartition, OffsetAndMetadata> offsets =
                            Map.of(partition, new OffsetAndMetadata(42, "manual"));
                    Broker.get(
                            broker.admin.alterConsumerGroupOffsets(group, offsets).all());
                    Checks.expect("offsets", offsets, committedOffsets(broker, group));
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(broker, group, topic)) {
                        Checks.expectError(
                                UnknownMemberIdException.class,
                                () -> Broker.get(broker.admin
                                        .alterConsumerGroupOffsets(
                                                group, Map.of(partition, new OffsetAndMetadata(1)))
                                        .all()));
                    }
                    Checks.expect(
                            "offsets after the rejected change",
                            offsets,
                            committedOffsets(broker, group));
                });
        Checks.check(
                "groups: an empty group ID is rejected",
                () -> Checks.expectError(
                        InvalidGroupIdException.class,
                        () -> Broker.get(
                                broker.admin.describeConsumerGroups(List.of("")).all())));
    }

    private static void deleting(Broker broker) {
        Checks.check(
                "groups: offsets can be deleted unless a member subscribes to the topic", () -> {
                    String topic = broker.topic("drop", 1);
                    String other = broker.topic("drop-other", 2);
                    String group = broker.name("group");
                    TopicPartition subscribed = new TopicPartition(topic, 0);
                    TopicPartition unsubscribed = new TopicPartition(other, 0);
                    TopicPartition kept = new TopicPartition(other, 1);
                    OffsetAndMetadata offset = new OffsetAndMetadata(3);
                    Broker.get(broker.admin
                            .alterConsumerGroupOffsets(
                                    group,
                                    Map.of(subscribed, offset, unsubscribed, offset, kept, offset))
                            .all());
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(broker, group, topic)) {
                        var deleted = broker.admin.deleteConsumerGroupOffsets(
                                group, Set.of(subscribed, unsubscribed));
                        Checks.expectError(
                                GroupSubscribedToTopicException.class,
                                () -> Broker.get(deleted.partitionResult(subscribed)));
                        Broker.get(deleted.partitionResult(unsubscribed));
                        Checks.expect(
                                "offsets",
                                Map.of(subscribed, offset, kept, offset),
                                committedOffsets(broker, group));
                    }
                    Broker.get(broker.admin
                            .deleteConsumerGroupOffsets(group, Set.of(subscribed))
                            .all());
                    Checks.expect(
                            "offsets", Map.of(kept, offset), committedOffsets(broker, group));
                    Checks.expectError(
                            GroupIdNotFoundException.class,
                            () -> Broker.get(broker.admin
                                    .deleteConsumerGroupOffsets(
                                            broker.name("unknown"), Set.of(kept))
                                    .all()));
                });
        Checks.check(
                "groups: only an empty group can be deleted, and its offsets are deleted with it",
                () -> {
                    String topic = broker.topic("delete", 1);
                    String group = broker.name("group");
                    Broker.get(broker.admin
                            .alterConsumerGroupOffsets(
                                    group,
                                    Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(3)))
                            .all());
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(broker, group, topic)) {
                        Checks.expectError(
                                GroupNotEmptyException.class,
                                () -> Broker.get(broker.admin
                                        .deleteConsumerGroups(List.of(group))
                                        .all()));
                    }
                    Broker.get(broker.admin.deleteConsumerGroups(List.of(group)).all());
                    Checks.expect("offsets", Map.of(), committedOffsets(broker, group));
                    Checks.expect(
                            "listed",
                            false,
                            listGroups(broker, new ListGroupsOptions()).containsKey(group));
                    Checks.expectError(
                            GroupIdNotFoundException.class, () -> describeGroup(broker, group));
                });
    }

    private static void removingMembers(Broker broker) {
        Checks.check(
                "groups: the admin client removes a static member by instance ID, or all members"
                        + " at once",
                () -> {
                    String topic = broker.topic("remove", 2);
                    String group = broker.name("group");
                    joinGroup(broker, group, topic, "group.instance.id", "one").close();
                    Checks.expect(
                            "members", 1, describeGroup(broker, group).members().size());
                    Broker.get(broker.admin
                            .removeMembersFromConsumerGroup(
                                    group,
                                    new RemoveMembersFromConsumerGroupOptions(
                                            List.of(new MemberToRemove("one"))))
                            .all());
                    Checks.expect(
                            "state",
                            GroupState.EMPTY,
                            describeGroup(broker, group).groupState());
                    Checks.expectError(
                            UnknownMemberIdException.class,
                            () -> Broker.get(broker.admin
                                    .removeMembersFromConsumerGroup(
                                            group,
                                            new RemoveMembersFromConsumerGroupOptions(
                                                    List.of(new MemberToRemove("one"))))
                                    .memberResult(new MemberToRemove("one"))));
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(broker, group, topic)) {
                        Broker.get(broker.admin
                                .removeMembersFromConsumerGroup(
                                        group, new RemoveMembersFromConsumerGroupOptions())
                                .all());
                        Checks.expect(
                                "state",
                                GroupState.EMPTY,
                                describeGroup(broker, group).groupState());
                    }
                });
        Checks.check(
                "groups: a second static member with the same group.instance.id fences the first",
                () -> {
                    String topic = broker.topic("fence", 1);
                    String group = broker.name("group");
                    try (KafkaConsumer<byte[], byte[]> first =
                                    joinGroup(broker, group, topic, "group.instance.id", "one");
                            KafkaConsumer<byte[], byte[]> second =
                                    joinGroup(broker, group, topic, "group.instance.id", "one")) {
                        ConsumerGroupMetadata secondMetadata = second.groupMetadata();
                        Checks.expect(
                                "generation",
                                first.groupMetadata().generationId(),
                                secondMetadata.generationId());
                        Checks.expectError(
                                FencedInstanceIdException.class,
                                () -> first.commitSync(Map.of(
                                        new TopicPartition(topic, 0), new OffsetAndMetadata(5))));
                        second.commitSync(
                                Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(6)));
                        Checks.expect(
                                "offset",
                                6L,
                                committedOffsets(broker, group)
                                        .get(new TopicPartition(topic, 0))
                                        .offset());
                    }
                });
    }
}
