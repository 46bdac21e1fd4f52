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

    static void run(Peer peer) {
        for (String compression : COMPRESSIONS) {
            contents(peer, compression);
        }
        acknowledgments(peer);
        sizes(peer);
        timestamps(peer);
        topicSettings(peer);
        partitions(peer);
        topicCreation(peer);
    }

    private static void contents(Peer peer, String compression) {
        Statements.check(
                compression + ": keys, values, headers, timestamps and order are preserved", () -> {
                    String topic = peer.topicWithoutRetention(compression, 1);
                    List<ProducerRecord<byte[], byte[]>> sent = new ArrayList<>();
                    for (int i = 0; i < 200; i++) {
                        List<Header> headers = new ArrayList<>();
                        for (int h = 0; h < i % 4; h++) {
                            // Header names repeat and are not in alphabetical order.
                            headers.add(new RecordHeader(
                                    h % 2 == 0 ? "z" : "a",
                                    h == 2 ? null : Peer.bytes("h" + i + h)));
                        }
                        byte[] key = i % 5 == 0
                                ? null
                                : i % 7 == 0 ? new byte[0] : Peer.bytes("key" + i);
                        byte[] value = i % 11 == 0
                                ? null
                                : i % 13 == 0
                                        ? new byte[0]
                                        : Arrays.copyOf(Peer.randomBytes(i * 10), i * 20);
                        sent.add(new ProducerRecord<>(
                                topic,
                                0,
                                1_600_000_000_000L + (i * 37) % 101,
                                key,
                                value,
                                headers));
                    }
                    peer.send(
                            sent,
                            "compression.type",
                            compression,
                            "linger.ms",
                            50,
                            "batch.size",
                            100_000);
                    List<ConsumerRecord<byte[], byte[]>> received =
                            peer.read(topic, 1, sent.size());
                    Statements.expect("records", sent.size(), received.size());
                    for (int i = 0; i < sent.size(); i++) {
                        expectSameRecord(i, sent.get(i), received.get(i));
                    }
                });
        Statements.check(compression + ": a 1 MB record is read back unchanged", () -> {
            String topic = peer.topic(compression, 1);
            byte[] value = Peer.randomBytes(1_000_000);
            peer.send(new ProducerRecord<>(topic, value), "compression.type", compression);
            Statements.expect(
                    "the value differs from the one sent",
                    Arrays.equals(value, peer.read(topic, 1, 1).get(0).value()));
        });
    }

    private static void expectSameRecord(
            int i, ProducerRecord<byte[], byte[]> sent, ConsumerRecord<byte[], byte[]> received) {
        Statements.expect("offset", (long) i, received.offset());
        Statements.expect("wrong key in record " + i, Arrays.equals(sent.key(), received.key()));
        Statements.expect(
                "wrong value in record " + i, Arrays.equals(sent.value(), received.value()));
        Statements.expect("timestamp of record " + i, sent.timestamp(), received.timestamp());
        Statements.expect("timestamp type", TimestampType.CREATE_TIME, received.timestampType());
        Iterator<Header> actualHeaders = received.headers().iterator();
        for (Header header : sent.headers()) {
            Header actualHeader = actualHeaders.next();
            Statements.expect("header name in record " + i, header.key(), actualHeader.key());
            Statements.expect(
                    "wrong header value in record " + i,
                    Arrays.equals(header.value(), actualHeader.value()));
        }
        Statements.expect("unexpected extra headers in record " + i, !actualHeaders.hasNext());
    }

    private static void acknowledgments(Peer peer) {
        Statements.check(
                "acks=0: records are stored in order and the producer receives no offsets", () -> {
                    String topic = peer.topic("acks0", 1);
                    List<RecordMetadata> acknowledged = peer.send(
                            Peer.numberedRecords(topic, 100),
                            "acks",
                            "0",
                            "enable.idempotence",
                            false);
                    Statements.expect(
                            "has an offset", false, acknowledged.get(0).hasOffset());
                    expectNumbered(peer.read(topic, 1, 100));
                });
        for (String acks : List.of("1", "all")) {
            Statements.check(
                    "acks=" + acks + " without idempotence: acknowledged offsets are consecutive",
                    () -> {
                        String topic = peer.topic("acks" + acks, 1);
                        List<RecordMetadata> acknowledged = peer.send(
                                Peer.numberedRecords(topic, 500),
                                "acks",
                                acks,
                                "enable.idempotence",
                                false);
                        expectConsecutive(acknowledged);
                        expectNumbered(peer.read(topic, 1, 500));
                    });
        }
        Statements.check(
                "default (idempotent) producer: acknowledged offsets are consecutive", () -> {
                    String topic = peer.topic("idempotent", 1);
                    expectConsecutive(peer.send(
                            Peer.numberedRecords(topic, 5_000), "batch.size", 500, "linger.ms", 1));
                    expectNumbered(peer.read(topic, 1, 5_000));
                });
        Statements.check(
                "two idempotent producers on one partition each keep their own order", () -> {
                    String topic = peer.topic("two", 1);
                    try (KafkaProducer<byte[], byte[]> one = peer.producer();
                            KafkaProducer<byte[], byte[]> two = peer.producer()) {
                        for (int i = 0; i < 100; i++) {
                            Future<RecordMetadata> a =
                                    one.send(new ProducerRecord<>(topic, Peer.bytes("one" + i)));
                            Future<RecordMetadata> b =
                                    two.send(new ProducerRecord<>(topic, Peer.bytes("two" + i)));
                            Peer.get(a);
                            Peer.get(b);
                        }
                    }
                    List<ConsumerRecord<byte[], byte[]>> all = peer.read(topic, 1, 200);
                    for (String prefix : List.of("one", "two")) {
                        List<String> order = all.stream()
                                .map(r -> Peer.text(r.value()))
                                .filter(v -> v.startsWith(prefix))
                                .toList();
                        for (int i = 0; i < 100; i++) {
                            Statements.expect("order of " + prefix, prefix + i, order.get(i));
                        }
                    }
                });
    }

    private static void expectConsecutive(List<RecordMetadata> acknowledged) {
        for (int i = 0; i < acknowledged.size(); i++) {
            Statements.expect(
                    "acknowledged offset", (long) i, acknowledged.get(i).offset());
        }
    }

    private static void expectNumbered(List<ConsumerRecord<byte[], byte[]>> records) {
        for (int i = 0; i < records.size(); i++) {
            Statements.expect("value at " + i, "v" + i, Peer.text(records.get(i).value()));
            Statements.expect("offset", (long) i, records.get(i).offset());
        }
    }

    private static void sizes(Peer peer) {
        Statements.check(
                "a record above the default max.message.bytes fails with RecordTooLargeException",
                () -> {
                    String topic = peer.topic("large", 1);
                    Statements.expectError(
                            RecordTooLargeException.class,
                            () -> peer.send(
                                    new ProducerRecord<>(topic, Peer.randomBytes(1_100_000)),
                                    "max.request.size",
                                    2_000_000));
                    Statements.expect(
                            "offset of the next record",
                            0L,
                            peer.send(new ProducerRecord<>(topic, Peer.bytes("small")))
                                    .offset());
                });
        Statements.check(
                "a large record is accepted if its compressed batch is within the limit", () -> {
                    String topic = peer.topic("large", 1);
                    peer.send(
                            new ProducerRecord<>(topic, Peer.zeros(1_900_000)),
                            "max.request.size",
                            2_000_000,
                            "compression.type",
                            "zstd");
                    Statements.expect(
                            "length", 1_900_000, peer.read(topic, 1, 1).get(0).value().length);
                });
        Statements.check("a topic's max.message.bytes overrides the default limit", () -> {
            String topic = peer.topic("limit", 1, "max.message.bytes", "1000");
            Statements.expectError(
                    RecordTooLargeException.class,
                    () -> peer.send(new ProducerRecord<>(topic, Peer.randomBytes(1_000))));
            Statements.expect(
                    "offset",
                    0L,
                    peer.send(new ProducerRecord<>(topic, Peer.randomBytes(900)))
                            .offset());
            String largeLimitTopic = peer.topic("limit", 1, "max.message.bytes", "3000000");
            peer.send(
                    new ProducerRecord<>(largeLimitTopic, Peer.randomBytes(2_500_000)),
                    "max.request.size",
                    3_000_000);
            Statements.expect(
                    "length", 2_500_000, peer.read(largeLimitTopic, 1, 1).get(0).value().length);
        });
        Statements.check(
                "the producer splits an oversized batch and every record arrives once", () -> {
                    String topic = peer.topic("split", 1, "max.message.bytes", "3000");
                    List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                    for (int i = 0; i < 50; i++) {
                        records.add(new ProducerRecord<>(
                                topic, Peer.bytes("v" + i), Peer.randomBytes(500)));
                    }
                    expectConsecutive(peer.send(records, "batch.size", 100_000, "linger.ms", 100));
                    List<ConsumerRecord<byte[], byte[]>> received = peer.read(topic, 1, 50);
                    for (int i = 0; i < 50; i++) {
                        Statements.expect(
                                "key at " + i,
                                "v" + i,
                                Peer.text(received.get(i).key()));
                    }
                });
    }

    private static void timestamps(Peer peer) {
        Statements.check(
                "LogAppendTime: the broker replaces the timestamp and returns it to the producer",
                () -> {
                    String topic =
                            peer.topic("append-time", 1, "message.timestamp.type", "LogAppendTime");
                    long before = System.currentTimeMillis();
                    for (String compression : COMPRESSIONS) {
                        RecordMetadata acknowledged = peer.send(
                                new ProducerRecord<>(topic, 0, 1_000L, null, Peer.bytes("v")),
                                "compression.type",
                                compression);
                        Statements.expect(
                                "the acknowledged timestamp is not the time of the append",
                                acknowledged.timestamp() >= before
                                        && acknowledged.timestamp() <= System.currentTimeMillis());
                    }
                    for (ConsumerRecord<byte[], byte[]> received :
                            peer.read(topic, 1, COMPRESSIONS.length)) {
                        Statements.expect(
                                "type", TimestampType.LOG_APPEND_TIME, received.timestampType());
                        Statements.expect(
                                "the stored timestamp is not the time of the append",
                                received.timestamp() >= before
                                        && received.timestamp() <= System.currentTimeMillis());
                    }
                });
        Statements.check(
                "a timestamp two hours in the future fails with InvalidTimestampException by"
                        + " default",
                () -> {
                    String topic = peer.topic("ahead", 1);
                    long futureTimestamp = System.currentTimeMillis() + 7_200_000;
                    Statements.expectError(
                            InvalidTimestampException.class,
                            () -> peer.send(new ProducerRecord<>(
                                    topic, 0, futureTimestamp, null, Peer.bytes("v"))));
                });
        Statements.check(
                "message.timestamp.before.max.ms and after.max.ms limit the accepted timestamps",
                () -> {
                    String topic = peer.topic(
                            "bounds",
                            1,
                            "message.timestamp.before.max.ms",
                            "60000",
                            "message.timestamp.after.max.ms",
                            "9000000");
                    long now = System.currentTimeMillis();
                    Statements.expectError(
                            InvalidTimestampException.class,
                            () -> peer.send(new ProducerRecord<>(
                                    topic, 0, now - 120_000, null, Peer.bytes("old"))));
                    Statements.expect(
                            "offset",
                            0L,
                            peer.send(new ProducerRecord<>(
                                            topic, 0, now + 7_200_000, null, Peer.bytes("v")))
                                    .offset());
                });
    }

    private static void topicSettings(Peer peer) {
        Statements.check(
                "a compacted topic rejects a record without a key and accepts a tombstone", () -> {
                    String topic = peer.topic("compact", 1, "cleanup.policy", "compact");
                    Statements.expectError(
                            org.apache.kafka.common.InvalidRecordException.class,
                            () -> peer.send(new ProducerRecord<>(topic, Peer.bytes("v"))));
                    Statements.expect(
                            "offset",
                            0L,
                            peer.send(new ProducerRecord<>(topic, Peer.bytes("k"), null))
                                    .offset());
                });
        for (String topicCodec : new String[] {"uncompressed", "gzip", "snappy", "lz4", "zstd"}) {
            Statements.check(
                    "topic with compression.type=" + topicCodec
                            + ": records sent with any codec are preserved",
                    () -> {
                        String topic = peer.topic(
                                "stored", 1, "compression.type", topicCodec, "retention.ms", "-1");
                        for (String compression : COMPRESSIONS) {
                            List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                            for (int i = 0; i < 20; i++) {
                                records.add(new ProducerRecord<>(
                                        topic,
                                        0,
                                        5_000L + i,
                                        Peer.bytes(compression),
                                        Peer.bytes("v" + i)));
                            }
                            peer.send(records, "compression.type", compression, "linger.ms", 50);
                        }
                        List<ConsumerRecord<byte[], byte[]>> received =
                                peer.read(topic, 1, 20 * COMPRESSIONS.length);
                        for (int i = 0; i < received.size(); i++) {
                            Statements.expect(
                                    "offset", (long) i, received.get(i).offset());
                            Statements.expect(
                                    "key",
                                    COMPRESSIONS[i / 20],
                                    Peer.text(received.get(i).key()));
                            Statements.expect(
                                    "value",
                                    "v" + i % 20,
                                    Peer.text(received.get(i).value()));
                            Statements.expect(
                                    "timestamp",
                                    5_000L + i % 20,
                                    received.get(i).timestamp());
                        }
                    });
        }
    }

    private static void partitions(Peer peer) {
        Statements.check(
                "100 partitions: order is preserved and no record is lost or duplicated", () -> {
                    String topic = peer.topic("hundred", 100);
                    List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
                    for (int i = 0; i < 3_000; i++) {
                        records.add(new ProducerRecord<>(
                                topic, i % 100, null, Peer.bytes(Integer.toString(i))));
                    }
                    peer.send(
                            records, "batch.size", 400, "linger.ms", 5, "compression.type", "lz4");
                    List<Integer> next = new ArrayList<>(nCopies(100, 0));
                    for (ConsumerRecord<byte[], byte[]> received : peer.read(topic, 100, 3_000)) {
                        int expectedOffset = next.get(received.partition());
                        Statements.expect("offset", (long) expectedOffset, received.offset());
                        Statements.expect(
                                "value",
                                expectedOffset * 100 + received.partition(),
                                Integer.parseInt(Peer.text(received.value())));
                        next.set(received.partition(), expectedOffset + 1);
                    }
                    Statements.expect("records per partition", nCopies(100, 30), next);
                });
    }

    private static void topicCreation(Peer peer) {
        Statements.check("producing to a nonexistent topic creates it", () -> {
            String topic = peer.name("auto-created");
            Statements.expect(
                    "offset",
                    0L,
                    peer.send(new ProducerRecord<>(topic, Peer.bytes("v"))).offset());
            Statements.expect(
                    "value", "v", Peer.text(peer.read(topic, 1, 1).get(0).value()));
        });
        Statements.check(
                "producing to an invalid topic name fails with InvalidTopicException",
                () -> Statements.expectError(
                        InvalidTopicException.class,
                        () -> peer.send(
                                new ProducerRecord<>("no spaces allowed", Peer.bytes("v")))));
    }
}
