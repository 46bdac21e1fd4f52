package dev.millrace.sql.codec;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import dev.millrace.sql.UserError;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.util.Base64;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * Coerces the plain objects that stand between a {@link Codec} and {@link Rows}: null, Boolean,
 * Number, String, byte[], the classes of java.time, List and Map. A record is a Map by field name.
 *
 * <p>A String may also hold the JSON text of a value that has no SQL type.
 */
public final class Values {
  public static final ObjectMapper JSON =
      new ObjectMapper()
          .registerModule(new JavaTimeModule())
          .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
          .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
          .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS);

  /** Rescaling a number such as 1e999999999 would exhaust the memory. */
  private static final int MAX_EXPONENT = 1000;

  private Values() {}

  /** Adds a field's name to the errors of a conversion. */
  public static <T> T inField(String name, Supplier<T> conversion) {
    try {
      return conversion.get();
    } catch (RuntimeException error) {
      throw new UserError("field `%s`: %s", name, UserError.describe(error));
    }
  }

  /** Rejects a record if writing it would drop a value. */
  public static void checkFields(Map<?, ?> record, Predicate<String> isInSchema) {
    record.forEach(
        (name, value) -> {
          if (value != null && !isInSchema.test(text(name))) {
            throw new UserError("the schema has no field `%s`", name);
          }
        });
  }

  public static Object parse(String json) {
    try {
      return JSON.readValue(json, Object.class);
    } catch (JsonProcessingException error) {
      throw mismatch(json, "JSON text");
    }
  }

  public static String text(Object value) {
    if (value instanceof String text) {
      return text;
    }
    var json = JSON.valueToTree(value);
    return json.isValueNode() ? json.asText() : json.toString();
  }

  public static Map<?, ?> map(Object value) {
    return expect(value instanceof String json ? parse(json) : value, Map.class, "a record");
  }

  public static List<?> list(Object value) {
    return expect(value instanceof String json ? parse(json) : value, List.class, "an array");
  }

  public static boolean bool(Object value) {
    return expect(value, Boolean.class, "a boolean");
  }

  public static byte[] bytes(Object value) {
    return value instanceof String text
        ? Base64.getDecoder().decode(text)
        : expect(value, byte[].class, "bytes");
  }

  public static Number number(Object value) {
    return expect(value, Number.class, "a number");
  }

  public static BigDecimal decimal(Object value) {
    var decimal = value instanceof BigDecimal it ? it : new BigDecimal(number(value).toString());
    if (Math.abs((long) decimal.scale()) > MAX_EXPONENT) {
      throw mismatch(value, "a smaller exponent");
    }
    return decimal;
  }

  /** Fails unless the value is a whole number that a signed integer of this width can hold. */
  public static long integer(Object value, int bits) {
    BigInteger integer =
        value instanceof Long || value instanceof Integer
            ? BigInteger.valueOf(number(value).longValue())
            : wholeNumber(value);
    if (integer.bitLength() >= bits) {
      throw mismatch(value, "a " + bits + "-bit integer");
    }
    return integer.longValue();
  }

  /** Like {@link #integer}, and returns the bits of an unsigned integer. */
  public static long unsigned(Object value, int bits) {
    BigInteger integer = wholeNumber(value);
    if (integer.signum() < 0 || integer.bitLength() > bits) {
      throw mismatch(value, "an unsigned " + bits + "-bit integer");
    }
    return integer.longValue();
  }

  public static LocalDate date(Object value) {
    return value instanceof String text
        ? LocalDate.parse(text)
        : expect(value, LocalDate.class, "a date");
  }

  public static LocalTime time(Object value) {
    return value instanceof String text
        ? LocalTime.parse(text)
        : expect(value, LocalTime.class, "a time");
  }

  /** A timestamp without a time zone counts as UTC. */
  public static Instant instant(Object value) {
    if (value instanceof String text) {
      return text.matches(".*([Zz]|[+-]\\d\\d:\\d\\d)")
          ? OffsetDateTime.parse(text.toUpperCase(Locale.ROOT)).toInstant()
          : instant(LocalDateTime.parse(text));
    }
    return value instanceof LocalDateTime local
        ? local.toInstant(ZoneOffset.UTC)
        : expect(value, Instant.class, "a timestamp");
  }

  public static UserError mismatch(Object value, String expected) {
    return new UserError("expected %s, but found %.80s", expected, text(value));
  }

  private static BigInteger wholeNumber(Object value) {
    try {
      return decimal(value).toBigIntegerExact();
    } catch (ArithmeticException hasFraction) {
      throw mismatch(value, "a whole number");
    }
  }

  private static <T> T expect(Object value, Class<T> type, String expected) {
    if (!type.isInstance(value)) {
      throw mismatch(value, expected);
    }
    return type.cast(value);
  }
}
