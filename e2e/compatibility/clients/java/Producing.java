import static java.util.Collections.nCopies;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.errors.InvalidTimestampException;
import org.apache.kafka.common.errors.InvalidTopicException;
import org.apache.kafka.common.errors.RecordTooLargeException;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.record.TimestampType;

/** Checks for the producer: record contents, acks, size limits, timestamps and compression. */
final class Producing {
    private static final String[] COMPRESSIONS = {"none", "gzip", "snappy", "lz4", "zstd"};

    private Producing() {}

    static void run(Broker broker) {
        for (String compression : COMPRESSIONS) {
            contents(broker, compression);
        }
        acknowledgments(broker);
        sizes(broker);
        timestamps(broker);
        topicSettings(broker);
        partitions(broker);
        topicCreation(broker);
    }

    private static void contents(Broker broker, String compression) {
        Checks.check(
                compression + ": keys, values, headers, timestamps and order are preserved", () -> {
                    String topic = broker.topicWithoutRetention(compression, 1);
                    List<ProducerRecord<byte[], byte[]>> sent = new ArrayList<>();
                    for (int i = 0; i < 200; i++) {
                        List<Header> headers = new ArrayList<>();
                        for (int h = 0; h < i % 4; h++) {
                            // Header names repeat and are not in alphabetical order.
                            headers.add(new RecordHeader(
                                    h % 2 == 0 ? "z" : "a",
                                    h == 2 ? null : Broker.bytes("h" + i + h)));
                        }
                        byte[] key = i % 5 == 0
                                ? null
                                : i % 7 == 0 ? new byte[0] : Broker.bytes("key" + i);
                        byte[] value = i % 11 == 0
                                ? null
                                : i % 13 == 0
                                        ? new byte[0]
                                        : Arrays.copyOf(Broker.randomBytes(i * 10), i * 20);
                        sent.add(new ProducerRecord<>(
                                topic,
                                0,
                                1_600_000_000_000L + (i * 37) % 101,
                                key,
                                value,
                                headers));
                    }
                    broker.send(
                            sent,
                            "compression.type",
                            compression,
                            "linger.ms",
                            50,
                            "batch.size",
                            100_000);
                    List<ConsumerRecord<byte[], byte[]>> received =
                            broker.read(topic, 1, sent.size());
                    Checks.expect("records", sent.size(), received.size());
                    for (int i = 0; i < sent.size(); i++) {
                        expectSameRecord(i, sent.get(i), received.get(i));
                    }
                });
        Checks.check(compression + ": a 1 MB record is read back unchanged", () -> {
            String topic = broker.topic(compression, 1);
            byte[] value = Broker.randomBytes(1_000_000);
            broker.send(new ProducerRecord<>(topic, value), "compression.type", compression);
            Checks.expect(
                    "the value differs from the one sent",
                    Arrays.equals(value, broker.read(topic, 1, 1).get(0).value()));
        });
    }

    private static void expectSameRecord(
            int i, ProducerRecord<byte[], byte[]> sent, ConsumerRecord<byte[], byte[]> received) {
        Checks.expect("offset", (long) i, received.offset());
        Checks.expect("wrong key in record " + i, Arrays.equals(sent.key(), received.key()));
        Checks.expect(
                "wrong value in record " + i, Arrays.equals(sent.value(), received.value()));
        Checks.expect("timestamp of record " + i, sent.timestamp(), received.timestamp());
        Checks.expect("timestamp type", TimestampType.CREATE_TIME, received.timestampType());
        Iterator<Header> actualHeaders = received.headers().iterator();
        for (Header header : sent.headers()) {
            Header actualHeader = actualHeaders.next();
            Checks.expect("header name in record " + i, header.key(), actualHeader.key());
            Checks.expect(
                    "wrong header value in record " + i,
                    Arrays.equals(header.value(), actualHeader.value()));
        }
        Checks.expect("unexpected extra headers in record " + i, !actualHeaders.hasNext());
    }

    private static void acknowledgments(Broker broker) {
        Checks.check(
                "acks=0: records are stored in order and the producer receives no offsets", () -> {
                    String topic = broker.topic("acks0", 1);
                    List<RecordMetadata> acknowledged = broker.send(
                            Broker.numberedRecords(topic, 100),
                            "acks",
                            "0",
                            "enable.idempotence",
                            false);
                    Checks.expect(
                            "has an offset", false, acknowledged.get(0).hasOffset());
                    expectNumbered(broker.read(topic, 1, 100));
                });
        for (String acks : List.of("1", "all")) {
            Checks.check(
                    "acks=" + acks + " without idempotence: acknowledged offsets are consecutive",
                    () -> {
                        String topic = broker.topic("acks" + acks, 1);
                        List<RecordMetadata> acknowledged = broker.send(
                                Broker.numberedRecords(topic, 500),
                                "acks",
                                acks,
                                "enable.idempotence",
                                false);
                        expectConsecutive(acknowledged);
                        expectNumbered(broker.read(topic, 1, 500));
                    });
        }
        Checks.check(
                "default (idempotent) producer: acknowledged offsets are consecutive", () -> {
                    String topic = broker.topic("idempotent", 1);
                    expectConsecutive(broker.send(
                            Broker.numberedRecords(topic, 5_000), "batch.size", 500, "linger.ms",
                            1));
                    expectNumbered(broker.read(topic, 1, 5_000));
                });
        Checks.check(
                "two idempotent producers on one partition each keep their own order", () -> {
                    String topic = broker.topic("two", 1);
                    try (KafkaProducer<byte[], byte[]> one = broker.producer();
                            KafkaProducer<byte[], byte[]> two = broker.producer()) {
                        for (int i = 0; i < 100; i++) {
                            Future<RecordMetadata> a =
                                    one.send(new ProducerRecord<>(topic, Broker.bytes("one" + i)));
                            Future<RecordMetadata> b =
                                    two.send(new ProducerRecord<>(topic, Broker.bytes("two" + i)));
                            Broker.get(a);
                            Broker.get(b);
                        }
                    }
                    List<ConsumerRecord<byte[], byte[]>> all = broker.read(topic, 1, 200);
                    for (String prefix : List.of("one", "two")) {
                        List<String> order = all.stream()
                                .map(r -> Broker.text(r.value()))
                                .filter(v -> v.startsWith(prefix))
                                .toList();
                        for (int i = 0; i < 100; i++) {
                            Checks.expect("order of " + prefix, prefix + i, order.get(i));
                        }
                    }
                });
    }

    private static void expectConsecutive(List<RecordMetadata> acknowledged) {
        for (int i = 0; i < acknowledged.size(); i++) {
            Checks.expect(
                    "acknowledged offset", (long) i, acknowledged.get(i).offset());
        }
    }

    private static void expectNumbered(List<ConsumerRecord<byte[], byte[]>> records) {
        for (int i = 0; i < records.size(); i++) {
            Checks.expect("value at " + i, "v" + i, Broker.text(records.get(i).value()));
            Checks.expect("offset", (long) i, records.get(i).offset());
        }
    }

    private static void sizes(Broker broker) {
        Checks.check(
                "a record above the default max.message.bytes fails with RecordTooLargeException",
                () -> {
                    String topic = broker.topic("large", 1);
                    Checks.expectError(
                            RecordTooLargeException.class,
                            () -> broker.send(
                                    new ProducerRecord<>(topic, Broker.randomBytes(1_100_000)),
                                    "max.request.size",
                                    2_000_000));
                    Checks.expect(
                            "offset of the next record",
                            0L,
                            broker.send(new ProducerRecord<>(topic, Broker.bytes("small")))
                                    .offset());
                });
        Checks.check(
                "a large record is accepted if its compressed batch is within the limit", () -> {
                    String topic = broker.topic("large", 1);
                    broker.send(
                            new ProducerRecord<>(topic, Broker.zeros(1_900_000)),
                            "max.request.size",
                            2_000_000,
                            "compression.type",
                            "zstd");
                    Checks.expect(
                            "length", 1_900_000, broker.read(topic, 1, 1).get(0).value().length);
                });
        Checks.check("a topic's max.message.bytes overrides the default limit", () -> {
            String topic = broker.topic("limit", 1, "max.message.bytes", "1000");
            Checks.expectError(
                    RecordTooLargeException.class,
                    () -> broker.send(new ProducerRecord<>(topic, Broker.randomBytes(1_000))));
            Checks.expect(
                    "offset",
                    0L,
                    broker.send(new ProducerRecord<>(topic, Broker.randomBytes(900)))
                            .offset());
            String largeLimitTopic = broker.topic("limit", 1, "max.message.bytes", "3000000");
            broker.send(
                    new ProducerRecord<>(largeLimitTopic, Broker.randomBytes(2_500_000)),
                    "max.request.size",
                    3_000_000);
            Checks.expect(
                    "length", 2_500_000, broker.read(largeLimitTopic, 1, 1).get(0).value().length);
        });
        Checks.check(
                "the producer splits an oversized batch and every record arrives once", () -> {
                    String topic = broker.topic("split", 1, "max.message.bytes", "3000");
                    List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                    for (int i = 0; i < 50; i++) {
                        records.add(new ProducerRecord<>(
                                topic, Broker.bytes("v" + i), Broker.randomBytes(500)));
                    }
                    expectConsecutive(
                            broker.send(records, "batch.size", 100_000, "linger.ms", 100));
                    List<ConsumerRecord<byte[], byte[]>> received = broker.read(topic, 1, 50);
                    for (int i = 0; i < 50; i++) {
                        Checks.expect(
                                "key at " + i,
                                "v" + i,
                                Broker.text(received.get(i).key()));
                    }
                });
    }

    private static void timestamps(Broker broker) {
        Checks.check(
                "LogAppendTime: the broker replaces the timestamp and returns it to the producer",
                () -> {
                    String topic =
                            broker.topic(
                                    "append-time", 1, "message.timestamp.type", "LogAppendTime");
                    long before = System.currentTimeMillis();
                    for (String compression : COMPRESSIONS) {
                        RecordMetadata acknowledged = broker.send(
                                new ProducerRecord<>(topic, 0, 1_000L, null, Broker.bytes("v")),
                                "compression.type",
                                compression);
                        Checks.expect(
                                "the acknowledged timestamp is not the time of the append",
                                acknowledged.timestamp() >= before
                                        && acknowledged.timestamp() <= System.currentTimeMillis());
                    }
                    for (ConsumerRecord<byte[], byte[]> received :
                            broker.read(topic, 1, COMPRESSIONS.length)) {
                        Checks.expect(
                                "type", TimestampType.LOG_APPEND_TIME, received.timestampType());
                        Checks.expect(
                                "the stored timestamp is not the time of the append",
                                received.timestamp() >= before
                                        && received.timestamp() <= System.currentTimeMillis());
                    }
                });
        Checks.check(
                "a timestamp two hours in the future fails with InvalidTimestampException by"
                        + " default",
                () -> {
                    String topic = broker.topic("ahead", 1);
                    long futureTimestamp = System.currentTimeMillis() + 7_200_000;
                    Checks.expectError(
                            InvalidTimestampException.class,
                            () -> broker.send(new ProducerRecord<>(
                                    topic, 0, futureTimestamp, null, Broker.bytes("v"))));
                });
        Checks.check(
                "message.timestamp.before.max.ms and after.max.ms limit the accepted timestamps",
                () -> {
                    String topic = broker.topic(
                            "bounds",
                            1,
                            "message.timestamp.before.max.ms",
                            "60000",
                            "message.timestamp.after.max.ms",
                            "9000000");
                    long now = System.currentTimeMillis();
                    Checks.expectError(
                            InvalidTimestampException.class,
                            () -> broker.send(new ProducerRecord<>(
                                    topic, 0, now - 120_000, null, Broker.bytes("old"))));
                    Checks.expect(
                            "offset",
                            0L,
                            broker.send(new ProducerRecord<>(
                                            topic, 0, now + 7_200_000, null, Broker.bytes("v")))
                                    .offset());
                });
    }

    private static void topicSettings(Broker broker) {
        Checks.check(
                "a compacted topic rejects a record without a key and accepts a tombstone", () -> {
                    String topic = broker.topic("compact", 1, "cleanup.policy", "compact");
                    Checks.expectError(
                            org.apache.kafka.common.InvalidRecordException.class,
                            () -> broker.send(new ProducerRecord<>(topic, Broker.bytes("v"))));
                    Checks.expect(
                            "offset",
                            0L,
                            broker.send(new ProducerRecord<>(topic, Broker.bytes("k"), null))
                                    .offset());
                });
        for (String topicCodec : new String[] {"uncompressed", "gzip", "snappy", "lz4", "zstd"}) {
            Checks.check(
                    "topic with compression.type=" + topicCodec
                            + ": records sent with any codec are preserved",
                    () -> {
                        String topic = broker.topic(
                                "stored", 1, "compression.type", topicCodec, "retention.ms", "-1");
                        for (String compression : COMPRESSIONS) {
                            List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                            for (int i = 0; i < 20; i++) {
                                records.add(new ProducerRecord<>(
                                        topic,
                                        0,
                                        5_000L + i,
                                        Broker.bytes(compression),
                                        Broker.bytes("v" + i)));
                            }
                            broker.send(records, "compression.type", compression, "linger.ms", 50);
                        }
                        List<ConsumerRecord<byte[], byte[]>> received =
                                broker.read(topic, 1, 20 * COMPRESSIONS.length);
                        for (int i = 0; i < received.size(); i++) {
                            Checks.expect(
                                    "offset", (long) i, received.get(i).offset());
                            Checks.expect(
                                    "key",
                                    COMPRESSIONS[i / 20],
                                    Broker.text(received.get(i).key()));
                            Checks.expect(
                                    "value",
                                    "v" + i % 20,
                                    Broker.text(received.get(i).value()));
                            Checks.expect(
                                    "timestamp",
                                    5_000L + i % 20,
                                    received.get(i).timestamp());
                        }
                    });
        }
    }

    private static void partitions(Broker broker) {
        Checks.check(
                "100 partitions: order is preserved and no record is lost or duplicated", () -> {
                    String topic = broker.topic("hundred", 100);
                    List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                    for (int i = 0; i < 3_000; i++) {
                        records.add(new ProducerRecord<>(
                                topic, i % 100, null, Broker.bytes(Integer.toString(i))));
                    }
                    broker.send(
                            records, "batch.size", 400, "linger.ms", 5, "compression.type", "lz4");
                    List<Integer> next = new ArrayList<>(nCopies(100, 0));
                    for (ConsumerRecord<byte[], byte[]> received : broker.read(topic, 100, 3_000)) {
                        int expectedOffset = next.get(received.partition());
                        Checks.expect("offset", (long) expectedOffset, received.offset());
                        Checks.expect(
                                "value",
                                expectedOffset * 100 + received.partition(),
                                Integer.parseInt(Broker.text(received.value())));
                        next.set(received.partition(), expectedOffset + 1);
                    }
                    Checks.expect("records per partition", nCopies(100, 30), next);
                });
    }

    private static void topicCreation(Broker broker) {
        Checks.check("producing to a nonexistent topic creates it", () -> {
            String topic = broker.name("auto-created");
            Checks.expect(
                    "offset",
                    0L,
                    broker.send(new ProducerRecord<>(topic, Broker.bytes("v"))).offset());
            Checks.expect(
                    "value", "v", Broker.text(broker.read(topic, 1, 1).get(0).value()));
        });
        Checks.check(
                "producing to an invalid topic name fails with InvalidTopicException",
                () -> Checks.expectError(
                        InvalidTopicException.class,
                        () -> broker.send(
                                new ProducerRecord<>("no spaces allowed", Broker.bytes("v")))));
    }
}
