import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java probe. probes.py describes its arguments and its output. */
final class Probe {
    private static final Duration INTERVAL = Duration.ofMillis(100);

    private Probe() {}

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((_, error) -> fail(error));
        String bootstrap = arguments[0];
        String topic = arguments[1];
        String group = arguments[2];

        if (List.of(arguments).contains("--create")) {
            try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
                var newTopic = new NewTopic(topic, Optional.empty(), Optional.empty());
                admin.createTopics(List.of(newTopic)).all().get();
            }
        }

        Thread.ofPlatform().start(() -> consume(bootstrap, topic, group));
        produce(bootstrap, topic);
    }

    private static void produce(String bootstrap, String topic) throws InterruptedException {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
        var producer =
                new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        while (true) {
            double began = now();
            producer.send(new ProducerRecord<>(topic, Double.toString(began)), (_, error) -> {
                if (error != null) {
                    fail(error);
                }
                report("write", began);
            });
            Thread.sleep(INTERVAL);
        }
    }

    private static void consume(String bootstrap, String topic, String group) {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", bootstrap,
                "group.id", group,
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false);
        var consumer =
                new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));

        while (true) {
            var records = consumer.poll(INTERVAL);
            if (records.isEmpty()) {
                continue;
            }
            records.forEach(record -> report("read", Double.parseDouble(record.value())));

            double began = now();
            try {
                consumer.commitSync();
                report("commit", began);
            } catch (CommitFailedException | RebalanceInProgressException
                    | RetriableException error) {
                System.err.println("a commit failed: " + error);
            }
        }
    }

    private static void report(String operation, double began) {
        System.out.println(operation + " " + began + " " + now());
    }

    private static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    /** Returns the machine's monotonic clock, the same as Python's time.monotonic(). */
    private static double now() {
        return System.nanoTime() / 1e9;
    }
}
