import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Usage: RunningClients BOOTSTRAP
 *
 * <p>The Java half of running_clients.py. Each input line is a command: {@code consume KIND},
 * {@code idempotent VALUE} or {@code transactional VALUE}. Each output line has a client's kind,
 * and a value that it has read or written, or its error.
 */
final class RunningClients {
    private RunningClients() {}

    public static void main(String[] arguments) {
        Map<String, Object> common = Map.of("bootstrap.servers", arguments[0]);
        var producers = new HashMap<String, KafkaProducer<String, String>>();

        var commands = new Scanner(System.in);
        while (commands.hasNext()) {
            String kind = commands.next();
            String argument = commands.next();
            if (kind.equals("consume")) {
                new Thread(() -> consume(common, argument)).start();
            } else {
                var producer = producers.computeIfAbsent(kind, unused -> newProducer(common, kind));
                produce(producer, kind, argument);
            }
        }
    }

    private static void consume(Map<String, Object> common, String kind) {
        boolean isMember = kind.equals("classic") || kind.equals("consumer");
        var settings = new HashMap<>(common);
        settings.put("auto.offset.reset", kind.equals("strict") ? "none" : "latest");
        if (isMember) {
            settings.put("group.id", "java-" + kind);
            settings.put("group.protocol", kind);
            settings.put("auto.commit.interval.ms", 200);
        }

        var strings = new StringDeserializer();
        try (var consumer = new KafkaConsumer<>(settings, strings, strings)) {
            var partition = new TopicPartition("orders", 0);
            if (isMember) {
                consumer.subscribe(List.of(partition.topic()));
            } else {
                consumer.assign(List.of(partition));
                consumer.seek(partition, 0);
            }

            while (true) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    System.out.println(kind + " " + record.value());
                }
            }
        } catch (KafkaException error) {
            System.out.println(kind + " " + error.getClass().getSimpleName());
        }
    }

    private static KafkaProducer<String, String> newProducer(
            Map<String, Object> common, String kind) {
        boolean isTransactional = kind.equals("transactional");
        var settings = new HashMap<>(common);
        if (isTransactional) {
            settings.put("transactional.id", "java");
        }

        var strings = new StringSerializer();
        var producer = new KafkaProducer<>(settings, strings, strings);
        if (isTransactional) {
            producer.initTransactions();
        }
        return producer;
    }

    private static void produce(KafkaProducer<String, String> producer, String kind, String value) {
        var record = new ProducerRecord<String, String>(kind, value);
        try {
            if (kind.equals("transactional")) {
                producer.beginTransaction();
                producer.send(record);
                producer.commitTransaction();
            } else {
                producer.send(record).get();
            }
            System.out.println(kind + " " + value);
        } catch (Exception error) {
            error.printStackTrace();
            System.out.println(kind + " failed");
        }
    }
}
