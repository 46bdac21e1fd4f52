package dev.millrace.sql.codec.json;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Columns;
import dev.millrace.sql.codec.JsonText;
import dev.millrace.sql.codec.Losses;
import dev.millrace.sql.codec.RowReader;
import dev.millrace.sql.codec.Values;
import java.io.IOException;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Predicate;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.RowType;

/**
 * Infers a table's columns from sample JSON records. The inferred types hold every sampled value
 * exactly.
 */
public final class ColumnInference {
  /** The hidden column with each record's timestamp, which is the table's event time. */
  private static final String RECORD_TIME = "record_time";

  private static final String TIMESTAMP = "\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d(\\.\\d{1,9})?";
  private static final int MAX_DEPTH = 8;
  private static final int MAX_PRECISION = DecimalType.MAX_PRECISION;

  private ColumnInference() {}

  public static Schema infer(String topic, List<byte[]> values) {
    List<Object> objects = new ArrayList<>();
    for (byte[] value : values) {
      try {
        if (value != null && JsonText.parse(ByteBuffer.wrap(value)) instanceof Map<?, ?> object) {
          objects.add(object);
        }
      } catch (IOException | UserError notJson) {
        // The query reports this record when it reads it.
      }
    }
    Map<String, DataType> fields = fields(objects, 0);
    if (fields.isEmpty()) {
      throw new UserError(
          "topic %s has no JSON objects to infer columns from; declare them with CREATE TABLE",
          topic);
    }
    return withRecordTime(fields);
  }

  public static Schema withRecordTime(Map<String, DataType> fields) {
    Schema.Builder schema = Schema.newBuilder();
    fields.forEach(schema::column);
    if (!fields.containsKey(RECORD_TIME)) {
      schema.columnByMetadata(RECORD_TIME, DataTypes.TIMESTAMP_LTZ(3), "timestamp", true);
      schema.watermark(RECORD_TIME, RECORD_TIME + " - INTERVAL '5' SECOND");
    }
    return schema.build();
  }

  private static Map<String, DataType> fields(List<Object> objects, int depth) {
    Map<String, List<Object>> values = new LinkedHashMap<>();
    for (Object object : objects) {
      for (var field : Values.map(object).entrySet()) {
        String name = (String) field.getKey();
        values.computeIfAbsent(name, _ -> new ArrayList<>()).add(field.getValue());
      }
    }
    values.keySet().removeIf(String::isBlank);
    Map<String, DataType> types = new LinkedHashMap<>();
    values.forEach((name, samples) -> types.put(name, type(samples, depth)));
    return types;
  }

  /** Returns the narrowest type of all samples. A STRING column accepts any JSON value. */
  private static DataType type(List<Object> samples, int depth) {
    List<Object> values = samples.stream().filter(Objects::nonNull).toList();
    Predicate<Predicate<Object>> all = test -> !values.isEmpty() && values.stream().allMatch(test);
    if (all.test(Boolean.class::isInstance)) {
      return DataTypes.BOOLEAN();
    } else if (all.test(value -> value instanceof Long || value instanceof BigInteger)) {
      return firstToHold(values, Stream.of(DataTypes.BIGINT(), decimal(0)));
    } else if (all.test(Number.class::isInstance)) {
      var decimals = IntStream.rangeClosed(0, MAX_PRECISION).mapToObj(ColumnInference::decimal);
      return firstToHold(values, Stream.concat(Stream.of(DataTypes.DOUBLE()), decimals));
    } else if (all.test(value -> value instanceof String text && text.matches(TIMESTAMP + "Z"))) {
      return firstToHold(values, Stream.of(3, 6, 9).map(DataTypes::TIMESTAMP_LTZ));
    } else if (all.test(value -> value instanceof String text && text.matches(TIMESTAMP))) {
      return firstToHold(values, Stream.of(3, 6, 9).map(DataTypes::TIMESTAMP));
    } else if (depth < MAX_DEPTH && all.test(List.class::isInstance)) {
      List<Object> elements = new ArrayList<>();
      values.forEach(array -> elements.addAll(Values.list(array)));
      return DataTypes.ARRAY(type(elements, depth + 1));
    } else if (depth < MAX_DEPTH && all.test(Map.class::isInstance)) {
      return Columns.row(fields(values, depth + 1));
    }
    return DataTypes.STRING();
  }

  private static DataType decimal(int scale) {
    return DataTypes.DECIMAL(MAX_PRECISION, scale);
  }

  private static DataType firstToHold(List<Object> values, Stream<DataType> candidates) {
    return candidates.filter(type -> holds(type, values)).findFirst().orElse(DataTypes.STRING());
  }

  private static boolean holds(DataType type, List<Object> values) {
    var reader = new RowReader(RowType.of(type.getLogicalType()), Losses.NONE, false);
    try {
      values.forEach(value -> reader.column(0, value, true));
      return true;
    } catch (UserError doesNotFit) {
      return false;
    }
  }
}
