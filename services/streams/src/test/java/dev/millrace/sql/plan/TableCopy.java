package dev.millrace.sql.plan;

import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.functions.util.ListCollector;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema.KafkaSinkContext;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.metrics.groups.UnregisteredMetricsGroup;
import org.apache.flink.streaming.api.transformations.SinkTransformation;
import org.apache.flink.streaming.api.transformations.SourceTransformation;
import org.apache.flink.table.data.RowData;
import org.apache.flink.util.SimpleUserCodeClassLoader;
import org.apache.flink.util.UserCodeClassLoader;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;

/** The reader and the writer of a job that copies a table, for tests that need no running job. */
final class TableCopy
    implements DeserializationSchema.InitializationContext,
        SerializationSchema.InitializationContext {
  /** A fake whose topics have one partition. */
  private static final KafkaSinkContext SINK_CONTEXT =
      (KafkaSinkContext)
          Proxy.newProxyInstance(
              TableCopy.class.getClassLoader(),
              new Class<?>[] {KafkaSinkContext.class},
              (_, method, _) -> method.getReturnType().isArray() ? new int[] {0} : 1);

  private KafkaRecordDeserializationSchema<RowData> reader;
  private KafkaRecordSerializationSchema<RowData> writer;

  /** {@code definition} is the text after the name in CREATE TABLE, for both tables. */
  TableCopy(String definition) throws Exception {
    this(definition, definition);
  }

  @SuppressWarnings("unchecked")
  TableCopy(String input, String output) throws Exception {
    String script = "CREATE TABLE a %s; CREATE TABLE b %s; INSERT INTO b SELECT * FROM a";
    for (var operator : Plans.operators(script.formatted(input, output)).toList()) {
      if (operator instanceof SourceTransformation<?, ?, ?> source) {
        reader =
            (KafkaRecordDeserializationSchema<RowData>)
                Fields.get(((TopicSource<?>) source.getSource()).kafka(), "deserializationSchema");
      } else if (operator instanceof SinkTransformation<?, ?> sink) {
        writer =
            (KafkaRecordSerializationSchema<RowData>)
                Fields.get(sink.getSink(), "recordSerializer");
      }
    }
    reader.open(this);
    writer.open(this, SINK_CONTEXT);
  }

  static byte[] bytes(String text) {
    return text.getBytes(StandardCharsets.UTF_8);
  }

  List<RowData> read(byte[] key, byte[] value) throws Exception {
    List<RowData> rows = new ArrayList<>();
    reader.deserialize(new ConsumerRecord<>("a", 0, 0, key, value), new ListCollector<>(rows));
    return rows;
  }

  List<RowData> read(String value) throws Exception {
    return read(null, bytes(value));
  }

  ProducerRecord<byte[], byte[]> write(RowData row) {
    return writer.serialize(row, SINK_CONTEXT, 0L);
  }

  /** Returns the value that the job writes for a value with one row. */
  String copy(String value) throws Exception {
    return new String(write(read(value).getFirst()).value(), StandardCharsets.UTF_8);
  }

  @Override
  public MetricGroup getMetricGroup() {
    return new UnregisteredMetricsGroup();
  }

  @Override
  public UserCodeClassLoader getUserCodeClassLoader() {
    return SimpleUserCodeClassLoader.create(getClass().getClassLoader());
  }
}
