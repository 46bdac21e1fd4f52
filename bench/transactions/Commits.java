import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Usage: Commits BOOTSTRAP TOPIC PARTITIONS PRODUCERS
 *
 * <p>Reads commands from standard input and prints one line for each. All cases share this process,
 * so that its code stays compiled.
 *
 * <pre>
 * run PRODUCERS SECONDS   prints commits per second, and the p50 and p99 latency in milliseconds
 * kill PID...             kills the first producer's coordinator, given each node's process ID, and
 *                         prints its node ID and the seconds until the producer commits again
 * </pre>
 */
final class Commits {
    private static final byte[] VALUE = new byte[100];
    private static final List<KafkaProducer<byte[], byte[]>> PRODUCERS = new ArrayList<>();

    private static String bootstrap;
    private static String topic;
    private static int partitions;

    private Commits() {}

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        topic = arguments[1];
        partitions = Integer.parseInt(arguments[2]);
        for (int number = 0; number < Integer.parseInt(arguments[3]); number++) {
            Map<String, Object> settings =
                    Map.of("bootstrap.servers", bootstrap, "transactional.id", "bench-" + number);
            PRODUCERS.add(new KafkaProducer<>(
                    settings, new ByteArraySerializer(), new ByteArraySerializer()));
            PRODUCERS.get(number).initTransactions();
        }
        for (Scanner commands = new Scanner(System.in); commands.hasNextLine(); ) {
            String[] words = commands.nextLine().split(" ");
            System.out.println(words[0].equals("run")
                    ? run(Integer.parseInt(words[1]), Double.parseDouble(words[2]))
                    : killCoordinator(words));
        }
    }

    /** Returns the duration of the whole transaction in nanoseconds. */
    private static long commitOne(KafkaProducer<byte[], byte[]> producer) {
        long began = System.nanoTime();
        int first = ThreadLocalRandom.current().nextInt(partitions);
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, first, null, VALUE));
        producer.send(new ProducerRecord<>(topic, (first + 1) % partitions, null, VALUE));
        // A race in the Java client can otherwise send EndTxn before these records, and both Kafka
        // and Millrace reject that empty commit. See
        // e2e/compatibility/exactly_once/test_commit_race.py.
        producer.flush();
        producer.commitTransaction();
        return System.nanoTime() - began;
    }

    private static String run(int producers, double seconds) throws Exception {
        long began = System.nanoTime();
        List<Callable<List<Long>>> loops = new ArrayList<>();
        for (var producer : PRODUCERS.subList(0, producers)) {
            loops.add(() -> {
                List<Long> durations = new ArrayList<>();
                while (System.nanoTime() - began < seconds * 1e9) {
                    durations.add(commitOne(producer));
                }
                return durations;
            });
        }
        var threads = Executors.newFixedThreadPool(producers);
        var results = threads.invokeAll(loops);
        double elapsed = (System.nanoTime() - began) / 1e9;
        threads.shutdown();
        List<Long> durations = new ArrayList<>();
        for (var result : results) {
            durations.addAll(result.get());
        }
        Collections.sort(durations);
        int count = durations.size();
        return count / elapsed + " " + durations.get(count / 2) / 1e6 + " "
                + durations.get(count * 99 / 100) / 1e6;
    }

    private static String killCoordinator(String[] pidByNode) throws Exception {
        int node;
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            node = admin.describeTransactions(List.of("bench-0")).description("bench-0").get()
                    .coordinatorId();
        }
        commitOne(PRODUCERS.get(0));
        long killed = System.nanoTime();
        ProcessHandle.of(Long.parseLong(pidByNode[node])).orElseThrow().destroyForcibly();
        // A commit returns before its markers are written. The next commit shows that they were.
        commitOne(PRODUCERS.get(0));
        commitOne(PRODUCERS.get(0));
        return node + " " + (System.nanoTime() - killed) / 1e9;
    }
}
