package dev.millrace.sql.codec;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import dev.millrace.sql.UserError;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * Converts the plain objects that stand between a format and Flink's rows: null, Boolean, Number,
 * String, byte[], the classes of java.time, List and Map. A record is a Map by field name.
 *
 * <p>A String may also hold the JSON text of a value that has no SQL type. {@link Numbers} and
 * {@link Times} have the conversions that could lose digits.
 */
public final class Values {
  public static final ObjectMapper JSON =
      new ObjectMapper()
          .registerModule(new JavaTimeModule())
          .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
          .enable(JsonGenerator.Feature.WRITE_BIGDECIMAL_AS_PLAIN)
          .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
          .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS);

  public static final String BYTE_ORDER_MARK = "\uFEFF";

  /** Java decodes invalid bytes as this character. */
  private static final char REPLACEMENT = '\uFFFD';

  private Values() {}

  /** Adds a field's name to the errors of a conversion. */
  public static <T> T inField(String name, Supplier<T> conversion) {
    try {
      return conversion.get();
    } catch (RuntimeException error) {
      throw inField(name, error);
    }
  }

  static UserError inField(String name, RuntimeException error) {
    return new UserError("field `%s`: %s", name, UserError.describe(error));
  }

  /** Adds an entry, and fails if that would replace another. */
  public static <K> void putOnce(Map<K, Object> map, K key, Object value) {
    int size = map.size();
    map.put(key, value);
    if (map.size() == size) {
      throw duplicate(key);
    }
  }

  public static UserError duplicate(Object key) {
    return new UserError("the name `%.80s` occurs twice", key);
  }

  /** Rejects a record if writing it would drop a value. */
  public static void checkFields(Map<?, ?> record, Predicate<String> isInSchema) {
    record.forEach((name, value) -> {
      if (value != null && !isInSchema.test(text(name))) {
        throw new UserError("the schema has no field `%s`", name);
      }
    });
  }

  public static Object parse(String json) {
    try {
      return JsonText.parse(json);
    } catch (IOException _) {
      throw mismatch(json, "JSON text");
    }
  }

  public static String text(Object value) {
    return switch (value) {
      case String text -> text;
      case BigDecimal decimal -> decimal.toPlainString();
      case Number number -> number.toString();
      case Map<?, ?> _, List<?> _ -> jsonText(value);
      case null, default -> JSON.valueToTree(value).asText();
    };
  }

  private static String jsonText(Object value) {
    try {
      return JSON.writeValueAsString(value);
    } catch (JsonProcessingException error) {
      throw new UncheckedIOException(error);
    }
  }

  public static String utf8(ByteBuffer data) {
    return decode(data, StandardCharsets.UTF_8);
  }

  /** Decodes JSON or CSV, which may start with a byte order mark. */
  public static String document(ByteBuffer data) {
    String text = utf8(data);
    return text.startsWith(BYTE_ORDER_MARK) ? text.substring(1) : text;
  }

  /** Decodes a buffer that has an array, and fails on invalid bytes. */
  public static String decode(ByteBuffer data, Charset charset) {
    int start = data.arrayOffset() + data.position();
    String text = new String(data.array(), start, data.remaining(), charset);
    try {
      // The strict decoder is slower, so it runs only to tell invalid bytes from a real U+FFFD.
      return text.indexOf(REPLACEMENT) < 0 ? text : charset.newDecoder().decode(data).toString();
    } catch (CharacterCodingException _) {
      throw new UserError("it is not valid %s", charset);
    }
  }

  public static Map<?, ?> map(Object value) {
    return expect(value instanceof String json ? parse(json) : value, Map.class, "a record");
  }

  public static List<?> list(Object value) {
    return expect(value instanceof String json ? parse(json) : value, List.class, "an array");
  }

  public static boolean bool(Object value) {
    if (value instanceof String text) {
      String word = text.strip();
      if (word.equalsIgnoreCase("true") || word.equalsIgnoreCase("false")) {
        return Boolean.parseBoolean(word);
      }
    }
    return expect(value, Boolean.class, "a boolean");
  }

  public static byte[] bytes(Object value) {
    return value instanceof String text
        ? Base64.getDecoder().decode(text)
        : expect(value, byte[].class, "bytes");
  }

  public static UserError mismatch(Object value, String expected) {
    return new UserError("expected %s, but found %.80s", expected, text(value));
  }

  static <T> T expect(Object value, Class<T> type, String expected) {
    if (!type.isInstance(value)) {
      throw mismatch(value, expected);
    }
    return type.cast(value);
  }
}
