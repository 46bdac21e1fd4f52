import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.NoOffsetForPartitionException;
import org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/**
 * Checks for a consumer that assigns partitions manually. {@link Groups} covers consumer groups.
 */
final class Consuming {
    private Consuming() {}

    static void run(Broker broker) {
        positions(broker);
        longPolling(broker);
        fetchLimits(broker);
        assignments(broker);
        metadata(broker);
    }

    private static void positions(Broker broker) {
        Checks.check("seek resumes at the exact offset, even in the middle of a batch", () -> {
            String topic = broker.topic("seek", 1);
            broker.send(
                    Broker.numberedRecords(topic, 100), "linger.ms", 100, "compression.type",
                    "gzip");
            TopicPartition partition = new TopicPartition(topic, 0);
            try (KafkaConsumer<byte[], byte[]> consumer = broker.consumer()) {
                consumer.assign(List.of(partition));
                for (long offset : new long[] {57, 3, 99, 0}) {
                    consumer.seek(partition, offset);
                    ConsumerRecord<byte[], byte[]> first =
                            Broker.poll(consumer, 1).get(0);
                    Checks.expect("offset", offset, first.offset());
                    Checks.expect("value", "v" + offset, Broker.text(first.value()));
                }
                consumer.seekToEnd(List.of(partition));
                Checks.expect("position at the end", 100L, consumer.position(partition));
                consumer.seekToBeginning(List.of(partition));
                Checks.expect("position at the beginning", 0L, consumer.position(partition));
                Broker.poll(consumer, 100);
                Checks.expect(
                        "position after the last record", 100L, consumer.position(partition));
            }
        });
        Checks.check(
                "auto.offset.reset=none: an out-of-range offset throws OffsetOutOfRangeException",
                () -> {
                    String topic = broker.topic("none", 1);
                    broker.send(Broker.numberedRecords(topic, 10));
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("auto.offset.reset", "none")) {
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 11);
                        OffsetOutOfRangeException error =
                                (OffsetOutOfRangeException) Checks.expectError(
                                        OffsetOutOfRangeException.class,
                                        () -> Broker.poll(consumer, 1));
                        Checks.expect(
                                "offset in the exception",
                                11L,
                                error.offsetOutOfRangePartitions().get(partition));
                    }
                });
        Checks.check(
                "a fetch at the log end offset is in range and waits for the next record", () -> {
                    String topic = broker.topic("end", 1);
                    broker.send(Broker.numberedRecords(topic, 10));
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("auto.offset.reset", "none")) {
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 10);
                        Checks.expect(
                                "first poll is empty",
                                true,
                                consumer.poll(Duration.ofSeconds(2)).isEmpty());
                        broker.send(new ProducerRecord<>(topic, Broker.bytes("next")));
                        Checks.expect(
                                "value",
                                "next",
                                Broker.text(Broker.poll(consumer, 1).get(0).value()));
                    }
                });
        Checks.check(
                "auto.offset.reset=earliest or latest: an out-of-range position resets to the"
                        + " start or end",
                () -> {
                    String topic = broker.topic("reset", 1);
                    broker.send(Broker.numberedRecords(topic, 10));
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("auto.offset.reset", "earliest")) {
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 1_000_000);
                        Checks.expect(
                                "first offset",
                                0L,
                                Broker.poll(consumer, 1).get(0).offset());
                    }
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("auto.offset.reset", "latest")) {
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 1_000_000);
                        awaitPosition(consumer, partition, 10);
                    }
                });
        Checks.check(
                "auto.offset.reset=none: a missing position throws NoOffsetForPartitionException",
                () -> {
                    String topic = broker.topic("no-position", 1);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("auto.offset.reset", "none")) {
                        consumer.assign(List.of(new TopicPartition(topic, 0)));
                        Checks.expectError(
                                NoOffsetForPartitionException.class,
                                () -> Broker.poll(consumer, 1));
                    }
                });
        Checks.check(
                "read_committed sees all non-transactional records and the same end offset", () -> {
                    String topic = broker.topic("committed", 1);
                    broker.send(Broker.numberedRecords(topic, 50));
                    Checks.expect(
                            "last offset",
                            49L,
                            broker.read(topic, 1, 50, "isolation.level", "read_committed")
                                    .get(49)
                                    .offset());
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("isolation.level", "read_committed")) {
                        Checks.expect(
                                "end",
                                50L,
                                consumer.endOffsets(List.of(partition)).get(partition));
                    }
                });
        Checks.check("a record carries the leader epoch it was written in", () -> {
            String topic = broker.topic("epoch", 1);
            broker.send(Broker.numberedRecords(topic, 1));
            Checks.expect(
                    "epoch", 0, broker.read(topic, 1, 1).get(0).leaderEpoch().orElse(-1));
        });
    }

    private static void awaitPosition(
            KafkaConsumer<byte[], byte[]> consumer, TopicPartition partition, long expected)
            throws Exception {
        Broker.waitUntil("the position is " + expected, () -> {
            consumer.poll(Duration.ofMillis(100));
            return consumer.position(partition) == expected;
        });
    }

    private static void longPolling(Broker broker) {
        Checks.check(
                "long polling: a new record reaches a waiting consumer well before"
                        + " fetch.max.wait.ms",
                () -> {
                    String topic = broker.topic("long-poll", 1);
                    TopicPartition partition = new TopicPartition(topic, 0);
                    KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("fetch.max.wait.ms", 20_000);
                    try (KafkaProducer<byte[], byte[]> producer = broker.producer()) {
                        producer.partitionsFor(topic);
                        consumer.assign(List.of(partition));
                        Checks.expect(
                                "first poll is empty",
                                true,
                                consumer.poll(Duration.ofSeconds(2)).isEmpty());
                        for (int i = 0; i < 5; i++) {
                            Broker.get(producer.send(
                                    new ProducerRecord<>(topic, Broker.bytes("v" + i))));
                            long start = System.nanoTime();
                            Broker.poll(consumer, 1);
                            long tookMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
                            Checks.expect("the fetch took " + tookMs + " ms", tookMs < 5_000);
                        }
                    } finally {
                        Broker.closeNow(consumer);
                    }
                });
        Checks.check(
                "fetch.min.bytes: a smaller response is delayed until fetch.max.wait.ms", () -> {
                    String topic = broker.topic("min-bytes", 1);
                    broker.send(Broker.numberedRecords(topic, 3));
                    long start = System.nanoTime();
                    List<ConsumerRecord<byte[], byte[]>> received = broker.read(
                            topic, 1, 3, "fetch.min.bytes", 1_000_000, "fetch.max.wait.ms", 3_000);
                    long tookMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
                    Checks.expect("records", 3, received.size());
                    Checks.expect("the fetch took only " + tookMs + " ms", tookMs >= 2_900);
                });
        Checks.check(
                "fetch.min.bytes: the response is immediate when enough data is available", () -> {
                    String topic = broker.topic("min-bytes", 1);
                    broker.send(new ProducerRecord<>(topic, Broker.randomBytes(300_000)));
                    long start = System.nanoTime();
                    broker.read(
                            topic, 1, 1, "fetch.min.bytes", 200_000, "fetch.max.wait.ms", 25_000);
                    long tookMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
                    Checks.expect("the fetch took " + tookMs + " ms", tookMs < 15_000);
                });
        Checks.check(
                "fetch.min.bytes: a waiting fetch completes once new records add up to the minimum",
                () -> {
                    String topic = broker.topic("min-bytes", 1);
                    TopicPartition partition = new TopicPartition(topic, 0);
                    KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer(
                                    "fetch.min.bytes", 250_000, "fetch.max.wait.ms", 25_000);
                    try {
                        consumer.assign(List.of(partition));
                        consumer.poll(Duration.ofSeconds(2));
                        long start = System.nanoTime();
                        for (int i = 0; i < 3; i++) {
                            broker.send(new ProducerRecord<>(topic, Broker.randomBytes(100_000)));
                        }
                        Broker.poll(consumer, 3);
                        long tookMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
                        Checks.expect("the fetch took " + tookMs + " ms", tookMs < 15_000);
                    } finally {
                        Broker.closeNow(consumer);
                    }
                });
    }

    private static void fetchLimits(Broker broker) {
        Checks.check("a batch that exceeds every fetch size limit is still delivered", () -> {
            String topic = broker.topic("tight", 3);
            for (int p = 0; p < 3; p++) {
                broker.send(new ProducerRecord<>(topic, p, null, Broker.randomBytes(50_000)));
            }
            Set<Integer> seen = new HashSet<>();
            broker.read(topic, 3, 3, "max.partition.fetch.bytes", 1, "fetch.max.bytes", 1)
                    .forEach(r -> seen.add(r.partition()));
            Checks.expect("partitions", Set.of(0, 1, 2), seen);
        });
        Checks.check(
                "a small max.partition.fetch.bytes does not lose or reorder records", () -> {
                    String topic = broker.topic("small", 1);
                    broker.send(Broker.numberedRecords(topic, 1_000), "batch.size", 100);
                    List<ConsumerRecord<byte[], byte[]>> received =
                            broker.read(topic, 1, 1_000, "max.partition.fetch.bytes", 2_000);
                    for (int i = 0; i < 1_000; i++) {
                        Checks.expect("offset", (long) i, received.get(i).offset());
                    }
                });
    }

    private static void assignments(Broker broker) {
        Checks.check("fetch sessions follow assignment changes", () -> {
            String topic = broker.topic("session", 4);
            try (KafkaConsumer<byte[], byte[]> consumer =
                    broker.consumer("fetch.max.wait.ms", 100)) {
                int[] sent = new int[4];
                int[][] assignments = {{0, 1}, {1}, {1, 2, 3}, {0, 3}, {0, 1, 2, 3}};
                long[] positions = new long[4];
                for (int[] assignment : assignments) {
                    List<TopicPartition> partitions = new ArrayList<>();
                    int expectedCount = 0;
                    for (int p : assignment) {
                        partitions.add(new TopicPartition(topic, p));
                        broker.send(new ProducerRecord<>(
                                topic, p, null, Broker.bytes(p + ":" + sent[p]++)));
                        expectedCount += sent[p] - positions[p];
                    }
                    consumer.assign(partitions);
                    for (TopicPartition partition : partitions) {
                        consumer.seek(partition, positions[partition.partition()]);
                    }
                    for (ConsumerRecord<byte[], byte[]> record :
                            Broker.poll(consumer, expectedCount)) {
                        Checks.expect("offset", positions[record.partition()], record.offset());
                        Checks.expect(
                                "value",
                                record.partition() + ":" + record.offset(),
                                Broker.text(record.value()));
                        positions[record.partition()]++;
                    }
                }
            }
        });
        Checks.check("paused partitions deliver no records until they are resumed", () -> {
            String topic = broker.topic("pause", 2);
            List<TopicPartition> both =
                    List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1));
            try (KafkaConsumer<byte[], byte[]> consumer =
                    broker.consumer("fetch.max.wait.ms", 100)) {
                consumer.assign(both);
                consumer.pause(both.subList(0, 1));
                broker.send(List.of(
                        new ProducerRecord<>(topic, 0, null, Broker.bytes("a")),
                        new ProducerRecord<>(topic, 1, null, Broker.bytes("b"))));
                Checks.expect(
                        "value from the unpaused partition",
                        "b",
                        Broker.text(Broker.poll(consumer, 1).get(0).value()));
                Checks.expect(
                        "poll while paused is empty",
                        true,
                        consumer.poll(Duration.ofMillis(500)).isEmpty());
                consumer.resume(both);
                Checks.expect(
                        "value after resuming",
                        "a",
                        Broker.text(Broker.poll(consumer, 1).get(0).value()));
            }
        });
        Checks.check("a deleted and recreated topic starts again at offset 0", () -> {
            String topic = broker.topic("recreated", 1);
            broker.send(Broker.numberedRecords(topic, 20));
            Broker.get(broker.admin.deleteTopics(List.of(topic)).all());
            Topics.awaitDeleted(broker, topic);
            broker.create(new NewTopic(topic, 1, (short) 1));
            Checks.expect(
                    "offset",
                    0L,
                    broker.send(new ProducerRecord<>(topic, Broker.bytes("new"))).offset());
            Checks.expect(
                    "value", "new", Broker.text(broker.read(topic, 1, 1).get(0).value()));
        });
    }

    private static void metadata(Broker broker) {
        Checks.check(
                "partitionsFor returns each partition's leader, replicas and in-sync replicas",
                () -> {
                    String topic = broker.topic("metadata", 5);
                    try (KafkaConsumer<byte[], byte[]> consumer = broker.consumer()) {
                        var partitions = consumer.partitionsFor(topic);
                        Checks.expect("partitions", 5, partitions.size());
                        partitions.forEach(p -> {
                            Checks.expect(
                                    "leader",
                                    true,
                                    p.leader() != null && p.leader().port() > 0);
                            Checks.expect("replicas", 1, p.replicas().length);
                            Checks.expect(
                                    "in-sync replicas",
                                    p.leader().id(),
                                    p.inSyncReplicas()[0].id());
                        });
                        Checks.expect("listed", true, consumer.listTopics().containsKey(topic));
                    }
                });
        Checks.check(
                "a consumer with allow.auto.create.topics=false does not create a topic", () -> {
                    String topic = broker.name("not-auto-created");
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("allow.auto.create.topics", false)) {
                        Checks.expect(
                                "partitions",
                                List.of(),
                                consumer.partitionsFor(topic, Duration.ofSeconds(20)));
                    }
                    Checks.expect(
                            "listed",
                            false,
                            Broker.get(broker.admin.listTopics().names()).contains(topic));
                });
        Checks.check(
                "a consumer with allow.auto.create.topics=true (the default) creates a missing"
                        + " topic",
                () -> {
                    String topic = broker.name("auto-created");
                    try (KafkaConsumer<byte[], byte[]> consumer = broker.consumer()) {
                        consumer.assign(List.of(new TopicPartition(topic, 0)));
                        Broker.waitUntil("the topic is created", () -> {
                            consumer.poll(Duration.ofMillis(200));
                            return Broker.get(broker.admin.listTopics().names()).contains(topic);
                        });
                    }
                });
    }
}
