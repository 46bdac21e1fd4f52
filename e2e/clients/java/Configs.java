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

    static void run(Peer peer) {
        describing(peer);
        altering(peer);
        invalidChanges(peer);
        broker(peer);
    }

    private static ConfigResource topicResource(String topic) {
        return new ConfigResource(ConfigResource.Type.TOPIC, topic);
    }

    private static Config describe(Peer peer, ConfigResource resource) throws Exception {
        return Peer.get(peer.admin.describeConfigs(List.of(resource)).all()).get(resource);
    }

    private static AlterConfigOp op(OpType type, String name, String value) {
        return new AlterConfigOp(new ConfigEntry(name, value), type);
    }

    private static void alter(Peer peer, ConfigResource resource, AlterConfigOp... ops)
            throws Exception {
        Peer.get(peer.admin
                .incrementalAlterConfigs(Map.of(resource, Arrays.asList(ops)))
                .all());
    }

    private static void awaitConfig(
            Peer peer, ConfigResource resource, String name, String value, ConfigSource source)
            throws Exception {
        // Kafka's controller responds before the broker has applied the change.
        Peer.waitUntil(name + " is " + value + " with source " + source, () -> {
            ConfigEntry entry = describe(peer, resource).get(name);
            return value.equals(entry.value()) && source == entry.source();
        });
    }

    private static void describing(Peer peer) {
        Statements.check("topic configs are described with their value, source and type", () -> {
            String topic = peer.topic("describe", 1, "retention.ms", "4711");
            Config config = describe(peer, topicResource(topic));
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
                Statements.expect(name, value, config.get(name).value());
                Statements.expect(
                        "source of " + name,
                        ConfigSource.DEFAULT_CONFIG,
                        config.get(name).source());
                Statements.expect("read-only " + name, false, config.get(name).isReadOnly());
                Statements.expect("sensitive " + name, false, config.get(name).isSensitive());
            });
            Statements.expect("retention.ms", "4711", config.get("retention.ms").value());
            Statements.expect(
                    "config source",
                    ConfigSource.DYNAMIC_TOPIC_CONFIG,
                    config.get("retention.ms").source());
            Statements.expect(
                    "type of retention.ms",
                    ConfigEntry.ConfigType.LONG,
                    config.get("retention.ms").type());
            Statements.expect(
                    "type of cleanup.policy",
                    ConfigEntry.ConfigType.LIST,
                    config.get("cleanup.policy").type());
            Statements.expect(
                    "type of compression.type",
                    ConfigEntry.ConfigType.STRING,
                    config.get("compression.type").type());
            Statements.expect(
                    "type of max.message.bytes",
                    ConfigEntry.ConfigType.INT,
                    config.get("max.message.bytes").type());
            Statements.expect(
                    "type of min.cleanable.dirty.ratio",
                    ConfigEntry.ConfigType.DOUBLE,
                    config.get("min.cleanable.dirty.ratio").type());
            Statements.expect(
                    "type of preallocate",
                    ConfigEntry.ConfigType.BOOLEAN,
                    config.get("preallocate").type());
        });
        Statements.check("synonyms and documentation are returned only on request", () -> {
            ConfigResource topic =
                    topicResource(peer.topic("synonyms", 1, "max.message.bytes", "4711"));
            ConfigEntry plain = describe(peer, topic).get("max.message.bytes");
            Statements.expect("synonyms when not requested", List.of(), plain.synonyms());
            Statements.expect("documentation when not requested", null, plain.documentation());
            var options =
                    new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true);
            ConfigEntry full = Peer.get(
                            peer.admin.describeConfigs(List.of(topic), options).all())
                    .get(topic)
                    .get("max.message.bytes");
            Statements.expect(
                    "synonyms",
                    List.of(
                            "max.message.bytes=4711 DYNAMIC_TOPIC_CONFIG",
                            "message.max.bytes=1048588 DEFAULT_CONFIG"),
                    full.synonyms().stream()
                            .map(s -> s.name() + "=" + s.value() + " " + s.source())
                            .toList());
            Statements.expect(
                    "documentation",
                    true,
                    full.documentation() != null && full.documentation().length() > 20);
        });
        Statements.check(
                "describing an unknown topic's configs fails with UnknownTopicOrPartitionException",
                () -> Statements.expectError(
                        UnknownTopicOrPartitionException.class,
                        () -> describe(peer, topicResource(peer.name("unknown")))));
    }

    private static void altering(Peer peer) {
        Statements.check("a topic config can be set and deleted", () -> {
            ConfigResource topic = topicResource(peer.topic("set", 1));
            alter(
                    peer,
                    topic,
                    op(OpType.SET, "retention.ms", "99"),
                    op(OpType.SET, "segment.ms", "98"));
            awaitConfig(peer, topic, "retention.ms", "99", ConfigSource.DYNAMIC_TOPIC_CONFIG);
            awaitConfig(peer, topic, "segment.ms", "98", ConfigSource.DYNAMIC_TOPIC_CONFIG);
            alter(peer, topic, op(OpType.DELETE, "retention.ms", null));
            awaitConfig(peer, topic, "retention.ms", "604800000", ConfigSource.DEFAULT_CONFIG);
            awaitConfig(peer, topic, "segment.ms", "98", ConfigSource.DYNAMIC_TOPIC_CONFIG);
            alter(peer, topic, op(OpType.DELETE, "retention.ms", null));
        });
        Statements.check("a list config supports APPEND and SUBTRACT", () -> {
            ConfigResource topic = topicResource(peer.topic("list", 1));
            alter(peer, topic, op(OpType.APPEND, "cleanup.policy", "compact"));
            awaitConfig(
                    peer,
                    topic,
                    "cleanup.policy",
                    "delete,compact",
                    ConfigSource.DYNAMIC_TOPIC_CONFIG);
            alter(peer, topic, op(OpType.SUBTRACT, "cleanup.policy", "delete"));
            awaitConfig(
                    peer, topic, "cleanup.policy", "compact", ConfigSource.DYNAMIC_TOPIC_CONFIG);
            alter(peer, topic, op(OpType.APPEND, "cleanup.policy", "compact"));
            awaitConfig(
                    peer, topic, "cleanup.policy", "compact", ConfigSource.DYNAMIC_TOPIC_CONFIG);
        });
        Statements.check("validateOnly changes nothing and still rejects an invalid value", () -> {
            ConfigResource topic = topicResource(peer.topic("validate", 1));
            var validateOnly = new AlterConfigsOptions().validateOnly(true);
            Peer.get(peer.admin
                    .incrementalAlterConfigs(
                            Map.of(topic, List.of(op(OpType.SET, "retention.ms", "5"))),
                            validateOnly)
                    .all());
            awaitConfig(peer, topic, "retention.ms", "604800000", ConfigSource.DEFAULT_CONFIG);
            Statements.expectError(
                    InvalidConfigurationException.class,
                    () -> Peer.get(peer.admin
                            .incrementalAlterConfigs(
                                    Map.of(topic, List.of(op(OpType.SET, "retention.ms", "x"))),
                                    validateOnly)
                            .all()));
        });
        Statements.check("a change to max.message.bytes applies to the next record", () -> {
            String topic = peer.topic("enforced", 1);
            alter(peer, topicResource(topic), op(OpType.SET, "max.message.bytes", "500"));
            awaitConfig(
                    peer,
                    topicResource(topic),
                    "max.message.bytes",
                    "500",
                    ConfigSource.DYNAMIC_TOPIC_CONFIG);
            Statements.expectError(
                    RecordTooLargeException.class,
                    () -> peer.send(new ProducerRecord<>(topic, Peer.randomBytes(600))));
            alter(peer, topicResource(topic), op(OpType.DELETE, "max.message.bytes", null));
            awaitConfig(
                    peer,
                    topicResource(topic),
                    "max.message.bytes",
                    "1048588",
                    ConfigSource.DEFAULT_CONFIG);
            Statements.expect(
                    "offset",
                    0L,
                    peer.send(new ProducerRecord<>(topic, Peer.randomBytes(600)))
                            .offset());
        });
    }

    private static void invalidChanges(Peer peer) {
        String[][] bad = {
            {"no.such.setting", "1"},
            {"retention.ms", "x"},
            {"cleanup.policy", "burn"},
            {"compression.type", "rar"}
        };
        for (String[] setting : bad) {
            Statements.check(
                    "setting " + setting[0] + "=" + setting[1]
                            + " on a topic fails with InvalidConfigurationException",
                    () -> {
                        ConfigResource topic = topicResource(peer.topic("bad", 1));
                        Statements.expectError(
                                InvalidConfigurationException.class,
                                () -> alter(peer, topic, op(OpType.SET, setting[0], setting[1])));
                    });
        }
        Statements.check("if one of two changes to a topic is invalid, neither is applied", () -> {
            ConfigResource topic = topicResource(peer.topic("bad", 1));
            Statements.expectError(
                    InvalidConfigurationException.class,
                    () -> alter(
                            peer,
                            topic,
                            op(OpType.SET, "retention.ms", "5"),
                            op(OpType.SET, "segment.ms", "x")));
            awaitConfig(peer, topic, "retention.ms", "604800000", ConfigSource.DEFAULT_CONFIG);
        });
        Statements.check(
                "APPEND on a config that is not a list fails with InvalidConfigurationException",
                () -> {
                    ConfigResource topic = topicResource(peer.topic("bad", 1));
                    Statements.expectError(
                            InvalidConfigurationException.class,
                            () -> alter(peer, topic, op(OpType.APPEND, "retention.ms", "5")));
                });
        Statements.check(
                "changing the same config twice in a request fails with InvalidRequestException",
                () -> {
                    ConfigResource topic = topicResource(peer.topic("bad", 1));
                    Statements.expectError(
                            InvalidRequestException.class,
                            () -> alter(
                                    peer,
                                    topic,
                                    op(OpType.SET, "retention.ms", "5"),
                                    op(OpType.DELETE, "retention.ms", null)));
                });
        Statements.check(
                "altering an unknown topic fails with UnknownTopicOrPartitionException",
                () -> Statements.expectError(
                        UnknownTopicOrPartitionException.class,
                        () -> alter(
                                peer,
                                topicResource(peer.name("unknown")),
                                op(OpType.SET, "retention.ms", "5"))));
    }

    private static void broker(Peer peer) {
        Statements.check("broker configs are described with their value and source", () -> {
            Config config = describe(peer, brokerResource(peer));
            Statements.expect(
                    "message.max.bytes",
                    "1048588",
                    config.get("message.max.bytes").value());
            Statements.expect(
                    "config source",
                    ConfigSource.DEFAULT_CONFIG,
                    config.get("message.max.bytes").source());
            Statements.expect(
                    "read-only message.max.bytes",
                    false,
                    config.get("message.max.bytes").isReadOnly());
            Statements.expect(
                    "source of num.partitions",
                    ConfigSource.STATIC_BROKER_CONFIG,
                    config.get("num.partitions").source());
            Statements.expect("read-only node.id", true, config.get("node.id").isReadOnly());
            Statements.expect(
                    "auto.create.topics.enable",
                    "true",
                    config.get("auto.create.topics.enable").value());
        });
        Statements.check(
                "a cluster-wide broker config applies to topics that do not override it", () -> {
                    ConfigResource clusterDefault =
                            new ConfigResource(ConfigResource.Type.BROKER, "");
                    ConfigResource topic = topicResource(peer.topic("inherit", 1));
                    alter(peer, clusterDefault, op(OpType.SET, "message.max.bytes", "2000000"));
                    try {
                        awaitConfig(
                                peer,
                                topic,
                                "max.message.bytes",
                                "2000000",
                                ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG);
                        awaitConfig(
                                peer,
                                brokerResource(peer),
                                "message.max.bytes",
                                "2000000",
                                ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG);
                    } finally {
                        alter(peer, clusterDefault, op(OpType.DELETE, "message.max.bytes", null));
                    }
                    awaitConfig(
                            peer,
                            topic,
                            "max.message.bytes",
                            "1048588",
                            ConfigSource.DEFAULT_CONFIG);
                });
        Statements.check(
                "altering a read-only broker config fails with InvalidRequestException", () -> {
                    ConfigResource node = brokerResource(peer);
                    Statements.expectError(
                            InvalidRequestException.class,
                            () -> alter(peer, node, op(OpType.SET, "log.dirs", "/nowhere")));
                });
    }

    private static ConfigResource brokerResource(Peer peer) throws Exception {
        return new ConfigResource(
                ConfigResource.Type.BROKER,
                Peer.get(peer.admin.describeCluster().nodes()).iterator().next().idString());
    }
}
