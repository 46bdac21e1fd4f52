import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.utils.Utils;

/**
 * Usage: ReadInGroup PROPERTIES GROUP PROTOCOL TOPICS COUNT
 *
 * <p>Prints the values of the group's next COUNT committed records, and commits their offsets.
 */
final class ReadInGroup {
    private ReadInGroup() {}

    public static void main(String[] arguments) throws IOException {
        Properties settings = Utils.loadProps(arguments[0]);
        settings.put("group.id", arguments[1]);
        settings.put("group.protocol", arguments[2]);
        settings.put("isolation.level", "read_committed");
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", false);
        // The position then never passes a record that was not printed.
        settings.put("max.poll.records", 1);

        var strings = new StringDeserializer();
        try (var consumer = new KafkaConsumer<>(settings, strings, strings)) {
            consumer.subscribe(List.of(arguments[3].split(",")));
            int remaining = Integer.parseInt(arguments[4]);
            while (remaining > 0) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(record.value());
                    remaining--;
                }
            }
            consumer.commitSync();
        }
    }
}
