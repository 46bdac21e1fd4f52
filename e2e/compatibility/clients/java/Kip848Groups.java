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
final class Kip848Groups {
    private Kip848Groups() {}

    static void run(Broker broker) {
        describingAndListing(broker);
        offsetsAndMembership(broker);
        settings(broker);
        protocolMigration(broker);
    }

    static Map<TopicPartition, OffsetAndMetadata> committedOffsets(Broker broker, String group)
            throws Exception {
        return Broker.get(
                broker.admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata());
    }

    static ConsumerGroupDescription describeGroup(Broker broker, String group) throws Exception {
        return Broker.get(broker.admin.describeConsumerGroups(List.of(group)).all()).get(group);
    }

    private static MemberDescription findMember(
            ConsumerGroupDescription group, Kip848Member member) {
        return group.members().stream()
                .filter(m -> m.consumerId().equals(member.id()))
                .findFirst()
                .orElseThrow();
    }

    private static void describingAndListing(Broker broker) {
        Checks.check(
                "describe returns the type, state, epochs, assignor, and current and target"
                        + " assignments",
                () -> {
                    String topic = broker.topic("describe", 3);
                    String group = broker.name("group");
                    try (Kip848Member member = Kip848Member.of(
                                    broker,
                                    group,
                                    "described",
                                    "group.instance.id",
                                    "instance-1",
                                    "client.rack",
                                    "rack-1")
                            .subscribe(topic)
                            .awaitOwned(topic, "3")) {
                        Broker.waitUntil(
                                "the group is stable",
                                () -> describeGroup(broker, group).groupState()
                                        == GroupState.STABLE);
                        ConsumerGroupDescription description = describeGroup(broker, group);
                        Checks.expect("type", GroupType.CONSUMER, description.type());
                        Checks.expect("assignor", "uniform", description.partitionAssignor());
                        Checks.expect("simple", false, description.isSimpleConsumerGroup());
                        Checks.expect(
                                "epoch", Optional.of(member.epoch()), description.groupEpoch());
                        Checks.expect(
                                "target assignment epoch",
                                Optional.of(member.epoch()),
                                description.targetAssignmentEpoch());
                        Checks.expect(
                                "coordinator",
                                Broker.get(broker.admin.describeCluster().nodes())
                                        .iterator()
                                        .next()
                                        .id(),
                                description.coordinator().id());
                        Checks.expect("members", 1, description.members().size());
                        MemberDescription memberDescription = findMember(description, member);
                        Checks.expect("client id", "described", memberDescription.clientId());
                        Checks.expect(
                                "instance id",
                                Optional.of("instance-1"),
                                memberDescription.groupInstanceId());
                        Checks.expect(
                                "rack", Optional.of("rack-1"), memberDescription.rackId());
                        Checks.expect("host", broker.host(), memberDescription.host());
                        Checks.expect(
                                "member epoch",
                                Optional.of(member.epoch()),
                                memberDescription.memberEpoch());
                        Checks.expect(
                                "member uses the consumer protocol",
                                Optional.of(true),
                                memberDescription.upgraded());
                        Checks.expect(
                                "assignment",
                                member.consumer.assignment(),
                                memberDescription.assignment().topicPartitions());
                        Checks.expect(
                                "target assignment",
                                member.consumer.assignment(),
                                memberDescription.targetAssignment().get().topicPartitions());
                    }
                });
        Checks.check(
                "the group is Reconciling until a member revokes the partitions it must"
                        + " hand over",
                () -> {
                    String topic = broker.topic("reconcile", 2);
                    String group = broker.name("group");
                    try (Kip848Member owner = Kip848Member.of(broker, group, "owner")
                                    .subscribe(topic)
                                    .awaitOwned(topic, "2");
                            Kip848Member joiner =
                                    Kip848Member.of(broker, group, "joiner").subscribe(topic)) {
                        // The owner is not polled here, so it cannot revoke the partition.
                        Kip848Member.pollUntil(
                                "the target assignment is computed",
                                () -> describeGroup(broker, group).members().size() == 2
                                        && findMember(describeGroup(broker, group), joiner)
                                                        .targetAssignment()
                                                        .get()
                                                        .topicPartitions()
                                                        .size()
                                                == 1,
                                joiner);
                        int[] polls = {0};
                        Kip848Member.pollUntil(
                                "several heartbeats have passed", () -> ++polls[0] > 30, joiner);
                        ConsumerGroupDescription description = describeGroup(broker, group);
                        Checks.expect(
                                "state", GroupState.RECONCILING, description.groupState());
                        Checks.expect(
                                "size of the owner's current assignment",
                                2,
                                findMember(description, owner)
                                        .assignment()
                                        .topicPartitions()
                                        .size());
                        Checks.expect(
                                "size of the owner's target assignment",
                                1,
                                findMember(description, owner)
                                        .targetAssignment()
                                        .get()
                                        .topicPartitions()
                                        .size());
                        Checks.expect(
                                "the joiner's current assignment",
                                Set.of(),
                                findMember(description, joiner).assignment().topicPartitions());
                        Checks.expect(
                                "the owner's epoch is behind the group epoch",
                                true,
                                findMember(description, owner).memberEpoch().get()
                                        < description.groupEpoch().get());
                        Kip848Member.pollUntil(
                                "the partition moves to the joiner",
                                () -> joiner.owned().size() == 1,
                                owner,
                                joiner);
                        Kip848Member.pollUntil(
                                "the group is stable",
                                () -> describeGroup(broker, group).groupState()
                                        == GroupState.STABLE,
                                owner,
                                joiner);
                    }
                });
        Checks.check(
                "list returns each group's state, type and protocol, and can filter on them",
                () -> {
                    String topic = broker.topic("list", 1);
                    String active = broker.name("active");
                    String empty = broker.name("empty");
                    Kip848Member.of(broker, empty, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")
                            .close();
                    try (Kip848Member member = Kip848Member.of(broker, active, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        Broker.waitUntil(
                                "the group is stable",
                                () -> describeGroup(broker, active).groupState()
                                        == GroupState.STABLE);
                        Map<String, GroupListing> all = listGroups(broker, new ListGroupsOptions());
                        Checks.expect(
                                "active",
                                new GroupListing(
                                        active,
                                        Optional.of(GroupType.CONSUMER),
                                        "consumer",
                                        Optional.of(GroupState.STABLE)),
                                all.get(active));
                        Checks.expect(
                                "empty",
                                new GroupListing(
                                        empty,
                                        Optional.of(GroupType.CONSUMER),
                                        "consumer",
                                        Optional.of(GroupState.EMPTY)),
                                all.get(empty));
                        Set<String> testGroups = Set.of(active, empty);
                        Checks.expect(
                                "stable",
                                Set.of(active),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .inGroupStates(Set.of(GroupState.STABLE)),
                                        broker));
                        Checks.expect(
                                "empty",
                                Set.of(empty),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .inGroupStates(Set.of(GroupState.EMPTY)),
                                        broker));
                        Checks.expect(
                                "reconciling",
                                Set.of(),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .inGroupStates(Set.of(GroupState.RECONCILING)),
                                        broker));
                        Checks.expect(
                                "type Consumer",
                                testGroups,
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .withTypes(Set.of(GroupType.CONSUMER)),
                                        broker));
                        Checks.expect(
                                "type Classic",
                                Set.of(),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .withTypes(Set.of(GroupType.CLASSIC)),
                                        broker));
                        Checks.expect(
                                "type Consumer and state Stable",
                                Set.of(active),
                                filterListed(
                                        testGroups,
                                        new ListGroupsOptions()
                                                .withTypes(Set.of(GroupType.CONSUMER))
                                                .inGroupStates(Set.of(GroupState.STABLE)),
                                        broker));
                        Checks.expect(
                                "consumer groups",
                                testGroups,
                                filterListed(
                                        testGroups, ListGroupsOptions.forConsumerGroups(), broker));
                    }
                });
    }

    private static Map<String, GroupListing> listGroups(Broker broker, ListGroupsOptions options)
            throws Exception {
        return Broker.get(broker.admin.listGroups(options).all()).stream()
                .collect(Collectors.toMap(GroupListing::groupId, g -> g));
    }

    private static Set<String> filterListed(
            Set<String> testGroups, ListGroupsOptions options, Broker broker) throws Exception {
        return listGroups(broker, options).keySet().stream()
                .filter(testGroups::contains)
                .collect(Collectors.toSet());
    }

    private static void offsetsAndMembership(Broker broker) {
        Checks.check(
                "the admin client can alter offsets only while the group is empty", () -> {
                    String topic = broker.topic("alter", 1);
                    String group = broker.name("group");
                    TopicPartition partition = new TopicPartition(topic, 0);
                    Map<TopicPartition, OffsetAndMetadata> offsets =
                            Map.of(partition, new OffsetAndMetadata(42, "manual"));
                    try (Kip848Member member = Kip848Member.of(broker, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        Checks.expectError(
                                UnknownMemberIdException.class,
                                () -> Broker.get(broker.admin
                                        .alterConsumerGroupOffsets(group, offsets)
                                        .all()));
                        Checks.expect("offsets", Map.of(), committedOffsets(broker, group));
                    }
                    Broker.get(
                            broker.admin.alterConsumerGroupOffsets(group, offsets).all());
                    Checks.expect("offsets", offsets, committedOffsets(broker, group));
                    Checks.expect(
                            "type",
                            GroupType.CONSUMER,
                            describeGroup(broker, group).type());
                });
        Checks.check(
                "offsets can be deleted unless a member subscribes to the topic by name or"
                        + " regex",
                () -> {
                    String topic = broker.topic("drop", 1);
                    String other = broker.topic("other", 1);
                    String group = broker.name("group");
                    TopicPartition subscribedPartition = new TopicPartition(topic, 0);
                    TopicPartition unsubscribed = new TopicPartition(other, 0);
                    OffsetAndMetadata offset = new OffsetAndMetadata(3);
                    Broker.get(broker.admin
                            .alterConsumerGroupOffsets(group, Map.of(subscribedPartition, offset))
                            .all());
                    for (boolean byName : List.of(true, false)) {
                        Broker.get(broker.admin
                                .alterConsumerGroupOffsets(group, Map.of(unsubscribed, offset))
                                .all());
                        try (Kip848Member member = Kip848Member.of(broker, group, "m")) {
                            if (byName) {
                                member.subscribe(topic);
                            } else {
                                member.consumer.subscribe(new SubscriptionPattern(topic), member);
                            }
                            member.awaitOwned(topic, "1");
                            var deleted = broker.admin.deleteConsumerGroupOffsets(
                                    group, Set.of(subscribedPartition, unsubscribed));
                            Checks.expectError(
                                    GroupSubscribedToTopicException.class,
                                    () -> Broker.get(deleted.partitionResult(subscribedPartition)));
                            Broker.get(deleted.partitionResult(unsubscribed));
                            Checks.expect(
                                    "offsets",
                                    Map.of(subscribedPartition, offset),
                                    committedOffsets(broker, group));
                        }
                    }
                    Broker.get(broker.admin
                            .deleteConsumerGroupOffsets(group, Set.of(subscribedPartition))
                            .all());
                    Checks.expect("offsets", Map.of(), committedOffsets(broker, group));
                });
        Checks.check(
                "only an empty group can be deleted, and its offsets are deleted with it",
                () -> {
                    String topic = broker.topic("delete", 1);
                    String group = broker.name("group");
                    try (Kip848Member member = Kip848Member.of(broker, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        member.commit(topic, 0, 1);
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
        Checks.check(
                "a deleted and recreated group starts again at its initial epoch", () -> {
                    String topic = broker.topic("recreated", 1);
                    String group = broker.name("group");
                    Kip848Member first = Kip848Member.of(broker, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1");
                    int epoch = first.epoch();
                    first.close();
                    Broker.get(broker.admin.deleteConsumerGroups(List.of(group)).all());
                    try (Kip848Member member = Kip848Member.of(broker, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        Checks.expect("epoch", epoch, member.epoch());
                    }
                });
        Checks.check(
                "a member removed by the admin client cannot commit, loses its partitions"
                        + " and rejoins",
                () -> {
                    String topic = broker.topic("remove", 2);
                    String group = broker.name("group");
                    // The static case is last, because its member keeps a partition after closing.
                    for (boolean isStatic : List.of(false, true)) {
                        List<String> events = new ArrayList<>();
                        Object[] extraSettings = isStatic
                                ? new Object[] {"group.instance.id", "one"}
                                : new Object[] {};
                        try (Kip848Member other = Kip848Member.of(
                                                broker, group, "other", "group.instance.id",
                                                "other")
                                        .subscribe(topic);
                                Kip848Member member = new Kip848Member(
                                                broker, group, "m", events, extraSettings)
                                        .subscribe(topic)) {
                            Kip848Member.pollUntil(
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
                            removeMembers(broker, group, isStatic);
                            // The broker has removed the member, but the member has not noticed
                            // yet.
                            Checks.expectError(
                                    CommitFailedException.class,
                                    () -> member.commit(topic, ownedPartition, 9));
                            Kip848Member.pollUntil(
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
                    Checks.expectError(
                            UnknownMemberIdException.class,
                            () -> Broker.get(broker.admin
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
    private static void removeMembers(Broker broker, String group, boolean isStatic)
            throws Exception {
        RemoveMembersFromConsumerGroupOptions options = isStatic
                ? new RemoveMembersFromConsumerGroupOptions(List.of(new MemberToRemove("one")))
                : new RemoveMembersFromConsumerGroupOptions();
        Broker.get(broker.admin.removeMembersFromConsumerGroup(group, options).all());
    }

    private static void settings(Broker broker) {
        Checks.check(
                "group configs can be set, described with their source, listed and deleted",
                () -> {
                    String group = broker.name("settings");
                    ConfigResource resource = new ConfigResource(ConfigResource.Type.GROUP, group);
                    alter(
                            broker,
                            resource,
                            "consumer.session.timeout.ms",
                            "50000",
                            AlterConfigOp.OpType.SET);
                    Broker.waitUntil(
                            "the config is set",
                            () -> "50000"
                                    .equals(configEntry(
                                                    broker, resource, "consumer.session.timeout.ms")
                                            .value()));
                    Checks.expect(
                            "source",
                            ConfigEntry.ConfigSource.DYNAMIC_GROUP_CONFIG,
                            configEntry(broker, resource, "consumer.session.timeout.ms")
                                    .source());
                    Checks.expect(
                            "listed",
                            true,
                            Broker.get(broker.admin
                                            .listConfigResources(
                                                    Set.of(ConfigResource.Type.GROUP),
                                                    new ListConfigResourcesOptions())
                                            .all())
                                    .contains(resource));
                    alter(
                            broker,
                            resource,
                            "consumer.session.timeout.ms",
                            "",
                            AlterConfigOp.OpType.DELETE);
                    Broker.waitUntil(
                            "the config is deleted",
                            () -> configEntry(broker, resource, "consumer.session.timeout.ms")
                                            .source()
                                    != ConfigEntry.ConfigSource.DYNAMIC_GROUP_CONFIG);
                    Checks.expectError(
                            InvalidConfigurationException.class,
                            () -> alter(
                                    broker,
                                    resource,
                                    "consumer.session.timeout.ms",
                                    "100",
                                    AlterConfigOp.OpType.SET));
                    Checks.expectError(
                            InvalidConfigurationException.class,
                            () -> alter(
                                    broker,
                                    resource,
                                    "consumer.nonsense",
                                    "100",
                                    AlterConfigOp.OpType.SET));
                });
    }

    private static ConfigEntry configEntry(Broker broker, ConfigResource resource, String key)
            throws Exception {
        return Broker.get(broker.admin.describeConfigs(List.of(resource)).all())
                .get(resource)
                .get(key);
    }

    private static void alter(
            Broker broker,
            ConfigResource resource,
            String key,
            String value,
            AlterConfigOp.OpType operation)
            throws Exception {
        Broker.get(broker.admin
                .incrementalAlterConfigs(Map.of(
                        resource,
                        List.of(new AlterConfigOp(new ConfigEntry(key, value), operation))))
                .all());
    }

    /** Creates a classic-protocol member that adds the partitions it loses to {@code lost}. */
    private static KafkaConsumer<byte[], byte[]> createClassicMember(
            Broker broker, String group, String topic, String name,
            Collection<TopicPartition> lost) {
        KafkaConsumer<byte[], byte[]> member = broker.consumer(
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

    private static void protocolMigration(Broker broker) {
        Checks.check(
                "a live classic group is upgraded when a consumer-protocol member joins,"
                        + " and downgraded when it leaves",
                () -> {
                    String topic = broker.topic("upgrade", 4);
                    String group = broker.name("group");
                    List<TopicPartition> lost = new ArrayList<>();
                    try (KafkaConsumer<byte[], byte[]> classicMember =
                            createClassicMember(broker, group, topic, "classic", lost)) {
                        Broker.waitUntil(
                                "the classic member owns all partitions",
                                () -> pollAssignment(classicMember).size() == 4);
                        classicMember.commitSync(
                                Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(1)));
                        Checks.expect(
                                "type",
                                GroupType.CLASSIC,
                                describeGroup(broker, group).type());
                        int generation = classicMember.groupMetadata().generationId();
                        int mixedGeneration;
                        try (Kip848Member newMember =
                                Kip848Member.of(broker, group, "consumer").subscribe(topic)) {
                            Kip848Member.pollUntil(
                                    "each member owns two partitions",
                                    () -> pollAssignment(classicMember).size() == 2
                                            && newMember.owned().size() == 2,
                                    newMember);
                            Kip848Member.pollUntil(
                                    "the group is stable",
                                    () -> pollAssignment(classicMember) != null
                                            && describeGroup(broker, group).groupState()
                                                    == GroupState.STABLE,
                                    newMember);
                            ConsumerGroupDescription description = describeGroup(broker, group);
                            Checks.expect("type", GroupType.CONSUMER, description.type());
                            Checks.expect(
                                    "the epoch is above the last classic generation",
                                    true,
                                    newMember.epoch() > generation);
                            Checks.expect(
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
                            Checks.expect(
                                    "offset",
                                    7L,
                                    committedOffsets(broker, group)
                                            .get(new TopicPartition(topic, ownedPartition))
                                            .offset());
                            mixedGeneration = classicMember.groupMetadata().generationId();
                            Checks.expect(
                                    "generation of the classic member",
                                    newMember.epoch(),
                                    mixedGeneration);
                        }
                        Broker.waitUntil(
                                "the classic member owns all partitions again",
                                () -> pollAssignment(classicMember).size() == 4);
                        Checks.expect(
                                "type",
                                GroupType.CLASSIC,
                                describeGroup(broker, group).type());
                        Checks.expect(
                                "offsets kept",
                                true,
                                committedOffsets(broker, group).size() >= 2);
                        Checks.expect(
                                "generation after the downgrade",
                                mixedGeneration + 1,
                                classicMember.groupMetadata().generationId());
                        Checks.expect("partitions lost by the classic member", List.of(), lost);
                    }
                });
        Checks.check("a classic member can join a consumer-protocol group", () -> {
            String topic = broker.topic("classic-joins", 4);
            String group = broker.name("group");
            List<TopicPartition> lost = new ArrayList<>();
            try (Kip848Member newMember = Kip848Member.of(broker, group, "consumer")
                            .subscribe(topic)
                            .awaitOwned(topic, "4");
                    KafkaConsumer<byte[], byte[]> classicMember =
                            createClassicMember(broker, group, topic, "classic", lost)) {
                Kip848Member.pollUntil(
                        "each member owns two partitions",
                        () -> pollAssignment(classicMember).size() == 2
                                && newMember.owned().size() == 2,
                        newMember);
                Checks.expect(
                        "type", GroupType.CONSUMER, describeGroup(broker, group).type());
            }
        });
        Checks.check(
                "an empty group accepts either protocol and takes the type of its latest"
                        + " member",
                () -> {
                    String topic = broker.topic("either", 1);
                    String group = broker.name("group");
                    List<GroupType> types = new ArrayList<>();
                    List<TopicPartition> lost = new ArrayList<>();
                    for (int i = 0; i < 2; i++) {
                        Kip848Member.of(broker, group, "consumer")
                                .subscribe(topic)
                                .awaitOwned(topic, "1")
                                .close();
                        types.add(describeGroup(broker, group).type());
                        try (KafkaConsumer<byte[], byte[]> classicMember =
                                createClassicMember(broker, group, topic, "classic", lost)) {
                            Broker.waitUntil(
                                    "the classic member owns all partitions",
                                    () -> pollAssignment(classicMember).size() == 1);
                        }
                        types.add(describeGroup(broker, group).type());
                    }
                    Checks.expect(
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
