package dev.millrace.sql.codec;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.TextFormat;
import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.avro.AvroCodec;
import dev.millrace.sql.codec.avro.AvroDerivation;
import dev.millrace.sql.codec.json.ColumnInference;
import dev.millrace.sql.codec.json.JsonCodec;
import dev.millrace.sql.codec.json.JsonDocuments;
import dev.millrace.sql.codec.protobuf.ProtobufCodec;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.Base64;
import java.util.Collections;
import java.util.HexFormat;
import java.util.Map;
import java.util.stream.Stream;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.data.GenericMapData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.utils.LogicalTypeParser;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The registry's codecs convert a value exactly or fail, and inferred columns hold the samples. */
class CodecsTest {
  private static final Losses ALL_LOSSES = new Losses(true, true, null);

  @ParameterizedTest
  @CsvSource({
    "http://json-schema.org/draft-07/schema#",
    "https://json-schema.org/draft/2020-12/schema"
  })
  void jsonIsValidatedAgainstReferencesWithAllDigits(String dialect) throws IOException {
    String schema =
        """
        {"$schema": "%s", "properties": {"price": {"$ref": "https://example.com/price.json"}}}
        """
            .formatted(dialect);
    var references = Map.of("https://example.com/price.json", "{\"maximum\": 0.1}");
    var codec = new JsonCodec(new JsonDocuments(schema, references));

    encode(codec, Map.of("price", new BigDecimal("0.1")), Losses.NONE);

    // As a double, this number would equal the maximum.
    var tooLarge = Map.of("price", new BigDecimal("0.10000000000000000001"));
    var error = assertThrows(UserError.class, () -> encode(codec, tooLarge, Losses.NONE));
    assertEquals("/price: must have a maximum value of 0.1", error.getMessage());
  }

  @Test
  void randomRowsAreReadAsTheyWereWrittenInDerivedAvro() throws IOException {
    RowType type = row(RandomRows.COLUMNS);
    var codec = AvroCodec.parse(AvroDerivation.schema(type.copy(false), "r").toString(), Map.of());
    for (int seed = 0; seed < 500; seed++) {
      var row = RandomRows.row(seed);
      String payload = encode(codec, Rows.fromRow(row, type), Losses.NONE);
      assertEquals(row, read(codec, payload, RandomRows.COLUMNS), "seed " + seed);
    }
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '`',
      textBlock =
          """
          'long' | 8280808080808020 | DOUBLE | exactly
          'double' | 343333333333d33f | FLOAT | exactly
          'double' | 000000000000f87f | BIGINT | a number
          {'type':'long','logicalType':'time-micros'} | 02 | TIME(3) | exactly
          {'type':'long','logicalType':'timestamp-nanos'} | 01 | TIMESTAMP(6) | exactly
          'string' | 02ff | STRING | UTF-8
          'int' | 0200 | INT | more bytes
          {'type':'map','values':'int'} | 0402610202610400 | STRING | twice
          """)
  void avroValueThatDoesNotFitIsNotRead(String type, String payload, String column, String reason) {
    assertFails(reason, () -> read(avro(type), payload, "f " + column));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '`',
      textBlock =
          """
          'float' | 16777217 | 0000804b
          {'type':'bytes','logicalType':'decimal','precision':4,'scale':2} | 1.005 | 0265
          {'type':'int','logicalType':'time-millis'} | 00:00:00.0015 | 02
          {'type':'long','logicalType':'timestamp-millis'} | 1970-01-01T00:00:00.0015Z | 02
          """)
  void avroRoundsOnlyIfAllowed(String type, String value, String rounded) throws IOException {
    assertFails(Losses.ROUNDING_OPTION, () -> encode(avro(type), Map.of("f", value), Losses.NONE));
    assertEquals(rounded, encode(avro(type), Map.of("f", value), ALL_LOSSES));
  }

  @Test
  void avroValueOutsideItsTypeIsNotWritten() throws IOException {
    Codec nanos = avro("{'type':'long','logicalType':'timestamp-nanos'}");
    var late = Map.of("f", Instant.parse("2263-01-01T00:00:00Z"));
    assertFails("range", () -> encode(nanos, late, ALL_LOSSES));
    Codec decimals = avro("{'type':'bytes','logicalType':'big-decimal'}");
    assertEquals("06020704", encode(decimals, Map.of("f", new byte[] {2, 7, 4}), Losses.NONE));
    assertFails("big-decimal", () -> encode(decimals, Map.of("f", new byte[] {2, 7}), ALL_LOSSES));
    var nullKey = GenericRowData.of(new GenericMapData(Collections.singletonMap(null, 1)));
    assertFails("key NULL", () -> Rows.fromRow(nullKey, row("f MAP<STRING, INT>")));
  }

  @Test
  void nullBecomesTheDefaultOnlyIfAllowed() throws IOException {
    var withNull = Collections.singletonMap("f", null);
    Codec avro = avro("'int', 'default': 7");
    for (Codec codec : new Codec[] {avro, protobuf("proto3", "INT32")}) {
      assertFails(Losses.DEFAULTS_OPTION, () -> encode(codec, withNull, Losses.NONE));
      assertEquals(encode(codec, Map.of(), Losses.NONE), encode(codec, withNull, ALL_LOSSES));
    }
    assertEquals("0e", encode(avro, withNull, ALL_LOSSES));
    assertEquals("00", encode(protobuf("proto2", "INT32"), withNull, Losses.NONE));
  }

  @Test
  void protobufValueThatDoesNotFitIsNotRead() {
    assertFails("UTF-8", () -> read(protobuf("proto2", "STRING"), "000a01ff", "f STRING"));
    assertFails("does not allow", () -> read(protobuf("proto3", "INT32"), "000a0161", "f INT"));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          1                         | 9223372036854775807           | BIGINT
          1                         | 10000000000000000000          | DECIMAL(38, 0)
          1                         | 0.30000000000000004           | DOUBLE
          0.5                       | 9007199254740993              | DECIMAL(38, 1)
          1                         | 1234.123456789012345678       | DECIMAL(38, 18)
          1e300                     | 1234.123456789012345678       | STRING
          "2026-01-01T00:00:00"     | "2026-01-01T00:00:00.5"       | TIMESTAMP(3)
          "2026-01-01T00:00:00.25Z" | "2026-01-01T00:00:00.000001Z" | TIMESTAMP_LTZ(6)
          "2026-01-01T00:00:00"     | "2026-02-30T00:00:00"         | STRING
          """)
  void inferredColumnHoldsItsSamples(String first, String second, String type) {
    var samples =
        Stream.of(first, second)
            .map(value -> ("{\"f\": " + value + "}").getBytes(StandardCharsets.UTF_8));
    var column = ColumnInference.infer("topic", samples.toList()).getColumns().getFirst();
    assertEquals(type, ((Schema.UnresolvedPhysicalColumn) column).getDataType().toString());
  }

  /** Returns the codec of a record with the one field f. */
  private static Codec avro(String type) {
    String schema = "{'type':'record','name':'r','fields':[{'name':'f','type':" + type + "}]}";
    return AvroCodec.parse(schema.replace('\'', '"'), Map.of());
  }

  private static Codec protobuf(String syntax, String type) throws IOException {
    String text =
        "syntax: '%s' message_type { name: 'M' field { name: 'f' number: 1 type: TYPE_%s } }";
    var file = TextFormat.parse(text.formatted(syntax, type), FileDescriptorProto.class);
    return ProtobufCodec.parse(Base64.getEncoder().encodeToString(file.toByteArray()), Map.of());
  }

  private static RowType row(String columns) {
    return (RowType)
        LogicalTypeParser.parse("ROW<" + columns + ">", CodecsTest.class.getClassLoader());
  }

  /** Payloads are in hexadecimal. */
  private static String encode(Codec codec, Object value, Losses losses) throws IOException {
    var payload = new ByteArrayOutputStream();
    codec.encode(value, losses, payload);
    return HexFormat.of().formatHex(payload.toByteArray());
  }

  private static GenericRowData read(Codec codec, String payload, String columns)
      throws IOException {
    Object value = codec.decode(ByteBuffer.wrap(HexFormat.of().parseHex(payload)), codec);
    return new RowReader(row(columns), Losses.NONE, false).row(Values.map(value));
  }

  private static void assertFails(String reason, Executable action) {
    String message = UserError.describe(assertThrows(Exception.class, action));
    assertTrue(message.contains(reason), message);
  }
}
