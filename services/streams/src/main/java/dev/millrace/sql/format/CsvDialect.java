package dev.millrace.sql.format;

import java.io.Serializable;
import java.util.Map;
import org.apache.commons.text.StringEscapeUtils;
import org.apache.flink.table.types.logical.LogicalType;

/**
 * The syntax of the format {@code csv}, from Flink's options for it.
 *
 * <p>As in PostgreSQL, a field is NULL if it equals {@code nullLiteral} before unescaping, and has
 * no quotes. By default, an empty field is thus NULL, and {@code ""} is the empty string. An array
 * or a row is one field, with {@code elementDelimiter} between its elements, which have no quotes
 * of their own.
 *
 * @param quote the quote character, or {@link #NONE}
 * @param escape the escape character, or {@link #NONE}
 */
record CsvDialect(
    char delimiter,
    int quote,
    int escape,
    String elementDelimiter,
    String nullLiteral,
    boolean allowsComments,
    boolean trimsSpaces)
    implements Serializable {
  static final int NONE = -1;

  static CsvDialect of(Map<String, String> options) {
    boolean hasQuotes = !Boolean.parseBoolean(options.get("disable-quote-character"));
    int quote = hasQuotes ? options.getOrDefault("quote-character", "\"").charAt(0) : NONE;
    int escape =
        options.containsKey("escape-character") ? options.get("escape-character").charAt(0) : NONE;
    return new CsvDialect(
        StringEscapeUtils.unescapeJava(options.getOrDefault("field-delimiter", ",")).charAt(0),
        quote,
        // A quote always escapes a quote, and nothing else.
        escape == quote ? NONE : escape,
        options.getOrDefault("array-element-delimiter", ";"),
        options.getOrDefault("null-literal", ""),
        Boolean.parseBoolean(options.get("allow-comments")),
        Boolean.parseBoolean(options.get("trim-spaces")));
  }

  /**
   * Whether a quoted null literal is an ordinary value in a column of this type. In other columns
   * it is NULL even in quotes, because some programs quote every field.
   */
  static boolean quotesMakeValue(LogicalType type) {
    return switch (type.getTypeRoot()) {
      case CHAR, VARCHAR, BINARY, VARBINARY, ARRAY -> true;
      default -> false;
    };
  }

  /** Whether the line that begins at {@code start} is a comment. */
  boolean isComment(String text, int start) {
    int index = start;
    while (delimiter != ' ' && text.startsWith(" ", index)) {
      index++;
    }
    return allowsComments && text.startsWith("#", index);
  }
}
