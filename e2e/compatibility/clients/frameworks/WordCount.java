import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.internals.AppInfoParser;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.QueryableStoreTypes;

/**
 * Checks a Kafka Streams word count with at-least-once processing.
 *
 * <p>Usage: {@code WordCount PROTOCOL BOOTSTRAP}. The state stores are in the working directory.
 */
final class WordCount {
    private static final int TIMEOUT_S = 120;
    private static final int PARTITIONS = 3;
    private static final String RUN_ID = Long.toString(System.nanoTime(), 36);
    private static final String APPLICATION = "streams-" + RUN_ID;
    private static final String LINES_TOPIC = APPLICATION + "-lines";
    private static final String COUNTS_TOPIC = APPLICATION + "-counts";
    private static String protocol;
    private static String bootstrap;
    private static Path folder;
    private static Admin admin;
    private static final Map<String, Long> expected = new HashMap<>();

    private WordCount() {}

    public static void main(String[] args) throws Exception {
        protocol = args[0];
        bootstrap = args[1];
        folder = Path.of(APPLICATION).toAbsolutePath();
        String variant = protocol.equals("classic") ? "" : ", group.protocol=" + protocol;
        System.out.println("# Kafka Streams " + AppInfoParser.getVersion() + variant);
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        admin.createTopics(List.of(
                        new NewTopic(LINES_TOPIC, PARTITIONS, (short) 1),
                        new NewTopic(COUNTS_TOPIC, PARTITIONS, (short) 1)))
                .all()
                .get(TIMEOUT_S, TimeUnit.SECONDS);

        Checks.check("words are counted through a repartition topic and a state store", () -> {
            produceLines(200);
            try (KafkaStreams one = startInstance("one")) {
                awaitCounts();
            }
        });
        Checks.check(
                "the changelog topic is compacted and the repartition topic has unlimited"
                        + " retention",
                () -> {
                    Map<String, String> policies = new HashMap<>();
                    for (String topic :
                            admin.listTopics().names().get(TIMEOUT_S, TimeUnit.SECONDS)) {
                        if (topic.startsWith(APPLICATION + "-")
                                && !topic.equals(LINES_TOPIC)
                                && !topic.equals(COUNTS_TOPIC)) {
                            var resource = new org.apache.kafka.common.config.ConfigResource(
                                    org.apache.kafka.common.config.ConfigResource.Type.TOPIC,
                                    topic);
                            var config = admin.describeConfigs(List.of(resource))
                                    .all()
                                    .get(TIMEOUT_S, TimeUnit.SECONDS)
                                    .get(resource);
                            policies.put(
                                    topic.substring(topic.lastIndexOf('-') + 1),
                                    config.get("cleanup.policy").value() + " "
                                            + config.get("retention.ms").value());
                        }
                    }
                    Checks.expect(
                            "cleanup.policy and retention.ms",
                            Map.of("changelog", "compact 604800000", "repartition", "delete -1"),
                            policies);
                });
        Checks.check(
                "an instance with an empty state directory restores the counts from the changelog",
                () -> {
                    produceLines(100);
                    try (KafkaStreams two = startInstance("two")) {
                        awaitCounts();
                        Checks.expect(
                                "counts in the state store", expected, storedCounts(List.of(two)));
                    }
                });
        Checks.check(
                "two instances share the tasks, and one takes over all of them when the other"
                        + " leaves",
                () -> {
                    KafkaStreams one = startInstance("three");
                    KafkaStreams two = startInstance("four");
                    try {
                        waitUntil(
                                "both instances have tasks",
                                () -> activeTaskCount(one) > 0 && activeTaskCount(two) > 0);
                        produceLines(150);
                        awaitCounts();
                        waitUntil(
                                "the two state stores together contain all counts",
                                () -> expected.equals(storedCounts(List.of(one, two))));
                        waitUntil(
                                "both instances route each query to the store that has the word",
                                () -> routesQueries(Map.of("three", one, "four", two)));
                        two.close(CloseOptions.groupMembershipOperation(
                                        CloseOptions.GroupMembershipOperation.LEAVE_GROUP)
                                .withTimeout(Duration.ofSeconds(TIMEOUT_S)));
                        produceLines(50);
                        awaitCounts();
                        waitUntil(
                                "the remaining state store contains all counts",
                                () -> expected.equals(storedCounts(List.of(one))));
                    } finally {
                        one.close(Duration.ofSeconds(TIMEOUT_S));
                        two.close(Duration.ofSeconds(TIMEOUT_S));
                    }
                });
        Checks.check("the admin client sees committed offsets for all input lines", () -> {
            var committed = admin.listConsumerGroupOffsets(APPLICATION)
                    .partitionsToOffsetAndMetadata()
                    .get(TIMEOUT_S, TimeUnit.SECONDS);
            long read = 0;
            for (int p = 0; p < PARTITIONS; p++) {
                read += committed.get(new TopicPartition(LINES_TOPIC, p)).offset();
            }
            Checks.expect("lines read", 500L, read);
        });
        admin.close();
        System.exit(0);
    }

    private static KafkaStreams startInstance(String instance) throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(LINES_TOPIC)
                .flatMapValues(line -> Arrays.asList(line.split(" ")))
                .groupBy((key, word) -> word, Grouped.as("words"))
                .count(Materialized.as("counts-store"))
                .toStream()
                .to(COUNTS_TOPIC, Produced.with(Serdes.String(), Serdes.Long()));
        Properties settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, APPLICATION);
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.AT_LEAST_ONCE);
        settings.put(
                StreamsConfig.STATE_DIR_CONFIG,
                folder.resolve("streams-" + instance).toString());
        settings.put(StreamsConfig.CLIENT_ID_CONFIG, instance);
        settings.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, protocol);
        settings.put(StreamsConfig.APPLICATION_SERVER_CONFIG, instance + ":80");
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 200);
        settings.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        settings.put("auto.offset.reset", "earliest");
        settings.put("session.timeout.ms", 10_000);
        settings.put("heartbeat.interval.ms", 500);
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.start();
        waitUntil(instance + " is running", () -> {
            if (streams.state() == KafkaStreams.State.ERROR) {
                throw new AssertionError(instance + " is in state ERROR");
            }
            return streams.state() == KafkaStreams.State.RUNNING;
        });
        return streams;
    }

    private static long activeTaskCount(KafkaStreams streams) {
        return streams.metadataForLocalThreads().stream()
                .mapToLong(thread -> thread.activeTasks().size())
                .sum();
    }

    private static void produceLines(int lines) throws Exception {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers",
                bootstrap,
                "key.serializer",
                StringSerializer.class,
                "value.serializer",
                StringSerializer.class);
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings)) {
            for (int i = 0; i < lines; i++) {
                String line = "all w" + i % 7 + " w" + i % 11;
                for (String word : line.split(" ")) {
                    expected.merge(word, 1L, Long::sum);
                }
                producer.send(new ProducerRecord<>(LINES_TOPIC, "k" + i, line))
                        .get(TIMEOUT_S, TimeUnit.SECONDS);
            }
        }
    }

    private static Map<String, Long> storedCounts(List<KafkaStreams> instances) {
        Map<String, Long> all = new HashMap<>();
        for (KafkaStreams streams : instances) {
            try {
                var store = streams.store(StoreQueryParameters.fromNameAndType(
                        "counts-store", QueryableStoreTypes.<String, Long>keyValueStore()));
                try (var entries = store.all()) {
                    entries.forEachRemaining(entry -> all.put(entry.key, entry.value));
                }
            } catch (org.apache.kafka.streams.errors.InvalidStateStoreException rebalancing) {
                return Map.of();
            }
        }
        return all;
    }

    /** Looks up the host of each word on each instance, and queries that host's store. */
    private static boolean routesQueries(Map<String, KafkaStreams> byHost) {
        for (KafkaStreams streams : byHost.values()) {
            for (String word : expected.keySet()) {
                var route =
                        streams.queryMetadataForKey("counts-store", word, new StringSerializer());
                var owner = route == null ? null : byHost.get(route.activeHost().host());
                if (owner == null || !storedCounts(List.of(owner)).containsKey(word)) {
                    return false;
                }
            }
        }
        return true;
    }

    /** Waits until the latest count of every word in the output topic is the expected one. */
    private static void awaitCounts() throws Exception {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers",
                bootstrap,
                "key.deserializer",
                StringDeserializer.class,
                "value.deserializer",
                LongDeserializer.class,
                "auto.offset.reset",
                "earliest");
        try (KafkaConsumer<String, Long> consumer = new KafkaConsumer<>(settings)) {
            List<TopicPartition> all = new ArrayList<>();
            for (int p = 0; p < PARTITIONS; p++) {
                all.add(new TopicPartition(COUNTS_TOPIC, p));
            }
            consumer.assign(all);
            consumer.seekToBeginning(all);
            Map<String, Long> last = new HashMap<>();
            waitUntil("the output topic has the expected counts", () -> {
                for (ConsumerRecord<String, Long> record : consumer.poll(Duration.ofMillis(200))) {
                    last.put(record.key(), record.value());
                }
                return expected.equals(last);
            });
        }
    }

    private static void waitUntil(String what, BooleanSupplier condition)
            throws InterruptedException {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (!condition.getAsBoolean()) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError(
                        "timed out after " + TIMEOUT_S + " s waiting until " + what);
            }
            Thread.sleep(50);
        }
    }
}
