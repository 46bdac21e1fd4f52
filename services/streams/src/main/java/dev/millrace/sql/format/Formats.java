package dev.millrace.sql.format;

import dev.millrace.sql.codec.Losses;
import dev.millrace.sql.codec.RowReader;
import dev.millrace.sql.registry.RegistrySerde;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.format.DecodingFormat;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.RowType;

/**
 * Wrappers for the format of a table's keys or values, which select an exact reader and writer. The
 * wrapped format still validates the options and the column types. {@code options} are those of the
 * format, without their prefix.
 */
public final class Formats {
  private Formats() {}

  /** Reads the format {@code name}. */
  public static final class Decoding implements DecodingFormat<DeserializationSchema<RowData>> {
    private final DecodingFormat<DeserializationSchema<RowData>> wrapped;
    private final String name;
    private final Map<String, String> options;
    private final Losses losses;
    private final boolean needsRow;
    private boolean hasMetadata;

    public Decoding(
        DecodingFormat<DeserializationSchema<RowData>> wrapped,
        String name,
        Map<String, String> options,
        Losses losses,
        boolean needsRow) {
      this.wrapped = wrapped;
      this.name = name;
      this.options = options;
      this.losses = losses;
      this.needsRow = needsRow;
    }

    @Override
    public DeserializationSchema<RowData> createRuntimeDecoder(
        DynamicTableSource.Context context, DataType type) {
      var original = wrapped.createRuntimeDecoder(context, type);
      boolean needsAllFields = Boolean.parseBoolean(options.get("fail-on-missing-field"));
      var rows = new RowReader((RowType) type.getLogicalType(), losses, needsAllFields);
      if (original instanceof RegistrySerde serde) {
        return serde.configure(losses, List.of());
      } else if (Boolean.parseBoolean(options.get("ignore-parse-errors"))) {
        // The table asks for Flink's reader, which turns what it cannot read into NULL.
        return original;
      } else if (ChangelogReader.FORMATS.contains(name)) {
        var metadata = hasMetadata ? wrapped.createRuntimeDecoder(context, DataTypes.ROW()) : null;
        return new ChangelogReader(rows, name, options, metadata);
      }
      return switch (name) {
        case "json" -> new JsonReader(rows, needsRow);
        case "csv" -> new CsvReader(rows, options, needsRow);
        case "raw" -> new RawReader(rows, options.getOrDefault("charset", "UTF-8"), original);
        default -> original;
      };
    }

    @Override
    public Map<String, DataType> listReadableMetadata() {
      return wrapped.listReadableMetadata();
    }

    @Override
    public void applyReadableMetadata(List<String> keys) {
      wrapped.applyReadableMetadata(keys);
      hasMetadata = !keys.isEmpty();
    }

    @Override
    public ChangelogMode getChangelogMode() {
      return wrapped.getChangelogMode();
    }
  }

  /** Writes the format {@code name}. {@code columns} are all columns of the table. */
  public record Encoding(
      EncodingFormat<SerializationSchema<RowData>> wrapped,
      String name,
      Map<String, String> options,
      Losses losses,
      List<String> columns)
      implements EncodingFormat<SerializationSchema<RowData>> {
    @Override
    public SerializationSchema<RowData> createRuntimeEncoder(
        DynamicTableSink.Context context, DataType type) {
      var original = wrapped.createRuntimeEncoder(context, type);
      RowType row = (RowType) type.getLogicalType();
      if (original instanceof RegistrySerde serde) {
        return serde.configure(losses, omittedColumns(context));
      } else if (name.equals("csv")) {
        boolean usesExponents =
            Boolean.parseBoolean(options.get("write-bigdecimal-in-scientific-notation"));
        var writer = new CsvWriter(row, CsvDialect.of(options), usesExponents);
        return new CheckedWriter(name, writer, null);
      }
      boolean isText =
          name.equals("raw") && row.getTypeAt(0).is(LogicalTypeFamily.CHARACTER_STRING);
      return new CheckedWriter(name, original, isText ? options.get("charset") : null);
    }

    /** Returns the columns that the list in {@code INSERT INTO table (a, b)} leaves out. */
    @SuppressWarnings("deprecation") // Its replacement needs support from the Kafka connector.
    private List<String> omittedColumns(DynamicTableSink.Context context) {
      int[][] targets = context.getTargetColumns().orElse(new int[0][]);
      List<String> named = Arrays.stream(targets).map(path -> columns.get(path[0])).toList();
      return columns.stream()
          .filter(column -> !named.isEmpty() && !named.contains(column))
          .toList();
    }

    @Override
    public ChangelogMode getChangelogMode() {
      return wrapped.getChangelogMode();
    }
  }
}
