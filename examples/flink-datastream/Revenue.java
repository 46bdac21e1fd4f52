import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.file.Path;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Usage: {@code Revenue BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY}
 *
 * <p>Reads the topic "orders", and writes the customer's new total to "revenue" after each order.
 */
public class Revenue {
  static final long CHECKPOINT_INTERVAL_MS = 1000;

  /** The value of one order, or the total of several. */
  public record Amount(String customer, long cents) {
    static Amount parse(String order) {
      String[] fields = order.split(",");
      return new Amount(fields[1], Long.parseLong(fields[2]));
    }

    Amount plus(Amount other) {
      return new Amount(customer, cents + other.cents);
    }
  }

  public static void main(String[] args) throws Exception {
    Configuration configuration = new Configuration();
    configuration.set(
        CheckpointingOptions.CHECKPOINTS_DIRECTORY, "file://" + Path.of(args[1]).toAbsolutePath());
    var environment = StreamExecutionEnvironment.getExecutionEnvironment(configuration);
    environment.setParallelism(2);
    // Each checkpoint commits the sink's transactions.
    environment.enableCheckpointing(CHECKPOINT_INTERVAL_MS);
    environment
        .fromSource(source(args[0]), WatermarkStrategy.noWatermarks(), "orders")
        .map(Amount::parse)
        .keyBy(Amount::customer)
        .reduce(Amount::plus)
        .sinkTo(sink(args[0]));
    environment.execute("revenue");
  }

  static KafkaSource<String> source(String bootstrapServers) {
    return KafkaSource.<String>builder()
        .setBootstrapServers(bootstrapServers)
        .setTopics("orders")
        .setGroupId("flink-revenue")
        .setStartingOffsets(OffsetsInitializer.earliest())
        .setProperty("isolation.level", "read_committed")
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
  }

  static KafkaSink<Amount> sink(String bootstrapServers) {
    SerializationSchema<Amount> key = total -> total.customer().getBytes(UTF_8);
    // Not a lambda, because the sink reads the type argument by reflection.
    SerializationSchema<Amount> value =
        new SerializationSchema<Amount>() {
          @Override
          public byte[] serialize(Amount total) {
            return Long.toString(total.cents()).getBytes(UTF_8);
          }
        };
    return KafkaSink.<Amount>builder()
        .setBootstrapServers(bootstrapServers)
        .setRecordSerializer(
            KafkaRecordSerializationSchema.<Amount>builder()
                .setTopic("revenue")
                .setKeySerializationSchema(key)
                .setValueSerializationSchema(value)
                .build())
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix("flink-revenue")
        // The default strategy creates a new transactional ID for every checkpoint.
        .setTransactionNamingStrategy(TransactionNamingStrategy.POOLING)
        // The default of one hour exceeds the broker's transaction.max.timeout.ms.
        .setProperty("transaction.timeout.ms", "900000")
        .build();
  }
}
