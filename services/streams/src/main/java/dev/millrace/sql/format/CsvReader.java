package dev.millrace.sql.format;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.RowReader;
import dev.millrace.sql.codec.Values;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.ArrayType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.util.Collector;

/** Reads a record that is one line of CSV, with one field for each column. */
final class CsvReader extends RecordReader {
  private static final long serialVersionUID = 1;

  private final CsvDialect dialect;
  private final Pattern elementDelimiter;
  private final boolean allowsTrailingDelimiter;
  private final boolean ignoresExtraFields;
  private final boolean readsEmptyAsNull;

  CsvReader(RowReader rows, Map<String, String> options, boolean needsRow) {
    super(rows, needsRow);
    dialect = CsvDialect.of(options);
    elementDelimiter = Pattern.compile(dialect.elementDelimiter(), Pattern.LITERAL);
    allowsTrailingDelimiter = !"false".equalsIgnoreCase(options.get("allow-trailing-comma"));
    ignoresExtraFields = Boolean.parseBoolean(options.get("ignore-trailing-unmappable"));
    readsEmptyAsNull = Boolean.parseBoolean(options.get("empty-string-as-null"));
  }

  @Override
  void read(byte[] data, Collector<RowData> out) {
    String text = Values.document(ByteBuffer.wrap(data));
    int start = 0;
    while (dialect.isComment(text, start)) {
      start = nextLine(text, start);
      if (start == text.length()) {
        if (needsRow) {
          throw new UserError("it is a comment, which has no row");
        }
        return;
      }
    }
    List<String> fields = split(text.substring(start));
    int width = rows.type().getFieldCount();
    boolean endsWithDelimiter =
        fields.size() == width + 1 && (fields.get(width) == null || fields.get(width).isEmpty());
    boolean ignoresRest = ignoresExtraFields || (allowsTrailingDelimiter && endsWithDelimiter);
    if (fields.size() < width || (fields.size() > width && !ignoresRest)) {
      throw new UserError("it has %d fields, but its table has %d columns", fields.size(), width);
    }
    GenericRowData row = new GenericRowData(width);
    for (int index = 0; index < width; index++) {
      Object value = value(fields.get(index), rows.type().getTypeAt(index));
      row.setField(index, rows.column(index, value, true));
    }
    out.collect(row);
  }

  private static int nextLine(String text, int start) {
    int index = start;
    while (index < text.length() && !isLineBreak(text.charAt(index))) {
      index++;
    }
    while (index < text.length() && isLineBreak(text.charAt(index))) {
      index++;
    }
    return index;
  }

  /** Returns the text of each field, or null for NULL. */
  private List<String> split(String line) {
    int end = line.length();
    while (end > 0 && isLineBreak(line.charAt(end - 1))) {
      end--;
    }
    CharBuffer rest = CharBuffer.wrap(line.toCharArray(), 0, end);
    List<String> fields = new ArrayList<>();
    do {
      if (dialect.trimsSpaces()) {
        skipSpaces(rest);
      }
      String field =
          skip(rest, dialect.quote())
              ? readQuoted(line, rest, fields.size())
              : readPlain(line, rest);
      fields.add(readsEmptyAsNull && "".equals(field) ? null : field);
    } while (skip(rest, dialect.delimiter()));
    if (rest.hasRemaining()) {
      throw new UserError("it has a second line, or text after a closing quote");
    }
    return fields;
  }

  /** Like {@link #readQuoted}, overwrites the field in the buffer with its unescaped text. */
  private String readPlain(String line, CharBuffer rest) {
    int start = rest.position();
    int end = start;
    while (rest.hasRemaining() && peek(rest) != dialect.delimiter() && !isLineBreak(peek(rest))) {
      rest.put(end++, readCharacter(rest));
    }
    String raw = trim(line.substring(start, rest.position()));
    if (raw.equals(dialect.nullLiteral())) {
      return null;
    }
    return end == rest.position() ? raw : trim(new String(rest.array(), start, end - start));
  }

  private String trim(String text) {
    return dialect.trimsSpaces() ? text.strip() : text;
  }

  private String readQuoted(String line, CharBuffer rest, int column) {
    int start = rest.position();
    int end = start;
    while (rest.hasRemaining()) {
      if (!skip(rest, dialect.quote())) {
        rest.put(end++, readCharacter(rest));
      } else if (skip(rest, dialect.quote())) {
        rest.put(end++, (char) dialect.quote());
      } else {
        boolean isNull =
            rest.position() - 1 - start == dialect.nullLiteral().length()
                && line.startsWith(dialect.nullLiteral(), start)
                && column < rows.type().getFieldCount()
                && !CsvDialect.quotesMakeValue(rows.type().getTypeAt(column));
        skipSpaces(rest);
        return isNull ? null : new String(rest.array(), start, end - start);
      }
    }
    throw new UserError("it has a quote that is not closed");
  }

  private char readCharacter(CharBuffer rest) {
    char next = rest.get();
    if (next != dialect.escape()) {
      return next;
    } else if (!rest.hasRemaining()) {
      throw new UserError("it ends with the escape character");
    }
    char escaped = rest.get();
    return switch (escaped) {
      case '0' -> '\0';
      case 'n' -> '\n';
      case 'r' -> '\r';
      case 't' -> '\t';
      default -> escaped;
    };
  }

  private void skipSpaces(CharBuffer rest) {
    while (dialect.delimiter() != ' ' && rest.hasRemaining() && peek(rest) == ' ') {
      rest.get();
    }
  }

  private static boolean skip(CharBuffer rest, int expected) {
    boolean isNext = rest.hasRemaining() && peek(rest) == expected;
    if (isNext) {
      rest.get();
    }
    return isNext;
  }

  private static char peek(CharBuffer rest) {
    return rest.array()[rest.position()];
  }

  private static boolean isLineBreak(char character) {
    return character == '\n' || character == '\r';
  }

  /** Splits the field of an array or a row into its elements. */
  private Object value(String field, LogicalType type) {
    if (field == null || !(type instanceof ArrayType || type instanceof RowType)) {
      return field;
    }
    List<String> elements = new ArrayList<>();
    if (!field.isEmpty()) {
      for (String element : elementDelimiter.split(field, -1)) {
        elements.add(element.equals(dialect.nullLiteral()) ? null : element);
      }
    }
    if (!(type instanceof RowType row)) {
      return elements;
    } else if (elements.size() != row.getFieldCount()) {
      throw Values.mismatch(field, row.getFieldCount() + " elements");
    }
    Map<String, String> record = new HashMap<>();
    row.getFieldNames().forEach(name -> record.put(name, elements.get(record.size())));
    return record;
  }
}
