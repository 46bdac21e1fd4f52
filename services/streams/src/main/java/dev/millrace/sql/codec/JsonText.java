package dev.millrace.sql.codec;

import com.fasterxml.jackson.annotation.JsonRawValue;
import com.fasterxml.jackson.annotation.JsonValue;
import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.core.json.JsonReadFeature;
import dev.millrace.sql.UserError;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Parses JSON into {@link Values} without losing anything. A number keeps its digits. Invalid
 * UTF-8, a name that occurs twice and text after the value are errors.
 */
public final class JsonText {
  /** Flink's JSON format also accepts control characters in strings. */
  private static final JsonFactory FACTORY =
      JsonFactory.builder().enable(JsonReadFeature.ALLOW_UNESCAPED_CONTROL_CHARS).build();

  /**
   * The original text of a number with a fraction or an exponent, or of -0. A Double would lose
   * digits, and a BigDecimal the sign of -0.0.
   */
  private static final class Literal extends Number {
    private static final long serialVersionUID = 1;
    private final String text;

    Literal(String text) {
      this.text = text;
    }

    @JsonValue
    @JsonRawValue
    @Override
    public String toString() {
      return text;
    }

    @Override
    public int intValue() {
      return (int) Numbers.integer(this, Integer.SIZE, true);
    }

    @Override
    public long longValue() {
      return Numbers.integer(this, Long.SIZE, true);
    }

    @Override
    public float floatValue() {
      return Float.parseFloat(text);
    }

    @Override
    public double doubleValue() {
      return Double.parseDouble(text);
    }
  }

  private JsonText() {}

  public static Object parse(ByteBuffer data) throws IOException {
    return parse(Values.document(data));
  }

  static Object parse(String text) throws IOException {
    try (JsonParser parser = FACTORY.createParser(text)) {
      if (parser.nextToken() == null) {
        throw new UserError("it is empty");
      }
      Object value = read(parser);
      checkEnd(parser);
      return value;
    }
  }

  /** Returns a parser for {@link #read} and {@link #checkEnd}. */
  public static JsonParser parser(byte[] data) throws IOException {
    // Jackson's own decoder accepts some invalid UTF-8, such as overlong sequences.
    return FACTORY.createParser(Values.document(ByteBuffer.wrap(data)));
  }

  /** Reads the value that starts at the parser's current token. */
  public static Object read(JsonParser parser) throws IOException {
    return switch (parser.currentToken()) {
      case START_OBJECT -> readObject(parser);
      case START_ARRAY -> {
        List<Object> list = new ArrayList<>();
        while (parser.nextToken() != JsonToken.END_ARRAY) {
          list.add(read(parser));
        }
        yield list;
      }
      case VALUE_NUMBER_INT -> readInteger(parser);
      case VALUE_NUMBER_FLOAT -> new Literal(parser.getText());
      case VALUE_TRUE, VALUE_FALSE -> parser.getBooleanValue();
      case VALUE_NULL -> null;
      default -> parser.getText();
    };
  }

  public static void checkEnd(JsonParser parser) throws IOException {
    if (parser.nextToken() != null) {
      throw new UserError("it has more text after its JSON value");
    }
  }

  private static Number readInteger(JsonParser parser) throws IOException {
    if (parser.getNumberType() == JsonParser.NumberType.BIG_INTEGER) {
      return parser.getBigIntegerValue();
    }
    long integer = parser.getLongValue();
    boolean isNegativeZero = integer == 0 && parser.getTextLength() > 1;
    return isNegativeZero ? new Literal(parser.getText()) : Long.valueOf(integer);
  }

  private static Map<String, Object> readObject(JsonParser parser) throws IOException {
    Map<String, Object> object = new LinkedHashMap<>();
    for (String name; (name = parser.nextFieldName()) != null; ) {
      parser.nextToken();
      Values.putOnce(object, name, read(parser));
    }
    return object;
  }
}
