package dev.millrace.sql.codec.avro;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Values;
import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.Conversions;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericRecord;

/** Turns {@link Values} into Avro data, and rejects what the schema cannot hold. */
final class AvroWriter {
  private AvroWriter() {}

  static Object write(Object value, Schema schema) {
    AvroTypes.Logical logical = AvroTypes.logical(schema);
    if (value == null) {
      if (!schema.isNullable()) {
        throw new UserError("it is NULL, but the schema requires a value");
      }
      return null;
    } else if (logical != null) {
      return Conversions.convertToRawType(
          logical.coercion().apply(value), schema, schema.getLogicalType(), logical.conversion());
    }
    return switch (schema.getType()) {
      case NULL -> throw Values.mismatch(value, "NULL");
      case BOOLEAN -> Values.bool(value);
      case INT -> (int) Values.integer(value, Integer.SIZE);
      case LONG -> Values.integer(value, Long.SIZE);
      case FLOAT -> Values.number(value).floatValue();
      case DOUBLE -> Values.number(value).doubleValue();
      case STRING -> Values.text(value);
      case BYTES -> ByteBuffer.wrap(Values.bytes(value));
      case FIXED -> {
        if (Values.bytes(value).length != schema.getFixedSize()) {
          throw Values.mismatch(value, schema.getFixedSize() + " bytes");
        }
        yield new GenericData.Fixed(schema, Values.bytes(value));
      }
      case ENUM -> {
        if (!schema.hasEnumSymbol(Values.text(value))) {
          throw Values.mismatch(value, "one of " + schema.getEnumSymbols());
        }
        yield new GenericData.EnumSymbol(schema, Values.text(value));
      }
      case ARRAY ->
          Values.list(value).stream().map(it -> write(it, schema.getElementType())).toList();
      case MAP -> {
        Map<String, Object> map = new LinkedHashMap<>();
        Values.map(value)
            .forEach((k, v) -> map.put(Values.text(k), write(v, schema.getValueType())));
        yield map;
      }
      case RECORD -> writeRecord(Values.map(value), schema);
      case UNION -> writeUnion(value, schema);
    };
  }

  private static GenericRecord writeRecord(Map<?, ?> values, Schema schema) {
    Values.checkFields(values, name -> schema.getField(name) != null);
    GenericRecord record = new GenericData.Record(schema);
    for (Schema.Field field : schema.getFields()) {
      Object value = values.get(field.name());
      boolean isExplicit = values.containsKey(field.name()) && field.schema().isNullable();
      record.put(
          field.pos(),
          value == null && !isExplicit && field.hasDefaultValue()
              ? GenericData.get().getDefaultValue(field)
              : Values.inField(field.name(), () -> write(value, field.schema())));
    }
    return record;
  }

  private static Object writeUnion(Object value, Schema union) {
    List<Schema> branches = AvroTypes.branches(union);
    if (branches.size() == 1) {
      return write(value, branches.get(0));
    }
    Map<?, ?> values = Values.map(value);
    List<String> names = branches.stream().map(it -> AvroTypes.branchName(it, branches)).toList();
    Values.checkFields(values, names::contains);
    List<String> set = names.stream().filter(name -> values.get(name) != null).toList();
    if (set.size() > 1) {
      throw new UserError("only one of %s may be set", set);
    }
    return set.isEmpty()
        ? write(null, union)
        : write(values.get(set.get(0)), branches.get(names.indexOf(set.get(0))));
  }
}
