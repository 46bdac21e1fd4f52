import java.time.Duration;
import org.apache.kafka.streams.tests.SmokeTestDriver;

/**
 * Usage: SmokeDriver BOOTSTRAP RECORDS_PER_KEY
 *
 * <p>Writes the input of Kafka's StreamsSmokeTest, and prints whether the output is correct. The
 * "run" command of StreamsSmokeTest does the same at the same rate, but always with 1000 records.
 */
final class SmokeDriver {
    private static final int KEYS = 20;
    private static final Duration RECORD_INTERVAL = Duration.ofMillis(90);
    private static final boolean IS_EXACTLY_ONCE = true;

    private SmokeDriver() {}

    public static void main(String[] arguments) {
        String bootstrap = arguments[0];
        int recordsPerKey = Integer.parseInt(arguments[1]);
        Duration duration = RECORD_INTERVAL.multipliedBy(recordsPerKey);
        var input = SmokeTestDriver.generate(bootstrap, KEYS, recordsPerKey, duration);
        SmokeTestDriver.verify(bootstrap, input, recordsPerKey, IS_EXACTLY_ONCE);
    }
}
