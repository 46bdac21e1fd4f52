package dev.millrace.sql.format;

import dev.millrace.sql.codec.RowReader;
import dev.millrace.sql.codec.Values;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.Charset;
import java.util.HexFormat;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.util.Collector;

/** The format {@code raw}, in which the whole key or value is the only column. */
final class RawReader extends RecordReader {
  private static final long serialVersionUID = 1;

  private final String charset;

  /** Flink's reader, which is exact for numbers. */
  private final DeserializationSchema<RowData> numbers;

  RawReader(RowReader rows, String charset, DeserializationSchema<RowData> numbers) {
    super(rows);
    this.charset = charset;
    this.numbers = numbers;
  }

  @Override
  public void open(InitializationContext context) throws Exception {
    numbers.open(context);
  }

  /** In this format, a missing key or value is NULL. */
  @Override
  public void deserialize(byte[] data, Collector<RowData> out) throws IOException {
    if (data == null) {
      out.collect(row(null));
    } else {
      read(data, out);
    }
  }

  @Override
  void read(byte[] data, Collector<RowData> out) throws IOException {
    out.collect(
        switch (rows.type().getTypeAt(0).getTypeRoot()) {
          case CHAR, VARCHAR -> row(Values.decode(ByteBuffer.wrap(data), Charset.forName(charset)));
          case BINARY, VARBINARY -> row(data);
          case BOOLEAN -> {
            if (data.length != 1 || (data[0] != 0 && data[0] != 1)) {
              throw Values.mismatch(HexFormat.of().formatHex(data), "the byte 00 or 01");
            }
            yield row(data[0] == 1);
          }
          default -> numbers.deserialize(data);
        });
  }

  private RowData row(Object value) {
    return GenericRowData.of(rows.column(0, value, true));
  }
}
