import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;

/** Checks for consumer offsets that are committed in a transaction (KIP-447). */
final class TransactionOffsets {
    private final TransactionFixture fixture;
    private final String protocol;
    private final String group;
    private final TopicPartition source;

    /** Creates a source topic with the values v0 to v3. The fixture's partition is the sink. */
    private TransactionOffsets(TransactionFixture fixture, String protocol) throws Exception {
        this.fixture = fixture;
        this.protocol = protocol;
        this.group = fixture.broker.name("group");
        this.source = new TopicPartition(fixture.broker.topic("source", 1), 0);
        fixture.broker.send(Broker.numberedRecords(source.topic(), 4));
    }

    static void run(Broker broker) {
        for (String protocol : List.of("classic", "consumer")) {
            TransactionFixture.check(
                    broker,
                    protocol + " group: consumed offsets take effect on commit, not on abort",
                    f -> new TransactionOffsets(f, protocol).commitAndAbort());
            TransactionFixture.check(
                    broker,
                    protocol + " group: a consumer's offset fetch waits for pending offsets",
                    f -> new TransactionOffsets(f, protocol).pendingOffsets());
            TransactionFixture.check(
                    broker,
                    protocol + " group: offsets from a former member are rejected",
                    f -> new TransactionOffsets(f, protocol).formerMember());
        }
    }

    private void commitAndAbort() throws Exception {
        var producer = fixture.producer(fixture.id);
        try (var member = join()) {
            var records = Broker.poll(member, 4);
            fixture.begin(producer, transform(records.subList(0, 2)));
            producer.sendOffsetsToTransaction(offset(2), member.groupMetadata());
            Checks.expect("offset before the commit", null, committed());
            producer.commitTransaction();
            waitForCommitted(2);
            fixture.begin(producer, transform(records.subList(2, 4)));
            producer.sendOffsetsToTransaction(offset(4), member.groupMetadata());
            producer.abortTransaction();
        }
        try (var member = join()) {
            var records = Broker.poll(member, 2);
            Checks.expect(
                    "records of the next member",
                    List.of("2:v2", "3:v3"),
                    TransactionFixture.describe(records));
            // This write succeeds only after all markers of the abort have been written.
            fixture.begin(producer, transform(records));
            Checks.expect("offset after the abort", 2L, committed());
            producer.sendOffsetsToTransaction(offset(4), member.groupMetadata());
            producer.commitTransaction();
            waitForCommitted(4);
        }
        fixture.expectCommitted("0:V0", "1:V1", "6:V2", "7:V3");
    }

    /** The consumer sets require_stable, and retries on UNSTABLE_OFFSET_COMMIT. */
    private void pendingOffsets() throws Throwable {
        var producer = fixture.producer(fixture.id);
        try (var member = join()) {
            Broker.poll(member, 4);
            member.commitSync(offset(1));
            // The transaction contains only offsets.
            producer.beginTransaction();
            producer.sendOffsetsToTransaction(offset(4), member.groupMetadata());
            Checks.expect("offset without require_stable", 1L, committed());
            Checks.expectError(
                    TimeoutException.class,
                    () -> member.committed(Set.of(source), Duration.ofMillis(300)));
            producer.commitTransaction();
        }
        // With the consumer protocol, the client can hang if it repeats a request that has timed
        // out and is still being retried (KAFKA-20765).
        try (var member = join()) {
            Checks.expect(
                    "offset after the commit",
                    4L,
                    member.committed(Set.of(source)).get(source).offset());
        }
    }

    private void formerMember() throws Throwable {
        var producer = fixture.producer(fixture.id);
        ConsumerGroupMetadata former;
        try (var member = join()) {
            Broker.poll(member, 4);
            former = member.groupMetadata();
        }
        try (var member = join()) {
            var records = Broker.poll(member, 4);
            fixture.begin(producer, "zombie");
            Checks.expectError(
                    CommitFailedException.class,
                    () -> producer.sendOffsetsToTransaction(offset(4), former));
            producer.abortTransaction();
            fixture.begin(producer, transform(records.subList(0, 1)));
            Checks.expect("offset after the rejection", null, committed());
            producer.sendOffsetsToTransaction(offset(1), member.groupMetadata());
            producer.commitTransaction();
            waitForCommitted(1);
        }
        fixture.expectCommitted("2:V0");
    }

    private KafkaConsumer<byte[], byte[]> join() {
        var member = fixture.broker.consumer(
                "group.id", group,
                "group.protocol", protocol,
                "isolation.level", "read_committed",
                "enable.auto.commit", false,
                "fetch.max.wait.ms", 50);
        member.subscribe(List.of(source.topic()));
        return member;
    }

    private static String[] transform(List<ConsumerRecord<byte[], byte[]>> records) {
        return records.stream()
                .map(record -> Broker.text(record.value()).toUpperCase(Locale.ROOT))
                .toArray(String[]::new);
    }

    private Map<TopicPartition, OffsetAndMetadata> offset(long offset) {
        return Map.of(source, new OffsetAndMetadata(offset));
    }

    /** Returns the committed offset or null, without require_stable. */
    private Long committed() throws Exception {
        var listed = fixture.broker.admin.listConsumerGroupOffsets(group);
        OffsetAndMetadata found = Broker.get(listed.partitionsToOffsetAndMetadata()).get(source);
        return found == null ? null : found.offset();
    }

    private void waitForCommitted(long offset) throws Exception {
        Broker.waitUntil(
                "offset " + offset + " is committed",
                () -> Long.valueOf(offset).equals(committed()));
    }
}
