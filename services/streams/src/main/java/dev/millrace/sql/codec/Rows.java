package dev.millrace.sql.codec;

import dev.millrace.sql.UserError;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.MapData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;

/** Converts Flink's internal data to {@link Values}. {@link RowReader} does the reverse. */
public final class Rows {
  static final long NANOS_PER_MILLI = 1_000_000;

  private Rows() {}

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
          if (keys.get(index) == null) {
            throw new UserError("a map has the key NULL, which the format cannot express");
          }
          map.put(keys.get(index), values.get(index));
        }
        yield map;
      }
      case ROW -> fromRow((RowData) data, (RowType) type);
      default -> throw new UserError("the type %s is not supported", type);
    };
  }

  public static Map<String, Object> fromRow(RowData row, RowType type) {
    Map<String, Object> record = new LinkedHashMap<>();
    for (int index = 0; index < type.getFieldCount(); index++) {
      RowType.RowField field = type.getFields().get(index);
      Object data = RowData.createFieldGetter(field.getType(), index).getFieldOrNull(row);
      String name = field.getName();
      record.put(name, Values.inField(name, () -> fromFlink(data, field.getType())));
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

  private static LogicalType child(LogicalType type, int index) {
    return type.getChildren().get(index);
  }
}
