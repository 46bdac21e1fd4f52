import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintWriter;
import java.time.Duration;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Usage: Copy BOOTSTRAP JOURNAL NAME TRANSACTIONAL_ID GROUP INPUT OUTPUT
 *
 * <p>Does the same as copy_librdkafka.py with protocol V2. The constants are explained there and in
 * settings.py.
 */
final class Copy {
    private static final double ABORT_PROBABILITY = 0.3;
    private static final int TRANSACTION_TIMEOUT_MS = 10_000;
    private static final int REQUEST_TIMEOUT_MS = 10_000;
    private static final int CALL_TIMEOUT_MS = 15_000;
    private static final int BATCH_MS = 200;
    private static final int MAX_BATCH_RECORDS = 200;
    private static final Random RANDOM = new Random();

    private static volatile boolean stopping;
    private static PrintWriter journal;
    private static String outputTopic;
    private static int outputPartitions;
    private static KafkaProducer<String, String> producer;
    private static KafkaConsumer<String, String> consumer;

    private Copy() {}

    public static void main(String[] arguments) throws Exception {
        Thread stdinWatcher = new Thread(() -> {
            try {
                System.in.transferTo(OutputStream.nullOutputStream());
            } catch (IOException ignored) {
                // Treat a read error like the end of the input.
            }
            stopping = true;
        });
        stdinWatcher.setDaemon(true);
        stdinWatcher.start();
        journal = new PrintWriter(arguments[1]);
        outputTopic = arguments[6].split(":")[0];
        outputPartitions = Integer.parseInt(arguments[6].split(":")[1]);
        int count = 0;
        while (!stopping) {
            connect(arguments[0], arguments[3], arguments[4]);
            try {
                producer.initTransactions();
                consumer.subscribe(List.of(arguments[5].split(":")[0]));
                while (!stopping) {
                    var batch = consumer.poll(Duration.ofMillis(BATCH_MS));
                    if (!batch.isEmpty()) {
                        runTransaction(arguments[2] + "." + count++, batch);
                        Thread.sleep(BATCH_MS);
                    }
                }
            } catch (KafkaException | IllegalStateException error) {
                System.err.println(LocalTime.now() + " " + arguments[2] + ": " + error
                        + ", caused by " + error.getCause());
                Thread.sleep(BATCH_MS);
            } finally {
                journal.flush();
                producer.close(Duration.ZERO);
                consumer.close(CloseOptions.timeout(Duration.ofSeconds(2)));
            }
        }
    }

    private static void connect(String bootstrap, String transactionalId, String group) {
        Map<String, Object> common = Map.of(
                "bootstrap.servers", bootstrap,
                "request.timeout.ms", REQUEST_TIMEOUT_MS,
                "metadata.max.age.ms", 5000);
        Map<String, Object> producing = new HashMap<>(common);
        producing.putAll(Map.of(
                "transactional.id", transactionalId,
                "transaction.timeout.ms", TRANSACTION_TIMEOUT_MS,
                "delivery.timeout.ms", CALL_TIMEOUT_MS,
                "max.block.ms", CALL_TIMEOUT_MS));
        producer = new KafkaProducer<>(producing, new StringSerializer(), new StringSerializer());
        Map<String, Object> consuming = new HashMap<>(common);
        consuming.putAll(Map.of(
                "group.id", group,
                "enable.auto.commit", false,
                "isolation.level", "read_committed",
                "auto.offset.reset", "earliest",
                "session.timeout.ms", 6000,
                "heartbeat.interval.ms", 1000,
                "max.poll.interval.ms", 30_000,
                "max.poll.records", MAX_BATCH_RECORDS,
                "fetch.max.wait.ms", 100,
                "default.api.timeout.ms", CALL_TIMEOUT_MS));
        consumer =
                new KafkaConsumer<>(consuming, new StringDeserializer(), new StringDeserializer());
    }

    private static void runTransaction(String name, ConsumerRecords<String, String> batch) {
        journal.println("t " + name + " open");
        int[] sent = new int[outputPartitions];
        List<ProducerRecord<String, String>> records = new ArrayList<>();
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        for (var input : batch) {
            var source = new TopicPartition(input.topic(), input.partition());
            var target = new TopicPartition(outputTopic, RANDOM.nextInt(outputPartitions));
            int sequence = sent[target.partition()]++;
            journal.println("i " + name + " " + source + " " + input.offset());
            journal.println("s " + target + " " + name + " " + sequence);
            records.add(new ProducerRecord<>(outputTopic, target.partition(), null,
                    Produce.encode(name, target.toString(), sequence)));
            offsets.put(source, new OffsetAndMetadata(input.offset() + 1));
        }
        journal.flush();
        producer.beginTransaction();
        records.forEach(producer::send);
        producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        if (RANDOM.nextDouble() < ABORT_PROBABILITY) {
            producer.flush();
        } else if (commit(name)) {
            return;
        }
        producer.abortTransaction();
        journal.println("t " + name + " aborted");
        var committed = consumer.committed(offsets.keySet());
        for (TopicPartition partition : offsets.keySet()) {
            OffsetAndMetadata offset = committed.get(partition);
            consumer.seek(partition, offset == null ? 0 : offset.offset());
        }
    }

    /** Returns false if the transaction must be aborted. After a fatal error, the abort fails. */
    private static boolean commit(String name) {
        journal.println("t " + name + " committing");
        journal.flush();
        try {
            producer.commitTransaction();
        } catch (TimeoutException unknownOutcome) {
            throw unknownOutcome;
        } catch (KafkaException error) {
            System.err.println(LocalTime.now() + " " + name + ": the commit failed: " + error);
            return false;
        }
        journal.println("t " + name + " committed");
        return true;
    }
}
