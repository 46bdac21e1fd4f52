package dev.millrace.sql.format;

import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.JsonText;
import dev.millrace.sql.codec.RowReader;
import dev.millrace.sql.codec.Values;
import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.util.Collector;

/** The format {@code json}: an object is a row, and an array of objects is several rows. */
final class JsonReader extends RecordReader {
  private static final long serialVersionUID = 1;

  private final Map<String, Integer> indexes = new HashMap<>();

  JsonReader(RowReader rows, boolean needsRow) {
    super(rows, needsRow);
    rows.type().getFieldNames().forEach(name -> indexes.put(name, indexes.size()));
  }

  @Override
  void read(byte[] data, Collector<RowData> out) throws IOException {
    if (data.length == 0 && !needsRow) {
      return;
    }
    try (JsonParser parser = JsonText.parser(data)) {
      if (parser.nextToken() == JsonToken.START_ARRAY) {
        if (parser.nextToken() == JsonToken.END_ARRAY && needsRow) {
          throw new UserError("it is an empty array, which has no row");
        }
        for (; parser.currentToken() != JsonToken.END_ARRAY; parser.nextToken()) {
          out.collect(readRow(parser));
        }
      } else {
        out.collect(readRow(parser));
      }
      JsonText.checkEnd(parser);
    }
  }

  /** Reads one object as a row. For speed, it builds no map and skips fields without a column. */
  private RowData readRow(JsonParser parser) throws IOException {
    if (parser.currentToken() != JsonToken.START_OBJECT) {
      throw new UserError("it is not a JSON object");
    }
    GenericRowData row = new GenericRowData(indexes.size());
    boolean[] isPresent = new boolean[indexes.size()];
    for (String name; (name = parser.nextFieldName()) != null; ) {
      parser.nextToken();
      Integer index = indexes.get(name);
      if (index == null) {
        parser.skipChildren();
      } else if (isPresent[index]) {
        throw Values.duplicate(name);
      } else {
        isPresent[index] = true;
        row.setField(index, JsonText.read(parser));
      }
    }
    for (int index = 0; index < row.getArity(); index++) {
      row.setField(index, rows.column(index, row.getField(index), isPresent[index]));
    }
    return row;
  }
}
