package dev.millrace.sql.codec.avro;

import dev.millrace.sql.codec.Columns;
import dev.millrace.sql.codec.Numbers;
import dev.millrace.sql.codec.Times;
import dev.millrace.sql.codec.Values;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.time.temporal.ChronoField;
import java.time.temporal.ChronoUnit;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.BiFunction;
import java.util.function.Function;
import org.apache.avro.Conversions;
import org.apache.avro.LogicalTypes;
import org.apache.avro.Schema;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.DecimalType;

/** The SQL types of Avro's types, and the conversions of its logical types. */
final class AvroTypes {
  /**
   * A logical type. {@code read} turns Avro's datum into a plain object. {@code write} does the
   * reverse, and its second argument says whether it may round.
   */
  record Logical(
      DataType type, Function<Object, Object> read, BiFunction<Object, Boolean, Object> write) {}

  private static final Map<String, Logical> LOGICAL =
      Map.of(
          "date",
          new Logical(
              DataTypes.DATE(),
              datum -> LocalDate.ofEpochDay(count(datum)),
              (value, _) -> Math.toIntExact(Times.date(value).toEpochDay())),
          "time-millis",
          new Logical(
              DataTypes.TIME(3),
              datum -> LocalTime.ofNanoOfDay(Math.multiplyExact(count(datum), 1_000_000)),
              (value, rounds) -> Times.time(value, 3, rounds).get(ChronoField.MILLI_OF_DAY)),
          // Flink has no finer TIME. A column that is declared as STRING keeps the microseconds.
          "time-micros",
          new Logical(
              DataTypes.TIME(3),
              datum -> LocalTime.ofNanoOfDay(Math.multiplyExact(count(datum), 1_000)),
              (value, rounds) -> Times.time(value, 6, rounds).getLong(ChronoField.MICRO_OF_DAY)),
          "timestamp-millis",
          timestamp(ChronoUnit.MILLIS, 3),
          "timestamp-micros",
          timestamp(ChronoUnit.MICROS, 6),
          "timestamp-nanos",
          timestamp(ChronoUnit.NANOS, 9),
          "local-timestamp-millis",
          localTimestamp(ChronoUnit.MILLIS, 3),
          "local-timestamp-micros",
          localTimestamp(ChronoUnit.MICROS, 6),
          "local-timestamp-nanos",
          localTimestamp(ChronoUnit.NANOS, 9));

  private AvroTypes() {}

  /** Returns null if the schema has no logical type, or one without a conversion. */
  static Logical logical(Schema schema) {
    if (schema.getLogicalType() instanceof LogicalTypes.Decimal decimal) {
      return decimal(schema, decimal);
    } else if (schema.getLogicalType() == null || schema.getType() == Schema.Type.STRING) {
      // Serializers do not check that a string with the logical type `uuid` holds one.
      return null;
    }
    String name = schema.getLogicalType().getName();
    return name.equals("uuid") ? uuid(schema) : LOGICAL.get(name);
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

  private static Logical decimal(Schema schema, LogicalTypes.Decimal decimal) {
    int precision = decimal.getPrecision();
    int scale = decimal.getScale();
    return new Logical(
        precision <= DecimalType.MAX_PRECISION
            ? DataTypes.DECIMAL(precision, scale)
            : DataTypes.STRING(),
        datum -> new BigDecimal(new BigInteger(AvroReader.bytes(datum)), scale),
        (value, rounds) ->
            Conversions.convertToRawType(
                Numbers.decimal(value, precision, scale, rounds),
                schema,
                decimal,
                new Conversions.DecimalConversion()));
  }

  private static Logical uuid(Schema fixed) {
    var conversion = new Conversions.UUIDConversion();
    return new Logical(
        DataTypes.STRING(),
        datum -> Conversions.convertToLogicalType(datum, fixed, fixed.getLogicalType(), conversion),
        (value, _) -> {
          // Java also parses groups with too few or too many digits.
          UUID uuid = UUID.fromString(Values.text(value));
          if (!uuid.toString().equalsIgnoreCase(Values.text(value))) {
            throw Values.mismatch(value, "a UUID");
          }
          return conversion.toFixed(uuid, fixed, fixed.getLogicalType());
        });
  }

  private static Logical timestamp(ChronoUnit unit, int digits) {
    return new Logical(
        DataTypes.TIMESTAMP_LTZ(digits),
        datum -> Instant.EPOCH.plus(count(datum), unit),
        (value, rounds) -> sinceEpoch(Times.instant(value, digits, rounds), digits));
  }

  private static Logical localTimestamp(ChronoUnit unit, int digits) {
    return new Logical(
        DataTypes.TIMESTAMP(digits),
        datum -> LocalDateTime.ofInstant(Instant.EPOCH.plus(count(datum), unit), ZoneOffset.UTC),
        (value, rounds) -> sinceEpoch(Times.localTimestamp(value, digits, rounds), digits));
  }

  private static long count(Object datum) {
    return Numbers.integer(datum, Long.SIZE, false);
  }

  /** Returns the count of units since 1970. Nanoseconds cover only the years 1677 to 2262. */
  private static long sinceEpoch(Instant time, int digits) {
    var seconds = BigDecimal.valueOf(time.getEpochSecond());
    try {
      return seconds
          .add(BigDecimal.valueOf(time.getNano(), 9))
          .movePointRight(digits)
          .longValueExact();
    } catch (ArithmeticException overflow) {
      throw Values.mismatch(
          time, "a time in the range of Avro's timestamps with " + digits + " digits");
    }
  }
}
