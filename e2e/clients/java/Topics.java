import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.CreatePartitionsOptions;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.CreateTopicsResult;
import org.apache.kafka.clients.admin.DescribeTopicsOptions;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicCollection;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.InvalidPartitionsException;
import org.apache.kafka.common.errors.InvalidReplicaAssignmentException;
import org.apache.kafka.common.errors.InvalidReplicationFactorException;
import org.apache.kafka.common.errors.InvalidTopicException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.errors.UnknownTopicIdException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;

/** Checks for creating, describing and deleting topics, and for adding partitions. */
final class Topics {
    private Topics() {}

    static void run(Peer peer) {
        creation(peer);
        invalidRequests(peer);
        deletion(peer);
        addingPartitions(peer);
    }

    static TopicDescription describe(Peer peer, String topic) throws Exception {
        return Peer.get(peer.admin.describeTopics(List.of(topic)).allTopicNames())
                .get(topic);
    }

    static void awaitDeleted(Peer peer, String topic) throws Exception {
        Peer.waitUntil(
                "the topic is deleted",
                () -> !Peer.get(peer.admin.listTopics().names()).contains(topic));
    }

    private static void awaitPartitions(Peer peer, String topic, int count) throws Exception {
        Peer.waitUntil(count + " partitions are described", () -> {
            try {
                return describe(peer, topic).partitions().size() == count;
            } catch (ExecutionException unknown) {
                return false;
            }
        });
    }

    private static CreateTopicsResult create(Peer peer, NewTopic... topics) {
        return peer.admin.createTopics(List.of(topics));
    }

    private static int nodeId(Peer peer) throws Exception {
        return Peer.get(peer.admin.describeCluster().nodes()).iterator().next().id();
    }

    private static void creation(Peer peer) {
        Statements.check(
                "a new topic has the requested partitions, replicas and configs, a leader and an"
                        + " ID",
                () -> {
                    String name = peer.name("create");
                    CreateTopicsResult created = create(
                            peer,
                            new NewTopic(name, 3, (short) 1)
                                    .configs(Map.of("retention.ms", "12345")));
                    awaitPartitions(peer, name, 3);
                    Statements.expect(
                            "partitions in the response", 3, Peer.get(created.numPartitions(name)));
                    Statements.expect(
                            "replication factor in the response",
                            1,
                            Peer.get(created.replicationFactor(name)));
                    ConfigEntry retention = Peer.get(created.config(name)).get("retention.ms");
                    Statements.expect("retention.ms in the response", "12345", retention.value());
                    Statements.expect(
                            "config source",
                            ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG,
                            retention.source());
                    TopicDescription described = describe(peer, name);
                    Statements.expect(
                            "topic id", Peer.get(created.topicId(name)), described.topicId());
                    Statements.expect(
                            "topic id is zero", false, described.topicId().equals(Uuid.ZERO_UUID));
                    Statements.expect("internal", false, described.isInternal());
                    Statements.expect("partitions", 3, described.partitions().size());
                    int node = nodeId(peer);
                    for (int p = 0; p < 3; p++) {
                        Statements.expect(
                                "partition", p, described.partitions().get(p).partition());
                        Statements.expect(
                                "leader",
                                node,
                                described.partitions().get(p).leader().id());
                        Statements.expect(
                                "replicas",
                                List.of(node),
                                described.partitions().get(p).replicas().stream()
                                        .map(n -> n.id())
                                        .toList());
                        Statements.expect(
                                "in-sync replicas",
                                List.of(node),
                                described.partitions().get(p).isr().stream()
                                        .map(n -> n.id())
                                        .toList());
                    }
                });
        Statements.check(
                "a topic is described by ID; an unknown ID fails with UnknownTopicIdException",
                () -> {
                    String name = peer.topic("by-id", 2);
                    Uuid id = describe(peer, name).topicId();
                    Statements.expect(
                            "name",
                            name,
                            Peer.get(peer.admin
                                            .describeTopics(TopicCollection.ofTopicIds(List.of(id)))
                                            .allTopicIds())
                                    .get(id)
                                    .name());
                    Uuid unknown = Uuid.randomUuid();
                    Statements.expectError(
                            UnknownTopicIdException.class,
                            () -> Peer.get(peer.admin
                                    .describeTopics(TopicCollection.ofTopicIds(List.of(unknown)))
                                    .allTopicIds()));
                });
        Statements.check(
                "describing 100 partitions in pages of 7 returns all of them in order", () -> {
                    String name = peer.topic("pages", 100);
                    var options = new DescribeTopicsOptions().partitionSizeLimitPerResponse(7);
                    TopicDescription described = Peer.get(peer.admin
                                    .describeTopics(List.of(name), options)
                                    .allTopicNames())
                            .get(name);
                    Statements.expect(
                            "partitions",
                            java.util.stream.IntStream.range(0, 100).boxed().toList(),
                            described.partitions().stream()
                                    .map(p -> p.partition())
                                    .toList());
                });
        Statements.check(
                "a topic created without a partition count uses the broker's default", () -> {
                    String name = peer.name("defaults");
                    peer.create(new NewTopic(name, Optional.empty(), Optional.empty()));
                    Statements.expect(
                            "partitions", 1, describe(peer, name).partitions().size());
                });
        Statements.check("replicas can be assigned manually", () -> {
            String name = peer.name("manual");
            int node = nodeId(peer);
            peer.create(new NewTopic(name, Map.of(0, List.of(node), 1, List.of(node))));
            Statements.expect("partitions", 2, describe(peer, name).partitions().size());
        });
        Statements.check(
                "validateOnly returns the partition count and does not create the topic", () -> {
                    String name = peer.name("validate");
                    CreateTopicsResult result = peer.admin.createTopics(
                            List.of(new NewTopic(name, 4, (short) 1)),
                            new CreateTopicsOptions().validateOnly(true));
                    Statements.expect("partitions", 4, Peer.get(result.numPartitions(name)));
                    Statements.expect(
                            "listed",
                            false,
                            Peer.get(peer.admin.listTopics().names()).contains(name));
                });
        Statements.check(
                "an invalid topic does not prevent a valid one in the same request from being"
                        + " created",
                () -> {
                    String good = peer.name("good");
                    CreateTopicsResult result = create(
                            peer,
                            new NewTopic(good, 1, (short) 1),
                            new NewTopic("bad name", 1, (short) 1));
                    Peer.get(result.values().get(good));
                    Statements.expectError(
                            InvalidTopicException.class,
                            () -> Peer.get(result.values().get("bad name")));
                    awaitPartitions(peer, good, 1);
                });
        Statements.check("a topic name of 249 characters is accepted", () -> {
            String name = (peer.name("long-") + "x".repeat(249)).substring(0, 249);
            peer.create(new NewTopic(name, 1, (short) 1));
            Peer.get(peer.admin.deleteTopics(List.of(name)).all());
        });
    }

    private static void invalidRequests(Peer peer) {
        Statements.check("creating an existing topic fails with TopicExistsException", () -> {
            String name = peer.topic("exists", 1);
            Statements.expectError(
                    TopicExistsException.class,
                    () -> Peer.get(
                            create(peer, new NewTopic(name, 2, (short) 1)).all()));
            Statements.expect("partitions", 1, describe(peer, name).partitions().size());
        });
        for (String name : List.of(".", "..", "a b", "a/b", "a:b", "ä", "x".repeat(250))) {
            String displayName = name.length() > 20 ? "of 250 characters" : "\"" + name + "\"";
            Statements.check(
                    "the topic name " + displayName + " fails with InvalidTopicException",
                    () -> Statements.expectError(
                            InvalidTopicException.class,
                            () -> Peer.get(create(peer, new NewTopic(name, 1, (short) 1))
                                    .all())));
        }
        Statements.check(
                "names that differ only in '.' and '_' collide with InvalidTopicException", () -> {
                    String name = peer.name("with.dot");
                    Peer.get(create(peer, new NewTopic(name, 1, (short) 1)).all());
                    Statements.expectError(
                            InvalidTopicException.class,
                            () -> Peer.get(
                                    create(peer, new NewTopic(name.replace('.', '_'), 1, (short) 1))
                                            .all()));
                });
        Statements.check(
                "more replicas than brokers fails with InvalidReplicationFactorException",
                () -> Statements.expectError(
                        InvalidReplicationFactorException.class,
                        () -> Peer.get(create(peer, new NewTopic(peer.name("rf"), 1, (short) 4))
                                .all())));
        Statements.check(
                "a replication factor of 0 fails with InvalidReplicationFactorException",
                () -> Statements.expectError(
                        InvalidReplicationFactorException.class,
                        () -> Peer.get(create(peer, new NewTopic(peer.name("rf"), 1, (short) 0))
                                .all())));
        Statements.check(
                "a partition count of 0 fails with InvalidPartitionsException",
                () -> Statements.expectError(
                        InvalidPartitionsException.class,
                        () -> Peer.get(create(peer, new NewTopic(peer.name("p"), 0, (short) 1))
                                .all())));
        Statements.check(
                "assigning an unknown broker fails with InvalidReplicaAssignmentException",
                () -> Statements.expectError(
                        InvalidReplicaAssignmentException.class,
                        () -> Peer.get(create(
                                        peer,
                                        new NewTopic(peer.name("manual"), Map.of(0, List.of(4711))))
                                .all())));
        Statements.check(
                "an assignment that skips a partition fails with InvalidReplicaAssignmentException",
                () -> {
                    int node = nodeId(peer);
                    Statements.expectError(
                            InvalidReplicaAssignmentException.class,
                            () -> Peer.get(create(
                                            peer,
                                            new NewTopic(
                                                    peer.name("manual"),
                                                    Map.of(0, List.of(node), 2, List.of(node))))
                                    .all()));
                });
        Statements.check(
                "assigning the same broker twice fails with InvalidReplicaAssignmentException",
                () -> {
                    int node = nodeId(peer);
                    Statements.expectError(
                            InvalidReplicaAssignmentException.class,
                            () -> Peer.get(create(
                                            peer,
                                            new NewTopic(
                                                    peer.name("manual"),
                                                    Map.of(0, List.of(node, node))))
                                    .all()));
                });
        String[][] settings = {
            {"no.such.setting", "1"},
            {"retention.ms", "soon"},
            {"cleanup.policy", "burn"},
            {"max.message.bytes", "-1"},
            {"compression.type", "rar"},
            {"message.timestamp.type", "Never"},
            {"min.insync.replicas", "0"},
            {"segment.bytes", "1"}
        };
        for (String[] setting : settings) {
            Statements.check(
                    "creating a topic with " + setting[0] + "=" + setting[1]
                            + " fails with InvalidConfigurationException",
                    () -> Statements.expectError(
                            InvalidConfigurationException.class,
                            () -> Peer.get(create(
                                            peer,
                                            new NewTopic(peer.name("set"), 1, (short) 1)
                                                    .configs(Map.of(setting[0], setting[1])))
                                    .all())));
        }
        Statements.check(
                "describing an unknown topic fails with UnknownTopicOrPartitionException and does"
                        + " not create it",
                () -> {
                    String name = peer.name("unknown");
                    Statements.expectError(
                            UnknownTopicOrPartitionException.class, () -> describe(peer, name));
                    Statements.expect(
                            "listed",
                            false,
                            Peer.get(peer.admin.listTopics().names()).contains(name));
                });
    }

    private static void deletion(Peer peer) {
        Statements.check(
                "describing or deleting a deleted topic fails with"
                        + " UnknownTopicOrPartitionException",
                () -> {
                    String name = peer.topic("delete", 2);
                    Peer.get(peer.admin.deleteTopics(List.of(name)).all());
                    awaitDeleted(peer, name);
                    Statements.expectError(
                            UnknownTopicOrPartitionException.class, () -> describe(peer, name));
                    Statements.expectError(
                            UnknownTopicOrPartitionException.class,
                            () -> Peer.get(
                                    peer.admin.deleteTopics(List.of(name)).all()));
                });
        Statements.check(
                "a topic is deleted by ID; an unknown ID fails with UnknownTopicIdException",
                () -> {
                    String name = peer.topic("delete-id", 1);
                    Uuid id = describe(peer, name).topicId();
                    Peer.get(peer.admin
                            .deleteTopics(TopicCollection.ofTopicIds(List.of(id)))
                            .all());
                    awaitDeleted(peer, name);
                    Statements.expectError(
                            UnknownTopicIdException.class,
                            () -> Peer.get(peer.admin
                                    .deleteTopics(TopicCollection.ofTopicIds(List.of(id)))
                                    .all()));
                });
        Statements.check("a topic recreated under the same name has a new ID", () -> {
            String name = peer.topic("recreated", 1);
            Uuid id = describe(peer, name).topicId();
            Peer.get(peer.admin.deleteTopics(List.of(name)).all());
            awaitDeleted(peer, name);
            peer.create(new NewTopic(name, 1, (short) 1));
            Statements.expect(
                    "topic id is unchanged",
                    false,
                    describe(peer, name).topicId().equals(id));
        });
    }

    private static void addPartitions(Peer peer, String name, NewPartitions newPartitions)
            throws Exception {
        Peer.get(peer.admin.createPartitions(Map.of(name, newPartitions)).all());
    }

    private static void addingPartitions(Peer peer) {
        Statements.check("partitions can be added and accept records", () -> {
            String name = peer.topic("grow", 1);
            addPartitions(peer, name, NewPartitions.increaseTo(4));
            awaitPartitions(peer, name, 4);
            Statements.expect(
                    "offset",
                    0L,
                    peer.send(new ProducerRecord<>(name, 3, null, Peer.bytes("v")))
                            .offset());
            Statements.expect("partition", 3, peer.read(name, 4, 1).get(0).partition());
        });
        Statements.check("partitions can be added with a manual replica assignment", () -> {
            String name = peer.topic("grow", 1);
            addPartitions(peer, name, NewPartitions.increaseTo(2, List.of(List.of(nodeId(peer)))));
            awaitPartitions(peer, name, 2);
        });
        Statements.check(
                "a partition count that is not an increase fails with InvalidPartitionsException",
                () -> {
                    String name = peer.topic("shrink", 3);
                    for (int count : new int[] {2, 3, 0, -1}) {
                        Statements.expectError(
                                InvalidPartitionsException.class,
                                () -> addPartitions(peer, name, NewPartitions.increaseTo(count)));
                    }
                    Statements.expect(
                            "partitions", 3, describe(peer, name).partitions().size());
                });
        Statements.check(
                "adding partitions with an assignment of the wrong length fails with"
                        + " InvalidReplicaAssignmentException",
                () -> {
                    String name = peer.topic("grow", 1);
                    int node = nodeId(peer);
                    Statements.expectError(
                            InvalidReplicaAssignmentException.class,
                            () -> addPartitions(
                                    peer,
                                    name,
                                    NewPartitions.increaseTo(3, List.of(List.of(node)))));
                });
        Statements.check(
                "adding partitions to an unknown topic fails with UnknownTopicOrPartitionException",
                () -> Statements.expectError(
                        UnknownTopicOrPartitionException.class,
                        () -> addPartitions(
                                peer, peer.name("unknown"), NewPartitions.increaseTo(2))));
        Statements.check("validateOnly does not add partitions", () -> {
            String name = peer.topic("grow", 1);
            Peer.get(peer.admin
                    .createPartitions(
                            Map.of(name, NewPartitions.increaseTo(4)),
                            new CreatePartitionsOptions().validateOnly(true))
                    .all());
            Statements.expect("partitions", 1, describe(peer, name).partitions().size());
        });
    }
}
