import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.storm.Config;
import org.apache.storm.LocalCluster;
import org.apache.storm.kafka.bolt.KafkaBolt;
import org.apache.storm.kafka.spout.KafkaSpout;
import org.apache.storm.kafka.spout.KafkaSpoutConfig;
import org.apache.storm.topology.BasicOutputCollector;
import org.apache.storm.topology.OutputFieldsDeclarer;
import org.apache.storm.topology.TopologyBuilder;
import org.apache.storm.topology.base.BaseBasicBolt;
import org.apache.storm.tuple.Fields;
import org.apache.storm.tuple.Tuple;
import org.apache.storm.tuple.Values;

/**
 * Usage: {@code LargeOrders BOOTSTRAP_SERVERS}
 *
 * <p>Copies the orders of at least 5,000 cents from the topic "orders" to "large-orders", at least
 * once and keyed by customer.
 */
public class LargeOrders {
  static final long MINIMUM_CENTS = 5000;
  static final long COMMIT_INTERVAL_MS = 1000;

  public static class Filter extends BaseBasicBolt {
    @Override
    public void execute(Tuple tuple, BasicOutputCollector collector) {
      String order = tuple.getStringByField("value");
      String[] fields = order.split(",");
      if (Long.parseLong(fields[2]) >= MINIMUM_CENTS) {
        collector.emit(new Values(fields[1], order));
      }
    }

    @Override
    public void declareOutputFields(OutputFieldsDeclarer declarer) {
      // KafkaBolt reads the record's key and value from the fields with these names.
      declarer.declare(new Fields("key", "message"));
    }
  }

  public static void main(String[] args) throws Exception {
    TopologyBuilder builder = new TopologyBuilder();
    builder.setSpout("orders", source(args[0]));
    builder.setBolt("filter", new Filter(), 2).shuffleGrouping("orders");
    builder.setBolt("large-orders", sink(args[0])).shuffleGrouping("filter");

    try (LocalCluster cluster = new LocalCluster()) {
      cluster.submitTopology("large-orders", new Config(), builder.createTopology());
      // The topology runs until the process is stopped.
      new CountDownLatch(1).await();
    }
  }

  static KafkaSpout<String, String> source(String bootstrapServers) {
    return new KafkaSpout<>(
        KafkaSpoutConfig.builder(bootstrapServers, "orders")
            .setProp("group.id", "storm-large-orders")
            .setProp("isolation.level", "read_committed")
            .setOffsetCommitPeriodMs(COMMIT_INTERVAL_MS)
            .build());
  }

  static KafkaBolt<String, String> sink(String bootstrapServers) {
    Properties settings = new Properties();
    settings.put("bootstrap.servers", bootstrapServers);
    settings.put("key.serializer", StringSerializer.class.getName());
    settings.put("value.serializer", StringSerializer.class.getName());
    return new KafkaBolt<String, String>()
        .withProducerProperties(settings)
        .withTopicSelector("large-orders");
  }
}
