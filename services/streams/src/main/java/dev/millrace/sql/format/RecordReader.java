package dev.millrace.sql.format;

import dev.millrace.sql.codec.RowReader;
import java.io.IOException;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.runtime.typeutils.InternalTypeInfo;
import org.apache.flink.util.Collector;

/** Reads a key or a value into any number of rows. A tombstone has none. */
abstract class RecordReader implements DeserializationSchema<RowData> {
  private static final long serialVersionUID = 1;

  final RowReader rows;

  /**
   * Whether a key or a value that yields no row, such as {@code []}, is malformed. Ignoring such a
   * key would drop its value. In a table with a primary key, ignoring such a value would keep the
   * old row until the next compaction.
   */
  final boolean needsRow;

  RecordReader(RowReader rows) {
    this(rows, false);
  }

  RecordReader(RowReader rows, boolean needsRow) {
    this.rows = rows;
    this.needsRow = needsRow;
  }

  abstract void read(byte[] data, Collector<RowData> out) throws IOException;

  @Override
  public void deserialize(byte[] data, Collector<RowData> out) throws IOException {
    if (data != null) {
      read(data, out);
    }
  }

  @Override
  public RowData deserialize(byte[] data) {
    throw new UnsupportedOperationException("the Kafka connector passes a collector");
  }

  @Override
  public boolean isEndOfStream(RowData row) {
    return false;
  }

  @Override
  public TypeInformation<RowData> getProducedType() {
    return InternalTypeInfo.of(rows.type());
  }
}
