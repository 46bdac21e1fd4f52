package dev.millrace.sql.format;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Rows;
import dev.millrace.sql.codec.Values;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.Base64;
import java.util.Collection;
import java.util.Map;
import java.util.StringJoiner;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;

/**
 * Writes a row as one line of CSV, and fails if {@link CsvReader} would read a different row from
 * it. Flink's writer gives NULL and the empty string the same text.
 */
record CsvWriter(RowType type, CsvDialect dialect, boolean usesExponents)
    implements SerializationSchema<RowData> {
  /** Flink quotes any longer text. Quoting the same texts keeps the bytes of existing keys. */
  private static final int MAX_UNQUOTED_LENGTH = 24;

  @Override
  public byte[] serialize(RowData row) {
    StringJoiner line = new StringJoiner(String.valueOf(dialect.delimiter()));
    int index = 0;
    for (var entry : Rows.fromRow(row, type).entrySet()) {
      int column = index++;
      line.add(Values.inField(entry.getKey(), () -> field(entry.getValue(), column)));
    }
    return line.toString().getBytes(StandardCharsets.UTF_8);
  }

  private String field(Object value, int column) {
    if (value == null) {
      if (looksLikeSyntax(dialect.nullLiteral(), column)) {
        throw new UserError(
            "'%s' would not be read as NULL; change 'csv.null-literal'", dialect.nullLiteral());
      }
      return dialect.nullLiteral();
    }
    String text = text(value);
    if (dialect.escape() != CsvDialect.NONE) {
      text = doubled(text, dialect.escape());
    }
    boolean looksLikeNull = text.equals(dialect.nullLiteral());
    if (looksLikeNull && !CsvDialect.quotesMakeValue(type.getTypeAt(column))) {
      throw new UserError("'%s' would be read as NULL; change 'csv.null-literal'", text);
    }
    boolean needsQuotes = looksLikeNull || looksLikeSyntax(text, column);
    if (dialect.quote() == CsvDialect.NONE) {
      if (needsQuotes) {
        throw new UserError("'%.80s' needs quotes; remove 'csv.disable-quote-character'", text);
      }
      return text;
    }
    boolean isText = !(value instanceof Number || value instanceof Boolean);
    char quote = (char) dialect.quote();
    return needsQuotes || (isText && !isPlain(text)) ? quote + doubled(text, quote) + quote : text;
  }

  /** Whether {@link CsvReader} would take part of this text as CSV syntax unless it is quoted. */
  private boolean looksLikeSyntax(String text, int column) {
    return text.indexOf(dialect.delimiter()) >= 0
        || text.indexOf('\n') >= 0
        || text.indexOf('\r') >= 0
        || text.indexOf(dialect.quote()) == 0
        || (dialect.trimsSpaces() && !text.equals(text.strip()))
        || (column == 0 && (dialect.isComment(text, 0) || text.startsWith(Values.BYTE_ORDER_MARK)));
  }

  private boolean isPlain(String text) {
    int lastSpecial = Math.max(dialect.delimiter(), dialect.quote());
    return text.length() <= MAX_UNQUOTED_LENGTH
        && text.chars().allMatch(next -> next > lastSpecial && next != dialect.escape());
  }

  private String text(Object value) {
    return switch (value) {
      case BigDecimal decimal when usesExponents -> decimal.stripTrailingZeros().toString();
      case BigDecimal decimal -> decimal.toPlainString();
      case byte[] bytes -> Base64.getEncoder().encodeToString(bytes);
      case LocalTime time -> DateTimeFormatter.ISO_LOCAL_TIME.format(time);
      case LocalDateTime time -> LocalDate.from(time) + " " + text(time.toLocalTime());
      case Instant time -> text(LocalDateTime.ofInstant(time, ZoneOffset.UTC)) + "Z";
      case Map<?, ?> row -> join(row.values());
      case Collection<?> array -> join(array);
      default -> value.toString();
    };
  }

  private String join(Collection<?> elements) {
    StringJoiner joined = new StringJoiner(dialect.elementDelimiter());
    for (Object element : elements) {
      String text = element == null ? dialect.nullLiteral() : text(element);
      if (text.contains(dialect.elementDelimiter())) {
        throw new UserError(
            "the element '%.80s' contains the delimiter; set 'csv.array-element-delimiter'", text);
      } else if (element != null && text.equals(dialect.nullLiteral())) {
        throw new UserError("the element '%s' would be read as NULL; set 'csv.null-literal'", text);
      }
      joined.add(text);
    }
    if (joined.length() == 0 && !elements.isEmpty()) {
      throw new UserError("its only element has no text, so CSV would lose that element");
    }
    return joined.toString();
  }

  private static String doubled(String text, int character) {
    String single = Character.toString(character);
    return text.replace(single, single + single);
  }
}
