package dev.millrace.sql.plan;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Losses;
import dev.millrace.sql.format.Formats;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.streaming.connectors.kafka.table.KafkaDynamicSink;
import org.apache.flink.streaming.connectors.kafka.table.KafkaDynamicSource;
import org.apache.flink.table.catalog.Column;
import org.apache.flink.table.catalog.ResolvedCatalogTable;
import org.apache.flink.table.connector.format.DecodingFormat;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;

/**
 * Gives a Kafka table the exact readers and writers of {@link Formats}. Flink allows only one
 * factory for a name such as {@code json}, so the formats are replaced after it has created them.
 */
final class TableFormats {
  private static final List<String> PARTS = List.of("key", "value");

  /** The finest precision of an event time in Flink. */
  private static final int EVENT_TIME_DIGITS = 3;

  private final ResolvedCatalogTable table;
  private final Map<String, String> options;
  private final Losses losses;

  TableFormats(ResolvedCatalogTable table) {
    this.table = table;
    options = new HashMap<>(table.getOptions());
    losses =
        new Losses(takeFlag(Losses.ROUNDING_OPTION), takeFlag(Losses.DEFAULTS_OPTION), eventTime());
  }

  /** Returns the table without the options of {@link Losses}, which Flink would reject. */
  ResolvedCatalogTable table() {
    return table.copy(options);
  }

  @SuppressWarnings("unchecked")
  DynamicTableSource install(DynamicTableSource source) {
    for (String part : PARTS) {
      String field = part + "DecodingFormat";
      if (source instanceof KafkaDynamicSource && format(part) != null) {
        var wrapped = (DecodingFormat<DeserializationSchema<RowData>>) Fields.get(source, field);
        boolean needsRow = part.equals("key") || "upsert-kafka".equals(options.get("connector"));
        var exact =
            new Formats.Decoding(wrapped, format(part), formatOptions(part), losses, needsRow);
        Fields.set(source, field, exact);
      }
    }
    return source;
  }

  @SuppressWarnings("unchecked")
  DynamicTableSink install(DynamicTableSink sink) {
    List<String> columns = table.getResolvedSchema().getColumnNames();
    for (String part : PARTS) {
      String field = part + "EncodingFormat";
      if (sink instanceof KafkaDynamicSink && format(part) != null) {
        var wrapped = (EncodingFormat<SerializationSchema<RowData>>) Fields.get(sink, field);
        var exact =
            new Formats.Encoding(wrapped, format(part), formatOptions(part), losses, columns);
        Fields.set(sink, field, exact);
      }
    }
    return sink;
  }

  /** A table that names its connector may use {@code format} in place of {@code value.format}. */
  private String prefix(String part) {
    return part.equals("value") && options.containsKey("format") ? "" : part + ".";
  }

  private String format(String part) {
    return options.get(prefix(part) + "format");
  }

  private Map<String, String> formatOptions(String part) {
    String prefix = prefix(part) + format(part) + ".";
    Map<String, String> found = new HashMap<>();
    options.forEach((name, value) -> {
      if (name.startsWith(prefix)) {
        found.put(name.substring(prefix.length()), value);
      }
    });
    return found;
  }

  private boolean takeFlag(String name) {
    String value = options.remove(name);
    if (value != null && !value.matches("(?i)true|false")) {
      throw new UserError("the option '%s' must be 'true' or 'false', not '%s'", name, value);
    }
    return Boolean.parseBoolean(value);
  }

  /** Returns the column with the watermark if it is as precise as Flink allows, or else null. */
  private String eventTime() {
    var schema = table.getResolvedSchema();
    return schema.getWatermarkSpecs().stream()
        .flatMap(watermark -> schema.getColumn(watermark.getRowtimeAttribute()).stream())
        .filter(column ->
            LogicalTypeChecks.hasPrecision(
                column.getDataType().getLogicalType(), EVENT_TIME_DIGITS))
        .map(Column::getName)
        .findFirst()
        .orElse(null);
  }
}
