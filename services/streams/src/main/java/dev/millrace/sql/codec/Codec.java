package dev.millrace.sql.codec;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import org.apache.flink.table.types.DataType;

/**
 * Converts between the records of one schema and the plain objects that {@link Values} describes. A
 * payload is what follows a record's schema ID. Implementations are thread-safe.
 */
public interface Codec {
  /** The type of a whole record. It is nullable throughout, since any version may drop a field. */
  DataType type();

  /** Whether a record consists of named fields. */
  default boolean hasFields() {
    return Columns.isRow(type());
  }

  /**
   * Decodes a payload that was written with this schema. {@code reader} is the table's schema, or
   * null. It supplies the defaults of missing fields and the names of renamed ones.
   */
  Object decode(ByteBuffer payload, Codec reader) throws IOException;

  void encode(Object value, Losses losses, OutputStream payload) throws IOException;
}
