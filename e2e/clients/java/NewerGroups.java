import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.admin.ListConfigResourcesOptions;
import org.apache.kafka.clients.admin.ListGroupsOptions;
import org.apache.kafka.clients.admin.MemberDescription;
import org.apache.kafka.clients.admin.MemberToRemove;
import org.apache.kafka.clients.admin.RemoveMembersFromConsumerGroupOptions;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.GroupNotEmptyException;
import org.apache.kafka.common.errors.GroupSubscribedToTopicException;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.UnknownMemberIdException;

/**
 * Checks for the administration of groups that use the consumer group protocol (KIP-848), and for
 * migration from and to the classic protocol.
 */
final class NewerGroups {
    private NewerGroups() {}

    static void run(Peer peer) {
        describingAndListing(peer);
        offsetsAndMembership(peer);
        settings(peer);
        protocolMigration(peer);
    }

    static Map<TopicPartition, OffsetAndMetadata> committedOffsets(Peer peer, String group)
            throws Exception {
        return Peer.get(peer.admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata());
    }

    static ConsumerGroupDescription describeGroup(Peer peer, String group) throws Exception {
        return Peer.get(peer.admin.describeConsumerGroups(List.of(group)).all()).get(group);
    }

    private static MemberDescription findMember(
            ConsumerGroupDescription group, NewerMember member) {
        return group.members().stream()
                .filter(m -> m.consumerId().equals(member.id()))
                .findFirst()
                .orElseThrow();
    }

    private static void describingAndListing(Peer peer) {
        Statements.check(
                "newer: describe returns the type, state, epochs, assignor, and current and target"
                        + " assignments",
                () -> {
                    String topic = peer.topic("describe", 3);
                    String group = peer.name("group");
                    try (NewerMember member = NewerMember.of(
                                    peer,
                                    group,
                                    "described",
                                    "group.instance.id",
                                    "instance-1",
                                    "client.rack",
                                    "rack-1")
                            .subscribe(topic)
                            .awaitOwned(topic, "3")) {
                        Peer.waitUntil(
                                "the group is stable",
                                () -> describeGroup(peer, group).groupState() == GroupState.STABLE);
                        ConsumerGroupDescription description = describeGroup(peer, group);
                        Statements.expect("type", GroupType.CONSUMER, description.type());
                        Statements.expect("assignor", "uniform", description.partitionAssignor());
                        Statements.expect("simple", false, description.isSimpleConsumerGroup());
                        Statements.expect(
                                "epoch", Optional.of(member.epoch()), description.groupEpoch());
                        Statements.expect(
                                "target assignment epoch",
                                Optional.of(member.epoch()),
                                description.targetAssignmentEpoch());
                        Statements.expect(
                                "coordinator",
                                Peer.get(peer.admin.describeCluster().nodes())
                                        .iterator()
                                        .next()
                                        .id(),
                                description.coordinator().id());
                        Statements.expect("members", 1, description.members().size());
                        MemberDescription memberDescription = findMember(description, member);
                        Statements.expect("client id", "described", memberDescription.clientId());
                        Statements.expect(
                                "instance id",
                                Optional.of("instance-1"),
                                memberDescription.groupInstanceId());
                        Statements.expect(
                                "rack", Optional.of("rack-1"), memberDescription.rackId());
                        Statements.expect("host", peer.host(), memberDescription.host());
                        Statements.expect(
                                "member epoch",
                                Optional.of(member.epoch()),
                                memberDescription.memberEpoch());
                        Statements.expect(
                                "member uses the consumer protocol",
                                Optional.of(true),
                                memberDescription.upgraded());
                        Statements.expect(
                                "assignment",
                                member.consumer.assignment(),
                                memberDescription.assignment().topicPartitions());
                        Statements.expect(
                                "target assignment",
                                member.consumer.assignment(),
                                memberDescription.targetAssignment().get().topicPartitions());
                    }
                });
        Statements.check(
                "newer: the group is Reconciling until a member revokes the partitions it must"
                        + " hand over",
                () -> {
                    String topic = peer.topic("reconcile", 2);
                    String group = peer.name("group");
                    try (NewerMember owner = NewerMember.of(peer, group, "owner")
                                    .subscribe(topic)
                                    .awaitOwned(topic, "2");
                            NewerMember joiner =
                                    NewerMember.of(peer, group, "joiner").subscribe(topic)) {
                        // The owner is not polled here, so it cannot revoke the partition.
                        NewerMember.pollUntil(
                                "the target assignment is computed",
                                () -> describeGroup(peer, group).members().size() == 2
                                        && findMember(describeGroup(peer, group), joiner)
                                                        .targetAssignment()
                                                        .get()
                                                        .topicPartitions()
                                                        .size()
                                                == 1,
                                joiner);
                        int[] polls = {0};
                        NewerMember.pollUntil(
                                "several heartbeats have passed", () -> ++polls[0] > 30, joiner);
                        ConsumerGroupDescription description = describeGroup(peer, group);
                        Statements.expect(
                                "state", GroupState.RECONCILING, description.groupState());
                        Statements.expect(
                                "size of the owner's current assignment",
                                2,
                                findMember(description, owner)
                                        .assignment()
                                        .topicPartitions()
                                        .size());
                        Statements.expect(
                                "size of the owner's target assignment",
                                1,
                                findMember(description, owner)
                                        .targetAssignment()
                                        .get()
                                        .topicPartitions()
                                        .size());
                        Statements.expect(
                                "the joiner's current assignment",
                                Set.of(),
                                findMember(description, joiner).assignment().topicPartitions());
                        Statements.expect(
                                "the owner's epoch is behind the group epoch",
                                true,
                                findMember(description, owner).memberEpoch().get()
                                        < description.groupEpoch().get());
                        NewerMember.pollUntil(
                                "the partition moves to the joiner",
                                () -> joiner.owned().size() == 1,
                                owner,
                                joiner);
                        NewerMember.pollUntil(
                                "the group is stable",
                                () -> describeGroup(peer, group).groupState() == GroupState.STABLE,
                                owner,
                                joiner);
                    }
                });
        Statements.check(
                "newer: list returns each group's state, type and protocol, and can filter on them",
                () -> {
                    String topic = peer.topic("list", 1);
                    String active = peer.name("active");
                    String empty = peer.name("empty");
                    NewerMember.of(peer, empty, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")
                            .close();
                    try (NewerMember member = NewerMember.of(peer, active, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        Peer.waitUntil(
                                "the group is stable",
                                () -> describeGroup(peer, active).groupState()
                                        == GroupState.STABLE);
                        Map<String, GroupListing> all = listGroups(peer, new ListGroupsOptions());
                        Statements.expect(
                                "active",
                                new GroupListing(
                                        active,
                                        Optional.of(GroupType.CONSUMER),
                                        "consumer",
                                        Optional.of(GroupState.STABLE)),
                                all.get(active));
                        Statements.expect(
                                "empty",
                                new GroupListing(
                                        empty,
                                        Optional.of(GroupType.CONSUMER),
                                        "consumer",
                                        Optional.of(GroupState.EMPTY)),
                                all.get(empty));
                        Set<String> testGroups = Set.of(active, empty);
                        Statements.expect(
                                "stable",
                                Set.of(active),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .inGroupStates(Set.of(GroupState.STABLE)),
                                        peer));
                        Statements.expect(
                                "empty",
                                Set.of(empty),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .inGroupStates(Set.of(GroupState.EMPTY)),
                                        peer));
                        Statements.expect(
                                "reconciling",
                                Set.of(),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .inGroupStates(Set.of(GroupState.RECONCILING)),
                                        peer));
                        Statements.expect(
                                "type Consumer",
                                testGroups,
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .withTypes(Set.of(GroupType.CONSUMER)),
                                        peer));
                        Statements.expect(
                                "type Classic",
                                Set.of(),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .withTypes(Set.of(GroupType.CLASSIC)),
                                        peer));
                        Statements.expect(
                                "type Consumer and state Stable",
                                Set.of(active),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .withTypes(Set.of(GroupType.CONSUMER))
                                                .inGroupStates(Set.of(GroupState.STABLE)),
                                        peer));
                        Statements.expect(
                                "consumer groups",
                                testGroups,
                                filterListed(
                                        testGroups, ListGroupsOptions.forConsumerGroups(), peer));
                    }
                });
    }

    private static Map<String, GroupListing> listGroups(Peer peer, ListGroupsOptions options)
            throws Exception {
        return Peer.get(peer.admin.listGroups(options).all()).stream()
                .collect(Collectors.toMap(GroupListing::groupId, g -> g));
    }

    private static Set<String> filterListed(
            Set<String> testGroups, ListGroupsOptions options, Peer peer) throws Exception {
        return listGroups(peer, options).keySet().stream()
                .filter(testGroups::contains)
                .collect(Collectors.toSet());
    }

    private static void offsetsAndMembership(Peer peer) {
        Statements.check(
                "newer: the admin client can alter offsets only while the group is empty", () -> {
                    String topic = peer.topic("alter", 1);
                    String group = peer.name("group");
                    TopicPartition partition = new TopicPartition(topic, 0);
                    Map<TopicPartition, OffsetAndMetadata> offsets =
                            Map.of(partition, new OffsetAndMetadata(42, "manual"));
                    try (NewerMember member = NewerMember.of(peer, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        Statements.expectError(
                                UnknownMemberIdException.class,
                                () -> Peer.get(peer.admin
                                        .alterConsumerGroupOffsets(group, offsets)
                                        .all()));
                        Statements.expect("offsets", Map.of(), committedOffsets(peer, group));
                    }
                    Peer.get(
                            peer.admin.alterConsumerGroupOffsets(group, offsets).all());
                    Statements.expect("offsets", offsets, committedOffsets(peer, group));
                    Statements.expect(
                            "type",
                            GroupType.CONSUMER,
                            describeGroup(peer, group).type());
                });
        Statements.check(
                "newer: offsets can be deleted unless a member subscribes to the topic by name or"
                        + " regex",
                () -> {
                    String topic = peer.topic("drop", 1);
                    String other = peer.topic("other", 1);
                    String group = peer.name("group");
                    TopicPartition subscribedPartition = new TopicPartition(topic, 0);
                    TopicPartition unsubscribed = new TopicPartition(other, 0);
                    OffsetAndMetadata offset = new OffsetAndMetadata(3);
                    Peer.get(peer.admin
                            .alterConsumerGroupOffsets(group, Map.of(subscribedPartition, offset))
                            .all());
                    for (boolean byName : List.of(true, false)) {
                        Peer.get(peer.admin
                                .alterConsumerGroupOffsets(group, Map.of(unsubscribed, offset))
                                .all());
                        try (NewerMember member = NewerMember.of(peer, group, "m")) {
                            if (byName) {
                                member.subscribe(topic);
                            } else {
                                member.consumer.subscribe(new SubscriptionPattern(topic), member);
                            }
                            member.awaitOwned(topic, "1");
                            var deleted = peer.admin.deleteConsumerGroupOffsets(
                                    group, Set.of(subscribedPartition, unsubscribed));
                            Statements.expectError(
                                    GroupSubscribedToTopicException.class,
                                    () -> Peer.get(deleted.partitionResult(subscribedPartition)));
                            Peer.get(deleted.partitionResult(unsubscribed));
                            Statements.expect(
                                    "offsets",
                                    Map.of(subscribedPartition, offset),
                                    committedOffsets(peer, group));
                        }
                    }
                    Peer.get(peer.admin
                            .deleteConsumerGroupOffsets(group, Set.of(subscribedPartition))
                            .all());
                    Statements.expect("offsets", Map.of(), committedOffsets(peer, group));
                });
        Statements.check(
                "newer: only an empty group can be deleted, and its offsets are deleted with it",
                () -> {
                    String topic = peer.topic("delete", 1);
                    String group = peer.name("group");
                    try (NewerMember member = NewerMember.of(peer, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        member.commit(topic, 0, 1);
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
        Statements.check(
                "newer: a deleted and recreated group starts again at its initial epoch", () -> {
                    String topic = peer.topic("recreated", 1);
                    String group = peer.name("group");
                    NewerMember first = NewerMember.of(peer, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1");
                    int epoch = first.epoch();
                    first.close();
                    Peer.get(peer.admin.deleteConsumerGroups(List.of(group)).all());
                    try (NewerMember member = NewerMember.of(peer, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        Statements.expect("epoch", epoch, member.epoch());
                    }
                });
        Statements.check(
                "newer: a member removed by the admin client cannot commit, loses its partitions"
                        + " and rejoins",
                () -> {
                    String topic = peer.topic("remove", 2);
                    String group = peer.name("group");
                    for (boolean isStatic : List.of(true, false)) {
                        List<String> events = new ArrayList<>();
                        Object[] extraSettings = isStatic
                                ? new Object[] {"group.instance.id", "one"}
                                : new Object[] {};
                        try (NewerMember other = NewerMember.of(
                                                peer, group, "other", "group.instance.id", "other")
                                        .subscribe(topic);
                                NewerMember member = new NewerMember(
                                                peer, group, "m", events, extraSettings)
                                        .subscribe(topic)) {
                            NewerMember.pollUntil(
                                    "each member owns one partition",
                                    () -> other.owned().size() == 1
                                            && member.owned().size() == 1,
                                    other,
                                    member);
                            String lost = "m lost " + member.owned();
                            int ownedPartition = member.consumer
                                    .assignment()
                                    .iterator()
                                    .next()
                                    .partition();
                            // Resolve the positions now. After the removal, the lookup would fail
                            // because the broker no longer knows the member.
                            member.consumer.position(new TopicPartition(topic, ownedPartition));
                            other.consumer.position(
                                    other.consumer.assignment().iterator().next());
                            removeMembers(peer, group, isStatic);
                            // The broker has removed the member, but the member has not noticed
                            // yet.
                            Statements.expectError(
                                    CommitFailedException.class,
                                    () -> member.commit(topic, ownedPartition, 9));
                            NewerMember.pollUntil(
                                    "the member rejoins",
                                    () -> events.contains(lost)
                                            && other.owned().size() == 1
                                            && member.owned().size() == 1,
                                    other,
                                    member);
                            member.commit(
                                    topic,
                                    member.consumer
                                            .assignment()
                                            .iterator()
                                            .next()
                                            .partition(),
                                    10);
                        }
                    }
                    MemberToRemove unknownMember = new MemberToRemove("unknown");
                    Statements.expectError(
                            UnknownMemberIdException.class,
                            () -> Peer.get(peer.admin
                                    .removeMembersFromConsumerGroup(
                                            group,
                                            new RemoveMembersFromConsumerGroupOptions(
                                                    List.of(unknownMember)))
                                    .memberResult(unknownMember)));
                });
    }

    /**
     * Removes the static member "one", or else all members, because the admin client cannot address
     * a dynamic member.
     */
    private static void removeMembers(Peer peer, String group, boolean isStatic) throws Exception {
        RemoveMembersFromConsumerGroupOptions options = isStatic
                ? new RemoveMembersFromConsumerGroupOptions(List.of(new MemberToRemove("one")))
                : new RemoveMembersFromConsumerGroupOptions();
        Peer.get(peer.admin.removeMembersFromConsumerGroup(group, options).all());
    }

    private static void settings(Peer peer) {
        Statements.check(
                "newer: group configs can be set, described with their source, listed and deleted",
                () -> {
                    String group = peer.name("settings");
                    ConfigResource resource = new ConfigResource(ConfigResource.Type.GROUP, group);
                    alter(
                            peer,
                            resource,
                            "consumer.session.timeout.ms",
                            "50000",
                            AlterConfigOp.OpType.SET);
                    Peer.waitUntil(
                            "the config is set",
                            () -> "50000"
                                    .equals(configEntry(
                                                    peer, resource, "consumer.session.timeout.ms")
                                            .value()));
                    Statements.expect(
                            "source",
                            ConfigEntry.ConfigSource.DYNAMIC_GROUP_CONFIG,
                            configEntry(peer, resource, "consumer.session.timeout.ms")
                                    .source());
                    Statements.expect(
                            "listed",
                            true,
                            Peer.get(peer.admin
                                            .listConfigResources(
                                                    Set.of(ConfigResource.Type.GROUP),
                                                    new ListConfigResourcesOptions())
                                            .all())
                                    .contains(resource));
                    alter(
                            peer,
                            resource,
                            "consumer.session.timeout.ms",
                            "",
                            AlterConfigOp.OpType.DELETE);
                    Peer.waitUntil(
                            "the config is deleted",
                            () -> configEntry(peer, resource, "consumer.session.timeout.ms")
                                            .source()
                                    != ConfigEntry.ConfigSource.DYNAMIC_GROUP_CONFIG);
                    Statements.expectError(
                            InvalidConfigurationException.class,
                            () -> alter(
                                    peer,
                                    resource,
                                    "consumer.session.timeout.ms",
                                    "100",
                                    AlterConfigOp.OpType.SET));
                    Statements.expectError(
                            InvalidConfigurationException.class,
                            () -> alter(
                                    peer,
                                    resource,
                                    "consumer.nonsense",
                                    "100",
                                    AlterConfigOp.OpType.SET));
                });
    }

    private static ConfigEntry configEntry(Peer peer, ConfigResource resource, String key)
            throws Exception {
        return Peer.get(peer.admin.describeConfigs(List.of(resource)).all())
                .get(resource)
                .get(key);
    }

    private static void alter(
            Peer peer,
            ConfigResource resource,
            String key,
            String value,
            AlterConfigOp.OpType operation)
            throws Exception {
        Peer.get(peer.admin
                .incrementalAlterConfigs(Map.of(
                        resource,
                        List.of(new AlterConfigOp(new ConfigEntry(key, value), operation))))
                .all());
    }

    /** Creates a classic-protocol member that adds the partitions it loses to {@code lost}. */
    private static KafkaConsumer<byte[], byte[]> createClassicMember(
            Peer peer, String group, String topic, String name, Collection<TopicPartition> lost) {
        KafkaConsumer<byte[], byte[]> member = peer.consumer(
                "group.id",
                group,
                "client.id",
                name,
                "enable.auto.commit",
                false,
                "heartbeat.interval.ms",
                500,
                "metadata.max.age.ms",
                1000);
        member.subscribe(List.of(topic), new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> all) {}

            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> all) {}

            @Override
            public void onPartitionsLost(Collection<TopicPartition> all) {
                lost.addAll(all);
            }
        });
        return member;
    }

    private static void protocolMigration(Peer peer) {
        Statements.check(
                "newer: a live classic group is upgraded when a consumer-protocol member joins,"
                        + " and downgraded when it leaves",
                () -> {
                    String topic = peer.topic("upgrade", 4);
                    String group = peer.name("group");
                    List<TopicPartition> lost = new ArrayList<>();
                    try (KafkaConsumer<byte[], byte[]> classicMember =
                            createClassicMember(peer, group, topic, "classic", lost)) {
                        Peer.waitUntil(
                                "the classic member owns all partitions",
                                () -> pollAssignment(classicMember).size() == 4);
                        classicMember.commitSync(
                                Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(1)));
                        Statements.expect(
                                "type",
                                GroupType.CLASSIC,
                                describeGroup(peer, group).type());
                        int generation = classicMember.groupMetadata().generationId();
                        int mixedGeneration;
                        try (NewerMember newMember =
                                NewerMember.of(peer, group, "consumer").subscribe(topic)) {
                            NewerMember.pollUntil(
                                    "each member owns two partitions",
                                    () -> pollAssignment(classicMember).size() == 2
                                            && newMember.owned().size() == 2,
                                    newMember);
                            NewerMember.pollUntil(
                                    "the group is stable",
                                    () -> pollAssignment(classicMember) != null
                                            && describeGroup(peer, group).groupState()
                                                    == GroupState.STABLE,
                                    newMember);
                            ConsumerGroupDescription description = describeGroup(peer, group);
                            Statements.expect("type", GroupType.CONSUMER, description.type());
                            Statements.expect(
                                    "the epoch is above the last classic generation",
                                    true,
                                    newMember.epoch() > generation);
                            Statements.expect(
                                    "protocols",
                                    Map.of("classic", false, "consumer", true),
                                    description.members().stream()
                                            .collect(Collectors.toMap(
                                                    MemberDescription::clientId,
                                                    m -> m.upgraded().get())));
                            int ownedPartition =
                                    classicMember.assignment().iterator().next().partition();
                            classicMember.commitSync(Map.of(
                                    new TopicPartition(topic, ownedPartition),
                                    new OffsetAndMetadata(7)));
                            newMember.commit(
                                    topic,
                                    newMember
                                            .consumer
                                            .assignment()
                                            .iterator()
                                            .next()
                                            .partition(),
                                    8);
                            Statements.expect(
                                    "offset",
                                    7L,
                                    committedOffsets(peer, group)
                                            .get(new TopicPartition(topic, ownedPartition))
                                            .offset());
                            mixedGeneration = classicMember.groupMetadata().generationId();
                            Statements.expect(
                                    "generation of the classic member",
                                    newMember.epoch(),
                                    mixedGeneration);
                        }
                        Peer.waitUntil(
                                "the classic member owns all partitions again",
                                () -> pollAssignment(classicMember).size() == 4);
                        Statements.expect(
                                "type",
                                GroupType.CLASSIC,
                                describeGroup(peer, group).type());
                        Statements.expect(
                                "offsets kept",
                                true,
                                committedOffsets(peer, group).size() >= 2);
                        Statements.expect(
                                "generation after the downgrade",
                                mixedGeneration + 1,
                                classicMember.groupMetadata().generationId());
                        Statements.expect("partitions lost by the classic member", List.of(), lost);
                    }
                });
        Statements.check("newer: a classic member can join a consumer-protocol group", () -> {
            String topic = peer.topic("classic-joins", 4);
            String group = peer.name("group");
            List<TopicPartition> lost = new ArrayList<>();
            try (NewerMember newMember = NewerMember.of(peer, group, "consumer")
                            .subscribe(topic)
                            .awaitOwned(topic, "4");
                    KafkaConsumer<byte[], byte[]> classicMember =
                            createClassicMember(peer, group, topic, "classic", lost)) {
                NewerMember.pollUntil(
                        "each member owns two partitions",
                        () -> pollAssignment(classicMember).size() == 2
                                && newMember.owned().size() == 2,
                        newMember);
                Statements.expect(
                        "type", GroupType.CONSUMER, describeGroup(peer, group).type());
            }
        });
        Statements.check(
                "newer: an empty group accepts either protocol and takes the type of its latest"
                        + " member",
                () -> {
                    String topic = peer.topic("either", 1);
                    String group = peer.name("group");
                    List<GroupType> types = new ArrayList<>();
                    List<TopicPartition> lost = new ArrayList<>();
                    for (int i = 0; i < 2; i++) {
                        NewerMember.of(peer, group, "consumer")
                                .subscribe(topic)
                                .awaitOwned(topic, "1")
                                .close();
                        types.add(describeGroup(peer, group).type());
                        try (KafkaConsumer<byte[], byte[]> classicMember =
                                createClassicMember(peer, group, topic, "classic", lost)) {
                            Peer.waitUntil(
                                    "the classic member owns all partitions",
                                    () -> pollAssignment(classicMember).size() == 1);
                        }
                        types.add(describeGroup(peer, group).type());
                    }
                    Statements.expect(
                            "types",
                            List.of(
                                    GroupType.CONSUMER,
                                    GroupType.CLASSIC,
                                    GroupType.CONSUMER,
                                    GroupType.CLASSIC),
                            types);
                });
    }

    private static Set<TopicPartition> pollAssignment(KafkaConsumer<byte[], byte[]> member) {
        member.poll(Duration.ofMillis(50));
        return member.assignment();
    }
}
