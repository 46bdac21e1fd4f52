package dev.millrace.sql.plan;

import dev.millrace.sql.UserError;
import dev.millrace.sql.plan.TopicTables.Requirements;
import dev.millrace.sql.registry.RegistryClient;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.functions.util.ListCollector;
import org.apache.flink.api.common.serialization.DeserializationSchema.InitializationContext;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.metrics.Counter;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.runtime.typeutils.InternalTypeInfo;
import org.apache.flink.types.RowKind;
import org.apache.flink.util.Collector;
import org.apache.flink.util.ExceptionUtils;
import org.apache.flink.util.InstantiationUtil;
import org.apache.kafka.clients.consumer.ConsumerRecord;

/** Names a malformed record by topic, partition and offset, and fails the job or skips it. */
public final class CheckedDeserializer implements KafkaRecordDeserializationSchema<RowData> {
  public static final String READ_METRIC = "numRecordsRead";
  public static final String SKIPPED_METRIC = "numMalformedRecordsSkipped";

  private static final long serialVersionUID = 1;

  /** Each source task names this many skipped records, and then only every thousandth. */
  private static final int MAX_NAMED_RECORDS = 100;

  private final KafkaRecordDeserializationSchema<RowData> template;
  private final boolean skips;
  private final String timeField;
  private final boolean needsKey;

  private transient KafkaRecordDeserializationSchema<RowData> format;
  private transient InitializationContext context;
  private transient List<RowData> rows;
  private transient int timeIndex;
  private transient Counter read;
  private transient Counter skipped;

  private CheckedDeserializer(
      KafkaRecordDeserializationSchema<RowData> template, boolean skips, Requirements needs) {
    this.template = template;
    this.skips = skips;
    timeField = needs == null ? null : needs.timeField();
    needsKey = needs != null && needs.needsKey();
  }

  /** The Kafka connector offers no way to choose the deserializer of a table. */
  @SuppressWarnings("unchecked")
  static void install(KafkaSource<?> source, boolean skips, Requirements needs) {
    var format =
        (KafkaRecordDeserializationSchema<RowData>) Fields.get(source, "deserializationSchema");
    Fields.set(source, "deserializationSchema", new CheckedDeserializer(format, skips, needs));
  }

  @Override
  public void open(InitializationContext context) throws Exception {
    this.context = context;
    rows = new ArrayList<>();
    var type = (InternalTypeInfo<RowData>) template.getProducedType();
    timeIndex = timeField == null ? -1 : type.toRowType().getFieldIndex(timeField);
    read = context.getMetricGroup().counter(READ_METRIC);
    skipped = context.getMetricGroup().counter(SKIPPED_METRIC);
    resetFormat();
  }

  @Override
  public void deserialize(ConsumerRecord<byte[], byte[]> record, Collector<RowData> out)
      throws IOException {
    read.inc();
    if (needsKey && record.key() == null) {
      reject(record, "it has no key, which its table requires");
      return;
    }
    // The rows are buffered so that an error in a later operator does not count as malformed input.
    rows.clear();
    try {
      format.deserialize(record, new ListCollector<>(rows));
    } catch (IOException | RuntimeException error) {
      if (ExceptionUtils.findThrowable(error, RegistryClient.Failure.class).isPresent()) {
        // The record may be valid, so the job restarts and reads it again.
        throw error;
      }
      reject(record, UserError.describe(error).lines().findFirst().orElse(""));
      // A failed value leaves its key in the connector's buffer.
      if (record.key() != null) {
        resetFormat();
      }
      return;
    }
    for (RowData row : rows) {
      if (timeIndex >= 0 && row.isNullAt(timeIndex) && row.getRowKind() != RowKind.DELETE) {
        reject(record, "its event time `" + timeField + "` is missing");
        return;
      }
    }
    rows.forEach(out::collect);
  }

  private void reject(ConsumerRecord<?, ?> record, String reason) {
    String description =
        "malformed record in topic %s, partition %d, offset %d: %.200s"
            .formatted(record.topic(), record.partition(), record.offset(), reason);
    if (!skips) {
      String remedy = UserError.remedy("Use --on-malformed skip", "Set spec.onMalformed: skip");
      throw new SuppressRestartsException(
          new UserError("%s%n%s to skip such records.", description, remedy));
    }
    skipped.inc();
    if (skipped.getCount() <= MAX_NAMED_RECORDS || skipped.getCount() % 1000 == 0) {
      System.err.println("warning: skipped a " + description);
    }
  }

  private void resetFormat() throws IOException {
    try {
      format = InstantiationUtil.clone(template, context.getUserCodeClassLoader().asClassLoader());
      format.open(context);
    } catch (Exception error) {
      throw new IOException("cannot open the table's format", error);
    }
  }

  @Override
  public TypeInformation<RowData> getProducedType() {
    return template.getProducedType();
  }
}
