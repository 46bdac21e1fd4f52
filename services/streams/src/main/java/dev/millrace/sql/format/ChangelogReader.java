package dev.millrace.sql.format;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.JsonText;
import dev.millrace.sql.codec.RowReader;
import dev.millrace.sql.codec.Values;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.apache.flink.api.common.functions.util.ListCollector;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.types.RowKind;
import org.apache.flink.util.Collector;

/** Reads the JSON change events of Debezium, Canal, Maxwell and GoldenGate as changelog rows. */
final class ChangelogReader extends RecordReader {
  static final List<String> FORMATS =
      List.of("debezium-json", "canal-json", "maxwell-json", "ogg-json");

  private static final long serialVersionUID = 1;

  /** One row of the changelog. {@code image} is a JSON object, or null if the event lacks it. */
  private record Change(RowKind kind, Object image) {}

  private final String format;
  private final boolean hasSchema;

  /** The patterns that the event's fields `database` and `table` must match. */
  private final Map<String, Pattern> filters = new HashMap<>();

  /** Flink's reader for a table with only the metadata columns, or null if there are none. */
  private final DeserializationSchema<RowData> metadataReader;

  ChangelogReader(
      RowReader rows,
      String format,
      Map<String, String> options,
      DeserializationSchema<RowData> metadataReader) {
    super(rows);
    this.format = format;
    this.metadataReader = metadataReader;
    hasSchema = Boolean.parseBoolean(options.get("schema-include"));
    for (String field : List.of("database", "table")) {
      if (options.containsKey(field + ".include")) {
        filters.put(field, Pattern.compile(options.get(field + ".include")));
      }
    }
  }

  @Override
  public void open(InitializationContext context) throws Exception {
    if (metadataReader != null) {
      metadataReader.open(context);
    }
  }

  @Override
  void read(byte[] data, Collector<RowData> out) throws IOException {
    if (data.length == 0) {
      return;
    }
    Map<?, ?> root = Values.map(JsonText.parse(ByteBuffer.wrap(data)));
    Map<?, ?> event = hasSchema ? Values.map(root.get("payload")) : root;
    for (var filter : filters.entrySet()) {
      if (!filter.getValue().matcher(Values.text(event.get(filter.getKey()))).matches()) {
        return;
      }
    }
    List<Change> changes = changes(event);
    GenericRowData metadata = metadataReader == null || changes.isEmpty() ? null : metadata(data);
    for (Change change : changes) {
      if (change.image() == null) {
        throw new UserError(
            change.kind() == RowKind.UPDATE_BEFORE || change.kind() == RowKind.DELETE
                ? "it lacks the old row; in PostgreSQL, give the table REPLICA IDENTITY FULL"
                : "it lacks the new row");
      }
      GenericRowData row = rows.row(Values.map(change.image()));
      row = metadata == null ? row : append(row, metadata);
      row.setRowKind(change.kind());
      out.collect(row);
    }
  }

  private List<Change> changes(Map<?, ?> event) {
    return switch (format) {
      case "debezium-json" -> fromImages(event, "op");
      case "ogg-json" -> fromImages(event, "op_type");
      case "maxwell-json" -> fromDifference(event.get("type"), event.get("data"), event.get("old"));
      default -> fromCanal(event);
    };
  }

  /** Debezium and GoldenGate send the whole row before and after the change. */
  private static List<Change> fromImages(Map<?, ?> event, String field) {
    Object before = event.get("before");
    Object after = event.get("after");
    return switch (Values.text(event.get(field))) {
      case "c", "r", "I" -> List.of(new Change(RowKind.INSERT, after));
      case "u", "U" -> update(before, after);
      case "d", "D" -> List.of(new Change(RowKind.DELETE, before));
      default ->
          throw event.containsKey("payload")
              ? new UserError("it has a schema; set 'debezium-json.schema-include' = 'true'")
              : Values.mismatch(event.get(field), "an insert, update or delete in `" + field + "`");
    };
  }

  /** Maxwell and Canal send the row, and the old values of the columns that an update changed. */
  private static List<Change> fromDifference(Object type, Object row, Object old) {
    return switch (Values.text(type)) {
      case "insert", "INSERT" -> List.of(new Change(RowKind.INSERT, row));
      case "delete", "DELETE" -> List.of(new Change(RowKind.DELETE, row));
      case "update", "UPDATE" -> {
        Map<Object, Object> before = new HashMap<>(Values.map(row));
        before.putAll(Values.map(old));
        yield update(before, row);
      }
      default -> throw Values.mismatch(type, "an insert, update or delete in `type`");
    };
  }

  /** An event of Canal has all rows of a statement. CREATE TABLE changes none. */
  private static List<Change> fromCanal(Map<?, ?> event) {
    Object type = event.get("type");
    List<Change> changes = new ArrayList<>();
    List<?> data = "CREATE".equals(type) ? List.of() : Values.list(event.get("data"));
    for (int index = 0; index < data.size(); index++) {
      Object old = "UPDATE".equals(type) ? Values.list(event.get("old")).get(index) : null;
      changes.addAll(fromDifference(type, data.get(index), old));
    }
    return changes;
  }

  private static List<Change> update(Object before, Object after) {
    return List.of(
        new Change(RowKind.UPDATE_BEFORE, before), new Change(RowKind.UPDATE_AFTER, after));
  }

  private GenericRowData metadata(byte[] data) throws IOException {
    List<RowData> found = new ArrayList<>();
    metadataReader.deserialize(data, new ListCollector<>(found));
    return (GenericRowData) found.getFirst();
  }

  private static GenericRowData append(GenericRowData row, GenericRowData metadata) {
    int width = row.getArity();
    GenericRowData all = new GenericRowData(width + metadata.getArity());
    for (int index = 0; index < all.getArity(); index++) {
      all.setField(index, index < width ? row.getField(index) : metadata.getField(index - width));
    }
    return all;
  }
}
