import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.ListOffsetsResult.ListOffsetsResultInfo;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndTimestamp;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.OffsetOutOfRangeException;

/** Checks for offset lookups (ListOffsets) and record deletion (DeleteRecords). */
final class Offsets {
    private Offsets() {}

    static void run(Broker broker) {
        Checks.check(
                "beginning and end offsets are correct for empty and non-empty partitions", () -> {
                    String topic = broker.topic("ends", 2);
                    broker.send(Broker.numberedRecords(topic, 7));
                    TopicPartition nonEmpty = new TopicPartition(topic, 0);
                    TopicPartition empty = new TopicPartition(topic, 1);
                    try (KafkaConsumer<byte[], byte[]> consumer = broker.consumer()) {
                        Checks.expect(
                                "beginning",
                                Map.of(nonEmpty, 0L, empty, 0L),
                                consumer.beginningOffsets(List.of(nonEmpty, empty)));
                        Checks.expect(
                                "end",
                                Map.of(nonEmpty, 7L, empty, 0L),
                                consumer.endOffsets(List.of(nonEmpty, empty)));
                    }
                });
        for (String compression : List.of("none", "lz4")) {
            Checks.check(
                    "offsetsForTimes, " + compression
                            + ": returns the first record at or after the timestamp, or null",
                    () -> {
                        String topic = broker.topicWithoutRetention("times", 1);
                        List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                        for (int i = 0; i < 30; i++) {
                            records.add(new ProducerRecord<>(
                                    topic, 0, 10_000L + 100 * i, null, Broker.bytes("v" + i)));
                        }
                        broker.send(
                                records.subList(0, 20),
                                "linger.ms",
                                100,
                                "compression.type",
                                compression);
                        broker.send(
                                records.subList(20, 30),
                                "linger.ms",
                                100,
                                "compression.type",
                                compression);
                        try (KafkaConsumer<byte[], byte[]> consumer = broker.consumer()) {
                            TopicPartition partition = new TopicPartition(topic, 0);
                            long[][] cases = {
                                {0, 0},
                                {10_000, 0},
                                {10_001, 1},
                                {10_700, 7},
                                {11_950, 20},
                                {12_850, 29},
                                {12_900, 29}
                            };
                            for (long[] timestampAndOffset : cases) {
                                OffsetAndTimestamp found = consumer.offsetsForTimes(
                                                Map.of(partition, timestampAndOffset[0]))
                                        .get(partition);
                                Checks.expect(
                                        "offset for " + timestampAndOffset[0],
                                        timestampAndOffset[1],
                                        found.offset());
                                Checks.expect(
                                        "timestamp for " + timestampAndOffset[0],
                                        10_000 + 100 * timestampAndOffset[1],
                                        found.timestamp());
                            }
                            Checks.expect(
                                    "timestamp after the last record",
                                    null,
                                    consumer.offsetsForTimes(Map.of(partition, 12_901L))
                                            .get(partition));
                        }
                    });
            Checks.check(
                    "max-timestamp lookup, " + compression
                            + ": returns the record's offset, or -1 for an empty partition",
                    () -> {
                        String topic = broker.topicWithoutRetention("max", 2);
                        long[] timestamps = {5_000, 9_000, 7_000, 9_000, 8_000};
                        List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                        for (long timestamp : timestamps) {
                            records.add(new ProducerRecord<>(
                                    topic, 0, timestamp, null, Broker.bytes("v")));
                        }
                        broker.send(records, "linger.ms", 100, "compression.type", compression);
                        broker.send(
                                new ProducerRecord<>(topic, 0, 6_000L, null, Broker.bytes("v")),
                                "compression.type",
                                compression);
                        ListOffsetsResultInfo found =
                                listOffset(broker, topic, 0, OffsetSpec.maxTimestamp());
                        Checks.expect("offset", 1L, found.offset());
                        Checks.expect("timestamp", 9_000L, found.timestamp());
                        Checks.expect(
                                "offset when empty",
                                -1L,
                                listOffset(broker, topic, 1, OffsetSpec.maxTimestamp())
                                        .offset());
                    });
        }
        Checks.check(
                "listOffsets supports earliest, latest, timestamp, earliest-local and"
                        + " latest-tiered",
                () -> {
                    String topic = broker.topicWithoutRetention("list", 1);
                    List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                    for (int i = 0; i < 10; i++) {
                        records.add(
                                new ProducerRecord<>(
                                        topic, 0, 1_000L + i, null, Broker.bytes("v")));
                    }
                    broker.send(records);
                    Checks.expect(
                            "earliest",
                            0L,
                            listOffset(broker, topic, 0, OffsetSpec.earliest()).offset());
                    Checks.expect(
                            "latest",
                            10L,
                            listOffset(broker, topic, 0, OffsetSpec.latest()).offset());
                    Checks.expect(
                            "by timestamp",
                            4L,
                            listOffset(broker, topic, 0, OffsetSpec.forTimestamp(1_004))
                                    .offset());
                    Checks.expect(
                            "timestamp after the last record",
                            -1L,
                            listOffset(broker, topic, 0, OffsetSpec.forTimestamp(2_000))
                                    .offset());
                    Checks.expect(
                            "earliest local",
                            0L,
                            listOffset(broker, topic, 0, OffsetSpec.earliestLocal())
                                    .offset());
                    Checks.expect(
                            "latest tiered",
                            -1L,
                            listOffset(broker, topic, 0, OffsetSpec.latestTiered())
                                    .offset());
                    Checks.expect(
                            "leader epoch",
                            0,
                            listOffset(broker, topic, 0, OffsetSpec.latest())
                                    .leaderEpoch()
                                    .orElse(-1));
                });
        deletion(broker);
    }

    private static ListOffsetsResultInfo listOffset(
            Broker broker, String topic, int partition, OffsetSpec spec) throws Exception {
        TopicPartition target = new TopicPartition(topic, partition);
        ListOffsetsResultInfo found =
                Broker.get(broker.admin.listOffsets(Map.of(target, spec)).partitionResult(target));
        ListOffsetsOptions committed = new ListOffsetsOptions(IsolationLevel.READ_COMMITTED);
        Checks.expect(
                "offset with read_committed",
                found.offset(),
                Broker.get(broker.admin
                                .listOffsets(Map.of(target, spec), committed)
                                .partitionResult(target))
                        .offset());
        return found;
    }

    private static void deletion(Broker broker) {
        Checks.check(
                "deleteRecords moves the log start offset for fetches and offset lookups", () -> {
                    String topic = broker.topicWithoutRetention("delete", 1);
                    List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                    for (int i = 0; i < 20; i++) {
                        records.add(new ProducerRecord<>(
                                topic, 0, 1_000L + i, null, Broker.bytes("v" + i)));
                    }
                    broker.send(records, "linger.ms", 100);
                    Checks.expect("low watermark", 6L, deleteRecords(broker, topic, 6));
                    TopicPartition partition = new TopicPartition(topic, 0);
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("auto.offset.reset", "earliest")) {
                        Checks.expect(
                                "beginning",
                                6L,
                                consumer.beginningOffsets(List.of(partition)).get(partition));
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 0);
                        Checks.expect(
                                "first remaining offset",
                                6L,
                                Broker.poll(consumer, 1).get(0).offset());
                        Checks.expect(
                                "offset for a timestamp before the log start",
                                6L,
                                consumer.offsetsForTimes(Map.of(partition, 0L))
                                        .get(partition)
                                        .offset());
                    }
                    try (KafkaConsumer<byte[], byte[]> consumer =
                            broker.consumer("auto.offset.reset", "none")) {
                        consumer.assign(List.of(partition));
                        consumer.seek(partition, 5);
                        Checks.expectError(
                                org.apache.kafka.clients.consumer.OffsetOutOfRangeException.class,
                                () -> Broker.poll(consumer, 1));
                    }
                    Checks.expect(
                            "low watermark after deleting below the log start",
                            6L,
                            deleteRecords(broker, topic, 3));
                    Checks.expect(
                            "low watermark after deleting everything (-1)",
                            20L,
                            deleteRecords(broker, topic, -1));
                    Checks.expect(
                            "offset of the next record",
                            20L,
                            broker.send(new ProducerRecord<>(topic, Broker.bytes("next")))
                                    .offset());
                });
        Checks.check(
                "deleteRecords beyond the log end offset fails with OffsetOutOfRangeException",
                () -> {
                    String topic = broker.topicWithoutRetention("delete", 1);
                    broker.send(Broker.numberedRecords(topic, 5));
                    Checks.expectError(
                            OffsetOutOfRangeException.class, () -> deleteRecords(broker, topic, 6));
                });
    }

    private static long deleteRecords(Broker broker, String topic, long before) throws Exception {
        TopicPartition partition = new TopicPartition(topic, 0);
        return Broker.get(broker.admin
                        .deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(before)))
                        .lowWatermarks()
                        .get(partition))
                .lowWatermark();
    }
}
