package dev.millrace.sql.codec.json;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import dev.millrace.sql.UserError;
import java.io.IOException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.types.DataType;

/** Infers a table's columns from sample JSON records. */
public final class ColumnInference {
  /** The hidden column with each record's timestamp, which is the table's event time. */
  private static final String RECORD_TIME = "record_time";

  private static final String TIMESTAMP = "\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d(\\.\\d{1,9})?";
  private static final int MAX_DEPTH = 8;

  private ColumnInference() {}

  public static Schema infer(String topic, List<byte[]> values) {
    ObjectMapper mapper = new ObjectMapper();
    List<JsonNode> objects = new ArrayList<>();
    for (byte[] value : values) {
      try {
        objects.add(mapper.readTree(value == null ? new byte[0] : value));
      } catch (IOException notJson) {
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

  private static Map<String, DataType> fields(List<JsonNode> objects, int depth) {
    Map<String, List<JsonNode>> values = new LinkedHashMap<>();
    for (JsonNode object : objects) {
      for (var field : object.properties()) {
        values.computeIfAbsent(field.getKey(), name -> new ArrayList<>()).add(field.getValue());
      }
    }
    values.keySet().removeIf(String::isBlank);
    Map<String, DataType> types = new LinkedHashMap<>();
    values.forEach((name, samples) -> types.put(name, type(samples, depth)));
    return types;
  }

  /** Returns the narrowest type of all samples. A STRING column accepts any JSON value. */
  private static DataType type(List<JsonNode> samples, int depth) {
    List<JsonNode> values = samples.stream().filter(value -> !value.isNull()).toList();
    Predicate<Predicate<JsonNode>> all =
        test -> !values.isEmpty() && values.stream().allMatch(test);
    if (all.test(JsonNode::isBoolean)) {
      return DataTypes.BOOLEAN();
    } else if (all.test(value -> value.isIntegralNumber() && value.canConvertToLong())) {
      return DataTypes.BIGINT();
    } else if (all.test(JsonNode::isNumber)) {
      return DataTypes.DOUBLE();
    } else if (all.test(value -> value.asText().matches(TIMESTAMP + "Z"))) {
      return DataTypes.TIMESTAMP_LTZ(3);
    } else if (all.test(value -> value.asText().matches(TIMESTAMP))) {
      return DataTypes.TIMESTAMP(3);
    } else if (depth < MAX_DEPTH && all.test(JsonNode::isArray)) {
      List<JsonNode> elements = new ArrayList<>();
      values.forEach(array -> array.forEach(elements::add));
      return DataTypes.ARRAY(type(elements, depth + 1));
    } else if (depth < MAX_DEPTH && all.test(JsonNode::isObject)) {
      List<DataTypes.Field> fields = new ArrayList<>();
      fields(values, depth + 1).forEach((name, type) -> fields.add(DataTypes.FIELD(name, type)));
      return fields.isEmpty() ? DataTypes.STRING() : DataTypes.ROW(fields);
    }
    return DataTypes.STRING();
  }
}
