package dev.millrace.sql.codec.avro;

import dev.millrace.sql.codec.Columns;
import dev.millrace.sql.codec.Values;
import java.math.BigDecimal;
import java.math.RoundingMode;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Function;
import org.apache.avro.Conversion;
import org.apache.avro.Conversions;
import org.apache.avro.LogicalTypes;
import org.apache.avro.Schema;
import org.apache.avro.data.TimeConversions;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.DecimalType;

/** The SQL types of Avro's types, and the conversions of its logical types. */
final class AvroTypes {
  /** {@code coercion} turns a plain object into the class that {@code conversion} takes. */
  record Logical(Conversion<?> conversion, DataType type, Function<Object, Object> coercion) {}

  private static final Map<String, Logical> LOGICAL = new LinkedHashMap<>();

  static {
    Function<Object, Object> local =
        it -> LocalDateTime.ofInstant(Values.instant(it), ZoneOffset.UTC);
    add(new Conversions.UUIDConversion(), DataTypes.STRING(), it -> UUID.fromString("" + it));
    add(new TimeConversions.DateConversion(), DataTypes.DATE(), Values::date);
    add(new TimeConversions.TimeMillisConversion(), DataTypes.TIME(3), Values::time);
    add(new TimeConversions.TimeMicrosConversion(), DataTypes.TIME(3), Values::time);
    add(
        new TimeConversions.TimestampMillisConversion(),
        DataTypes.TIMESTAMP_LTZ(3),
        Values::instant);
    add(
        new TimeConversions.TimestampMicrosConversion(),
        DataTypes.TIMESTAMP_LTZ(6),
        Values::instant);
    add(
        new TimeConversions.TimestampNanosConversion(),
        DataTypes.TIMESTAMP_LTZ(9),
        Values::instant);
    add(new TimeConversions.LocalTimestampMillisConversion(), DataTypes.TIMESTAMP(3), local);
    add(new TimeConversions.LocalTimestampMicrosConversion(), DataTypes.TIMESTAMP(6), local);
    add(new TimeConversions.LocalTimestampNanosConversion(), DataTypes.TIMESTAMP(9), local);
  }

  private AvroTypes() {}

  /** Returns null if the schema has no logical type, or one without a conversion. */
  static Logical logical(Schema schema) {
    if (schema.getLogicalType() instanceof LogicalTypes.Decimal decimal) {
      DataType type =
          decimal.getPrecision() <= DecimalType.MAX_PRECISION
              ? DataTypes.DECIMAL(decimal.getPrecision(), decimal.getScale())
              : DataTypes.STRING();
      return new Logical(
          new Conversions.DecimalConversion(),
          type,
          it ->
              Values.decimal(it instanceof String text ? new BigDecimal(text) : it)
                  .setScale(decimal.getScale(), RoundingMode.HALF_UP));
    } else if (schema.getLogicalType() == null || schema.getType() == Schema.Type.STRING) {
      // Serializers do not check that a string with the logical type `uuid` holds one.
      return null;
    }
    return LOGICAL.get(schema.getLogicalType().getName());
  }

  /** Returns the types of a union other than null, or else the schema itself. */
  static List<Schema> branches(Schema schema) {
    return schema.isUnion()
        ? schema.getTypes().stream().filter(it -> it.getType() != Schema.Type.NULL).toList()
        : List.of(schema);
  }

  /** A union of several types is a ROW with a field for each, and this is the field's name. */
  static String branchName(Schema branch, List<Schema> branches) {
    long namesakes = branches.stream().filter(it -> it.getName().equals(branch.getName())).count();
    return namesakes > 1 ? branch.getFullName() : branch.getName();
  }

  static DataType type(Schema schema, Columns columns) {
    if (logical(schema) != null) {
      return logical(schema).type();
    }
    return switch (schema.getType()) {
      case BOOLEAN -> DataTypes.BOOLEAN();
      case INT -> DataTypes.INT();
      case LONG -> DataTypes.BIGINT();
      case FLOAT -> DataTypes.FLOAT();
      case DOUBLE -> DataTypes.DOUBLE();
      case BYTES, FIXED -> DataTypes.BYTES();
      case STRING, ENUM, NULL -> DataTypes.STRING();
      case ARRAY -> DataTypes.ARRAY(type(schema.getElementType(), columns));
      case MAP -> DataTypes.MAP(DataTypes.STRING(), type(schema.getValueType(), columns));
      case RECORD -> columns.nested(schema, () -> recordType(schema, columns));
      case UNION -> unionType(branches(schema), columns);
    };
  }

  private static DataType recordType(Schema record, Columns columns) {
    Map<String, DataType> fields = new LinkedHashMap<>();
    record.getFields().forEach(field -> fields.put(field.name(), type(field.schema(), columns)));
    return Columns.row(fields);
  }

  private static DataType unionType(List<Schema> branches, Columns columns) {
    Map<String, DataType> fields = new LinkedHashMap<>();
    branches.forEach(branch -> fields.put(branchName(branch, branches), type(branch, columns)));
    return fields.size() == 1 ? fields.values().iterator().next() : Columns.row(fields);
  }

  private static void add(
      Conversion<?> conversion, DataType type, Function<Object, Object> coercion) {
    LOGICAL.put(conversion.getLogicalTypeName(), new Logical(conversion, type, coercion));
  }
}
