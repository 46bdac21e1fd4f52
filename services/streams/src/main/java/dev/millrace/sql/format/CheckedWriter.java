package dev.millrace.sql.format;

import dev.millrace.sql.UserError;
import java.nio.charset.Charset;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.table.data.RowData;

/**
 * Fails the job if a format cannot write a row, since a restart would only fail at the same row.
 *
 * @param charset the character set that must be able to encode the row's only column, or null
 */
record CheckedWriter(String format, SerializationSchema<RowData> writer, String charset)
    implements SerializationSchema<RowData> {
  @Override
  public void open(InitializationContext context) throws Exception {
    writer.open(context);
  }

  @Override
  public byte[] serialize(RowData row) {
    try {
      byte[] data = writer.serialize(row);
      // Java writes a question mark for a character that the character set lacks.
      if (charset != null
          && data != null
          && !new String(data, Charset.forName(charset)).equals(row.getString(0).toString())) {
        throw new UserError("%s cannot encode '%.80s'", charset, row.getString(0));
      }
      return data;
    } catch (RuntimeException error) {
      throw new SuppressRestartsException(
          new UserError("a row does not fit the format %s: %s", format, UserError.describe(error)));
    }
  }
}
