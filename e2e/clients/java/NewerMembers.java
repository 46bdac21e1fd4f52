import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.atomic.AtomicReference;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.CloseOptions.GroupMembershipOperation;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InvalidRegularExpression;
import org.apache.kafka.common.errors.UnreleasedInstanceIdException;
import org.apache.kafka.common.errors.UnsupportedAssignorException;

/**
 * Checks for members that use the consumer group protocol (KIP-848): subscriptions, rebalance
 * callbacks, assignors, static membership and commits.
 */
final class NewerMembers {
    private NewerMembers() {}

    static void run(Peer peer) {
        subscribing(peer);
        topicChanges(peer);
        rebalanceCallbacks(peer);
        assignors(peer);
        leaving(peer);
        staticMembership(peer);
        commits(peer);
    }

    private static void subscribing(Peer peer) {
        Statements.check(
                "newer: a member subscribed by name gets all partitions and resumes at the"
                        + " committed offset",
                () -> {
                    String one = peer.topic("names", 2);
                    String two = peer.topic("names", 1);
                    String group = peer.name("group");
                    peer.send(Peer.numberedRecords(one, 10));
                    try (NewerMember member = NewerMember.of(peer, group, "m")
                            .subscribe(one, two)
                            .awaitOwned(one, "2", two, "1")) {
                        NewerMember.pollUntil(
                                "the member has read all records",
                                () -> member.records.size() == 10,
                                member);
                        member.commit(one, 0, 7);
                    }
                    try (NewerMember member =
                            NewerMember.of(peer, group, "m").subscribe(one, two)) {
                        NewerMember.pollUntil(
                                "the member has read the remaining records",
                                () -> member.records.size() == 3,
                                member);
                        Statements.expect("first", 7L, member.records.get(0).offset());
                    }
                });
        Statements.check("newer: the first member has epoch 2 and a 22-character member ID", () -> {
            String topic = peer.topic("first", 1);
            try (NewerMember member =
                    NewerMember.of(peer, peer.name("group"), "m").subscribe(topic)) {
                member.awaitOwned(topic, "1");
                Statements.expect("epoch", 2, member.epoch());
                Statements.expect("length of the member id", 22, member.id().length());
            }
        });
        Statements.check(
                "newer: a broker-side regex uses RE2 syntax and matches whole topic names only",
                () -> {
                    String prefix = peer.name("re2");
                    String one = prefix + "-a1";
                    for (String topic :
                            List.of(one, prefix + "-b22", "x" + prefix + "-a1", prefix + "-a1x")) {
                        peer.create(new NewTopic(topic, 1, (short) 1));
                    }
                    try (NewerMember member = NewerMember.of(peer, peer.name("group"), "m")) {
                        member.consumer.subscribe(
                                new SubscriptionPattern(prefix + "-(?:a|b)[[:digit:]]{1,2}"),
                                member);
                        member.awaitOwned(one, "1", prefix + "-b22", "1");
                    }
                });
        Statements.check(
                "newer: a regex that is not valid RE2 fails with InvalidRegularExpression", () -> {
                    for (String regex : List.of("orders-(", "(?=orders)", "(a)\\1")) {
                        try (NewerMember member = NewerMember.of(peer, peer.name("group"), "m")) {
                            member.consumer.subscribe(new SubscriptionPattern(regex), member);
                            Statements.expectError(
                                    InvalidRegularExpression.class,
                                    () -> NewerMember.pollUntil(
                                            "the expected error is thrown", () -> false, member));
                        }
                    }
                });
        Statements.check(
                "newer: a broker-side regex picks up a topic that is created later", () -> {
                    String prefix = peer.name("later");
                    peer.create(new NewTopic(prefix + "-1", 1, (short) 1));
                    try (NewerMember member = NewerMember.of(peer, peer.name("group"), "m")) {
                        member.consumer.subscribe(
                                new SubscriptionPattern(prefix + "-[0-9]+"), member);
                        member.awaitOwned(prefix + "-1", "1");
                        peer.create(new NewTopic(prefix + "-2", 2, (short) 1));
                        member.awaitOwned(prefix + "-1", "1", prefix + "-2", "2");
                    }
                });
        Statements.check(
                "newer: a client-side regex matches existing topics and topics created later",
                () -> {
                    String prefix = peer.name("pattern");
                    peer.create(new NewTopic(prefix + "-1", 1, (short) 1));
                    try (NewerMember member = NewerMember.of(peer, peer.name("group"), "m")) {
                        // Java supports lookahead and RE2 does not, so only the client can evaluate
                        // this.
                        member.consumer.subscribe(Pattern.compile(prefix + "-(?=[0-9]).*"), member);
                        member.awaitOwned(prefix + "-1", "1");
                        peer.create(new NewTopic(prefix + "-2", 2, (short) 1));
                        member.awaitOwned(prefix + "-1", "1", prefix + "-2", "2");
                    }
                });
        Statements.check(
                "newer: members subscribed by name and by regex share the topics they have in"
                        + " common",
                () -> {
                    String prefix = peer.name("both");
                    String both = prefix + "-both";
                    String matched = prefix + "-matched";
                    peer.create(new NewTopic(both, 4, (short) 1));
                    peer.create(new NewTopic(matched, 2, (short) 1));
                    String group = peer.name("group");
                    try (NewerMember named =
                                    NewerMember.of(peer, group, "named").subscribe(both);
                            NewerMember matching = NewerMember.of(peer, group, "matching")) {
                        matching.consumer.subscribe(
                                new SubscriptionPattern(prefix + ".*"), matching);
                        NewerMember.awaitShared(
                                NewerMember.partitions(both, "4", matched, "2"), named, matching);
                        Statements.expect(
                                "a member owns a topic it does not subscribe to",
                                false,
                                named.owned().stream().anyMatch(p -> p.startsWith(matched)));
                        Statements.expect(
                                "the member subscribed by name owns partitions",
                                true,
                                !named.owned().isEmpty());
                    }
                });
        Statements.check(
                "newer: changing the subscription revokes the old topic and assigns the new one",
                () -> {
                    String one = peer.topic("change", 2);
                    String two = peer.topic("change", 1);
                    List<String> events = new ArrayList<>();
                    try (NewerMember member = new NewerMember(peer, peer.name("group"), "m", events)
                            .subscribe(one)
                            .awaitOwned(one, "2")) {
                        member.subscribe(two).awaitOwned(two, "1");
                        Statements.expect(
                                "callbacks",
                                List.of(
                                        "m assigned " + NewerMember.partitions(one, "2"),
                                        "m revoked " + NewerMember.partitions(one, "2"),
                                        "m assigned " + NewerMember.partitions(two, "1")),
                                events.stream().filter(t -> !t.endsWith("[]")).toList());
                    }
                });
    }

    private static void topicChanges(Peer peer) {
        Statements.check(
                "newer: a subscribed topic that does not exist yet is assigned once it is created",
                () -> {
                    String topic = peer.name("awaited");
                    try (NewerMember member =
                            NewerMember.of(peer, peer.name("group"), "m").subscribe(topic)) {
                        NewerMember.pollUntil(
                                "the member has joined", () -> member.epoch() > 0, member);
                        peer.create(new NewTopic(topic, 2, (short) 1));
                        member.awaitOwned(topic, "2");
                    }
                });
        Statements.check(
                "newer: added partitions are assigned without revoking existing ones", () -> {
                    String topic = peer.topic("growing", 2);
                    List<String> events = new ArrayList<>();
                    try (NewerMember member = new NewerMember(peer, peer.name("group"), "m", events)
                            .subscribe(topic)
                            .awaitOwned(topic, "2")) {
                        Peer.get(peer.admin
                                .createPartitions(Map.of(topic, NewPartitions.increaseTo(4)))
                                .all());
                        member.awaitOwned(topic, "4");
                        Statements.expect(
                                "revoked",
                                false,
                                events.stream()
                                        .anyMatch(
                                                t -> t.contains("revoked") || t.contains("lost")));
                    }
                });
        Statements.check(
                "newer: deleting a topic revokes its partitions and leaves other topics assigned",
                () -> {
                    String topic = peer.topic("deleted", 2);
                    String other = peer.topic("remaining", 1);
                    List<String> events = new ArrayList<>();
                    try (NewerMember member = new NewerMember(peer, peer.name("group"), "m", events)
                            .subscribe(topic, other)
                            .awaitOwned(topic, "2", other, "1")) {
                        events.clear();
                        Peer.get(peer.admin.deleteTopics(List.of(topic)).all());
                        member.awaitOwned(other, "1");
                        Statements.expect(
                                "first callback",
                                "m revoked " + NewerMember.partitions(topic, "2"),
                                events.get(0));
                    }
                });
    }

    private static void rebalanceCallbacks(Peer peer) {
        Statements.check(
                "newer: a partition is revoked before it is reassigned, its owner can still"
                        + " commit, and no other partition moves",
                () -> {
                    String topic = peer.topic("handover", 4);
                    String group = peer.name("group");
                    List<String> events = new ArrayList<>();
                    try (NewerMember first = new NewerMember(peer, group, "first", events)
                            .subscribe(topic)
                            .awaitOwned(topic, "4")) {
                        Set<String> ownedBefore = first.owned();
                        first.beforeRevoked = () -> first.commit(topic, 3, 33);
                        try (NewerMember second =
                                new NewerMember(peer, group, "second", events).subscribe(topic)) {
                            NewerMember.pollUntil(
                                    "the second member owns two partitions",
                                    () -> second.owned().size() == 2,
                                    first,
                                    second);
                            Set<String> moved = new TreeSet<>(ownedBefore);
                            moved.removeAll(first.owned());
                            Statements.expect(
                                    "callbacks",
                                    List.of(
                                            "first assigned " + ownedBefore,
                                            "first revoked " + moved,
                                            "second assigned " + moved),
                                    events.stream()
                                            .filter(t -> !t.endsWith("[]"))
                                            .toList());
                            Statements.expect(
                                    "committed offset",
                                    33L,
                                    NewerGroups.committedOffsets(peer, group)
                                            .get(new TopicPartition(topic, 3))
                                            .offset());
                        }
                    }
                });
        Statements.check(
                "newer: a surplus member gets an empty assignment, and a partition once another"
                        + " member leaves",
                () -> {
                    String topic = peer.topic("few", 1);
                    String group = peer.name("group");
                    List<String> events = new ArrayList<>();
                    try (NewerMember idle = new NewerMember(peer, group, "idle", events)) {
                        try (NewerMember first = NewerMember.of(peer, group, "first")
                                .subscribe(topic)
                                .awaitOwned(topic, "1")) {
                            idle.subscribe(topic);
                            NewerMember.pollUntil(
                                    "the member has joined",
                                    () -> idle.epoch() > 0 && !events.isEmpty(),
                                    first,
                                    idle);
                            Statements.expect("callbacks", List.of("idle assigned []"), events);
                        }
                        idle.awaitOwned(topic, "1");
                    }
                });
    }

    private static void assignors(Peer peer) {
        Statements.check(
                "newer: the range assignor gives a member the same partition numbers of every"
                        + " topic",
                () -> {
                    String one = peer.topic("range", 2);
                    String two = peer.topic("range", 2);
                    String group = peer.name("group");
                    try (NewerMember a = NewerMember.of(
                                            peer, group, "a", "group.remote.assignor", "range")
                                    .subscribe(one, two);
                            NewerMember b = NewerMember.of(
                                            peer, group, "b", "group.remote.assignor", "range")
                                    .subscribe(one, two)) {
                        NewerMember.pollUntil(
                                "each member owns two partitions",
                                () -> a.owned().size() == 2 && b.owned().size() == 2,
                                a,
                                b);
                        for (NewerMember member : List.of(a, b)) {
                            Statements.expect(
                                    "distinct partition numbers",
                                    1L,
                                    member.consumer.assignment().stream()
                                            .map(TopicPartition::partition)
                                            .distinct()
                                            .count());
                        }
                        Statements.expect(
                                "assignor",
                                "range",
                                NewerGroups.describeGroup(peer, group).partitionAssignor());
                    }
                });
        Statements.check(
                "newer: the uniform assignor is the default and balances across all topics", () -> {
                    for (Object[] extraSettings :
                            new Object[][] {{}, {"group.remote.assignor", "uniform"}}) {
                        String one = peer.topic("uniform", 1);
                        String two = peer.topic("uniform", 1);
                        String group = peer.name("group");
                        try (NewerMember a = NewerMember.of(peer, group, "a", extraSettings)
                                        .subscribe(one, two);
                                NewerMember b = NewerMember.of(peer, group, "b", extraSettings)
                                        .subscribe(one, two)) {
                            NewerMember.pollUntil(
                                    "each member owns one partition",
                                    () -> a.owned().size() == 1 && b.owned().size() == 1,
                                    a,
                                    b);
                            Statements.expect(
                                    "assignor",
                                    "uniform",
                                    NewerGroups.describeGroup(peer, group).partitionAssignor());
                        }
                    }
                });
        Statements.check(
                "newer: an unknown assignor is rejected with an error that lists the supported"
                        + " ones",
                () -> {
                    String topic = peer.topic("nonsense", 1);
                    try (NewerMember member = NewerMember.of(
                                    peer,
                                    peer.name("group"),
                                    "m",
                                    "group.remote.assignor",
                                    "nonsense")
                            .subscribe(topic)) {
                        Throwable error = Statements.expectError(
                                UnsupportedAssignorException.class,
                                () -> NewerMember.pollUntil(
                                        "the expected error is thrown", () -> false, member));
                        Statements.expect(
                                "the error lists the assignors: " + error.getMessage(),
                                true,
                                error.getMessage().contains("uniform")
                                        && error.getMessage().contains("range"));
                    }
                });
    }

    private static void leaving(Peer peer) {
        Statements.check(
                "newer: close leaves the group immediately, and the group is empty after the last"
                        + " member",
                () -> {
                    String topic = peer.topic("close", 4);
                    String group = peer.name("group");
                    List<String> events = new ArrayList<>();
                    try (NewerMember remaining =
                            NewerMember.of(peer, group, "remaining").subscribe(topic)) {
                        try (NewerMember leaver =
                                new NewerMember(peer, group, "leaver", events).subscribe(topic)) {
                            NewerMember.pollUntil(
                                    "each member owns two partitions",
                                    () -> remaining.owned().size() == 2
                                            && leaver.owned().size() == 2,
                                    remaining,
                                    leaver);
                        }
                        Statements.expect(
                                "last callback is a revocation",
                                true,
                                events.get(events.size() - 1).startsWith("leaver revoked "));
                        Statements.expect(
                                "members",
                                1,
                                NewerGroups.describeGroup(peer, group).members().size());
                        remaining.awaitOwned(topic, "4");
                    }
                    Statements.expect(
                            "state",
                            GroupState.EMPTY,
                            NewerGroups.describeGroup(peer, group).groupState());
                });
        Statements.check(
                "newer: unsubscribe revokes all partitions and leaves the group; subscribing again"
                        + " rejoins",
                () -> {
                    String topic = peer.topic("unsubscribe", 2);
                    String group = peer.name("group");
                    List<String> events = new ArrayList<>();
                    try (NewerMember member = new NewerMember(peer, group, "m", events)
                            .subscribe(topic)
                            .awaitOwned(topic, "2")) {
                        int epoch = member.epoch();
                        member.consumer.unsubscribe();
                        Statements.expect(
                                "callbacks",
                                List.of(
                                        "m assigned " + NewerMember.partitions(topic, "2"),
                                        "m revoked " + NewerMember.partitions(topic, "2")),
                                events);
                        Statements.expect(
                                "state",
                                GroupState.EMPTY,
                                NewerGroups.describeGroup(peer, group).groupState());
                        member.subscribe(topic).awaitOwned(topic, "2");
                        Statements.expect("the epoch has increased", true, member.epoch() > epoch);
                    }
                });
    }

    private static void staticMembership(Peer peer) {
        Statements.check(
                "newer: a restarted static member gets its partitions back without a rebalance",
                () -> {
                    String topic = peer.topic("static", 4);
                    String group = peer.name("group");
                    List<String> events = new ArrayList<>();
                    try (NewerMember other =
                            new NewerMember(peer, group, "other", events).subscribe(topic)) {
                        Set<String> ownedBefore;
                        String id;
                        try (NewerMember member = NewerMember.of(
                                        peer, group, "m", "group.instance.id", "one")
                                .subscribe(topic)) {
                            NewerMember.pollUntil(
                                    "each member owns two partitions",
                                    () -> other.owned().size() == 2
                                            && member.owned().size() == 2,
                                    other,
                                    member);
                            ownedBefore = member.owned();
                            id = member.id();
                        }
                        int epoch = NewerGroups.describeGroup(peer, group)
                                .groupEpoch()
                                .get();
                        int eventCount = events.size();
                        Statements.expect(
                                "members",
                                2,
                                NewerGroups.describeGroup(peer, group).members().size());
                        try (NewerMember member = NewerMember.of(
                                        peer, group, "m", "group.instance.id", "one")
                                .subscribe(topic)) {
                            NewerMember.pollUntil(
                                    "the restarted member owns its previous partitions",
                                    () -> member.owned().equals(ownedBefore),
                                    other,
                                    member);
                            Statements.expect(
                                    "member id is unchanged", false, member.id().equals(id));
                            Statements.expect(
                                    "epoch",
                                    epoch,
                                    NewerGroups.describeGroup(peer, group)
                                            .groupEpoch()
                                            .get());
                            Statements.expect(
                                    "number of callbacks on the other member",
                                    eventCount,
                                    events.size());
                        }
                    }
                });
        Statements.check(
                "newer: a duplicate group.instance.id fails with UnreleasedInstanceIdException and"
                        + " the first member is unaffected",
                () -> {
                    String topic = peer.topic("unreleased", 1);
                    String group = peer.name("group");
                    try (NewerMember first = NewerMember.of(
                                            peer, group, "first", "group.instance.id", "one")
                                    .subscribe(topic)
                                    .awaitOwned(topic, "1");
                            NewerMember second = NewerMember.of(
                                            peer, group, "second", "group.instance.id", "one")
                                    .subscribe(topic)) {
                        Statements.expectError(
                                UnreleasedInstanceIdException.class,
                                () -> NewerMember.pollUntil(
                                        "the expected error is thrown", () -> false, second));
                        first.commit(topic, 0, 1);
                        Statements.expect(
                                "assignment", NewerMember.partitions(topic, "1"), first.owned());
                    }
                });
        Statements.check(
                "newer: a static member that closes with LEAVE_GROUP is removed from the group",
                () -> {
                    String topic = peer.topic("static-leave", 1);
                    String group = peer.name("group");
                    NewerMember member = NewerMember.of(
                                    peer, group, "m", "group.instance.id", "one")
                            .subscribe(topic)
                            .awaitOwned(topic, "1");
                    member.consumer.close(CloseOptions.groupMembershipOperation(
                            GroupMembershipOperation.LEAVE_GROUP));
                    Statements.expect(
                            "members",
                            0,
                            NewerGroups.describeGroup(peer, group).members().size());
                });
    }

    private static void commits(Peer peer) {
        Statements.check(
                "newer: synchronous and asynchronous commits succeed as the member epoch advances",
                () -> {
                    String topic = peer.topic("epochs", 2);
                    String group = peer.name("group");
                    try (NewerMember first = NewerMember.of(peer, group, "first")
                            .subscribe(topic)
                            .awaitOwned(topic, "2")) {
                        first.commit(topic, 0, 1);
                        int epoch = first.epoch();
                        try (NewerMember second =
                                NewerMember.of(peer, group, "second").subscribe(topic)) {
                            NewerMember.pollUntil(
                                    "each member owns one partition",
                                    () -> first.owned().size() == 1
                                            && second.owned().size() == 1,
                                    first,
                                    second);
                            Statements.expect(
                                    "the epoch has increased", true, first.epoch() > epoch);
                            int ownedPartition = first.consumer
                                    .assignment()
                                    .iterator()
                                    .next()
                                    .partition();
                            AtomicReference<Object> outcome = new AtomicReference<>();
                            first.consumer.commitAsync(
                                    Map.of(
                                            new TopicPartition(topic, ownedPartition),
                                            new OffsetAndMetadata(5, "later")),
                                    (offsets, error) ->
                                            outcome.set(error == null ? "committed" : error));
                            NewerMember.pollUntil(
                                    "the commit completes",
                                    () -> outcome.get() != null,
                                    first,
                                    second);
                            Statements.expect("outcome", "committed", outcome.get());
                            Statements.expect(
                                    "commit",
                                    new OffsetAndMetadata(5, "later"),
                                    NewerGroups.committedOffsets(peer, group)
                                            .get(new TopicPartition(topic, ownedPartition)));
                        }
                    }
                });
        Statements.check(
                "newer: a non-member cannot commit offsets to a group that has members", () -> {
                    String topic = peer.topic("non-member", 1);
                    String group = peer.name("group");
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (NewerMember member = NewerMember.of(peer, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        for (String protocol : List.of("classic", "consumer")) {
                            try (KafkaConsumer<byte[], byte[]> nonMember = peer.consumer(
                                    "group.id",
                                    group,
                                    "group.protocol",
                                    protocol,
                                    "enable.auto.commit",
                                    false)) {
                                nonMember.assign(List.of(partition));
                                Statements.expectError(
                                        CommitFailedException.class,
                                        () -> nonMember.commitSync(
                                                Map.of(partition, new OffsetAndMetadata(5))));
                            }
                        }
                        Statements.expect(
                                "commits", Map.of(), NewerGroups.committedOffsets(peer, group));
                    }
                });
        Statements.check(
                "newer: a member that exceeds max.poll.interval.ms loses its partitions and"
                        + " rejoins",
                () -> {
                    String topic = peer.topic("slow", 2);
                    String group = peer.name("group");
                    List<String> events = new ArrayList<>();
                    try (NewerMember other =
                                    NewerMember.of(peer, group, "other").subscribe(topic);
                            NewerMember slow = new NewerMember(
                                            peer,
                                            group,
                                            "slow",
                                            events,
                                            "max.poll.interval.ms",
                                            3_000)
                                    .subscribe(topic)) {
                        NewerMember.pollUntil(
                                "each member owns one partition",
                                () -> other.owned().size() == 1 && slow.owned().size() == 1,
                                other,
                                slow);
                        Set<String> ownedBefore = slow.owned();
                        int ownedPartition =
                                slow.consumer.assignment().iterator().next().partition();
                        slow.commit(topic, ownedPartition, 1);
                        events.clear();
                        other.awaitOwned(topic, "2");
                        Statements.expectError(
                                CommitFailedException.class,
                                () -> slow.commit(topic, ownedPartition, 2));
                        NewerMember.pollUntil(
                                "each member owns one partition again",
                                () -> other.owned().size() == 1 && slow.owned().size() == 1,
                                other,
                                slow);
                        Statements.expect(
                                "first callback", "slow lost " + ownedBefore, events.get(0));
                        Statements.expect(
                                "commit",
                                1L,
                                NewerGroups.committedOffsets(peer, group)
                                        .get(new TopicPartition(topic, ownedPartition))
                                        .offset());
                        slow.commit(
                                topic,
                                slow.consumer.assignment().iterator().next().partition(),
                                3);
                    }
                });
        Statements.check(
                "newer: enable.auto.commit commits consumed offsets across a rebalance and a close",
                () -> {
                    String topic = peer.topic("auto", 2);
                    String group = peer.name("group");
                    peer.send(Peer.numberedRecords(topic, 8));
                    Object[] autoCommit = {
                        "enable.auto.commit", true, "auto.commit.interval.ms", 600_000
                    };
                    try (NewerMember second = NewerMember.of(peer, group, "second", autoCommit)) {
                        try (NewerMember first = NewerMember.of(peer, group, "first", autoCommit)
                                .subscribe(topic)
                                .awaitOwned(topic, "2")) {
                            NewerMember.pollUntil(
                                    "the member has read all records",
                                    () -> first.records.size() == 8,
                                    first);
                            second.subscribe(topic);
                            NewerMember.pollUntil(
                                    "each member owns one partition",
                                    () -> first.owned().size() == 1
                                            && second.owned().size() == 1,
                                    first,
                                    second);
                        }
                        second.awaitOwned(topic, "2");
                        Statements.expect(
                                "commit",
                                8L,
                                NewerGroups.committedOffsets(peer, group)
                                        .get(new TopicPartition(topic, 0))
                                        .offset());
                        second.consumer.poll(Duration.ofMillis(500)).forEach(second.records::add);
                        Statements.expect("records read twice", 0, second.records.size());
                    }
                });
    }
}
