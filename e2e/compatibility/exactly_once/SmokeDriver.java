import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.streams.tests.SmokeTestDriver;

/**
 * Usage: SmokeDriver BOOTSTRAP RECORDS_PER_KEY
 *
 * <p>Writes the input of Kafka's StreamsSmokeTest, and prints whether the output is correct. The
 * "run" command of StreamsSmokeTest does the same at the same rate, but always with 1000 records.
 */
final class SmokeDriver {
    private static final int KEYS = 20;
    private static final int PARTITIONS = 3;
    private static final Duration RECORD_INTERVAL = Duration.ofMillis(90);
    private static final boolean IS_EXACTLY_ONCE = true;

    private SmokeDriver() {}

    public static void main(String[] arguments) throws Exception {
        String bootstrap = arguments[0];
        int recordsPerKey = Integer.parseInt(arguments[1]);
        Duration duration = RECORD_INTERVAL.multipliedBy(recordsPerKey);
        var input = SmokeTestDriver.generate(bootstrap, KEYS, recordsPerKey, duration);
        try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            waitUntilProcessed(admin);
        }
        SmokeTestDriver.verify(bootstrap, input, recordsPerKey, IS_EXACTLY_ONCE);
    }

    /**
     * Kafka's verification reads each end offset twice, and fails if a transaction commits in
     * between. The caller's deadline ends this wait if the application is stuck.
     */
    private static void waitUntilProcessed(Admin admin) throws Exception {
        Map<TopicPartition, OffsetAndMetadata> previous = Map.of();
        while (true) {
            Thread.sleep(2000);
            var offsets = admin.listConsumerGroupOffsets("SmokeTest");
            var current = offsets.partitionsToOffsetAndMetadata().get();
            if (current.equals(previous) && hasReadAllInput(admin, current)) {
                return;
            }
            previous = current;
        }
    }

    private static boolean hasReadAllInput(
            Admin admin, Map<TopicPartition, OffsetAndMetadata> committed) throws Exception {
        for (int index = 0; index < PARTITIONS; index++) {
            var partition = new TopicPartition("data", index);
            var ends = admin.listOffsets(Map.of(partition, OffsetSpec.latest()));
            long end = ends.partitionResult(partition).get().offset();
            if (!committed.containsKey(partition) || committed.get(partition).offset() < end) {
                return false;
            }
        }
        return true;
    }
}
