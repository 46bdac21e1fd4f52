import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import org.HdrHistogram.Histogram;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Measures the latency of 1 KiB records on one partition, with acks=all and linger.ms=0.
 *
 * Usage: Latency BOOTSTRAP TOPIC ack|e2e MILLISECONDS
 *
 * `ack` sends 5,000 records per second and measures the time until each is acknowledged. `e2e`
 * sends one record at a time and measures the time until a consumer receives it. TOPIC must be
 * empty. The test runs twice for MILLISECONDS, and the first run only warms up the JVM. The output
 * is `latency-us MEAN P50 P99 P99.9`, in microseconds.
 */
public final class Latency {
    private static final long SEND_INTERVAL_NS = TimeUnit.SECONDS.toNanos(1) / 5_000;
    private static final Duration POLL_TIMEOUT = Duration.ofSeconds(30);
    private static final int SIGNIFICANT_DIGITS = 3;

    private static KafkaProducer<byte[], byte[]> producer;
    private static ProducerRecord<byte[], byte[]> record;
    private static long durationNs;

    private interface Test {
        void run(Histogram latenciesUs) throws Exception;
    }

    public static void main(String[] arguments) throws Exception {
        String bootstrap = arguments[0];
        var partition = new TopicPartition(arguments[1], 0);
        durationNs = TimeUnit.MILLISECONDS.toNanos(Long.parseLong(arguments[3]));
        record = new ProducerRecord<>(partition.topic(), 0, null, new byte[1024]);
        producer = new KafkaProducer<>(
                Map.of("bootstrap.servers", bootstrap, "acks", "all", "linger.ms", "0"),
                new ByteArraySerializer(), new ByteArraySerializer());
        switch (arguments[2]) {
            case "ack" -> measure(Latency::untilAcknowledged);
            case "e2e" -> {
                try (var consumer = new KafkaConsumer<>(
                        Map.<String, Object>of("bootstrap.servers", bootstrap),
                        new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                    consumer.assign(List.of(partition));
                    consumer.seek(partition, 0);
                    measure(latenciesUs -> untilConsumed(consumer, latenciesUs));
                }
            }
            default -> throw new IllegalArgumentException(
                    "unknown test " + arguments[2] + ": expected ack or e2e");
        }
        producer.close();
    }

    private static void measure(Test test) throws Exception {
        var latenciesUs = new Histogram(TimeUnit.HOURS.toMicros(1), SIGNIFICANT_DIGITS);
        test.run(latenciesUs);
        latenciesUs.reset();
        // Collect the warm-up's garbage now, so that no collection pauses the measurement.
        System.gc();
        test.run(latenciesUs);
        System.out.printf(Locale.ROOT, "latency-us %.0f %d %d %d%n", latenciesUs.getMean(),
                latenciesUs.getValueAtPercentile(50), latenciesUs.getValueAtPercentile(99),
                latenciesUs.getValueAtPercentile(99.9));
    }

    /** Measures from the scheduled send time, which avoids coordinated omission. */
    private static void untilAcknowledged(Histogram latenciesUs) throws Exception {
        var failure = new AtomicReference<Exception>();
        long startNs = System.nanoTime();
        for (long offsetNs = 0; offsetNs < durationNs; offsetNs += SEND_INTERVAL_NS) {
            long scheduledNs = startNs + offsetNs;
            while (System.nanoTime() - scheduledNs < 0) {
                LockSupport.parkNanos(scheduledNs - System.nanoTime());
            }
            // Only the producer's I/O thread writes to the histogram until flush returns.
            producer.send(record, (metadata, error) -> {
                if (error == null) {
                    latenciesUs.recordValue(microsecondsSince(scheduledNs));
                } else {
                    failure.set(error);
                }
            });
        }
        producer.flush();
        if (failure.get() != null) {
            throw failure.get();
        }
    }

    /** Each record is scheduled for the time when the previous one is consumed and acknowledged. */
    private static void untilConsumed(KafkaConsumer<byte[], byte[]> consumer, Histogram latenciesUs)
            throws Exception {
        long startNs = System.nanoTime();
        do {
            long scheduledNs = System.nanoTime();
            Future<?> acknowledgment = producer.send(record);
            if (consumer.poll(POLL_TIMEOUT).isEmpty()) {
                throw new TimeoutException("no record was consumed within " + POLL_TIMEOUT);
            }
            latenciesUs.recordValue(microsecondsSince(scheduledNs));
            acknowledgment.get();
        } while (System.nanoTime() - startNs < durationNs);
    }

    private static long microsecondsSince(long timeNs) {
        return Math.round((System.nanoTime() - timeNs) / 1000.0);
    }
}
