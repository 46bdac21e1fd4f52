import static org.apache.kafka.clients.consumer.AcknowledgeType.ACCEPT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.REJECT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RELEASE;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.utils.internals.AppInfoParser;

/**
 * Runs the checks of share groups (KIP-932) that librdkafka and franz-go also pass.
 *
 * <p>Usage: {@code ShareGroups BOOTSTRAP}.
 */
public final class ShareGroups {
    static final List<String> COMPRESSIONS = List.of("none", "gzip", "snappy", "lz4", "zstd");
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(200);

    private ShareGroups() {}

    public static void main(String[] args) throws Exception {
        System.out.println("# kafka-clients " + AppInfoParser.getVersion() + ", share consumer");
        try (Broker broker = new Broker(args[0])) {
            run(broker);
            ShareOrdering.run(broker);
        }
        System.exit(0);
    }

    private static void run(Broker broker) {
        Checks.check("a share group redelivers only the released record", () -> {
            String queue = createQueue(broker, 3);
            try (var worker = join(broker, queue)) {
                var first = List.of(new Delivery(0, 1), new Delivery(1, 1), new Delivery(2, 1));
                Checks.expect("deliveries", first, process(worker, ACCEPT, REJECT, RELEASE));
                expectOnly(new Delivery(2, 2), process(worker, ACCEPT));

                broker.send(Broker.numberedRecords(queue, 1));
                expectOnly(new Delivery(3, 1), process(worker, ACCEPT));
            }
        });
        Checks.check("a share group stops after five deliveries", () -> {
            String queue = createQueue(broker, 1);
            try (var worker = join(broker, queue)) {
                for (int count = 1; count <= 5; count++) {
                    expectOnly(new Delivery(0, count), process(worker, RELEASE));
                }

                broker.send(Broker.numberedRecords(queue, 1));
                expectOnly(new Delivery(1, 1), process(worker, ACCEPT));
            }
        });
        Checks.check("a closing share consumer releases its records", () -> {
            String queue = createQueue(broker, 1);
            try (var leaving = join(broker, queue)) {
                process(leaving, ACCEPT);
                broker.send(Broker.numberedRecords(queue, 1));
                Broker.waitUntil("a record arrives", () -> !leaving.poll(POLL_TIMEOUT).isEmpty());
            }

            try (var successor = join(broker, queue)) {
                expectOnly(new Delivery(1, 2), process(successor, ACCEPT));
            }
        });
        for (String compression : COMPRESSIONS) {
            Checks.check(
                    compression + ": a share consumer gets only the acquired records of a batch",
                    () -> checkSparseRedelivery(broker, compression));
        }
    }

    /** The second delivery has parts of the first and third batch, and skips the second. */
    private static void checkSparseRedelivery(Broker broker, String compression) throws Exception {
        String queue = createQueue(broker, 0);
        for (String keys : List.of("abcd", "e", "fgh")) {
            sendBatch(broker, queue, keys, compression);
        }

        try (var worker = join(broker, queue)) {
            process(worker, ACCEPT, RELEASE, ACCEPT, RELEASE, ACCEPT, ACCEPT, RELEASE, ACCEPT);
            var released = List.of(new Delivery(1, 2), new Delivery(3, 2), new Delivery(6, 2));
            Checks.expect("deliveries", released, process(worker, ACCEPT, ACCEPT, ACCEPT));

            sendBatch(broker, queue, "i", compression);
            expectOnly(new Delivery(8, 1), process(worker, ACCEPT));
        }
    }

    /** Creates a topic with records, and configures a group of the same name to read them all. */
    static String createQueue(Broker broker, int records) throws Exception {
        String name = broker.topic("queue", 1);
        configure(broker, name, "share.auto.offset.reset", "earliest");
        broker.send(Broker.numberedRecords(name, records));
        return name;
    }

    static void configure(Broker broker, String queue, String name, String value) throws Exception {
        var group = new ConfigResource(ConfigResource.Type.GROUP, queue);
        var change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        Broker.get(broker.admin.incrementalAlterConfigs(Map.of(group, List.of(change))).all());
    }

    /** Sends one batch with a record for each character, which is its key. A dash is no key. */
    static void sendBatch(Broker broker, String queue, String keys, String compression)
            throws Exception {
        List<ProducerRecord<byte[], byte[]>> records = new ArrayList<>();
        for (String key : keys.split("")) {
            byte[] keyBytes = key.equals("-") ? null : Broker.bytes(key);
            records.add(new ProducerRecord<>(queue, 0, keyBytes, Broker.zeros(200)));
        }
        broker.send(records, "compression.type", compression, "linger.ms", 100);
    }

    static KafkaShareConsumer<byte[], byte[]> join(Broker broker, String queue) {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", broker.bootstrap,
                "group.id", queue,
                "share.acknowledgement.mode", "explicit");
        var deserializer = new ByteArrayDeserializer();
        var worker = new KafkaShareConsumer<>(settings, deserializer, deserializer);
        worker.subscribe(List.of(queue));
        return worker;
    }

    /** Receives one record for each type, and acknowledges it with that type. */
    static List<Delivery> process(
            KafkaShareConsumer<byte[], byte[]> worker, AcknowledgeType... types) throws Exception {
        List<Delivery> deliveries = new ArrayList<>();
        Broker.waitUntil(types.length + " records arrive", () -> {
            for (var record : worker.poll(POLL_TIMEOUT)) {
                Checks.expect("unexpected " + record, deliveries.size() < types.length);
                worker.acknowledge(record, types[deliveries.size()]);
                deliveries.add(new Delivery(record.offset(), record.deliveryCount().orElseThrow()));
            }
            for (var error : worker.commitSync().values()) {
                Checks.expect("the commit's error", Optional.empty(), error);
            }
            return deliveries.size() == types.length;
        });
        return deliveries;
    }

    static void expectOnly(Delivery expected, List<Delivery> actual) {
        Checks.expect("deliveries", List.of(expected), actual);
    }
}
