package dev.millrace.sql.codec;

import dev.millrace.sql.UserError;
import java.io.Serializable;
import java.lang.reflect.Array;
import java.time.Instant;
import java.time.LocalDate;
import java.time.ZoneOffset;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.GenericArrayData;
import org.apache.flink.table.data.GenericMapData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.ArrayType;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.IntType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.MapType;
import org.apache.flink.table.types.logical.MultisetType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.table.types.logical.utils.LogicalTypeUtils;

/**
 * Converts {@link Values} to Flink's internal data. The readers of all formats share this class, so
 * the same rules decide whether a value fits its column.
 *
 * <p>Fields are matched by name. Flink's own converters for Avro match them by position, so they
 * need a table whose columns mirror one schema version.
 *
 * @param needsAllFields whether a missing field is an error, and not NULL
 */
public record RowReader(RowType type, Losses losses, boolean needsAllFields)
    implements Serializable {
  /** Flink holds any TIME in milliseconds, whatever precision its type declares. */
  private static final int TIME_DIGITS = 3;

  public GenericRowData row(Map<?, ?> record) {
    GenericRowData row = new GenericRowData(type.getFieldCount());
    for (int index = 0; index < row.getArity(); index++) {
      String name = type.getFields().get(index).getName();
      Object value = record.get(name);
      row.setField(index, column(index, value, value != null || record.containsKey(name)));
    }
    return row;
  }

  /** Converts the value of one column. {@code isPresent} tells a null from a missing field. */
  public Object column(int index, Object value, boolean isPresent) {
    RowType.RowField field = type.getFields().get(index);
    boolean rounds = losses.allowsRounding() || field.getName().equals(losses.eventTime());
    return field(field, value, isPresent, rounds);
  }

  private Object field(RowType.RowField field, Object value, boolean isPresent, boolean rounds) {
    try {
      if (needsAllFields && !isPresent) {
        throw new UserError("it is missing");
      }
      return convert(value, field.getType(), rounds);
    } catch (RuntimeException error) {
      throw Values.inField(field.getName(), error);
    }
  }

  private Object convert(Object value, LogicalType type, boolean rounds) {
    if (value == null) {
      if (!type.isNullable()) {
        throw new UserError("it is missing, but its column is NOT NULL");
      }
      return null;
    }
    return switch (type.getTypeRoot()) {
      case BOOLEAN -> Values.bool(value);
      case TINYINT -> (byte) Numbers.integer(value, Byte.SIZE, rounds);
      case SMALLINT -> (short) Numbers.integer(value, Short.SIZE, rounds);
      case INTEGER, INTERVAL_YEAR_MONTH -> (int) Numbers.integer(value, Integer.SIZE, rounds);
      case BIGINT, INTERVAL_DAY_TIME -> Numbers.integer(value, Long.SIZE, rounds);
      case FLOAT -> Numbers.toFloat(value, rounds);
      case DOUBLE -> Numbers.toDouble(value, rounds);
      case DECIMAL -> decimal(value, (DecimalType) type, rounds);
      case CHAR, VARCHAR -> string(Values.text(value), type);
      case BINARY, VARBINARY -> {
        byte[] bytes = Values.bytes(value);
        checkLength(value, bytes.length, type);
        yield bytes;
      }
      case DATE -> epochDay(Times.date(value));
      case TIME_WITHOUT_TIME_ZONE ->
          (int) (Times.time(value, TIME_DIGITS, rounds).toNanoOfDay() / Rows.NANOS_PER_MILLI);
      case TIMESTAMP_WITHOUT_TIME_ZONE -> {
        Instant time = Times.localTimestamp(value, LogicalTypeChecks.getPrecision(type), rounds);
        // Flink splits this type into a time and a 32-bit day.
        epochDay(LocalDate.ofInstant(time, ZoneOffset.UTC));
        yield timestamp(time);
      }
      case TIMESTAMP_WITH_LOCAL_TIME_ZONE ->
          timestamp(Times.instant(value, LogicalTypeChecks.getPrecision(type), rounds));
      case ARRAY -> array(Values.list(value), ((ArrayType) type).getElementType(), rounds);
      case MAP ->
          map(value, ((MapType) type).getKeyType(), ((MapType) type).getValueType(), rounds);
      case MULTISET -> map(value, ((MultisetType) type).getElementType(), new IntType(), rounds);
      case ROW -> nestedRow(Values.map(value), (RowType) type, rounds);
      default -> throw new UserError("the type %s is not supported", type);
    };
  }

  private GenericRowData nestedRow(Map<?, ?> record, RowType type, boolean rounds) {
    GenericRowData row = new GenericRowData(type.getFieldCount());
    for (int index = 0; index < row.getArity(); index++) {
      RowType.RowField field = type.getFields().get(index);
      String name = field.getName();
      row.setField(index, field(field, record.get(name), record.containsKey(name), rounds));
    }
    return row;
  }

  private GenericArrayData array(List<?> list, LogicalType type, boolean rounds) {
    // When Flink copies a row, it casts the array to a typed one, so an Object[] would fail.
    Class<?> element = LogicalTypeUtils.toInternalConversionClass(type);
    Object[] array = (Object[]) Array.newInstance(element, list.size());
    Arrays.setAll(array, index -> convert(list.get(index), type, rounds));
    return new GenericArrayData(array);
  }

  private GenericMapData map(Object value, LogicalType keys, LogicalType values, boolean rounds) {
    Map<Object, Object> map = new LinkedHashMap<>();
    for (var entry : Values.map(value).entrySet()) {
      Object key = convert(entry.getKey(), keys, rounds);
      Values.putOnce(map, key, convert(entry.getValue(), values, rounds));
    }
    return new GenericMapData(map);
  }

  private static DecimalData decimal(Object value, DecimalType type, boolean rounds) {
    int precision = type.getPrecision();
    int scale = type.getScale();
    var decimal = Numbers.decimal(value, precision, scale, rounds);
    return DecimalData.fromBigDecimal(decimal, precision, scale);
  }

  private static StringData string(String text, LogicalType type) {
    int length = 0;
    for (int index = 0; index < text.length(); length++) {
      int codePoint = text.codePointAt(index);
      // JSON can escape half of a surrogate pair, which Flink would write as a question mark.
      if (codePoint >= Character.MIN_SURROGATE && codePoint <= Character.MAX_SURROGATE) {
        throw new UserError("it has the unpaired surrogate U+%X, which is not text", codePoint);
      }
      index += Character.charCount(codePoint);
    }
    checkLength(text, length, type);
    return StringData.fromString(text);
  }

  private static void checkLength(Object value, int length, LogicalType type) {
    int limit = LogicalTypeChecks.getLength(type);
    if (length > limit) {
      throw Values.mismatch(value, "a length of at most " + limit);
    }
  }

  private static int epochDay(LocalDate date) {
    long day = date.toEpochDay();
    if (day != (int) day) {
      throw Values.mismatch(date, "a date within five million years");
    }
    return (int) day;
  }

  /** Unlike {@link TimestampData#fromInstant}, this fails if the milliseconds overflow. */
  private static TimestampData timestamp(Instant time) {
    return TimestampData.fromEpochMillis(
        time.toEpochMilli(), (int) (time.getNano() % Rows.NANOS_PER_MILLI));
  }
}
