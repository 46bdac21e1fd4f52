package dev.millrace.sql.codec.json;

import com.networknt.schema.InputFormat;
import com.networknt.schema.Schema;
import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Codec;
import dev.millrace.sql.codec.Columns;
import dev.millrace.sql.codec.JsonText;
import dev.millrace.sql.codec.Losses;
import dev.millrace.sql.codec.Times;
import dev.millrace.sql.codec.Values;
import dev.millrace.sql.codec.json.JsonDocuments.Node;
import dev.millrace.sql.codec.json.JsonDocuments.Shape;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.types.DataType;

/** JSON with a JSON Schema. Records are validated when they are written, not when they are read. */
public final class JsonCodec implements Codec {
  private final JsonDocuments documents;
  private final Map<Object, Shape> shapes = new IdentityHashMap<>();
  private Schema validator;

  public JsonCodec(JsonDocuments documents) {
    this.documents = documents;
  }

  @Override
  public DataType type() {
    return type(documents.root, new Columns());
  }

  @Override
  public boolean hasFields() {
    return shape(documents.root).type().matches("object|any");
  }

  @Override
  public Object decode(ByteBuffer payload, Codec reader) throws IOException {
    return JsonText.parse(payload);
  }

  @Override
  public void encode(Object value, Losses losses, OutputStream payload) throws IOException {
    byte[] json = Values.JSON.writeValueAsBytes(write(value, documents.root));
    String text = new String(json, StandardCharsets.UTF_8);
    for (var violation : validator().validate(text, InputFormat.JSON)) {
      throw new UserError("%s: %s", violation.getInstanceLocation(), violation.getMessage());
    }
    payload.write(json);
  }

  private DataType type(Node node, Columns columns) {
    Shape shape = shape(node);
    return switch (shape.type()) {
      case "boolean" -> DataTypes.BOOLEAN();
      case "integer" -> DataTypes.BIGINT();
      case "number" -> DataTypes.DOUBLE();
      case "string" ->
          switch (shape.format) {
            case "date-time" -> DataTypes.TIMESTAMP_LTZ(6);
            case "date" -> DataTypes.DATE();
            default -> DataTypes.STRING();
          };
      case "array", "object" -> columns.nested(shape.identity, () -> nestedType(shape, columns));
      default -> DataTypes.STRING();
    };
  }

  private DataType nestedType(Shape shape, Columns columns) {
    if (shape.type().equals("array")) {
      return shape.items == null ? DataTypes.STRING() : DataTypes.ARRAY(type(shape.items, columns));
    } else if (shape.properties.isEmpty() && shape.otherProperties != null) {
      return DataTypes.MAP(DataTypes.STRING(), type(shape.otherProperties, columns));
    }
    Map<String, DataType> fields = new LinkedHashMap<>();
    shape.properties.forEach((name, property) -> fields.put(name, type(property, columns)));
    fields.keySet().removeIf(String::isBlank);
    return Columns.row(fields);
  }

  /** {@code node} is null where the schema allows any value. */
  private Object write(Object value, Node node) {
    if (value == null || node == null) {
      return value;
    }
    Shape shape = shape(node);
    return switch (shape.type()) {
      case "string" -> shape.format.equals("date-time") ? Times.instant(value, 9, false) : value;
      case "array" ->
          value instanceof String
              ? Values.list(value)
              : Values.list(value).stream().map(it -> write(it, shape.items)).toList();
      case "object" -> value instanceof String ? Values.map(value) : writeObject(value, shape);
      case "any" -> value instanceof String text ? writeAny(text) : value;
      default -> value;
    };
  }

  private Map<String, Object> writeObject(Object value, Shape shape) {
    Map<String, Object> object = new LinkedHashMap<>();
    for (var entry : Values.map(value).entrySet()) {
      String name = Values.text(entry.getKey());
      Node property = shape.properties.getOrDefault(name, shape.otherProperties);
      // An optional property may be absent even where it may not be null.
      if (entry.getValue() != null || shape.required.contains(name) || shape.properties.isEmpty()) {
        object.put(name, Values.inField(name, () -> write(entry.getValue(), property)));
      }
    }
    return object;
  }

  /** The STRING of a value without a single type is JSON text if it parses, and else a string. */
  private static Object writeAny(String text) {
    try {
      Object parsed = Values.parse(text);
      return parsed == null || parsed instanceof String ? text : parsed;
    } catch (UserError notJson) {
      return text;
    }
  }

  private synchronized Shape shape(Node node) {
    return shapes.computeIfAbsent(node.json(), _ -> documents.shape(node));
  }

  private synchronized Schema validator() {
    validator = validator == null ? documents.validator() : validator;
    return validator;
  }
}
