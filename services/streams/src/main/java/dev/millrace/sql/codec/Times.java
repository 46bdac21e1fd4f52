package dev.millrace.sql.codec;

import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeFormatterBuilder;
import java.time.format.DateTimeParseException;
import java.time.format.ResolverStyle;
import java.time.temporal.TemporalAccessor;
import java.time.temporal.TemporalQueries;
import java.util.Locale;

/**
 * Converts the classes of java.time, or their ISO 8601 text, to dates and times. A conversion to
 * {@code digits} digits of a second fails if the value has more, unless {@code rounds} is set.
 */
public final class Times {
  private static final int[] UNIT_NANOS = {
    1_000_000_000, 100_000_000, 10_000_000, 1_000_000, 100_000, 10_000, 1_000, 100, 10, 1
  };

  private static final String COMMON_FORM = "0000-00-00T00:00:00.000000000";

  /** The month and the day may have one digit, as in SQL. */
  private static final DateTimeFormatter DATE =
      DateTimeFormatter.ofPattern("uuuu-M-d", Locale.ROOT).withResolverStyle(ResolverStyle.STRICT);

  /** Lenient parsing lets an offset be +02, +0200 or +02:00. */
  private static final DateTimeFormatter TIMESTAMP =
      new DateTimeFormatterBuilder()
          .parseCaseInsensitive()
          .append(DateTimeFormatter.ISO_LOCAL_DATE_TIME)
          .optionalStart()
          .parseLenient()
          .appendOffset("+HH", "Z")
          .toFormatter(Locale.ROOT)
          .withResolverStyle(ResolverStyle.STRICT);

  private Times() {}

  public static LocalDate date(Object value) {
    return value instanceof String text
        ? LocalDate.parse(text.strip(), DATE)
        : Values.expect(value, LocalDate.class, "a date");
  }

  public static LocalTime time(Object value, int digits, boolean rounds) {
    LocalTime time =
        value instanceof String text
            ? LocalTime.parse(text.strip())
            : Values.expect(value, LocalTime.class, "a time");
    return time.minusNanos(excessNanos(value, time.getNano(), "TIME", digits, rounds));
  }

  /**
   * Returns a point in time. A LocalDateTime counts as UTC, as Avro's and Protobuf's timestamps are
   * often written from TIMESTAMP columns. Text must name its offset.
   */
  public static Instant instant(Object value, int digits, boolean rounds) {
    return cut(value instanceof String text ? parse(text.strip(), true) : value, digits, rounds);
  }

  /**
   * Returns a timestamp without a time zone, as if it were in UTC. Text with an offset other than
   * UTC is rejected.
   */
  public static Instant localTimestamp(Object value, int digits, boolean rounds) {
    return cut(value instanceof String text ? parse(text.strip(), false) : value, digits, rounds);
  }

  private static Instant cut(Object value, int digits, boolean rounds) {
    Instant time =
        value instanceof LocalDateTime local
            ? local.toInstant(ZoneOffset.UTC)
            : Values.expect(value, Instant.class, "a timestamp");
    return time.minusNanos(excessNanos(value, time.getNano(), "TIMESTAMP", digits, rounds));
  }

  private static Object parse(String text, boolean isInstant) {
    boolean isUtc = text.endsWith("Z");
    LocalDateTime common = parseCommonForm(text, text.length() - (isUtc ? 1 : 0));
    if (common != null && (isUtc || !isInstant)) {
      return common;
    }
    TemporalAccessor parsed;
    try {
      parsed = TIMESTAMP.parse(text.replace(' ', 'T'));
    } catch (DateTimeParseException invalid) {
      throw Values.mismatch(text, "a valid timestamp such as 2026-01-31T12:00:00");
    }
    LocalDateTime local = LocalDateTime.from(parsed);
    ZoneOffset offset = parsed.query(TemporalQueries.offset());
    if (isInstant && offset == null) {
      throw Values.mismatch(text, "an offset such as Z (the type TIMESTAMP needs none)");
    } else if (!isInstant && offset != null && !offset.equals(ZoneOffset.UTC)) {
      throw Values.mismatch(text, "no offset (the type TIMESTAMP_LTZ takes one)");
    }
    return isInstant ? local.toInstant(offset) : local;
  }

  /**
   * Parses the text up to {@code end} if it is a prefix of {@link #COMMON_FORM} with at least the
   * seconds, and otherwise returns null. This is a fast path: DateTimeFormatter takes longer than
   * parsing the rest of a record.
   */
  private static LocalDateTime parseCommonForm(String text, int end) {
    int fractionStart = COMMON_FORM.indexOf('.') + 1;
    if (end < fractionStart - 1 || end > COMMON_FORM.length()) {
      return null;
    }
    int[] parts = new int[7];
    for (int index = 0, part = 0; index < end; index++) {
      char expected = COMMON_FORM.charAt(index);
      char found = text.charAt(index);
      if (expected == '0' && found >= '0' && found <= '9') {
        parts[part] = parts[part] * 10 + (found - '0');
      } else if (found == expected || (expected == 'T' && found == ' ')) {
        part++;
      } else {
        return null;
      }
    }
    int nanos = parts[6] * UNIT_NANOS[Math.max(end - fractionStart, 0)];
    return LocalDateTime.of(parts[0], parts[1], parts[2], parts[3], parts[4], parts[5], nanos);
  }

  private static int excessNanos(Object value, int nanos, String type, int digits, boolean rounds) {
    int excess = nanos % UNIT_NANOS[digits];
    if (excess != 0 && !rounds) {
      throw Losses.inexact(value, type + "(" + digits + ")");
    }
    return excess;
  }
}
