import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigOp.OpType;
import org.apache.kafka.clients.admin.AlterConfigsOptions;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ConfigEntry.ConfigSource;
import org.apache.kafka.clients.admin.DescribeConfigsOptions;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.InvalidRequestException;
import org.apache.kafka.common.errors.RecordTooLargeException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;

/** Checks for describing and altering topic and broker configs. */
final class Configs {
    private Configs() {}

    static void run(Broker broker) {
        describing(broker);
        altering(broker);
        invalidChanges(broker);
        brokerConfigs(broker);
    }

    private static ConfigResource topicResource(String topic) {
        return new ConfigResource(ConfigResource.Type.TOPIC, topic);
    }

    private static Config describe(Broker broker, ConfigResource resource) throws Exception {
        return Broker.get(broker.admin.describeConfigs(List.of(resource)).all()).get(resource);
    }

    private static AlterConfigOp op(OpType type, String name, String value) {
        return new AlterConfigOp(new ConfigEntry(name, value), type);
    }

    private static void alter(Broker broker, ConfigResource resource, AlterConfigOp... ops)
            throws Exception {
        Broker.get(broker.admin
                .incrementalAlterConfigs(Map.of(resource, Arrays.asList(ops)))
                .all());
    }

    private static void awaitConfig(
            Broker broker, ConfigResource resource, String name, String value, ConfigSource source)
            throws Exception {
        // Kafka's controller responds before the broker has applied the change.
        Broker.waitUntil(name + " is " + value + " with source " + source, () -> {
            ConfigEntry entry = describe(broker, resource).get(name);
            return value.equals(entry.value()) && source == entry.source();
        });
    }

    private static void describing(Broker broker) {
        Checks.check("topic configs are described with their value, source and type", () -> {
            String topic = broker.topic("describe", 1, "retention.ms", "4711");
            Config config = describe(broker, topicResource(topic));
            Map<String, String> defaults = Map.of(
                    "cleanup.policy",
                    "delete",
                    "compression.type",
                    "producer",
                    "max.message.bytes",
                    "1048588",
                    "message.timestamp.type",
                    "CreateTime",
                    "file.delete.delay.ms",
                    "60000",
                    "segment.bytes",
                    "1073741824",
                    "retention.bytes",
                    "-1",
                    "delete.retention.ms",
                    "86400000",
                    "min.cleanable.dirty.ratio",
                    "0.5",
                    "unclean.leader.election.enable",
                    "false");
            defaults.forEach((name, value) -> {
                Checks.expect(name, value, config.get(name).value());
                Checks.expect(
                        "source of " + name,
                        ConfigSource.DEFAULT_CONFIG,
                        config.get(name).source());
                Checks.expect("read-only " + name, false, config.get(name).isReadOnly());
                Checks.expect("sensitive " + name, false, config.get(name).isSensitive());
            });
            Checks.expect("retention.ms", "4711", config.get("retention.ms").value());
            Checks.expect(
                    "config source",
                    ConfigSource.DYNAMIC_TOPIC_CONFIG,
                    config.get("retention.ms").source());
            Checks.expect(
                    "type of retention.ms",
                    ConfigEntry.ConfigType.LONG,
                    config.get("retention.ms").type());
            Checks.expect(
                    "type of cleanup.policy",
                    ConfigEntry.ConfigType.LIST,
                    config.get("cleanup.policy").type());
            Checks.expect(
                    "type of compression.type",
                    ConfigEntry.ConfigType.STRING,
                    config.get("compression.type").type());
            Checks.expect(
                    "type of max.message.bytes",
                    ConfigEntry.ConfigType.INT,
                    config.get("max.message.bytes").type());
            Checks.expect(
                    "type of min.cleanable.dirty.ratio",
                    ConfigEntry.ConfigType.DOUBLE,
                    config.get("min.cleanable.dirty.ratio").type());
            Checks.expect(
                    "type of preallocate",
                    ConfigEntry.ConfigType.BOOLEAN,
                    config.get("preallocate").type());
        });
        Checks.check("synonyms and documentation are returned only on request", () -> {
            ConfigResource topic =
                    topicResource(broker.topic("synonyms", 1, "max.message.bytes", "4711"));
            ConfigEntry plain = describe(broker, topic).get("max.message.bytes");
            Checks.expect("synonyms when not requested", List.of(), plain.synonyms());
            Checks.expect("documentation when not requested", null, plain.documentation());
            var options =
                    new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true);
            ConfigEntry full = Broker.get(
                            broker.admin.describeConfigs(List.of(topic), options).all())
                    .get(topic)
                    .get("max.message.bytes");
            Checks.expect(
                    "synonyms",
                    List.of(
                            "max.message.bytes=4711 DYNAMIC_TOPIC_CONFIG",
                            "message.max.bytes=1048588 DEFAULT_CONFIG"),
                    full.synonyms().stream()
                            .map(s -> s.name() + "=" + s.value() + " " + s.source())
                            .toList());
            Checks.expect(
                    "documentation",
                    true,
                    full.documentation() != null && full.documentation().length() > 20);
        });
        Checks.check(
                "describing an unknown topic's configs fails with UnknownTopicOrPartitionException",
                () -> Checks.expectError(
                        UnknownTopicOrPartitionException.class,
                        () -> describe(broker, topicResource(broker.name("unknown")))));
    }

    private static void altering(Broker broker) {
        Checks.check("a topic config can be set and deleted", () -> {
            ConfigResource topic = topicResource(broker.topic("set", 1));
            alter(
                    broker,
                    topic,
                    op(OpType.SET, "retention.ms", "99"),
                    op(OpType.SET, "segment.ms", "98"));
            awaitConfig(broker, topic, "retention.ms", "99", ConfigSource.DYNAMIC_TOPIC_CONFIG);
            awaitConfig(broker, topic, "segment.ms", "98", ConfigSource.DYNAMIC_TOPIC_CONFIG);
            alter(broker, topic, op(OpType.DELETE, "retention.ms", null));
            awaitConfig(broker, topic, "retention.ms", "604800000", ConfigSource.DEFAULT_CONFIG);
            awaitConfig(broker, topic, "segment.ms", "98", ConfigSource.DYNAMIC_TOPIC_CONFIG);
            alter(broker, topic, op(OpType.DELETE, "retention.ms", null));
        });
        Checks.check("a list config supports APPEND and SUBTRACT", () -> {
            ConfigResource topic = topicResource(broker.topic("list", 1));
            alter(broker, topic, op(OpType.APPEND, "cleanup.policy", "compact"));
            awaitConfig(
                    broker,
                    topic,
                    "cleanup.policy",
                    "delete,compact",
                    ConfigSource.DYNAMIC_TOPIC_CONFIG);
            alter(broker, topic, op(OpType.SUBTRACT, "cleanup.policy", "delete"));
            awaitConfig(
                    broker, topic, "cleanup.policy", "compact", ConfigSource.DYNAMIC_TOPIC_CONFIG);
            alter(broker, topic, op(OpType.APPEND, "cleanup.policy", "compact"));
            awaitConfig(
                    broker, topic, "cleanup.policy", "compact", ConfigSource.DYNAMIC_TOPIC_CONFIG);
        });
        Checks.check("validateOnly changes nothing and still rejects an invalid value", () -> {
            ConfigResource topic = topicResource(broker.topic("validate", 1));
            var validateOnly = new AlterConfigsOptions().validateOnly(true);
            Broker.get(broker.admin
                    .incrementalAlterConfigs(
                            Map.of(topic, List.of(op(OpType.SET, "retention.ms", "5"))),
                            validateOnly)
                    .all());
            awaitConfig(broker, topic, "retention.ms", "604800000", ConfigSource.DEFAULT_CONFIG);
            Checks.expectError(
                    InvalidConfigurationException.class,
                    () -> Broker.get(broker.admin
                            .incrementalAlterConfigs(
                                    Map.of(topic, List.of(op(OpType.SET, "retention.ms", "x"))),
                                    validateOnly)
                            .all()));
        });
        Checks.check("a change to max.message.bytes applies to the next record", () -> {
            String topic = broker.topic("enforced", 1);
            alter(broker, topicResource(topic), op(OpType.SET, "max.message.bytes", "500"));
            awaitConfig(
                    broker,
                    topicResource(topic),
                    "max.message.bytes",
                    "500",
                    ConfigSource.DYNAMIC_TOPIC_CONFIG);
            Checks.expectError(
                    RecordTooLargeException.class,
                    () -> broker.send(new ProducerRecord<>(topic, Broker.randomBytes(600))));
            alter(broker, topicResource(topic), op(OpType.DELETE, "max.message.bytes", null));
            awaitConfig(
                    broker,
                    topicResource(topic),
                    "max.message.bytes",
                    "1048588",
                    ConfigSource.DEFAULT_CONFIG);
            Checks.expect(
                    "offset",
                    0L,
                    broker.send(new ProducerRecord<>(topic, Broker.randomBytes(600)))
                            .offset());
        });
    }

    private static void invalidChanges(Broker broker) {
        String[][] bad = {
            {"no.such.setting", "1"},
            {"retention.ms", "x"},
            {"cleanup.policy", "burn"},
            {"compression.type", "rar"}
        };
        for (String[] setting : bad) {
            Checks.check(
                    "setting " + setting[0] + "=" + setting[1]
                            + " on a topic fails with InvalidConfigurationException",
                    () -> {
                        ConfigResource topic = topicResource(broker.topic("bad", 1));
                        Checks.expectError(
                                InvalidConfigurationException.class,
                                () -> alter(broker, topic, op(OpType.SET, setting[0], setting[1])));
                    });
        }
        Checks.check("if one of two changes to a topic is invalid, neither is applied", () -> {
            ConfigResource topic = topicResource(broker.topic("bad", 1));
            Checks.expectError(
                    InvalidConfigurationException.class,
                    () -> alter(
                            broker,
                            topic,
                            op(OpType.SET, "retention.ms", "5"),
                            op(OpType.SET, "segment.ms", "x")));
            awaitConfig(broker, topic, "retention.ms", "604800000", ConfigSource.DEFAULT_CONFIG);
        });
        Checks.check(
                "APPEND on a config that is not a list fails with InvalidConfigurationException",
                () -> {
                    ConfigResource topic = topicResource(broker.topic("bad", 1));
                    Checks.expectError(
                            InvalidConfigurationException.class,
                            () -> alter(broker, topic, op(OpType.APPEND, "retention.ms", "5")));
                });
        Checks.check(
                "changing the same config twice in a request fails with InvalidRequestException",
                () -> {
                    ConfigResource topic = topicResource(broker.topic("bad", 1));
                    Checks.expectError(
                            InvalidRequestException.class,
                            () -> alter(
                                    broker,
                                    topic,
                                    op(OpType.SET, "retention.ms", "5"),
                                    op(OpType.DELETE, "retention.ms", null)));
                });
        Checks.check(
                "altering an unknown topic fails with UnknownTopicOrPartitionException",
                () -> Checks.expectError(
                        UnknownTopicOrPartitionException.class,
                        () -> alter(
                                broker,
                                topicResource(broker.name("unknown")),
                                op(OpType.SET, "retention.ms", "5"))));
    }

    private static void brokerConfigs(Broker broker) {
        Checks.check("broker configs are described with their value and source", () -> {
            Config config = describe(broker, brokerResource(broker));
            Checks.expect(
                    "message.max.bytes",
                    "1048588",
                    config.get("message.max.bytes").value());
            Checks.expect(
                    "config source",
                    ConfigSource.DEFAULT_CONFIG,
                    config.get("message.max.bytes").source());
            Checks.expect(
                    "read-only message.max.bytes",
                    false,
                    config.get("message.max.bytes").isReadOnly());
            Checks.expect(
                    "source of num.partitions",
                    ConfigSource.STATIC_BROKER_CONFIG,
                    config.get("num.partitions").source());
            Checks.expect("read-only node.id", true, config.get("node.id").isReadOnly());
            Checks.expect(
                    "auto.create.topics.enable",
                    "true",
                    config.get("auto.create.topics.enable").value());
        });
        Checks.check(
                "a cluster-wide broker config applies to topics that do not override it", () -> {
                    ConfigResource clusterDefault =
                            new ConfigResource(ConfigResource.Type.BROKER, "");
                    ConfigResource topic = topicResource(broker.topic("inherit", 1));
                    alter(broker, clusterDefault, op(OpType.SET, "message.max.bytes", "2000000"));
                    try {
                        awaitConfig(
                                broker,
                                topic,
                                "max.message.bytes",
                                "2000000",
                                ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG);
                        awaitConfig(
                                broker,
                                brokerResource(broker),
                                "message.max.bytes",
                                "2000000",
                                ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG);
                    } finally {
                        alter(broker, clusterDefault, op(OpType.DELETE, "message.max.bytes", null));
                    }
                    awaitConfig(
                            broker,
                            topic,
                            "max.message.bytes",
                            "1048588",
                            ConfigSource.DEFAULT_CONFIG);
                });
        Checks.check(
                "altering a read-only broker config fails with InvalidRequestException", () -> {
                    ConfigResource node = brokerResource(broker);
                    Checks.expectError(
                            InvalidRequestException.class,
                            () -> alter(broker, node, op(OpType.SET, "log.dirs", "/nowhere")));
                });
    }

    private static ConfigResource brokerResource(Broker broker) throws Exception {
        return new ConfigResource(
                ConfigResource.Type.BROKER,
                Broker.get(broker.admin.describeCluster().nodes()).iterator().next().idString());
    }
}
