import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * Usage: {@code Revenue BOOTSTRAP_SERVERS STATE_DIRECTORY}
 *
 * <p>Reads the topic "orders", and writes the customer's new total to "revenue" after each order.
 */
public class Revenue {
  public static void main(String[] args) {
    Properties settings = new Properties();
    settings.put("bootstrap.servers", args[0]);
    settings.put("state.dir", args[1]);
    settings.put("application.id", "revenue");
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    // Without a cache, every update of a total reaches the output.
    settings.put("statestore.cache.max.bytes", 0);

    KafkaStreams streams = new KafkaStreams(topology(), settings);
    streams.setStateListener(
        (state, previous) -> {
          System.out.println("state: " + state);
          if (state == KafkaStreams.State.ERROR) {
            Runtime.getRuntime().halt(1);
          }
        });
    Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
    streams.start();
  }

  static Topology topology() {
    StreamsBuilder builder = new StreamsBuilder();
    builder
        .<String, String>stream("orders")
        // The new key sends the orders through the topic revenue-by-customer-repartition.
        .groupBy((key, order) -> order.split(",")[1], Grouped.as("by-customer"))
        // The store is backed by the topic revenue-totals-changelog.
        .aggregate(() -> "0", Revenue::add, Materialized.as("totals"))
        .toStream()
        .to("revenue");
    return builder.build();
  }

  static String add(String customer, String order, String total) {
    return Long.toString(Long.parseLong(total) + Long.parseLong(order.split(",")[2]));
  }
}
