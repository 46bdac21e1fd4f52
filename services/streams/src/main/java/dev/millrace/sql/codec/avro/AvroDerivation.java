package dev.millrace.sql.codec.avro;

import dev.millrace.sql.UserError;
import java.util.ArrayList;
import java.util.List;
import org.apache.avro.LogicalTypes;
import org.apache.avro.Schema;
import org.apache.avro.Schema.Type;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;

/**
 * Derives an Avro schema from a SQL type. Flink's AvroSchemaConverter rejects nanoseconds, and
 * TIMESTAMP_LTZ within an array.
 */
public final class AvroDerivation {
  private AvroDerivation() {}

  /** {@code name} names a record, and is the namespace of the records within it. */
  public static Schema schema(LogicalType type, String name) {
    List<LogicalType> children = type.getChildren();
    Schema schema =
        switch (type.getTypeRoot()) {
          case BOOLEAN -> Schema.create(Type.BOOLEAN);
          case TINYINT, SMALLINT, INTEGER -> Schema.create(Type.INT);
          case BIGINT -> Schema.create(Type.LONG);
          case FLOAT -> Schema.create(Type.FLOAT);
          case DOUBLE -> Schema.create(Type.DOUBLE);
          case CHAR, VARCHAR -> Schema.create(Type.STRING);
          case BINARY, VARBINARY -> Schema.create(Type.BYTES);
          case DECIMAL -> {
            DecimalType decimal = (DecimalType) type;
            yield LogicalTypes.decimal(decimal.getPrecision(), decimal.getScale())
                .addToSchema(Schema.create(Type.BYTES));
          }
          case DATE -> LogicalTypes.date().addToSchema(Schema.create(Type.INT));
          case TIME_WITHOUT_TIME_ZONE ->
              LogicalTypes.timeMillis().addToSchema(Schema.create(Type.INT));
          case TIMESTAMP_WITH_LOCAL_TIME_ZONE -> timestamp("timestamp", type);
          case TIMESTAMP_WITHOUT_TIME_ZONE -> timestamp("local-timestamp", type);
          case ARRAY -> Schema.createArray(schema(children.get(0), name));
          case MAP -> {
            if (!children.get(0).is(LogicalTypeFamily.CHARACTER_STRING)) {
              throw new UserError("Avro needs strings as the keys of %s", type);
            }
            yield Schema.createMap(schema(children.get(1), name));
          }
          case ROW -> record((RowType) type, name);
          default -> throw new UserError("Avro has no type for %s", type);
        };
    return type.isNullable() ? Schema.createUnion(Schema.create(Type.NULL), schema) : schema;
  }

  private static Schema record(RowType row, String name) {
    List<Schema.Field> fields = new ArrayList<>();
    for (RowType.RowField field : row.getFields()) {
      if (!field.getName().matches("[A-Za-z_]\\w*")) {
        throw new UserError(
            "Avro allows only letters, digits and '_' in a name; rename the column `%s`",
            field.getName());
      }
      Schema schema = schema(field.getType(), name + "." + field.getName() + "_record");
      // The default makes a new column backward compatible.
      Object fallback = schema.isNullable() ? Schema.Field.NULL_DEFAULT_VALUE : null;
      fields.add(new Schema.Field(field.getName(), schema, null, fallback));
    }
    return Schema.createRecord(name, null, null, false, fields);
  }

  private static Schema timestamp(String kind, LogicalType type) {
    int precision = LogicalTypeChecks.getPrecision(type);
    Schema schema = Schema.create(Type.LONG);
    schema.addProp(
        "logicalType", kind + (precision <= 3 ? "-millis" : precision <= 6 ? "-micros" : "-nanos"));
    return schema;
  }
}
