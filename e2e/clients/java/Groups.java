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
 * e2e/clients/groups covers rebalancing between members.
 */
final class Groups {
    private Groups() {}

    static void run(Peer peer) {
        commits(peer);
        describingAndListing(peer);
        alteringOffsets(peer);
        deleting(peer);
        removingMembers(peer);
    }

    /**
     * Joins the group and waits for an assignment. The consumer then heartbeats in the background,
     * so the caller does not need to poll.
     */
    private static KafkaConsumer<byte[], byte[]> joinGroup(
            Peer peer, String group, String topic, Object... extraSettings) throws Exception {
        Object[] settings = java.util.stream.Stream.concat(
                        java.util.Arrays.stream(
                                new Object[] {"group.id", group, "enable.auto.commit", false}),
                        java.util.Arrays.stream(extraSettings))
                .toArray();
        KafkaConsumer<byte[], byte[]> member = peer.consumer(settings);
        member.subscribe(List.of(topic));
        Peer.waitUntil("the member has an assignment", () -> {
            member.poll(Duration.ofMillis(100));
            return !member.assignment().isEmpty();
        });
        return member;
    }

    private static void commit(
            Peer peer, String group, Map<TopicPartition, OffsetAndMetadata> offsets) {
        try (KafkaConsumer<byte[], byte[]> consumer =
                peer.consumer("group.id", group, "enable.auto.commit", false)) {
            consumer.assign(offsets.keySet());
            consumer.commitSync(offsets);
        }
    }

    private static Map<TopicPartition, OffsetAndMetadata> committedOffsets(Peer peer, String group)
            throws Exception {
        return Peer.get(peer.admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata());
    }

    private static ConsumerGroupDescription describeGroup(Peer peer, String group)
            throws Exception {
        return Peer.get(peer.admin.describeConsumerGroups(List.of(group)).all()).get(group);
    }

    private static void commits(Peer peer) {
        Statements.check(
                "groups: a committed offset keeps its metadata and leader epoch; other partitions"
                        + " have none",
                () -> {
                    String topic = peer.topic("commit", 3);
                    String group = peer.name("group");
                    TopicPartition first = new TopicPartition(topic, 0);
                    TopicPartition second = new TopicPartition(topic, 1);
                    TopicPartition uncommitted = new TopicPartition(topic, 2);
                    Map<TopicPartition, OffsetAndMetadata> offsets = Map.of(
                            first,
                            new OffsetAndMetadata(7, java.util.Optional.of(0), "schön ✓"),
                            second,
                            new OffsetAndMetadata(1_000_000_000_000L));
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("group.id", group, "enable.auto.commit", false)) {
                        consumer.assign(List.of(first, second, uncommitted));
                        consumer.commitSync(offsets);
                        Map<TopicPartition, OffsetAndMetadata> actual =
                                consumer.committed(Set.of(first, second, uncommitted));
                        Statements.expect("first", offsets.get(first), actual.get(first));
                        Statements.expect("second", offsets.get(second), actual.get(second));
                        Statements.expect(
                                "partition without a commit", null, actual.get(uncommitted));
                    }
                    Statements.expect(
                            "offsets listed by the admin client",
                            offsets,
                            committedOffsets(peer, group));
                });
        Statements.check("groups: a consumer resumes at the most recently committed offset", () -> {
            String topic = peer.topic("resume", 1);
            String group = peer.name("group");
            peer.send(Peer.numberedRecords(topic, 20));
            TopicPartition partition = new TopicPartition(topic, 0);
            commit(peer, group, Map.of(partition, new OffsetAndMetadata(15)));
            commit(peer, group, Map.of(partition, new OffsetAndMetadata(12)));
            try (KafkaConsumer<byte[], byte[]> consumer = peer.consumer("group.id", group)) {
                consumer.subscribe(List.of(topic));
                Statements.expect("first", 12L, Peer.poll(consumer, 8).get(0).offset());
            }
            Statements.expect(
                    "offset committed on close",
                    20L,
                    committedOffsets(peer, group).get(partition).offset());
        });
        Statements.check(
                "groups: commit metadata is accepted up to offset.metadata.max.bytes and rejected"
                        + " above it",
                () -> {
                    String topic = peer.topic("long", 1);
                    String group = peer.name("group");
                    TopicPartition partition = new TopicPartition(topic, 0);
                    commit(
                            peer,
                            group,
                            Map.of(partition, new OffsetAndMetadata(1, "m".repeat(4096))));
                    Statements.expectError(
                            OffsetMetadataTooLarge.class,
                            () -> commit(
                                    peer,
                                    group,
                                    Map.of(partition, new OffsetAndMetadata(2, "m".repeat(4097)))));
                    Statements.expect(
                            "offset",
                            1L,
                            committedOffsets(peer, group).get(partition).offset());
                });
        Statements.check(
                "groups: a non-member cannot commit offsets to a group that has members", () -> {
                    String topic = peer.topic("non-member", 1);
                    String group = peer.name("group");
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(peer, group, topic)) {
                        Statements.expectError(
                                CommitFailedException.class,
                                () -> commit(
                                        peer,
                                        group,
                                        Map.of(
                                                new TopicPartition(topic, 0),
                                                new OffsetAndMetadata(5))));
                        Statements.expect("commits", Map.of(), committedOffsets(peer, group));
                    }
                });
        Statements.check("groups: a session timeout outside the broker's range is rejected", () -> {
            String topic = peer.topic("session", 1);
            Statements.expectError(InvalidSessionTimeoutException.class, () -> {
                try (KafkaConsumer<byte[], byte[]> consumer = peer.consumer(
                        "group.id",
                        peer.name("group"),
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

    private static void describingAndListing(Peer peer) {
        Statements.check(
                "groups: describe returns the state, the assignor, the members and their"
                        + " assignments",
                () -> {
                    String topic = peer.topic("describe", 3);
                    String group = peer.name("group");
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(
                            peer,
                            group,
                            topic,
                            "client.id",
                            "described",
                            "group.instance.id",
                            "instance-1",
                            "client.rack",
                            "rack-1")) {
                        ConsumerGroupDescription actual = describeGroup(peer, group);
                        Statements.expect("state", GroupState.STABLE, actual.groupState());
                        Statements.expect("type", GroupType.CLASSIC, actual.type());
                        Statements.expect("assignor", "range", actual.partitionAssignor());
                        Statements.expect("simple", false, actual.isSimpleConsumerGroup());
                        Statements.expect(
                                "coordinator",
                                Peer.get(peer.admin.describeCluster().nodes())
                                        .iterator()
                                        .next()
                                        .id(),
                                actual.coordinator().id());
                        Statements.expect("members", 1, actual.members().size());
                        MemberDescription description =
                                actual.members().iterator().next();
                        Statements.expect("client id", "described", description.clientId());
                        Statements.expect(
                                "member id",
                                member.groupMetadata().memberId(),
                                description.consumerId());
                        Statements.expect(
                                "member id starts with the instance id",
                                true,
                                description.consumerId().startsWith("instance-1-"));
                        Statements.expect(
                                "instance id",
                                java.util.Optional.of("instance-1"),
                                description.groupInstanceId());
                        Statements.expect("host", peer.host(), description.host());
                        Statements.expect(
                                "assignment",
                                member.assignment(),
                                description.assignment().topicPartitions());
                    }
                    Statements.expect(
                            "members after the static member closed",
                            1,
                            describeGroup(peer, group).members().size());
                });
        Statements.check("groups: a dynamic member's ID starts with its client ID", () -> {
            String topic = peer.topic("id", 1);
            String group = peer.name("group");
            try (KafkaConsumer<byte[], byte[]> member =
                    joinGroup(peer, group, topic, "client.id", "client")) {
                Statements.expect(
                        "member id",
                        true,
                        member.groupMetadata().memberId().startsWith("client-"));
                Statements.expect("generation", 1, member.groupMetadata().generationId());
            }
            ConsumerGroupDescription afterLeaving = describeGroup(peer, group);
            Statements.expect(
                    "state after the member left", GroupState.EMPTY, afterLeaving.groupState());
            Statements.expect(
                    "members after the member left", 0, afterLeaving.members().size());
        });
        Statements.check(
                "groups: list returns each group's state, type and protocol, and can filter on"
                        + " them",
                () -> {
                    String topic = peer.topic("list", 1);
                    String active = peer.name("active");
                    String empty = peer.name("empty");
                    String simple = peer.name("simple");
                    joinGroup(peer, empty, topic).close();
                    commit(
                            peer,
                            simple,
                            Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(1)));
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(peer, active, topic)) {
                        Map<String, GroupListing> all = listGroups(peer, new ListGroupsOptions());
                        Statements.expect(
                                "active",
                                new GroupListing(
                                        active,
                                        java.util.Optional.of(GroupType.CLASSIC),
                                        "consumer",
                                        java.util.Optional.of(GroupState.STABLE)),
                                all.get(active));
                        Statements.expect(
                                "empty",
                                java.util.Optional.of(GroupState.EMPTY),
                                all.get(empty).groupState());
                        Statements.expect(
                                "protocol of the empty group",
                                "consumer",
                                all.get(empty).protocol());
                        Statements.expect(
                                "protocol of the simple consumer group",
                                "",
                                all.get(simple).protocol());
                        Set<String> testGroups = Set.of(active, empty, simple);
                        Statements.expect(
                                "stable",
                                Set.of(active),
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                peer,
                                                new ListGroupsOptions()
                                                        .inGroupStates(
                                                                Set.of(GroupState.STABLE)))));
                        Statements.expect(
                                "empty",
                                Set.of(empty, simple),
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                peer,
                                                new ListGroupsOptions()
                                                        .inGroupStates(Set.of(GroupState.EMPTY)))));
                        Statements.expect(
                                "classic",
                                testGroups,
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                peer,
                                                new ListGroupsOptions()
                                                        .withTypes(Set.of(GroupType.CLASSIC)))));
                        Statements.expect(
                                "share",
                                Set.of(),
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                peer,
                                                new ListGroupsOptions()
                                                        .withTypes(Set.of(GroupType.SHARE)))));
                        Statements.expect(
                                "protocol",
                                Set.of(active, empty),
                                filterListed(
                                        testGroups,
                                        listGroups(
                                                peer,
                                                new ListGroupsOptions()
                                                        .withProtocolTypes(Set.of("consumer")))));
                    }
                });
        Statements.check("groups: an unknown group is not found and has no offsets", () -> {
            String group = peer.name("unknown");
            Statements.expectError(
                    GroupIdNotFoundException.class, () -> describeGroup(peer, group));
            Statements.expect("offsets", Map.of(), committedOffsets(peer, group));
            Statements.expectError(
                    GroupIdNotFoundException.class,
                    () -> Peer.get(
                            peer.admin.deleteConsumerGroups(List.of(group)).all()));
        });
    }

    private static Map<String, GroupListing> listGroups(Peer peer, ListGroupsOptions options)
            throws Exception {
        return Peer.get(peer.admin.listGroups(options).all()).stream()
                .collect(java.util.stream.Collectors.toMap(GroupListing::groupId, g -> g));
    }

    private static Set<String> filterListed(
            Set<String> testGroups, Map<String, GroupListing> listGroups) {
        return testGroups.stream()
                .filter(listGroups::containsKey)
                .collect(java.util.stream.Collectors.toSet());
    }

    private static void alteringOffsets(Peer peer) {
        Statements.check(
                "groups: the admin client can alter offsets only while the group is empty", () -> {
                    String topic = peer.topic("alter", 2);
                    String group = peer.name("group");
                    TopicPartition partition = new TopicPartition(topic, 0);
                    Map<TopicPartition, OffsetAndMetadata> offsets =
                            Map.of(partition, new OffsetAndMetadata(42, "manual"));
                    Peer.get(
                            peer.admin.alterConsumerGroupOffsets(group, offsets).all());
                    Statements.expect("offsets", offsets, committedOffsets(peer, group));
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(peer, group, topic)) {
                        Statements.expectError(
                                UnknownMemberIdException.class,
                                () -> Peer.get(peer.admin
                                        .alterConsumerGroupOffsets(
                                                group, Map.of(partition, new OffsetAndMetadata(1)))
                                        .all()));
                    }
                    Statements.expect(
                            "offsets after the rejected change",
                            offsets,
                            committedOffsets(peer, group));
                });
        Statements.check(
                "groups: an empty group ID is rejected",
                () -> Statements.expectError(
                        InvalidGroupIdException.class,
                        () -> Peer.get(
                                peer.admin.describeConsumerGroups(List.of("")).all())));
    }

    private static void deleting(Peer peer) {
        Statements.check(
                "groups: offsets can be deleted unless a member subscribes to the topic", () -> {
                    String topic = peer.topic("drop", 1);
                    String other = peer.topic("drop-other", 2);
                    String group = peer.name("group");
                    TopicPartition subscribed = new TopicPartition(topic, 0);
                    TopicPartition unsubscribed = new TopicPartition(other, 0);
                    TopicPartition kept = new TopicPartition(other, 1);
                    OffsetAndMetadata offset = new OffsetAndMetadata(3);
                    Peer.get(peer.admin
                            .alterConsumerGroupOffsets(
                                    group,
                                    Map.of(subscribed, offset, unsubscribed, offset, kept, offset))
                            .all());
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(peer, group, topic)) {
                        var deleted = peer.admin.deleteConsumerGroupOffsets(
                                group, Set.of(subscribed, unsubscribed));
                        Statements.expectError(
                                GroupSubscribedToTopicException.class,
                                () -> Peer.get(deleted.partitionResult(subscribed)));
                        Peer.get(deleted.partitionResult(unsubscribed));
                        Statements.expect(
                                "offsets",
                                Map.of(subscribed, offset, kept, offset),
                                committedOffsets(peer, group));
                    }
                    Peer.get(peer.admin
                            .deleteConsumerGroupOffsets(group, Set.of(subscribed))
                            .all());
                    Statements.expect(
                            "offsets", Map.of(kept, offset), committedOffsets(peer, group));
                    Statements.expectError(
                            GroupIdNotFoundException.class,
                            () -> Peer.get(peer.admin
                                    .deleteConsumerGroupOffsets(peer.name("unknown"), Set.of(kept))
                                    .all()));
                });
        Statements.check(
                "groups: only an empty group can be deleted, and its offsets are deleted with it",
                () -> {
                    String topic = peer.topic("delete", 1);
                    String group = peer.name("group");
                    Peer.get(peer.admin
                            .alterConsumerGroupOffsets(
                                    group,
                                    Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(3)))
                            .all());
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(peer, group, topic)) {
                        Statements.expectError(
                                GroupNotEmptyException.class,
                                () -> Peer.get(peer.admin
                                        .deleteConsumerGroups(List.of(group))
                                        .all()));
                    }
                    Peer.get(peer.admin.deleteConsumerGroups(List.of(group)).all());
                    Statements.expect("offsets", Map.of(), committedOffsets(peer, group));
                    Statements.expect(
                            "listed",
                            false,
                            listGroups(peer, new ListGroupsOptions()).containsKey(group));
                    Statements.expectError(
                            GroupIdNotFoundException.class, () -> describeGroup(peer, group));
                });
    }

    private static void removingMembers(Peer peer) {
        Statements.check(
                "groups: the admin client removes a static member by instance ID, or all members"
                        + " at once",
                () -> {
                    String topic = peer.topic("remove", 2);
                    String group = peer.name("group");
                    joinGroup(peer, group, topic, "group.instance.id", "one").close();
                    Statements.expect(
                            "members", 1, describeGroup(peer, group).members().size());
                    Peer.get(peer.admin
                            .removeMembersFromConsumerGroup(
                                    group,
                                    new RemoveMembersFromConsumerGroupOptions(
                                            List.of(new MemberToRemove("one"))))
                            .all());
                    Statements.expect(
                            "state",
                            GroupState.EMPTY,
                            describeGroup(peer, group).groupState());
                    Statements.expectError(
                            UnknownMemberIdException.class,
                            () -> Peer.get(peer.admin
                                    .removeMembersFromConsumerGroup(
                                            group,
                                            new RemoveMembersFromConsumerGroupOptions(
                                                    List.of(new MemberToRemove("one"))))
                                    .memberResult(new MemberToRemove("one"))));
                    try (KafkaConsumer<byte[], byte[]> member = joinGroup(peer, group, topic)) {
                        Peer.get(peer.admin
                                .removeMembersFromConsumerGroup(
                                        group, new RemoveMembersFromConsumerGroupOptions())
                                .all());
                        Statements.expect(
                                "state",
                                GroupState.EMPTY,
                                describeGroup(peer, group).groupState());
                    }
                });
        Statements.check(
                "groups: a second static member with the same group.instance.id fences the first",
                () -> {
                    String topic = peer.topic("fence", 1);
                    String group = peer.name("group");
                    try (KafkaConsumer<byte[], byte[]> first =
                                    joinGroup(peer, group, topic, "group.instance.id", "one");
                            KafkaConsumer<byte[], byte[]> second =
                                    joinGroup(peer, group, topic, "group.instance.id", "one")) {
                        ConsumerGroupMetadata secondMetadata = second.groupMetadata();
                        Statements.expect(
                                "generation",
                                first.groupMetadata().generationId(),
                                secondMetadata.generationId());
                        Statements.expectError(
                                FencedInstanceIdException.class,
                                () -> first.commitSync(Map.of(
                                        new TopicPartition(topic, 0), new OffsetAndMetadata(5))));
                        second.commitSync(
                                Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(6)));
                        Statements.expect(
                                "offset",
                                6L,
                                committedOffsets(peer, group)
                                        .get(new TopicPartition(topic, 0))
                                        .offset());
                    }
                });
    }
}
