import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Reads commands from standard input and prints one line for each. All cases share this process, so
 * that its code stays compiled. Words are separated by tabs, and every command ends with client
 * settings in the form NAME=VALUE.
 *
 * <pre>
 * topic TOPIC PARTITIONS
 * acls TOPIC COUNT                       see {@link Acls#create}
 * denied TOPIC                           see {@link Acls#expectDenial}
 * produce TOPIC SECONDS PID BYTES WINDOW sends records of BYTES, at most WINDOW unacknowledged
 * consume TOPIC SECONDS PID              reads the topic from its start, repeatedly
 * </pre>
 *
 * The last two print the records, the seconds, the CPU seconds of process PID and the cipher suite.
 */
final class Load {
    /** Ends a produce command early, to bound the disk use. */
    private static final long MAX_PRODUCED_BYTES = 1536L << 20;

    private Load() {}

    public static void main(String[] arguments) throws Exception {
        for (Scanner commands = new Scanner(System.in); commands.hasNextLine(); ) {
            System.out.println(run(commands.nextLine().split("\t")));
        }
    }

    private static String run(String[] words) throws Exception {
        Map<String, Object> settings = new HashMap<>();
        Arrays.stream(words).map(word -> word.split("=", 2)).filter(pair -> pair.length == 2)
                .forEach(pair -> settings.put(pair[0], pair[1]));
        String topic = words[1];
        if (words[0].equals("produce")) {
            return produce(settings, topic, new Timer(words[2], words[3]),
                    Integer.parseInt(words[4]), Integer.parseInt(words[5]));
        }
        if (words[0].equals("consume")) {
            return consume(settings, topic, new Timer(words[2], words[3]));
        }
        try (Admin admin = Admin.create(settings)) {
            switch (words[0]) {
                case "topic" -> admin.createTopics(
                        List.of(new NewTopic(topic, Integer.parseInt(words[2]), (short) 1)))
                        .all().get();
                case "acls" -> Acls.create(admin, topic, Integer.parseInt(words[2]));
                case "denied" -> Acls.expectDenial(admin, topic);
                default -> throw new IllegalArgumentException("unknown command " + words[0]);
            }
        }
        return "ok";
    }

    private static String produce(
            Map<String, Object> settings, String topic, Timer timer, int bytes, int window)
            throws Exception {
        byte[] value = new byte[bytes];
        new Random(0).nextBytes(value);
        var record = new ProducerRecord<byte[], byte[]>(topic, value);
        var unacknowledged = new Semaphore(window);
        var failure = new AtomicReference<Exception>();
        try (var producer = new KafkaProducer<>(
                settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            // The handshakes are not measured.
            producer.send(record).get();
            long records = 0;
            timer.start();
            while (timer.continuesAfter(records) && records * bytes < MAX_PRODUCED_BYTES) {
                unacknowledged.acquire();
                producer.send(record, (metadata, error) -> {
                    if (error != null) {
                        failure.set(error);
                    }
                    unacknowledged.release();
                });
                records++;
            }
            producer.flush();
            if (failure.get() != null) {
                throw failure.get();
            }
            return timer.stop(records, producer.metrics());
        }
    }

    private static String consume(Map<String, Object> settings, String topic, Timer timer) {
        try (var consumer = new KafkaConsumer<>(
                settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var partitions = consumer.partitionsFor(topic).stream()
                    .map(info -> new TopicPartition(topic, info.partition())).toList();
            consumer.assign(partitions);
            long stored = consumer.endOffsets(partitions).values().stream().reduce(0L, Long::sum);
            long records = 0;
            timer.start();
            while (timer.continuesAfter(records)) {
                partitions.forEach(partition -> consumer.seek(partition, 0));
                long end = records + stored;
                while (records < end && timer.continuesAfter(records)) {
                    records += consumer.poll(Duration.ofMillis(100)).count();
                }
            }
            return timer.stop(records, consumer.metrics());
        }
    }

    /** Measures the elapsed time and the broker's CPU time. */
    private static final class Timer {
        private final long limitNanos;
        private final ProcessHandle broker;
        private long startNanos;
        private Duration startCpu;

        Timer(String seconds, String pid) {
            limitNanos = (long) (Double.parseDouble(seconds) * 1e9);
            broker = ProcessHandle.of(Long.parseLong(pid)).orElseThrow();
        }

        void start() {
            startCpu = cpu();
            startNanos = System.nanoTime();
        }

        /** A measurement lasts until its time is up and it has at least one record. */
        boolean continuesAfter(long records) {
            return records == 0 || System.nanoTime() - startNanos < limitNanos;
        }

        String stop(long records, Map<MetricName, ?> metrics) {
            double seconds = (System.nanoTime() - startNanos) / 1e9;
            double cpuSeconds = cpu().minus(startCpu).toNanos() / 1e9;
            String cipher = metrics.keySet().stream().map(MetricName::tags)
                    .filter(tags -> tags.containsKey("cipher"))
                    .map(tags -> tags.get("protocol") + " " + tags.get("cipher"))
                    .findAny().orElse("none");
            return records + "\t" + seconds + "\t" + cpuSeconds + "\t" + cipher;
        }

        private Duration cpu() {
            return broker.info().totalCpuDuration().orElseThrow();
        }
    }
}
