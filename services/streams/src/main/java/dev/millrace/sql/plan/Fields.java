package dev.millrace.sql.plan;

import java.lang.reflect.Field;

/** Accesses private fields of Flink. FieldsTest has a test for each field that is used. */
final class Fields {
  private Fields() {}

  static Object get(Object object, String name) {
    try {
      return find(object, name).get(object);
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("this version of Flink is unsupported", error);
    }
  }

  static void set(Object object, String name, Object value) {
    try {
      find(object, name).set(object, value);
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("this version of Flink is unsupported", error);
    }
  }

  private static Field find(Object object, String name) throws NoSuchFieldException {
    Field field = object.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }
}
