import static org.apache.kafka.common.IsolationLevel.READ_COMMITTED;
import static org.apache.kafka.common.IsolationLevel.READ_UNCOMMITTED;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InvalidProducerEpochException;
import org.apache.kafka.common.errors.InvalidTxnStateException;
import org.apache.kafka.common.errors.ProducerFencedException;

/** Checks for the visibility of transactional records, for fencing and for timeouts. */
final class Transactions {
    /** How long a reader polls to show that it receives no records. */
    private static final Duration IDLE = Duration.ofMillis(300);

    private Transactions() {}

    static void run(Broker broker) {
        visibility(broker);
        fencing(broker);
        timeouts(broker);
    }

    private static void visibility(Broker broker) {
        TransactionFixture.check(
                broker, "a commit makes the records visible in all partitions and topics", f -> {
                    String other = broker.topic("commit", 2);
                    List<TopicPartition> targets = List.of(
                            f.partition,
                            new TopicPartition(other, 0),
                            new TopicPartition(other, 1));
                    var producer = f.producer(f.id);
                    producer.beginTransaction();
                    for (int i = 0; i < targets.size(); i++) {
                        TransactionFixture.write(producer, targets.get(i), "a" + i, "b" + i);
                    }
                    producer.commitTransaction();
                    for (int i = 0; i < targets.size(); i++) {
                        f.waitForStableOffset(targets.get(i), 3);
                        f.expectRecords(targets.get(i), READ_COMMITTED, "0:a" + i, "1:b" + i);
                    }
                });
        TransactionFixture.check(
                broker, "aborted records are visible only with read_uncommitted", f -> {
                    var producer = f.producer(f.id);
                    f.begin(producer, "a", "b");
                    producer.abortTransaction();
                    f.waitForStableOffset(f.partition, 3);
                    f.sendPlain("plain");
                    f.expectCommitted("3:plain");
                    f.expectRecords(f.partition, READ_UNCOMMITTED, "0:a", "1:b", "3:plain");
                    var reader = f.reader(f.partition, READ_COMMITTED);
                    reader.seek(f.partition, 1);
                    Checks.expect(
                            "records after a seek into the aborted transaction",
                            List.of("3:plain"),
                            TransactionFixture.describe(Broker.poll(reader, 1)));
                });
        TransactionFixture.check(
                broker, "an open transaction holds back read_committed and its end offset", f -> {
                    f.sendPlain("before");
                    var producer = f.producer(f.id);
                    f.begin(producer, "open");
                    f.sendPlain("after");
                    Checks.expect(
                            "last stable offset", 1L, f.endOffset(f.partition, READ_COMMITTED));
                    Checks.expect(
                            "high watermark", 3L, f.endOffset(f.partition, READ_UNCOMMITTED));
                    f.expectRecords(f.partition, READ_UNCOMMITTED, "0:before", "1:open", "2:after");
                    var reader = f.reader(f.partition, READ_COMMITTED);
                    Checks.expect(
                            "records before the commit",
                            List.of("0:before"),
                            TransactionFixture.describe(Broker.poll(reader, 1)));
                    Checks.expect(
                            "records above the last stable offset", 0, reader.poll(IDLE).count());
                    producer.commitTransaction();
                    Checks.expect(
                            "records after the commit",
                            List.of("1:open", "2:after"),
                            TransactionFixture.describe(Broker.poll(reader, 2)));
                    f.waitForStableOffset(f.partition, 4);
                });
        TransactionFixture.check(
                broker, "one producer commits and aborts several transactions in a row", f -> {
                    var producer = f.producer(f.id);
                    boolean[] commits = {true, true, false, false, true, false, true};
                    List<String> expected = new ArrayList<>();
                    for (int i = 0; i < commits.length; i++) {
                        f.begin(producer, "a" + i, "b" + i);
                        if (commits[i]) {
                            producer.commitTransaction();
                            expected.addAll(List.of(3 * i + ":a" + i, (3 * i + 1) + ":b" + i));
                        } else {
                            producer.abortTransaction();
                        }
                    }
                    f.expectCommitted(expected.toArray(String[]::new));
                });
        TransactionFixture.check(
                broker, "an abort does not hide the interleaved records of another producer", f -> {
                    var aborting = f.producer(f.id);
                    var committing = f.producer(broker.name("transaction"));
                    f.begin(aborting, "aborted0");
                    f.begin(committing, "committed0");
                    TransactionFixture.write(aborting, f.partition, "aborted1");
                    TransactionFixture.write(committing, f.partition, "committed1");
                    committing.commitTransaction();
                    aborting.abortTransaction();
                    f.expectCommitted("1:committed0", "3:committed1");
                });
    }

    private static void fencing(Broker broker) {
        for (String action : List.of("commit", "write")) {
            TransactionFixture.check(
                    broker,
                    "a second producer with the same ID aborts the open transaction, and the first"
                            + " can no longer " + action,
                    f -> {
                        var first = f.producer(f.id);
                        f.begin(first, "first");
                        var second = f.producer(f.id);
                        f.waitForStableOffset(f.partition, 2);
                        if (action.equals("commit")) {
                            Checks.expectError(
                                    ProducerFencedException.class, first::commitTransaction);
                        } else {
                            Checks.expectError(
                                    InvalidProducerEpochException.class,
                                    () -> TransactionFixture.write(first, f.partition, "zombie"));
                        }
                        f.begin(second, "second");
                        second.commitTransaction();
                        f.expectCommitted("2:second");
                    });
        }
    }

    private static void timeouts(Broker broker) {
        TransactionFixture.check(
                broker, "a transaction is aborted after its timeout, and then cannot commit", f -> {
                    var producer = f.producer(f.id, 1_000);
                    f.begin(producer, "expired");
                    f.waitForState(TransactionState.COMPLETE_ABORT);
                    f.waitForStableOffset(f.partition, 2);
                    Checks.expectError(
                            InvalidTxnStateException.class, producer::commitTransaction);
                    f.sendPlain("plain");
                    f.expectCommitted("2:plain");
                });
        TransactionFixture.check(
                broker, "a timeout above transaction.max.timeout.ms is rejected", f -> {
                    // The producer reports INVALID_TRANSACTION_TIMEOUT only in the message.
                    String message = Checks.expectError(
                                    KafkaException.class, () -> f.producer(f.id, 900_001))
                            .getMessage();
                    Checks.expect(
                            "unexpected error: " + message,
                            message.contains("transaction.max.timeout.ms"));
                    f.producer(f.id, 900_000);
                });
    }
}
