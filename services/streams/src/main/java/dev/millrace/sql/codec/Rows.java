package dev.millrace.sql.codec;

import dev.millrace.sql.UserError;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.GenericArrayData;
import org.apache.flink.table.data.GenericMapData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.MapData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;

/**
 * Converts between {@link Values} and Flink's internal data, matching fields by name. Flink's own
 * converters match them by position, so they need a table whose columns mirror one schema version.
 */
public final class Rows {
  private static final long NANOS_PER_MILLI = 1_000_000;

  private Rows() {}

  static Object toFlink(Object value, LogicalType type) {
    if (value == null) {
      if (!type.isNullable()) {
        throw new UserError("it is missing, but its column is NOT NULL");
      }
      return null;
    }
    return switch (type.getTypeRoot()) {
      case BOOLEAN -> Values.bool(value);
      case TINYINT -> (byte) Values.integer(value, Byte.SIZE);
      case SMALLINT -> (short) Values.integer(value, Short.SIZE);
      case INTEGER -> (int) Values.integer(value, Integer.SIZE);
      case BIGINT -> Values.integer(value, Long.SIZE);
      case FLOAT -> Values.number(value).floatValue();
      case DOUBLE -> Values.number(value).doubleValue();
      case DECIMAL -> toDecimal(value, (DecimalType) type);
      case CHAR, VARCHAR -> StringData.fromString(Values.text(value));
      case BINARY, VARBINARY -> Values.bytes(value);
      case DATE -> Math.toIntExact(Values.date(value).toEpochDay());
      case TIME_WITHOUT_TIME_ZONE -> (int) (Values.time(value).toNanoOfDay() / NANOS_PER_MILLI);
      case TIMESTAMP_WITHOUT_TIME_ZONE, TIMESTAMP_WITH_LOCAL_TIME_ZONE -> {
        Instant time = Values.instant(value);
        long unitNanos = (long) Math.pow(10, 9 - LogicalTypeChecks.getPrecision(type));
        yield TimestampData.fromInstant(time.minusNanos(time.getNano() % unitNanos));
      }
      case ARRAY ->
          new GenericArrayData(
              Values.list(value).stream().map(it -> toFlink(it, child(type, 0))).toArray());
      case MAP -> {
        Map<Object, Object> map = new LinkedHashMap<>();
        Values.map(value)
            .forEach((k, v) -> map.put(toFlink(k, child(type, 0)), toFlink(v, child(type, 1))));
        yield new GenericMapData(map);
      }
      case ROW -> toRow(Values.map(value), (RowType) type);
      default -> throw new UserError("the type %s is not supported", type);
    };
  }

  static Object fromFlink(Object data, LogicalType type) {
    if (data == null) {
      return null;
    }
    return switch (type.getTypeRoot()) {
      case BOOLEAN, TINYINT, SMALLINT, INTEGER, BIGINT, FLOAT, DOUBLE, BINARY, VARBINARY -> data;
      case DECIMAL -> ((DecimalData) data).toBigDecimal();
      case CHAR, VARCHAR -> data.toString();
      case DATE -> LocalDate.ofEpochDay((int) data);
      case TIME_WITHOUT_TIME_ZONE -> LocalTime.ofNanoOfDay((int) data * NANOS_PER_MILLI);
      case TIMESTAMP_WITHOUT_TIME_ZONE -> ((TimestampData) data).toLocalDateTime();
      case TIMESTAMP_WITH_LOCAL_TIME_ZONE -> ((TimestampData) data).toInstant();
      case ARRAY -> fromArray((ArrayData) data, child(type, 0));
      case MAP -> {
        List<Object> keys = fromArray(((MapData) data).keyArray(), child(type, 0));
        List<Object> values = fromArray(((MapData) data).valueArray(), child(type, 1));
        Map<Object, Object> map = new LinkedHashMap<>();
        for (int index = 0; index < keys.size(); index++) {
          map.put(keys.get(index), values.get(index));
        }
        yield map;
      }
      case ROW -> fromRow((RowData) data, (RowType) type);
      default -> throw new UserError("the type %s is not supported", type);
    };
  }

  public static RowData toRow(Map<?, ?> record, RowType type) {
    GenericRowData row = new GenericRowData(type.getFieldCount());
    for (int index = 0; index < row.getArity(); index++) {
      RowType.RowField field = type.getFields().get(index);
      Object value = record.get(field.getName());
      row.setField(index, Values.inField(field.getName(), () -> toFlink(value, field.getType())));
    }
    return row;
  }

  public static Map<String, Object> fromRow(RowData row, RowType type) {
    Map<String, Object> record = new LinkedHashMap<>();
    for (int index = 0; index < type.getFieldCount(); index++) {
      RowType.RowField field = type.getFields().get(index);
      Object data = RowData.createFieldGetter(field.getType(), index).getFieldOrNull(row);
      record.put(field.getName(), fromFlink(data, field.getType()));
    }
    return record;
  }

  private static List<Object> fromArray(ArrayData array, LogicalType type) {
    var getter = ArrayData.createElementGetter(type);
    List<Object> list = new ArrayList<>();
    for (int index = 0; index < array.size(); index++) {
      list.add(fromFlink(getter.getElementOrNull(array, index), type));
    }
    return list;
  }

  private static DecimalData toDecimal(Object value, DecimalType type) {
    var data =
        DecimalData.fromBigDecimal(Values.decimal(value), type.getPrecision(), type.getScale());
    if (data == null) {
      throw Values.mismatch(value, type.asSummaryString());
    }
    return data;
  }

  private static LogicalType child(LogicalType type, int index) {
    return type.getChildren().get(index);
  }
}
