package dev.millrace.sql.codec.avro;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Losses;
import dev.millrace.sql.codec.Numbers;
import dev.millrace.sql.codec.Values;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.DecoderFactory;

/** Turns {@link Values} into Avro data, and rejects what the schema cannot hold. */
record AvroWriter(Losses losses) {
  Object write(Object value, Schema schema) {
    boolean rounds = losses.allowsRounding();
    AvroTypes.Logical logical = AvroTypes.logical(schema);
    if (value == null) {
      if (!schema.isNullable()) {
        throw new UserError("it is NULL, but the schema requires a value");
      }
      return null;
    } else if (logical != null) {
      return logical.write().apply(value, rounds);
    }
    return switch (schema.getType()) {
      case NULL -> throw Values.mismatch(value, "NULL");
      case BOOLEAN -> Values.bool(value);
      case INT -> (int) Numbers.integer(value, Integer.SIZE, rounds);
      case LONG -> Numbers.integer(value, Long.SIZE, rounds);
      case FLOAT -> Numbers.toFloat(value, rounds);
      case DOUBLE -> Numbers.toDouble(value, rounds);
      case STRING -> Values.text(value);
      case BYTES -> {
        byte[] bytes = Values.bytes(value);
        if ("big-decimal".equals(schema.getProp("logicalType")) && !isBigDecimal(bytes)) {
          throw Values.mismatch(value, "Avro's encoding of a big-decimal");
        }
        yield ByteBuffer.wrap(bytes);
      }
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

  private GenericRecord writeRecord(Map<?, ?> values, Schema schema) {
    Values.checkFields(values, name -> schema.getField(name) != null);
    GenericRecord record = new GenericData.Record(schema);
    for (Schema.Field field : schema.getFields()) {
      record.put(field.pos(), Values.inField(field.name(), () -> writeField(values, field)));
    }
    return record;
  }

  /** A field without a column has its default. */
  private Object writeField(Map<?, ?> values, Schema.Field field) {
    Object value = values.get(field.name());
    boolean hasColumn = values.containsKey(field.name());
    if (value != null || !field.hasDefaultValue() || (hasColumn && field.schema().isNullable())) {
      return write(value, field.schema());
    } else if (hasColumn) {
      losses.checkDefault();
    }
    return GenericData.get().getDefaultValue(field);
  }

  /**
   * A big-decimal consists of the bytes of its unscaled value, with their length, and its scale.
   */
  private static boolean isBigDecimal(byte[] bytes) {
    var decoder = DecoderFactory.get().binaryDecoder(bytes, null);
    try {
      int length = decoder.readInt();
      if (length <= 0) {
        return false;
      }
      decoder.skipFixed(length);
      decoder.readInt();
      return decoder.isEnd();
    } catch (IOException truncated) {
      return false;
    }
  }

  private Object writeUnion(Object value, Schema union) {
    List<Schema> branches = AvroTypes.branches(union);
    if (branches.size() == 1) {
      return write(value, branches.getFirst());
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
        : write(values.get(set.getFirst()), branches.get(names.indexOf(set.getFirst())));
  }
}
