package dev.millrace.sql.format;

import java.io.Serializable;
import java.util.Map;
import org.apache.commons.text.StringEscapeUtils;

/**
 * The syntax of the format {@code csv}, from Flink's options for it.
 *
 * <p>As in PostgreSQL, a field is NULL if it equals {@code nullLiteral} and has no quotes. By
 * default, an empty field is thus NULL, and {@code ""} is the empty string. An array or a row is
 * one field, with {@code elementDelimiter} between its elements, which have no quotes of their own.
 *
 * @param quote the quote character, or {@link #NONE}
 * @param escape the escape character, or {@link #NONE}
 */
record CsvDialect(
    char delimiter, int quote, int escape, String elementDelimiter, String nullLiteral)
    implements Serializable {
  static final int NONE = -1;

  static CsvDialect of(Map<String, String> options) {
    boolean hasQuotes = !Boolean.parseBoolean(options.get("disable-quote-character"));
    return new CsvDialect(
        StringEscapeUtils.unescapeJava(options.getOrDefault("field-delimiter", ",")).charAt(0),
        hasQuotes ? options.getOrDefault("quote-character", "\"").charAt(0) : NONE,
        options.containsKey("escape-character") ? options.get("escape-character").charAt(0) : NONE,
        options.getOrDefault("array-element-delimiter", ";"),
        options.getOrDefault("null-literal", ""));
  }
}
