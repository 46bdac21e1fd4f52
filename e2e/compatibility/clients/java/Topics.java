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

    static void run(Broker broker) {
        creation(broker);
        invalidRequests(broker);
        deletion(broker);
        addingPartitions(broker);
    }

    static TopicDescription describe(Broker broker, String topic) throws Exception {
        return Broker.get(broker.admin.describeTopics(List.of(topic)).allTopicNames())
                .get(topic);
    }

    static void awaitDeleted(Broker broker, String topic) throws Exception {
        Broker.waitUntil(
                "the topic is deleted",
                () -> !Broker.get(broker.admin.listTopics().names()).contains(topic));
    }

    private static void awaitPartitions(Broker broker, String topic, int count) throws Exception {
        Broker.waitUntil(count + " partitions are described", () -> {
            try {
                return describe(broker, topic).partitions().size() == count;
            } catch (ExecutionException unknown) {
                return false;
            }
        });
    }

    private static CreateTopicsResult create(Broker broker, NewTopic... topics) {
        return broker.admin.createTopics(List.of(topics));
    }

    private static int nodeId(Broker broker) throws Exception {
        return Broker.get(broker.admin.describeCluster().nodes()).iterator().next().id();
    }

    private static void creation(Broker broker) {
        Checks.check(
                "a new topic has the requested partitions, replicas and configs, a leader and an"
                        + " ID",
                () -> {
                    String name = broker.name("create");
                    CreateTopicsResult created = create(
                            broker,
                            new NewTopic(name, 3, (short) 1)
                                    .configs(Map.of("retention.ms", "12345")));
                    awaitPartitions(broker, name, 3);
                    Checks.expect(
                            "partitions in the response", 3,
                            Broker.get(created.numPartitions(name)));
                    Checks.expect(
                            "replication factor in the response",
                            1,
                            Broker.get(created.replicationFactor(name)));
                    ConfigEntry retention = Broker.get(created.config(name)).get("retention.ms");
                    Checks.expect("retention.ms in the response", "12345", retention.value());
                    Checks.expect(
                            "config source",
                            ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG,
                            retention.source());
                    TopicDescription described = describe(broker, name);
                    Checks.expect(
                            "topic id", Broker.get(created.topicId(name)), described.topicId());
                    Checks.expect(
                            "topic id is zero", false, described.topicId().equals(Uuid.ZERO_UUID));
                    Checks.expect("internal", false, described.isInternal());
                    Checks.expect("partitions", 3, described.partitions().size());
                    int node = nodeId(broker);
                    for (int p = 0; p < 3; p++) {
                        Checks.expect(
                                "partition", p, described.partitions().get(p).partition());
                        Checks.expect(
                                "leader",
                                node,
                                described.partitions().get(p).leader().id());
                        Checks.expect(
                                "replicas",
                                List.of(node),
                                described.partitions().get(p).replicas().stream()
                                        .map(n -> n.id())
                                        .toList());
                        Checks.expect(
                                "in-sync replicas",
                                List.of(node),
                                described.partitions().get(p).isr().stream()
                                        .map(n -> n.id())
                                        .toList());
                    }
                });
        Checks.check(
                "a topic is described by ID; an unknown ID fails with UnknownTopicIdException",
                () -> {
                    String name = broker.topic("by-id", 2);
                    Uuid id = describe(broker, name).topicId();
                    Checks.expect(
                            "name",
                            name,
                            Broker.get(broker.admin
                                            .describeTopics(TopicCollection.ofTopicIds(List.of(id)))
                                            .allTopicIds())
                                    .get(id)
                                    .name());
                    Uuid unknown = Uuid.randomUuid();
                    Checks.expectError(
                            UnknownTopicIdException.class,
                            () -> Broker.get(broker.admin
                                    .describeTopics(TopicCollection.ofTopicIds(List.of(unknown)))
                                    .allTopicIds()));
                });
        Checks.check(
                "describing 100 partitions in pages of 7 returns all of them in order", () -> {
                    String name = broker.topic("pages", 100);
                    var options = new DescribeTopicsOptions().partitionSizeLimitPerResponse(7);
                    TopicDescription described = Broker.get(broker.admin
                                    .describeTopics(List.of(name), options)
                                    .allTopicNames())
                            .get(name);
                    Checks.expect(
                            "partitions",
                            java.util.stream.IntStream.range(0, 100).boxed().toList(),
                            described.partitions().stream()
                                    .map(p -> p.partition())
                                    .toList());
                });
        Checks.check(
                "a topic created without a partition count uses the broker's default", () -> {
                    String name = broker.name("defaults");
                    broker.create(new NewTopic(name, Optional.empty(), Optional.empty()));
                    Checks.expect(
                            "partitions", 1, describe(broker, name).partitions().size());
                });
        Checks.check("replicas can be assigned manually", () -> {
            String name = broker.name("manual");
            int node = nodeId(broker);
            broker.create(new NewTopic(name, Map.of(0, List.of(node), 1, List.of(node))));
            Checks.expect("partitions", 2, describe(broker, name).partitions().size());
        });
        Checks.check(
                "validateOnly returns the partition count and does not create the topic", () -> {
                    String name = broker.name("validate");
                    CreateTopicsResult result = broker.admin.createTopics(
                            List.of(new NewTopic(name, 4, (short) 1)),
                            new CreateTopicsOptions().validateOnly(true));
                    Checks.expect("partitions", 4, Broker.get(result.numPartitions(name)));
                    Checks.expect(
                            "listed",
                            false,
                            Broker.get(broker.admin.listTopics().names()).contains(name));
                });
        Checks.check(
                "an invalid topic does not prevent a valid one in the same request from being"
                        + " created",
                () -> {
                    String good = broker.name("good");
                    CreateTopicsResult result = create(
                            broker,
                            new NewTopic(good, 1, (short) 1),
                            new NewTopic("bad name", 1, (short) 1));
                    Broker.get(result.values().get(good));
                    Checks.expectError(
                            InvalidTopicException.class,
                            () -> Broker.get(result.values().get("bad name")));
                    awaitPartitions(broker, good, 1);
                });
        Checks.check("a topic name of 249 characters is accepted", () -> {
            String name = (broker.name("long-") + "x".repeat(249)).substring(0, 249);
            broker.create(new NewTopic(name, 1, (short) 1));
            Broker.get(broker.admin.deleteTopics(List.of(name)).all());
        });
    }

    private static void invalidRequests(Broker broker) {
        Checks.check("creating an existing topic fails with TopicExistsException", () -> {
            String name = broker.topic("exists", 1);
            Checks.expectError(
                    TopicExistsException.class,
                    () -> Broker.get(
                            create(broker, new NewTopic(name, 2, (short) 1)).all()));
            Checks.expect("partitions", 1, describe(broker, name).partitions().size());
        });
        for (String name : List.of(".", "..", "a b", "a/b", "a:b", "ä", "x".repeat(250))) {
            String displayName = name.length() > 20 ? "of 250 characters" : "\"" + name + "\"";
            Checks.check(
                    "the topic name " + displayName + " fails with InvalidTopicException",
                    () -> Checks.expectError(
                            InvalidTopicException.class,
                            () -> Broker.get(create(broker, new NewTopic(name, 1, (short) 1))
                                    .all())));
        }
        Checks.check(
                "names that differ only in '.' and '_' collide with InvalidTopicException", () -> {
                    String name = broker.name("with.dot");
                    Broker.get(create(broker, new NewTopic(name, 1, (short) 1)).all());
                    Checks.expectError(
                            InvalidTopicException.class,
                            () -> Broker.get(
                                    create(broker,
                                            new NewTopic(name.replace('.', '_'), 1, (short) 1))
                                            .all()));
                });
        Checks.check(
                "more replicas than brokers fails with InvalidReplicationFactorException",
                () -> Checks.expectError(
                        InvalidReplicationFactorException.class,
                        () -> Broker.get(
                                create(broker, new NewTopic(broker.name("rf"), 1, (short) 4))
                                .all())));
        Checks.check(
                "a replication factor of 0 fails with InvalidReplicationFactorException",
                () -> Checks.expectError(
                        InvalidReplicationFactorException.class,
                        () -> Broker.get(
                                create(broker, new NewTopic(broker.name("rf"), 1, (short) 0))
                                .all())));
        Checks.check(
                "a partition count of 0 fails with InvalidPartitionsException",
                () -> Checks.expectError(
                        InvalidPartitionsException.class,
                        () -> Broker.get(
                                create(broker, new NewTopic(broker.name("p"), 0, (short) 1))
                                .all())));
        Checks.check(
                "assigning an unknown broker fails with InvalidReplicaAssignmentException",
                () -> Checks.expectError(
                        InvalidReplicaAssignmentException.class,
                        () -> Broker.get(create(
                                        broker,
                                        new NewTopic(
                                                broker.name("manual"), Map.of(0, List.of(4711))))
                                .all())));
        Checks.check(
                "an assignment that skips a partition fails with InvalidReplicaAssignmentException",
                () -> {
                    int node = nodeId(broker);
                    Checks.expectError(
                            InvalidReplicaAssignmentException.class,
                            () -> Broker.get(create(
                                            broker,
                                            new NewTopic(
                                                    broker.name("manual"),
                                                    Map.of(0, List.of(node), 2, List.of(node))))
                                    .all()));
                });
        Checks.check(
                "assigning the same broker twice fails with InvalidReplicaAssignmentException",
                () -> {
                    int node = nodeId(broker);
                    Checks.expectError(
                            InvalidReplicaAssignmentException.class,
                            () -> Broker.get(create(
                                            broker,
                                            new NewTopic(
                                                    broker.name("manual"),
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
            Checks.check(
                    "creating a topic with " + setting[0] + "=" + setting[1]
                            + " fails with InvalidConfigurationException",
                    () -> Checks.expectError(
                            InvalidConfigurationException.class,
                            () -> Broker.get(create(
                                            broker,
                                            new NewTopic(broker.name("set"), 1, (short) 1)
                                                    .configs(Map.of(setting[0], setting[1])))
                                    .all())));
        }
        Checks.check(
                "describing an unknown topic fails with UnknownTopicOrPartitionException and does"
                        + " not create it",
                () -> {
                    String name = broker.name("unknown");
                    Checks.expectError(
                            UnknownTopicOrPartitionException.class, () -> describe(broker, name));
                    Checks.expect(
                            "listed",
                            false,
                            Broker.get(broker.admin.listTopics().names()).contains(name));
                });
    }

    private static void deletion(Broker broker) {
        Checks.check(
                "describing or deleting a deleted topic fails with"
                        + " UnknownTopicOrPartitionException",
                () -> {
                    String name = broker.topic("delete", 2);
                    Broker.get(broker.admin.deleteTopics(List.of(name)).all());
                    awaitDeleted(broker, name);
                    Checks.expectError(
                            UnknownTopicOrPartitionException.class, () -> describe(broker, name));
                    Checks.expectError(
                            UnknownTopicOrPartitionException.class,
                            () -> Broker.get(
                                    broker.admin.deleteTopics(List.of(name)).all()));
                });
        Checks.check(
                "a topic is deleted by ID; an unknown ID fails with UnknownTopicIdException",
                () -> {
                    String name = broker.topic("delete-id", 1);
                    Uuid id = describe(broker, name).topicId();
                    Broker.get(broker.admin
                            .deleteTopics(TopicCollection.ofTopicIds(List.of(id)))
                            .all());
                    awaitDeleted(broker, name);
                    Checks.expectError(
                            UnknownTopicIdException.class,
                            () -> Broker.get(broker.admin
                                    .deleteTopics(TopicCollection.ofTopicIds(List.of(id)))
                                    .all()));
                });
        Checks.check("a topic recreated under the same name has a new ID", () -> {
            String name = broker.topic("recreated", 1);
            Uuid id = describe(broker, name).topicId();
            Broker.get(broker.admin.deleteTopics(List.of(name)).all());
            awaitDeleted(broker, name);
            broker.create(new NewTopic(name, 1, (short) 1));
            Checks.expect(
                    "topic id is unchanged",
                    false,
                    describe(broker, name).topicId().equals(id));
        });
    }

    private static void addPartitions(Broker broker, String name, NewPartitions newPartitions)
            throws Exception {
        Broker.get(broker.admin.createPartitions(Map.of(name, newPartitions)).all());
    }

    private static void addingPartitions(Broker broker) {
        Checks.check("partitions can be added and accept records", () -> {
            String name = broker.topic("grow", 1);
            addPartitions(broker, name, NewPartitions.increaseTo(4));
            awaitPartitions(broker, name, 4);
            Checks.expect(
                    "offset",
                    0L,
                    broker.send(new ProducerRecord<>(name, 3, null, Broker.bytes("v")))
                            .offset());
            Checks.expect("partition", 3, broker.read(name, 4, 1).get(0).partition());
        });
        Checks.check("partitions can be added with a manual replica assignment", () -> {
            String name = broker.topic("grow", 1);
            addPartitions(
                    broker, name, NewPartitions.increaseTo(2, List.of(List.of(nodeId(broker)))));
            awaitPartitions(broker, name, 2);
        });
        Checks.check(
                "a partition count that is not an increase fails with InvalidPartitionsException",
                () -> {
                    String name = broker.topic("shrink", 3);
                    for (int count : new int[] {2, 3, 0, -1}) {
                        Checks.expectError(
                                InvalidPartitionsException.class,
                                () -> addPartitions(broker, name, NewPartitions.increaseTo(count)));
                    }
                    Checks.expect(
                            "partitions", 3, describe(broker, name).partitions().size());
                });
        Checks.check(
                "adding partitions with an assignment of the wrong length fails with"
                        + " InvalidReplicaAssignmentException",
                () -> {
                    String name = broker.topic("grow", 1);
                    int node = nodeId(broker);
                    Checks.expectError(
                            InvalidReplicaAssignmentException.class,
                            () -> addPartitions(
                                    broker,
                                    name,
                                    NewPartitions.increaseTo(3, List.of(List.of(node)))));
                });
        Checks.check(
                "adding partitions to an unknown topic fails with UnknownTopicOrPartitionException",
                () -> Checks.expectError(
                        UnknownTopicOrPartitionException.class,
                        () -> addPartitions(
                                broker, broker.name("unknown"), NewPartitions.increaseTo(2))));
        Checks.check("validateOnly does not add partitions", () -> {
            String name = broker.topic("grow", 1);
            Broker.get(broker.admin
                    .createPartitions(
                            Map.of(name, NewPartitions.increaseTo(4)),
                            new CreatePartitionsOptions().validateOnly(true))
                    .all());
            Checks.expect("partitions", 1, describe(broker, name).partitions().size());
        });
    }
}
