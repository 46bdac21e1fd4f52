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
final class Kip848Members {
    private Kip848Members() {}

    static void run(Broker broker) {
        subscribing(broker);
        topicChanges(broker);
        rebalanceCallbacks(broker);
        assignors(broker);
        leaving(broker);
        staticMembership(broker);
        commits(broker);
    }

    private static void subscribing(Broker broker) {
        Checks.check(
                "a member subscribed by name gets all partitions and resumes at the"
                        + " committed offset",
                () -> {
                    String one = broker.topic("names", 2);
                    String two = broker.topic("names", 1);
                    String group = broker.name("group");
                    broker.send(Broker.numberedRecords(one, 10));
                    try (Kip848Member member = Kip848Member.of(broker, group, "m")
                            .subscribe(one, two)
                            .awaitOwned(one, "2", two, "1")) {
                        Kip848Member.pollUntil(
                                "the member has read all records",
                                () -> member.records.size() == 10,
                                member);
                        member.commit(one, 0, 7);
                    }
                    try (Kip848Member member =
                            Kip848Member.of(broker, group, "m").subscribe(one, two)) {
                        Kip848Member.pollUntil(
                                "the member has read the remaining records",
                                () -> member.records.size() == 3,
                                member);
                        Checks.expect("first", 7L, member.records.getFirst().offset());
                    }
                });
        Checks.check("the first member has epoch 2 and a 22-character member ID", () -> {
            String topic = broker.topic("first", 1);
            try (Kip848Member member =
                    Kip848Member.of(broker, broker.name("group"), "m").subscribe(topic)) {
                member.awaitOwned(topic, "1");
                Checks.expect("epoch", 2, member.epoch());
                Checks.expect("length of the member id", 22, member.id().length());
            }
        });
        Checks.check(
                "a broker-side regex uses RE2 syntax and matches whole topic names only",
                () -> {
                    String prefix = broker.name("re2");
                    String one = prefix + "-a1";
                    for (String topic :
                            List.of(one, prefix + "-b22", "x" + prefix + "-a1", prefix + "-a1x")) {
                        broker.create(new NewTopic(topic, 1, (short) 1));
                    }
                    try (Kip848Member member = Kip848Member.of(broker, broker.name("group"), "m")) {
                        member.consumer.subscribe(
                                new SubscriptionPattern(prefix + "-(?:a|b)[[:digit:]]{1,2}"),
                                member);
                        member.awaitOwned(one, "1", prefix + "-b22", "1");
                    }
                });
        Checks.check(
                "a regex that is not valid RE2 fails with InvalidRegularExpression", () -> {
                    for (String regex : List.of("orders-(", "(?=orders)", "(a)\\1")) {
                        try (Kip848Member member =
                                Kip848Member.of(broker, broker.name("group"), "m")) {
                            member.consumer.subscribe(new SubscriptionPattern(regex), member);
                            Checks.expectError(
                                    InvalidRegularExpression.class,
                                    () -> Kip848Member.pollUntil(
                                            "the expected error is thrown", () -> false, member));
                        }
                    }
                });
        Checks.check(
                "a broker-side regex picks up a topic that is created later", () -> {
                    String prefix = broker.name("later");
                    broker.create(new NewTopic(prefix + "-1", 1, (short) 1));
                    try (Kip848Member member = Kip848Member.of(broker, broker.name("group"), "m")) {
                        member.consumer.subscribe(
                                new SubscriptionPattern(prefix + "-[0-9]+"), member);
                        member.awaitOwned(prefix + "-1", "1");
                        broker.create(new NewTopic(prefix + "-2", 2, (short) 1));
                        member.awaitOwned(prefix + "-1", "1", prefix + "-2", "2");
                    }
                });
        Checks.check(
                "a client-side regex matches existing topics and topics created later",
                () -> {
                    String prefix = broker.name("pattern");
                    broker.create(new NewTopic(prefix + "-1", 1, (short) 1));
                    try (Kip848Member member = Kip848Member.of(broker, broker.name("group"), "m")) {
                        // Java supports lookahead and RE2 does not, so only the client can evaluate
                        // this.
                        member.consumer.subscribe(Pattern.compile(prefix + "-(?=[0-9]).*"), member);
                        member.awaitOwned(prefix + "-1", "1");
                        broker.create(new NewTopic(prefix + "-2", 2, (short) 1));
                        member.awaitOwned(prefix + "-1", "1", prefix + "-2", "2");
                    }
                });
        Checks.check(
                "members subscribed by name and by regex share the topics they have in"
                        + " common",
                () -> {
                    String prefix = broker.name("both");
                    String both = prefix + "-both";
                    String matched = prefix + "-matched";
                    broker.create(new NewTopic(both, 4, (short) 1));
                    broker.create(new NewTopic(matched, 2, (short) 1));
                    String group = broker.name("group");
                    try (Kip848Member named =
                                    Kip848Member.of(broker, group, "named").subscribe(both);
                            Kip848Member matching = Kip848Member.of(broker, group, "matching")) {
                        matching.consumer.subscribe(
                                new SubscriptionPattern(prefix + ".*"), matching);
                        Kip848Member.awaitShared(
                                Kip848Member.partitions(both, "4", matched, "2"), named, matching);
                        Checks.expect(
                                "a member owns a topic it does not subscribe to",
                                false,
                                named.owned().stream().anyMatch(p -> p.startsWith(matched)));
                        Checks.expect(
                                "the member subscribed by name owns partitions",
                                true,
                                !named.owned().isEmpty());
                    }
                });
        Checks.check(
                "changing the subscription revokes the old topic and assigns the new one",
                () -> {
                    String one = broker.topic("change", 2);
                    String two = broker.topic("change", 1);
                    List<String> events = new ArrayList<>();
                    try (Kip848Member member =
                            new Kip848Member(broker, broker.name("group"), "m", events)
                            .subscribe(one)
                            .awaitOwned(one, "2")) {
                        member.subscribe(two).awaitOwned(two, "1");
                        Checks.expect(
                                "callbacks",
                                List.of(
                                        "m assigned " + Kip848Member.partitions(one, "2"),
                                        "m revoked " + Kip848Member.partitions(one, "2"),
                                        "m assigned " + Kip848Member.partitions(two, "1")),
                                events.stream().filter(t -> !t.endsWith("[]")).toList());
                    }
                });
    }

    private static void topicChanges(Broker broker) {
        Checks.check(
                "a subscribed topic that does not exist yet is assigned once it is created",
                () -> {
                    String topic = broker.name("awaited");
                    try (Kip848Member member =
                            Kip848Member.of(broker, broker.name("group"), "m").subscribe(topic)) {
                        Kip848Member.pollUntil(
                                "the member has joined", () -> member.epoch() > 0, member);
                        broker.create(new NewTopic(topic, 2, (short) 1));
                        member.awaitOwned(topic, "2");
                    }
                });
        Checks.check(
                "added partitions are assigned without revoking existing ones", () -> {
                    String topic = broker.topic("growing", 2);
                    List<String> events = new ArrayList<>();
                    try (Kip848Member member =
                            new Kip848Member(broker, broker.name("group"), "m", events)
                            .subscribe(topic)
                            .awaitOwned(topic, "2")) {
                        Broker.get(broker.admin
                                .createPartitions(Map.of(topic, NewPartitions.increaseTo(4)))
                                .all());
                        member.awaitOwned(topic, "4");
                        Checks.expect(
                                "revoked",
                                false,
                                events.stream()
                                        .anyMatch(
                                                t -> t.contains("revoked") || t.contains("lost")));
                    }
                });
        Checks.check(
                "deleting a topic revokes its partitions and leaves other topics assigned",
                () -> {
                    String topic = broker.topic("deleted", 2);
                    String other = broker.topic("remaining", 1);
                    List<String> events = new ArrayList<>();
                    try (Kip848Member member =
                            new Kip848Member(broker, broker.name("group"), "m", events)
                            .subscribe(topic, other)
                            .awaitOwned(topic, "2", other, "1")) {
                        events.clear();
                        Broker.get(broker.admin.deleteTopics(List.of(topic)).all());
                        member.awaitOwned(other, "1");
                        Checks.expect(
                                "first callback",
                                "m revoked " + Kip848Member.partitions(topic, "2"),
                                events.getFirst());
                    }
                });
    }

    private static void rebalanceCallbacks(Broker broker) {
        Checks.check(
                "a partition is revoked before it is reassigned, its owner can still"
                        + " commit, and no other partition moves",
                () -> {
                    String topic = broker.topic("handover", 4);
                    String group = broker.name("group");
                    List<String> events = new ArrayList<>();
                    try (Kip848Member first = new Kip848Member(broker, group, "first", events)
                            .subscribe(topic)
                            .awaitOwned(topic, "4")) {
                        Set<String> ownedBefore = first.owned();
                        first.beforeRevoked = () -> first.commit(topic, 3, 33);
                        try (Kip848Member second =
                                new Kip848Member(broker, group, "second", events)
                                        .subscribe(topic)) {
                            Kip848Member.pollUntil(
                                    "the second member owns two partitions",
                                    () -> second.owned().size() == 2,
                                    first,
                                    second);
                            Set<String> moved = new TreeSet<>(ownedBefore);
                            moved.removeAll(first.owned());
                            Checks.expect(
                                    "callbacks",
                                    List.of(
                                            "first assigned " + ownedBefore,
                                            "first revoked " + moved,
                                            "second assigned " + moved),
                                    events.stream()
                                            .filter(t -> !t.endsWith("[]"))
                                            .toList());
                            Checks.expect(
                                    "committed offset",
                                    33L,
                                    Kip848Groups.committedOffsets(broker, group)
                                            .get(new TopicPartition(topic, 3))
                                            .offset());
                        }
                    }
                });
        Checks.check(
                "a surplus member gets an empty assignment, and a partition once another"
                        + " member leaves",
                () -> {
                    String topic = broker.topic("few", 1);
                    String group = broker.name("group");
                    List<String> events = new ArrayList<>();
                    try (Kip848Member idle = new Kip848Member(broker, group, "idle", events)) {
                        try (Kip848Member first = Kip848Member.of(broker, group, "first")
                                .subscribe(topic)
                                .awaitOwned(topic, "1")) {
                            idle.subscribe(topic);
                            Kip848Member.pollUntil(
                                    "the member has joined",
                                    () -> idle.epoch() > 0 && !events.isEmpty(),
                                    first,
                                    idle);
                            Checks.expect("callbacks", List.of("idle assigned []"), events);
                        }
                        idle.awaitOwned(topic, "1");
                    }
                });
    }

    private static void assignors(Broker broker) {
        Checks.check(
                "the range assignor gives a member the same partition numbers of every"
                        + " topic",
                () -> {
                    String one = broker.topic("range", 2);
                    String two = broker.topic("range", 2);
                    String group = broker.name("group");
                    try (Kip848Member a = Kip848Member.of(
                                            broker, group, "a", "group.remote.assignor", "range")
                                    .subscribe(one, two);
                            Kip848Member b = Kip848Member.of(
                                            broker, group, "b", "group.remote.assignor", "range")
                                    .subscribe(one, two)) {
                        Kip848Member.pollUntil(
                                "each member owns two partitions",
                                () -> a.owned().size() == 2 && b.owned().size() == 2,
                                a,
                                b);
                        for (Kip848Member member : List.of(a, b)) {
                            Checks.expect(
                                    "distinct partition numbers",
                                    1L,
                                    member.consumer.assignment().stream()
                                            .map(TopicPartition::partition)
                                            .distinct()
                                            .count());
                        }
                        Checks.expect(
                                "assignor",
                                "range",
                                Kip848Groups.describeGroup(broker, group).partitionAssignor());
                    }
                });
        Checks.check(
                "the uniform assignor is the default and balances across all topics", () -> {
                    for (Object[] extraSettings :
                            new Object[][] {{}, {"group.remote.assignor", "uniform"}}) {
                        String one = broker.topic("uniform", 1);
                        String two = broker.topic("uniform", 1);
                        String group = broker.name("group");
                        try (Kip848Member a = Kip848Member.of(broker, group, "a", extraSettings)
                                        .subscribe(one, two);
                                Kip848Member b = Kip848Member.of(broker, group, "b", extraSettings)
                                        .subscribe(one, two)) {
                            Kip848Member.pollUntil(
                                    "each member owns one partition",
                                    () -> a.owned().size() == 1 && b.owned().size() == 1,
                                    a,
                                    b);
                            Checks.expect(
                                    "assignor",
                                    "uniform",
                                    Kip848Groups.describeGroup(broker, group).partitionAssignor());
                        }
                    }
                });
        Checks.check(
                "an unknown assignor is rejected with an error that lists the supported"
                        + " ones",
                () -> {
                    String topic = broker.topic("nonsense", 1);
                    try (Kip848Member member = Kip848Member.of(
                                    broker,
                                    broker.name("group"),
                                    "m",
                                    "group.remote.assignor",
                                    "nonsense")
                            .subscribe(topic)) {
                        Throwable error = Checks.expectError(
                                UnsupportedAssignorException.class,
                                () -> Kip848Member.pollUntil(
                                        "the expected error is thrown", () -> false, member));
                        Checks.expect(
                                "the error lists the assignors: " + error.getMessage(),
                                true,
                                error.getMessage().contains("uniform")
                                        && error.getMessage().contains("range"));
                    }
                });
    }

    private static void leaving(Broker broker) {
        Checks.check(
                "close leaves the group immediately, and the group is empty after the last"
                        + " member",
                () -> {
                    String topic = broker.topic("close", 4);
                    String group = broker.name("group");
                    List<String> events = new ArrayList<>();
                    try (Kip848Member remaining =
                            Kip848Member.of(broker, group, "remaining").subscribe(topic)) {
                        try (Kip848Member leaver =
                                new Kip848Member(broker, group, "leaver", events)
                                        .subscribe(topic)) {
                            Kip848Member.pollUntil(
                                    "each member owns two partitions",
                                    () -> remaining.owned().size() == 2
                                            && leaver.owned().size() == 2,
                                    remaining,
                                    leaver);
                        }
                        Checks.expect(
                                "last callback is a revocation",
                                true,
                                events.getLast().startsWith("leaver revoked "));
                        Checks.expect(
                                "members",
                                1,
                                Kip848Groups.describeGroup(broker, group).members().size());
                        remaining.awaitOwned(topic, "4");
                    }
                    Checks.expect(
                            "state",
                            GroupState.EMPTY,
                            Kip848Groups.describeGroup(broker, group).groupState());
                });
        Checks.check(
                "unsubscribe revokes all partitions and leaves the group; subscribing again"
                        + " rejoins",
                () -> {
                    String topic = broker.topic("unsubscribe", 2);
                    String group = broker.name("group");
                    List<String> events = new ArrayList<>();
                    try (Kip848Member member = new Kip848Member(broker, group, "m", events)
                            .subscribe(topic)
                            .awaitOwned(topic, "2")) {
                        int epoch = member.epoch();
                        member.consumer.unsubscribe();
                        Checks.expect(
                                "callbacks",
                                List.of(
                                        "m assigned " + Kip848Member.partitions(topic, "2"),
                                        "m revoked " + Kip848Member.partitions(topic, "2")),
                                events);
                        Checks.expect(
                                "state",
                                GroupState.EMPTY,
                                Kip848Groups.describeGroup(broker, group).groupState());
                        member.subscribe(topic).awaitOwned(topic, "2");
                        Checks.expect("the epoch has increased", true, member.epoch() > epoch);
                    }
                });
    }

    private static void staticMembership(Broker broker) {
        Checks.check(
                "a restarted static member gets its partitions back without a rebalance",
                () -> {
                    String topic = broker.topic("static", 4);
                    String group = broker.name("group");
                    List<String> events = new ArrayList<>();
                    try (Kip848Member other =
                            new Kip848Member(broker, group, "other", events).subscribe(topic)) {
                        Set<String> ownedBefore;
                        String id;
                        try (Kip848Member member = Kip848Member.of(
                                        broker, group, "m", "group.instance.id", "one")
                                .subscribe(topic)) {
                            Kip848Member.pollUntil(
                                    "each member owns two partitions",
                                    () -> other.owned().size() == 2
                                            && member.owned().size() == 2,
                                    other,
                                    member);
                            ownedBefore = member.owned();
                            id = member.id();
                        }
                        int epoch = Kip848Groups.describeGroup(broker, group)
                                .groupEpoch()
                                .get();
                        int eventCount = events.size();
                        Checks.expect(
                                "members",
                                2,
                                Kip848Groups.describeGroup(broker, group).members().size());
                        try (Kip848Member member = Kip848Member.of(
                                        broker, group, "m", "group.instance.id", "one")
                                .subscribe(topic)) {
                            Kip848Member.pollUntil(
                                    "the restarted member owns its previous partitions",
                                    () -> member.owned().equals(ownedBefore),
                                    other,
                                    member);
                            Checks.expect(
                                    "member id is unchanged", false, member.id().equals(id));
                            Checks.expect(
                                    "epoch",
                                    epoch,
                                    Kip848Groups.describeGroup(broker, group)
                                            .groupEpoch()
                                            .get());
                            Checks.expect(
                                    "number of callbacks on the other member",
                                    eventCount,
                                    events.size());
                        }
                    }
                });
        Checks.check(
                "a duplicate group.instance.id fails with UnreleasedInstanceIdException and"
                        + " the first member is unaffected",
                () -> {
                    String topic = broker.topic("unreleased", 1);
                    String group = broker.name("group");
                    try (Kip848Member first = Kip848Member.of(
                                            broker, group, "first", "group.instance.id", "one")
                                    .subscribe(topic)
                                    .awaitOwned(topic, "1");
                            Kip848Member second = Kip848Member.of(
                                            broker, group, "second", "group.instance.id", "one")
                                    .subscribe(topic)) {
                        Checks.expectError(
                                UnreleasedInstanceIdException.class,
                                () -> Kip848Member.pollUntil(
                                        "the expected error is thrown", () -> false, second));
                        first.commit(topic, 0, 1);
                        Checks.expect(
                                "assignment", Kip848Member.partitions(topic, "1"), first.owned());
                    }
                });
        Checks.check(
                "a static member that closes with LEAVE_GROUP is removed from the group",
                () -> {
                    String topic = broker.topic("static-leave", 1);
                    String group = broker.name("group");
                    Kip848Member member = Kip848Member.of(
                                    broker, group, "m", "group.instance.id", "one")
                            .subscribe(topic)
                            .awaitOwned(topic, "1");
                    member.consumer.close(CloseOptions.groupMembershipOperation(
                            GroupMembershipOperation.LEAVE_GROUP));
                    Checks.expect(
                            "members",
                            0,
                            Kip848Groups.describeGroup(broker, group).members().size());
                });
    }

    private static void commits(Broker broker) {
        Checks.check(
                "synchronous and asynchronous commits succeed as the member epoch advances",
                () -> {
                    String topic = broker.topic("epochs", 2);
                    String group = broker.name("group");
                    try (Kip848Member first = Kip848Member.of(broker, group, "first")
                            .subscribe(topic)
                            .awaitOwned(topic, "2")) {
                        first.commit(topic, 0, 1);
                        int epoch = first.epoch();
                        try (Kip848Member second =
                                Kip848Member.of(broker, group, "second").subscribe(topic)) {
                            Kip848Member.pollUntil(
                                    "each member owns one partition",
                                    () -> first.owned().size() == 1
                                            && second.owned().size() == 1,
                                    first,
                                    second);
                            Checks.expect(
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
                            Kip848Member.pollUntil(
                                    "the commit completes",
                                    () -> outcome.get() != null,
                                    first,
                                    second);
                            Checks.expect("outcome", "committed", outcome.get());
                            Checks.expect(
                                    "commit",
                                    new OffsetAndMetadata(5, "later"),
                                    Kip848Groups.committedOffsets(broker, group)
                                            .get(new TopicPartition(topic, ownedPartition)));
                        }
                    }
                });
        Checks.check(
                "a non-member cannot commit offsets to a group that has members", () -> {
                    String topic = broker.topic("non-member", 1);
                    String group = broker.name("group");
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (Kip848Member member = Kip848Member.of(broker, group, "m")
                            .subscribe(topic)
                            .awaitOwned(topic, "1")) {
                        for (String protocol : List.of("classic", "consumer")) {
                            try (KafkaConsumer<byte[], byte[]> nonMember = broker.consumer(
                                    "group.id",
                                    group,
                                    "group.protocol",
                                    protocol,
                                    "enable.auto.commit",
                                    false)) {
                                nonMember.assign(List.of(partition));
                                Checks.expectError(
                                        CommitFailedException.class,
                                        () -> nonMember.commitSync(
                                                Map.of(partition, new OffsetAndMetadata(5))));
                            }
                        }
                        Checks.expect(
                                "commits", Map.of(), Kip848Groups.committedOffsets(broker, group));
                    }
                });
        Checks.check(
                "a member that exceeds max.poll.interval.ms loses its partitions and"
                        + " rejoins",
                () -> {
                    String topic = broker.topic("slow", 2);
                    String group = broker.name("group");
                    List<String> events = new ArrayList<>();
                    try (Kip848Member other =
                                    Kip848Member.of(broker, group, "other").subscribe(topic);
                            Kip848Member slow = new Kip848Member(
                                            broker,
                                            group,
                                            "slow",
                                            events,
                                            "max.poll.interval.ms",
                                            3_000)
                                    .subscribe(topic)) {
                        Kip848Member.pollUntil(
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
                        Checks.expectError(
                                CommitFailedException.class,
                                () -> slow.commit(topic, ownedPartition, 2));
                        Kip848Member.pollUntil(
                                "each member owns one partition again",
                                () -> other.owned().size() == 1 && slow.owned().size() == 1,
                                other,
                                slow);
                        Checks.expect(
                                "first callback", "slow lost " + ownedBefore, events.getFirst());
                        Checks.expect(
                                "commit",
                                1L,
                                Kip848Groups.committedOffsets(broker, group)
                                        .get(new TopicPartition(topic, ownedPartition))
                                        .offset());
                        slow.commit(
                                topic,
                                slow.consumer.assignment().iterator().next().partition(),
                                3);
                    }
                });
        Checks.check(
                "enable.auto.commit commits consumed offsets across a rebalance and a close",
                () -> {
                    String topic = broker.topic("auto", 2);
                    String group = broker.name("group");
                    broker.send(Broker.numberedRecords(topic, 8));
                    Object[] autoCommit = {
                        "enable.auto.commit", true, "auto.commit.interval.ms", 600_000
                    };
                    try (Kip848Member second =
                            Kip848Member.of(broker, group, "second", autoCommit)) {
                        try (Kip848Member first =
                                Kip848Member.of(broker, group, "first", autoCommit)
                                .subscribe(topic)
                                .awaitOwned(topic, "2")) {
                            Kip848Member.pollUntil(
                                    "the member has read all records",
                                    () -> first.records.size() == 8,
                                    first);
                            second.subscribe(topic);
                            Kip848Member.pollUntil(
                                    "each member owns one partition",
                                    () -> first.owned().size() == 1
                                            && second.owned().size() == 1,
                                    first,
                                    second);
                        }
                        second.awaitOwned(topic, "2");
                        Checks.expect(
                                "commit",
                                8L,
                                Kip848Groups.committedOffsets(broker, group)
                                        .get(new TopicPartition(topic, 0))
                                        .offset());
                        second.consumer.poll(Duration.ofMillis(500)).forEach(second.records::add);
                        Checks.expect("records read twice", 0, second.records.size());
                    }
                });
    }
}
