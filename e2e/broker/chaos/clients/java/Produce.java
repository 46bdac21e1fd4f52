import java.io.IOException;
import java.io.PrintWriter;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Usage: Produce BOOTSTRAP JOURNAL NAME TOPICS RATE
 *
 * <p>Runs an idempotent Java producer, and periodically replaces it with a new instance. The
 * constants are explained in settings.py and journal.py.
 */
final class Produce {
    private static final int VALUE_BYTES = 64;
    private static final int VALUE_EXTRA_BYTES = 512;
    private static final int PENDING_LIMIT = 400;
    private static final int[] DELIVERY_TIMEOUT_S = {11, 120, 120, 120};
    private static final int REQUEST_TIMEOUT_S = 10;
    private static final int LIFETIME_S = 15;
    private static final int LIFETIME_EXTRA_S = 25;

    private record Partition(String topic, int number) {
        String name() {
            return topic + "-" + number;
        }
    }

    private static volatile boolean stopping;
    private static PrintWriter journal;

    private Produce() {}

    public static void main(String[] arguments) throws Exception {
        Thread stdinWatcher = new Thread(() -> {
            try {
                System.in.readAllBytes();
            } catch (IOException ignored) {
                // Treat a read error like the end of the input.
            }
            stopping = true;
        });
        stdinWatcher.setDaemon(true);
        stdinWatcher.start();
        journal = new PrintWriter(Files.newBufferedWriter(
                Path.of(arguments[1]), StandardOpenOption.CREATE, StandardOpenOption.APPEND));
        List<Partition> partitions = new ArrayList<>();
        for (String topic : arguments[3].split(",")) {
            String[] parts = topic.split(":");
            for (int number = 0; number < Integer.parseInt(parts[1]); number++) {
                partitions.add(new Partition(parts[0], number));
            }
        }
        double rate = Double.parseDouble(arguments[4]);
        for (int session = 0; !stopping; session++) {
            runSession(arguments[0], arguments[2] + "." + session, partitions, rate);
        }
        journal.flush();
    }

    private static void runSession(
            String bootstrap, String name, List<Partition> partitions, double rate)
            throws InterruptedException {
        Random random = new Random();
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", bootstrap,
                "enable.idempotence", true,
                "acks", "all",
                "linger.ms", 5,
                "request.timeout.ms", REQUEST_TIMEOUT_S * 1000,
                "delivery.timeout.ms",
                        DELIVERY_TIMEOUT_S[random.nextInt(DELIVERY_TIMEOUT_S.length)] * 1000,
                "max.block.ms", 5000,
                "metadata.max.age.ms", 5000);
        int[] next = new int[partitions.size()];
        AtomicInteger pending = new AtomicInteger();
        long until = System.nanoTime() + (LIFETIME_S * 1_000_000_000L)
                + (long) (random.nextDouble() * LIFETIME_EXTRA_S * 1e9);
        try (KafkaProducer<byte[], byte[]> producer = new KafkaProducer<>(
                settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            while (!stopping && System.nanoTime() < until) {
                if (pending.get() < PENDING_LIMIT) {
                    int chosen = random.nextInt(next.length);
                    send(producer, name, partitions.get(chosen), next[chosen]++, pending);
                }
                journal.flush();
                Thread.sleep((long) (1000 / rate));
            }
            producer.close(Duration.ofSeconds(DELIVERY_TIMEOUT_S[1] + REQUEST_TIMEOUT_S));
        }
        if (pending.get() > 0) {
            System.err.println(name + ": " + pending + " records are still pending");
        }
    }

    private static void send(KafkaProducer<byte[], byte[]> producer, String name,
            Partition partition, int sequence, AtomicInteger pending) {
        String record = partition.name() + " " + name + " " + sequence;
        write("s " + record);
        pending.incrementAndGet();
        String value = encode(name, partition.name(), sequence);
        try {
            producer.send(
                    new ProducerRecord<>(partition.topic(), partition.number(),
                            name.getBytes(StandardCharsets.UTF_8),
                            value.getBytes(StandardCharsets.UTF_8)),
                    (metadata, error) -> {
                        pending.decrementAndGet();
                        if (error != null) {
                            write("u " + record + " " + now() + " "
                                    + error.getClass().getSimpleName());
                        } else if (metadata.hasOffset()) {
                            write("a " + record + " " + metadata.offset() + " " + now());
                        } else {
                            // A duplicate whose original offset the broker no longer knows.
                            write("w " + record + " " + now());
                        }
                    });
        } catch (RuntimeException error) {
            // The record may or may not have been queued, so its outcome is unknown.
            pending.decrementAndGet();
            write("u " + record + " " + now() + " " + error.getClass().getSimpleName());
        }
    }

    /** Returns a record's value, like encode in journal.py. */
    static String encode(String producer, String partition, int sequence) {
        return producer + " " + partition + " " + sequence + " "
                + ".".repeat(VALUE_BYTES + sequence * 37 % VALUE_EXTRA_BYTES);
    }

    private static void write(String line) {
        // Write each line in a single call, because callbacks run on another thread.
        journal.write(line + "\n");
    }

    /** Returns the machine's monotonic clock, the same as Python's time.monotonic(). */
    private static String now() {
        return String.format("%.6f", System.nanoTime() / 1e9);
    }
}
