import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;

/**
 * Helpers for one transaction check. Records are compared as "offset:value" strings.
 *
 * <p>The coordinator responds to EndTxn before it writes the markers, so the checks wait for the
 * effects of a commit or abort. Each marker takes one offset.
 */
final class TransactionFixture {
    final Broker broker;
    /** A new transactional ID. */
    final String id;
    /** The only partition of a new topic. */
    final TopicPartition partition;

    private final List<AutoCloseable> clients = new ArrayList<>();

    interface Body {
        void run(TransactionFixture fixture) throws Throwable;
    }

    private TransactionFixture(Broker broker) throws Exception {
        this.broker = broker;
        this.id = broker.name("transaction");
        this.partition = new TopicPartition(broker.topic("transaction", 1), 0);
    }

    /** Runs a check with a new fixture, and then closes the clients that the fixture created. */
    static void check(Broker broker, String description, Body body) {
        Checks.check("transactions: " + description, () -> {
            TransactionFixture fixture = new TransactionFixture(broker);
            try {
                body.run(fixture);
            } finally {
                for (AutoCloseable client : fixture.clients) {
                    client.close();
                }
            }
        });
    }

    KafkaProducer<byte[], byte[]> producer(String transactionalId) {
        return producer(transactionalId, 60_000);
    }

    KafkaProducer<byte[], byte[]> producer(String transactionalId, int timeoutMs) {
        var producer = broker.producer(
                "transactional.id", transactionalId,
                "transaction.timeout.ms", timeoutMs,
                "retry.backoff.ms", 10);
        clients.add(() -> producer.close(Duration.ZERO));
        producer.initTransactions();
        return producer;
    }

    /** Begins a transaction and writes the values to the fixture's partition. */
    void begin(KafkaProducer<byte[], byte[]> producer, String... values) throws Exception {
        producer.beginTransaction();
        write(producer, partition, values);
    }

    /** Writes the values and waits for the acknowledgments. */
    static void write(
            KafkaProducer<byte[], byte[]> producer, TopicPartition target, String... values)
            throws Exception {
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        for (String value : values) {
            sent.add(producer.send(record(target, value)));
        }
        for (Future<RecordMetadata> future : sent) {
            Broker.get(future);
        }
    }

    /** Writes to the fixture's partition, outside any transaction. */
    void sendPlain(String value) throws Exception {
        broker.send(record(partition, value));
    }

    private static ProducerRecord<byte[], byte[]> record(TopicPartition target, String value) {
        return new ProducerRecord<>(target.topic(), target.partition(), null, Broker.bytes(value));
    }

    KafkaConsumer<byte[], byte[]> reader(TopicPartition target, IsolationLevel isolation) {
        var reader = broker.consumer("isolation.level", isolation.toString());
        clients.add(() -> Broker.closeNow(reader));
        reader.assign(List.of(target));
        return reader;
    }

    static List<String> describe(List<ConsumerRecord<byte[], byte[]>> records) {
        return records.stream().map(r -> r.offset() + ":" + Broker.text(r.value())).toList();
    }

    void expectRecords(TopicPartition target, IsolationLevel isolation, String... expected) {
        Checks.expect(
                isolation + " records",
                List.of(expected),
                describe(Broker.poll(reader(target, isolation), expected.length)));
    }

    void expectCommitted(String... expected) {
        expectRecords(partition, IsolationLevel.READ_COMMITTED, expected);
    }

    long endOffset(TopicPartition target, IsolationLevel isolation) throws Exception {
        var listed = broker.admin.listOffsets(
                Map.of(target, OffsetSpec.latest()), new ListOffsetsOptions(isolation));
        return Broker.get(listed.partitionResult(target)).offset();
    }

    void waitForStableOffset(TopicPartition target, long offset) throws Exception {
        Broker.waitUntil(
                "the last stable offset is " + offset,
                () -> endOffset(target, IsolationLevel.READ_COMMITTED) == offset);
    }

    TransactionDescription description() throws Exception {
        return Broker.get(broker.admin.describeTransactions(List.of(id)).description(id));
    }

    void waitForState(TransactionState state) throws Exception {
        Broker.waitUntil(
                "the transaction's state is " + state, () -> description().state() == state);
    }
}
