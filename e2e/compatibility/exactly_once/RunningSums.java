import java.io.IOException;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/**
 * Usage: RunningSums BOOTSTRAP STATE_DIRECTORY [PROPERTIES]
 *
 * <p>Reads the topic "numbers", regroups the numbers by their last digit, and writes "COUNT SUM" to
 * the topic "sums" after each number. The regrouping adds a repartition topic, so the application
 * also consumes its own transactions.
 */
final class RunningSums {
    private RunningSums() {}

    public static void main(String[] arguments) throws IOException {
        Properties settings = new Properties();
        if (arguments.length > 2) {
            settings.putAll(Utils.loadProps(arguments[2]));
        }
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("state.dir", arguments[1]);
        settings.put("application.id", "running-sums");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        // Without a cache, every update of a sum reaches the output.
        settings.put("statestore.cache.max.bytes", 0);
        settings.put("session.timeout.ms", 3000);
        settings.put("heartbeat.interval.ms", 500);

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("numbers")
                .groupBy((key, number) -> number.substring(number.length() - 1))
                .aggregate(() -> "0 0", (digit, number, total) -> add(total, number))
                .toStream()
                .to("sums");
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close()));
        streams.start();
    }

    private static String add(String total, String number) {
        String[] countAndSum = total.split(" ");
        return (Long.parseLong(countAndSum[0]) + 1) + " "
                + (Long.parseLong(countAndSum[1]) + Long.parseLong(number));
    }
}
