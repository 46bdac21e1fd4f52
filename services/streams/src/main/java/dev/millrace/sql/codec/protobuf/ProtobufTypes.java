package dev.millrace.sql.codec.protobuf;

import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.FieldDescriptor;
import dev.millrace.sql.codec.Columns;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.types.DataType;

/** The SQL types of Protobuf's types. */
final class ProtobufTypes {
  /** How a message appears in SQL. An OPAQUE message has no known definition. */
  enum Shape {
    ROW,
    TIMESTAMP,
    WRAPPER,
    OPAQUE
  }

  private ProtobufTypes() {}

  static Shape shape(Descriptor message) {
    String file = message.getFile().getName();
    return switch (file) {
      case "google/protobuf/timestamp.proto" -> Shape.TIMESTAMP;
      case "google/protobuf/wrappers.proto" -> Shape.WRAPPER;
      default -> file.endsWith(".placeholder.proto") ? Shape.OPAQUE : Shape.ROW;
    };
  }

  static DataType type(Descriptor message, Columns columns) {
    return switch (shape(message)) {
      case TIMESTAMP -> DataTypes.TIMESTAMP_LTZ(9);
      case WRAPPER -> type(message.findFieldByNumber(1), columns);
      case OPAQUE -> DataTypes.BYTES();
      case ROW -> columns.nested(message, () -> rowType(message, columns));
    };
  }

  private static DataType rowType(Descriptor message, Columns columns) {
    Map<String, DataType> fields = new LinkedHashMap<>();
    message.getFields().forEach(field -> fields.put(field.getName(), type(field, columns)));
    return Columns.row(fields);
  }

  private static DataType type(FieldDescriptor field, Columns columns) {
    if (field.isMapField()) {
      var entry = field.getMessageType().getFields();
      return DataTypes.MAP(type(entry.get(0), columns), type(entry.get(1), columns));
    }
    DataType element =
        switch (field.getType()) {
          case BOOL -> DataTypes.BOOLEAN();
          case INT32, SINT32, SFIXED32 -> DataTypes.INT();
          case INT64, SINT64, SFIXED64, UINT32, FIXED32 -> DataTypes.BIGINT();
          case UINT64, FIXED64 -> DataTypes.DECIMAL(20, 0);
          case FLOAT -> DataTypes.FLOAT();
          case DOUBLE -> DataTypes.DOUBLE();
          case STRING, ENUM -> DataTypes.STRING();
          case BYTES -> DataTypes.BYTES();
          case MESSAGE, GROUP -> type(field.getMessageType(), columns);
        };
    return field.isRepeated() ? DataTypes.ARRAY(element) : element;
  }
}
