import java.net.DatagramSocket;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The broker under test, with helpers that create clients and topics. Every wait times out after
 * {@link #TIMEOUT_S} seconds.
 */
final class Broker implements AutoCloseable {
    static final int TIMEOUT_S = 60;

    final String bootstrap;
    final Admin admin;
    private final String runId = Long.toString(System.nanoTime(), 36);
    private int nameCounter = 0;

    Broker(String bootstrap) {
        this.bootstrap = bootstrap;
        this.admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
    }

    @Override
    public void close() {
        admin.close(Duration.ofSeconds(TIMEOUT_S));
    }

    static <T> T get(Future<T> future) throws Exception {
        return future.get(TIMEOUT_S, TimeUnit.SECONDS);
    }

    /** Returns this machine's address as the broker reports it in a group member's host field. */
    String host() throws Exception {
        String first = bootstrap.split(",")[0];
        int colon = first.lastIndexOf(':');
        try (DatagramSocket socket = new DatagramSocket()) {
            // Connecting a UDP socket selects the local address without sending a packet.
            socket.connect(new InetSocketAddress(
                    first.substring(0, colon), Integer.parseInt(first.substring(colon + 1))));
            return "/" + socket.getLocalAddress().getHostAddress();
        }
    }

    /** Returns a topic or group name that is unique across test runs. */
    String name(String label) {
        return "java-" + runId + "-" + label + "-" + nameCounter++;
    }

    /**
     * Creates a topic with unlimited retention, for records with old timestamps. With the default
     * retention, Kafka could delete such records at any time.
     */
    String topicWithoutRetention(String label, int partitions) throws Exception {
        return topic(label, partitions, "retention.ms", "-1");
    }

    String topic(String label, int partitions, String... config) throws Exception {
        String name = name(label);
        Map<String, String> configs = new HashMap<>();
        for (int i = 0; i < config.length; i += 2) {
            configs.put(config[i], config[i + 1]);
        }
        create(new NewTopic(name, Optional.of(partitions), Optional.empty()).configs(configs));
        return name;
    }

    /**
     * Creates the topic and waits until every partition has a leader.
     *
     * <p>Kafka's controller responds before the broker becomes the leader. If a producer starts too
     * early, the broker may reject its first batch and accept its second. Every retry of the first
     * batch then fails as out of order.
     */
    void create(NewTopic topic) throws Exception {
        get(admin.createTopics(List.of(topic)).all());
        waitUntil("every partition of the topic has a leader", () -> {
            try {
                Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
                get(admin.describeTopics(List.of(topic.name())).allTopicNames())
                        .get(topic.name())
                        .partitions()
                        .forEach(p -> ends.put(
                                new TopicPartition(topic.name(), p.partition()),
                                OffsetSpec.latest()));
                get(admin.listOffsets(ends).all());
                get(admin.describeConfigs(List.of(
                                new ConfigResource(ConfigResource.Type.TOPIC, topic.name())))
                        .all());
                return true;
            } catch (ExecutionException notReady) {
                return false;
            }
        });
    }

    interface Condition {
        boolean isMet() throws Exception;
    }

    static void waitUntil(String what, Condition condition) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (!condition.isMet()) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError(
                        "timed out after " + TIMEOUT_S + " s waiting until " + what);
            }
            Thread.sleep(50);
        }
    }

    /** Creates a producer with the default config plus the given key-value pairs. */
    KafkaProducer<byte[], byte[]> producer(Object... settings) {
        return new KafkaProducer<>(
                settings(settings), new ByteArraySerializer(), new ByteArraySerializer());
    }

    KafkaConsumer<byte[], byte[]> consumer(Object... settings) {
        Map<String, Object> all = settings(settings);
        all.putIfAbsent("auto.offset.reset", "earliest");
        return new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    private Map<String, Object> settings(Object... settings) {
        Map<String, Object> all = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
        for (int i = 0; i < settings.length; i += 2) {
            all.put((String) settings[i], settings[i + 1]);
        }
        return all;
    }

    /** Sends the records and waits until all of them are acknowledged. */
    List<RecordMetadata> send(
            Collection<ProducerRecord<byte[], byte[]>> records, Object... settings)
            throws Exception {
        try (KafkaProducer<byte[], byte[]> producer = producer(settings)) {
            List<Future<RecordMetadata>> sent = new ArrayList<>();
            for (ProducerRecord<byte[], byte[]> record : records) {
                sent.add(producer.send(record));
            }
            List<RecordMetadata> acknowledged = new ArrayList<>();
            for (Future<RecordMetadata> future : sent) {
                acknowledged.add(get(future));
            }
            return acknowledged;
        }
    }

    RecordMetadata send(ProducerRecord<byte[], byte[]> record, Object... settings)
            throws Exception {
        return send(List.of(record), settings).get(0);
    }

    /** Builds records for partition 0 with keys k0, k1, ... and values v0, v1, ... */
    static List<ProducerRecord<byte[], byte[]>> numberedRecords(String topic, int count) {
        List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            records.add(new ProducerRecord<>(topic, 0, bytes("k" + i), bytes("v" + i)));
        }
        return records;
    }

    /** Reads all partitions of the topic from the beginning until {@code count} records arrive. */
    List<ConsumerRecord<byte[], byte[]>> read(
            String topic, int partitions, int count, Object... settings) {
        KafkaConsumer<byte[], byte[]> consumer = consumer(settings);
        try {
            List<TopicPartition> all = new ArrayList<>();
            for (int p = 0; p < partitions; p++) {
                all.add(new TopicPartition(topic, p));
            }
            consumer.assign(all);
            consumer.seekToBeginning(all);
            return poll(consumer, count);
        } finally {
            closeNow(consumer);
        }
    }

    /**
     * Closes the consumer without waiting for its in-flight fetch, which can take up to
     * fetch.max.wait.ms.
     */
    static void closeNow(KafkaConsumer<?, ?> consumer) {
        consumer.close(CloseOptions.timeout(Duration.ZERO));
    }

    static List<ConsumerRecord<byte[], byte[]>> poll(
            KafkaConsumer<byte[], byte[]> consumer, int count) {
        List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (records.size() < count) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("only " + records.size() + " of " + count
                        + " records arrived within " + TIMEOUT_S + " s");
            }
            consumer.poll(Duration.ofMillis(200)).forEach(records::add);
        }
        return records;
    }

    static byte[] bytes(String text) {
        return text.getBytes(java.nio.charset.StandardCharsets.UTF_8);
    }

    static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, java.nio.charset.StandardCharsets.UTF_8);
    }

    /** Returns incompressible bytes. The seed is fixed, so every run uses the same bytes. */
    static byte[] randomBytes(int length) {
        byte[] data = new byte[length];
        new java.util.Random(42).nextBytes(data);
        return data;
    }

    static byte[] zeros(int length) {
        byte[] zeros = new byte[length];
        Arrays.fill(zeros, (byte) '0');
        return zeros;
    }
}
