package dev.millrace.sql.codec;

import dev.millrace.sql.UserError;
import java.util.ArrayList;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.RowType;

/** Bounds the SQL type of one schema. What has no SQL type becomes a STRING with JSON text. */
public final class Columns {
  private static final int MAX_DEPTH = 64;

  /** A small schema that reuses its types can expand exponentially. */
  private static final int MAX_NESTED_TYPES = 10_000;

  private final Set<Object> enclosing = Collections.newSetFromMap(new IdentityHashMap<>());
  private int count;

  public static boolean isRow(DataType type) {
    return type.getLogicalType() instanceof RowType;
  }

  public static DataType row(Map<String, DataType> fields) {
    List<DataTypes.Field> list = new ArrayList<>();
    fields.forEach((name, type) -> list.add(DataTypes.FIELD(name, type)));
    return list.isEmpty() ? DataTypes.STRING() : DataTypes.ROW(list);
  }

  /** Returns the type of a part of the schema, unless that part is nested within itself. */
  public DataType nested(Object part, Supplier<DataType> type) {
    if (++count > MAX_NESTED_TYPES) {
      throw new UserError("the schema expands to more than %d types", MAX_NESTED_TYPES);
    } else if (enclosing.size() >= MAX_DEPTH || !enclosing.add(part)) {
      return DataTypes.STRING();
    }
    DataType result = type.get();
    enclosing.remove(part);
    return result;
  }
}
