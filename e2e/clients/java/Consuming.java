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

    static void run(Peer peer) {
        positions(peer);
        longPolling(peer);
        fetchLimits(peer);
        assignments(peer);
        metadata(peer);
    }

    private static void positions(Peer peer) {
        Statements.check("seek resumes at the exact offset, even in the middle of a batch", () -> {
            String topic = peer.topic("seek", 1);
            peer.send(
                    Peer.numberedRecords(topic, 100), "linger.ms", 100, "compression.type", "gzip");
            TopicPartition partition = new TopicPartition(topic, 0);
            try (KafkaConsumer<byte[], byte[]> consumer = peer.consumer()) {
                consumer.assign(List.of(partition));
                for (long offset : new long[] {57, 3, 99, 0}) {
                    consumer.seek(partition, offset);
                    ConsumerRecord<byte[], byte[]> first =
                            Peer.poll(consumer, 1).get(0);
                    Statements.expect("offset", offset, first.offset());
                    Statements.expect("value", "v" + offset, Peer.text(first.value()));
                }
                consumer.seekToEnd(List.of(partition));
                Statements.expect("position at the end", 100L, consumer.position(partition));
                consumer.seekToBeginning(List.of(partition));
                Statements.expect("position at the beginning", 0L, consumer.position(partition));
                Peer.poll(consumer, 100);
                Statements.expect(
                        "position after the last record", 100L, consumer.position(partition));
            }
        });
        Statements.check(
                "auto.offset.reset=none: an out-of-range offset throws OffsetOutOfRangeException",
                () -> {
                    String topic = peer.topic("none", 1);
                    peer.send(Peer.numberedRecords(topic, 10));
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("auto.offset.reset", "none")) {
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 11);
                        OffsetOutOfRangeException error =
                                (OffsetOutOfRangeException) Statements.expectError(
                                        OffsetOutOfRangeException.class,
                                        () -> Peer.poll(consumer, 1));
                        Statements.expect(
                                "offset in the exception",
                                11L,
                                error.offsetOutOfRangePartitions().get(partition));
                    }
                });
        Statements.check(
                "a fetch at the log end offset is in range and waits for the next record", () -> {
                    String topic = peer.topic("end", 1);
                    peer.send(Peer.numberedRecords(topic, 10));
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("auto.offset.reset", "none")) {
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 10);
                        Statements.expect(
                                "first poll is empty",
                                true,
                                consumer.poll(Duration.ofSeconds(2)).isEmpty());
                        peer.send(new ProducerRecord<>(topic, Peer.bytes("next")));
                        Statements.expect(
                                "value",
                                "next",
                                Peer.text(Peer.poll(consumer, 1).get(0).value()));
                    }
                });
        Statements.check(
                "auto.offset.reset=earliest or latest: an out-of-range position resets to the"
                        + " start or end",
                () -> {
                    String topic = peer.topic("reset", 1);
                    peer.send(Peer.numberedRecords(topic, 10));
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("auto.offset.reset", "earliest")) {
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 1_000_000);
                        Statements.expect(
                                "first offset",
                                0L,
                                Peer.poll(consumer, 1).get(0).offset());
                    }
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("auto.offset.reset", "latest")) {
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 1_000_000);
                        awaitPosition(consumer, partition, 10);
                    }
                });
        Statements.check(
                "auto.offset.reset=none: a missing position throws NoOffsetForPartitionException",
                () -> {
                    String topic = peer.topic("no-position", 1);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("auto.offset.reset", "none")) {
                        consumer.assign(List.of(new TopicPartition(topic, 0)));
                        Statements.expectError(
                                NoOffsetForPartitionException.class, () -> Peer.poll(consumer, 1));
                    }
                });
        Statements.check(
                "read_committed sees all non-transactional records and the same end offset", () -> {
                    String topic = peer.topic("committed", 1);
                    peer.send(Peer.numberedRecords(topic, 50));
                    Statements.expect(
                            "last offset",
                            49L,
                            peer.read(topic, 1, 50, "isolation.level", "read_committed")
                                    .get(49)
                                    .offset());
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("isolation.level", "read_committed")) {
                        Statements.expect(
                                "end",
                                50L,
                                consumer.endOffsets(List.of(partition)).get(partition));
                    }
                });
        Statements.check("a record carries the leader epoch it was written in", () -> {
            String topic = peer.topic("epoch", 1);
            peer.send(Peer.numberedRecords(topic, 1));
            Statements.expect(
                    "epoch", 0, peer.read(topic, 1, 1).get(0).leaderEpoch().orElse(-1));
        });
    }

    private static void awaitPosition(
            KafkaConsumer<byte[], byte[]> consumer, TopicPartition partition, long expected)
            throws Exception {
        Peer.waitUntil("the position is " + expected, () -> {
            consumer.poll(Duration.ofMillis(100));
            return consumer.position(partition) == expected;
        });
    }

    private static void longPolling(Peer peer) {
        Statements.check(
                "long polling: a new record reaches a waiting consumer well before"
                        + " fetch.max.wait.ms",
                () -> {
                    String topic = peer.topic("long-poll", 1);
                    TopicPartition partition = new TopicPartition(topic, 0);
                    KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("fetch.max.wait.ms", 20_000);
                    try (KafkaProducer<byte[], byte[]> producer = peer.producer()) {
                        producer.partitionsFor(topic);
                        consumer.assign(List.of(partition));
                        Statements.expect(
                                "first poll is empty",
                                true,
                                consumer.poll(Duration.ofSeconds(2)).isEmpty());
                        for (int i = 0; i < 5; i++) {
                            Peer.get(producer.send(
                                    new ProducerRecord<>(topic, Peer.bytes("v" + i))));
                            long start = System.nanoTime();
                            Peer.poll(consumer, 1);
                            long tookMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
                            Statements.expect("the fetch took " + tookMs + " ms", tookMs < 5_000);
                        }
                    } finally {
                        Peer.closeNow(consumer);
                    }
                });
        Statements.check(
                "fetch.min.bytes: a smaller response is delayed until fetch.max.wait.ms", () -> {
                    String topic = peer.topic("min-bytes", 1);
                    peer.send(Peer.numberedRecords(topic, 3));
                    long start = System.nanoTime();
                    List<ConsumerRecord<byte[], byte[]>> received = peer.read(
                            topic, 1, 3, "fetch.min.bytes", 1_000_000, "fetch.max.wait.ms", 3_000);
                    long tookMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
                    Statements.expect("records", 3, received.size());
                    Statements.expect("the fetch took only " + tookMs + " ms", tookMs >= 2_900);
                });
        Statements.check(
                "fetch.min.bytes: the response is immediate when enough data is available", () -> {
                    String topic = peer.topic("min-bytes", 1);
                    peer.send(new ProducerRecord<>(topic, Peer.randomBytes(300_000)));
                    long start = System.nanoTime();
                    peer.read(topic, 1, 1, "fetch.min.bytes", 200_000, "fetch.max.wait.ms", 25_000);
                    long tookMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
                    Statements.expect("the fetch took " + tookMs + " ms", tookMs < 15_000);
                });
        Statements.check(
                "fetch.min.bytes: a waiting fetch completes once new records add up to the minimum",
                () -> {
                    String topic = peer.topic("min-bytes", 1);
                    TopicPartition partition = new TopicPartition(topic, 0);
                    KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("fetch.min.bytes", 250_000, "fetch.max.wait.ms", 25_000);
                    try {
                        consumer.assign(List.of(partition));
                        consumer.poll(Duration.ofSeconds(2));
                        long start = System.nanoTime();
                        for (int i = 0; i < 3; i++) {
                            peer.send(new ProducerRecord<>(topic, Peer.randomBytes(100_000)));
                        }
                        Peer.poll(consumer, 3);
                        long tookMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
                        Statements.expect("the fetch took " + tookMs + " ms", tookMs < 15_000);
                    } finally {
                        Peer.closeNow(consumer);
                    }
                });
    }

    private static void fetchLimits(Peer peer) {
        Statements.check("a batch that exceeds every fetch size limit is still delivered", () -> {
            String topic = peer.topic("tight", 3);
            for (int p = 0; p < 3; p++) {
                peer.send(new ProducerRecord<>(topic, p, null, Peer.randomBytes(50_000)));
            }
            Set<Integer> seen = new HashSet<>();
            peer.read(topic, 3, 3, "max.partition.fetch.bytes", 1, "fetch.max.bytes", 1)
                    .forEach(r -> seen.add(r.partition()));
            Statements.expect("partitions", Set.of(0, 1, 2), seen);
        });
        Statements.check(
                "a small max.partition.fetch.bytes does not lose or reorder records", () -> {
                    String topic = peer.topic("small", 1);
                    peer.send(Peer.numberedRecords(topic, 1_000), "batch.size", 100);
                    List<ConsumerRecord<byte[], byte[]>> received =
                            peer.read(topic, 1, 1_000, "max.partition.fetch.bytes", 2_000);
                    for (int i = 0; i < 1_000; i++) {
                        Statements.expect("offset", (long) i, received.get(i).offset());
                    }
                });
    }

    private static void assignments(Peer peer) {
        Statements.check("fetch sessions follow assignment changes", () -> {
            String topic = peer.topic("session", 4);
            try (KafkaConsumer<byte[], byte[]> consumer = peer.consumer("fetch.max.wait.ms", 100)) {
                int[] sent = new int[4];
                int[][] assignments = {{0, 1}, {1}, {1, 2, 3}, {0, 3}, {0, 1, 2, 3}};
                long[] positions = new long[4];
                for (int[] assignment : assignments) {
                    List<TopicPartition> partitions = new ArrayList<>();
                    int expectedCount = 0;
                    for (int p : assignment) {
                        partitions.add(new TopicPartition(topic, p));
                        peer.send(new ProducerRecord<>(
                                topic, p, null, Peer.bytes(p + ":" + sent[p]++)));
                        expectedCount += sent[p] - positions[p];
                    }
                    consumer.assign(partitions);
                    for (TopicPartition partition : partitions) {
                        consumer.seek(partition, positions[partition.partition()]);
                    }
                    for (ConsumerRecord<byte[], byte[]> record :
                            Peer.poll(consumer, expectedCount)) {
                        Statements.expect("offset", positions[record.partition()], record.offset());
                        Statements.expect(
                                "value",
                                record.partition() + ":" + record.offset(),
                                Peer.text(record.value()));
                        positions[record.partition()]++;
                    }
                }
            }
        });
        Statements.check("paused partitions deliver no records until they are resumed", () -> {
            String topic = peer.topic("pause", 2);
            List<TopicPartition> both =
                    List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1));
            try (KafkaConsumer<byte[], byte[]> consumer = peer.consumer("fetch.max.wait.ms", 100)) {
                consumer.assign(both);
                consumer.pause(both.subList(0, 1));
                peer.send(List.of(
                        new ProducerRecord<>(topic, 0, null, Peer.bytes("a")),
                        new ProducerRecord<>(topic, 1, null, Peer.bytes("b"))));
                Statements.expect(
                        "value from the unpaused partition",
                        "b",
                        Peer.text(Peer.poll(consumer, 1).get(0).value()));
                Statements.expect(
                        "poll while paused is empty",
                        true,
                        consumer.poll(Duration.ofMillis(500)).isEmpty());
                consumer.resume(both);
                Statements.expect(
                        "value after resuming",
                        "a",
                        Peer.text(Peer.poll(consumer, 1).get(0).value()));
            }
        });
        Statements.check("a deleted and recreated topic starts again at offset 0", () -> {
            String topic = peer.topic("recreated", 1);
            peer.send(Peer.numberedRecords(topic, 20));
            Peer.get(peer.admin.deleteTopics(List.of(topic)).all());
            Topics.awaitDeleted(peer, topic);
            peer.create(new NewTopic(topic, 1, (short) 1));
            Statements.expect(
                    "offset",
                    0L,
                    peer.send(new ProducerRecord<>(topic, Peer.bytes("new"))).offset());
            Statements.expect(
                    "value", "new", Peer.text(peer.read(topic, 1, 1).get(0).value()));
        });
    }

    private static void metadata(Peer peer) {
        Statements.check(
                "partitionsFor returns each partition's leader, replicas and in-sync replicas",
                () -> {
                    String topic = peer.topic("metadata", 5);
                    try (KafkaConsumer<byte[], byte[]> consumer = peer.consumer()) {
                        var partitions = consumer.partitionsFor(topic);
                        Statements.expect("partitions", 5, partitions.size());
                        partitions.forEach(p -> {
                            Statements.expect(
                                    "leader",
                                    true,
                                    p.leader() != null && p.leader().port() > 0);
                            Statements.expect("replicas", 1, p.replicas().length);
                            Statements.expect(
                                    "in-sync replicas",
                                    p.leader().id(),
                                    p.inSyncReplicas()[0].id());
                        });
                        Statements.expect("listed", true, consumer.listTopics().containsKey(topic));
                    }
                });
        Statements.check(
                "a consumer with allow.auto.create.topics=false does not create a topic", () -> {
                    String topic = peer.name("not-auto-created");
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            peer.consumer("allow.auto.create.topics", false)) {
                        Statements.expect(
                                "partitions",
                                List.of(),
                                consumer.partitionsFor(topic, Duration.ofSeconds(20)));
                    }
                    Statements.expect(
                            "listed",
                            false,
                            Peer.get(peer.admin.listTopics().names()).contains(topic));
                });
        Statements.check(
                "a consumer with allow.auto.create.topics=true (the default) creates a missing"
                        + " topic",
                () -> {
                    String topic = peer.name("auto-created");
                    try (KafkaConsumer<byte[], byte[]> consumer = peer.consumer()) {
                        consumer.assign(List.of(new TopicPartition(topic, 0)));
                        Peer.waitUntil("the topic is created", () -> {
                            consumer.poll(Duration.ofMillis(200));
                            return Peer.get(peer.admin.listTopics().names()).contains(topic);
                        });
                    }
                });
    }
}
