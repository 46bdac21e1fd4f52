package dev.millrace.sql.plan;

import static dev.millrace.sql.plan.TableCopy.bytes;
import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.RandomRows;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.stream.Collectors;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.table.data.GenericArrayData;
import org.apache.flink.table.data.GenericMapData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** The formats without a schema read and write a value exactly, or fail. */
class TableFormatsTest {
  /** Each case is a SQL type and a JSON value that the type cannot hold. */
  private static final List<String[]> MISFITS =
      """
      BIGINT | 19.99
      BIGINT | "19.99"
      BIGINT | 9223372036854775808
      BIGINT | 1e30
      BIGINT | 1e999999999
      BIGINT | true
      INT | 2147483648
      SMALLINT | -32769
      TINYINT | 128
      DECIMAL(4, 2) | 1.005
      DECIMAL(4, 2) | 100
      DOUBLE | 9007199254740993
      DOUBLE | 1234.123456789012345678
      DOUBLE | 1e400
      DOUBLE | 1e-400
      DOUBLE | "1d"
      FLOAT | 16777217
      FLOAT | 1e39
      BOOLEAN | "yes"
      BOOLEAN | 2
      VARCHAR(2) | "abc"
      CHAR(2) | "abc"
      VARBINARY(2) | "AAAA"
      DATE | "2026-02-30"
      DATE | "2026-2-30"
      TIME | "12:00:00.0001"
      TIME(3) | "24:00:00"
      TIMESTAMP(3) | "2026-01-01 12:00:00.0001"
      TIMESTAMP(3) | "2026-02-30 12:00:00"
      TIMESTAMP(3) | "2026-01-01 12:00:00+02:00"
      TIMESTAMP_LTZ(3) | "2026-01-01 12:00:00"
      """
          .lines()
          .map(line -> line.split(" \\| "))
          .toList();

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          json          | %s
          debezium-json | {"op": "c", "after": %s}
          canal-json    | {"type": "INSERT", "data": [%s]}
          maxwell-json  | {"type": "insert", "data": %s}
          ogg-json      | {"op_type": "I", "after": %s}
          csv           |
          """)
  void valueThatDoesNotFitIsMalformed(String format, String event) throws Exception {
    List<String> types = MISFITS.stream().map(misfit -> misfit[0]).distinct().toList();
    String columns =
        types.stream()
            .map(type -> "c" + types.indexOf(type) + " " + type)
            .collect(Collectors.joining(", "));
    var table = new TableCopy("(%s) WITH ('format' = '%s')".formatted(columns, format));
    assertAll(
        MISFITS.stream()
            .map(misfit -> {
              int index = types.indexOf(misfit[0]);
              String value =
                  event == null
                      ? ",".repeat(index) + misfit[1] + ",".repeat(types.size() - index - 1)
                      : event.formatted("{\"c%d\": %s}".formatted(index, misfit[1]));
              return () -> assertFails("field `c" + index + "`", () -> table.read(value));
            }));
  }

  @ParameterizedTest
  @ValueSource(strings = {"json", "csv", "debezium-json", "canal-json", "maxwell-json", "ogg-json"})
  void randomRowsAreReadAsTheyWereWritten(String format) throws Exception {
    var table = new TableCopy("(%s) WITH ('format' = '%s')".formatted(RandomRows.COLUMNS, format));
    for (int seed = 0; seed < 500; seed++) {
      RowData row = RandomRows.row(seed);
      assertEquals(List.of(row), table.read(null, table.write(row).value()), "seed " + seed);
    }
  }

  @Test
  void randomCsvDialectReadsWhatItWritesOrRefusesTheRow() throws Exception {
    int refused = 0;
    for (int dialect = 0; dialect < 30; dialect++) {
      Random random = new Random(dialect * 0x9E3779B97F4A7C15L);
      String options = randomCsvOptions(random);
      var table =
          new TableCopy(
              "(s STRING, t STRING, u ARRAY<STRING>, %s) WITH ('format' = 'csv'%s)"
                  .formatted(RandomRows.COLUMNS, options));
      for (int seed = 0; seed < 200; seed++) {
        RowData row = withTexts(RandomRows.row(seed), random);
        byte[] value;
        try {
          value = table.write(row).value();
        } catch (SuppressRestartsException refusal) {
          refused++;
          continue;
        }
        assertEquals(List.of(row), table.read(null, value), "seed " + seed + options);
      }
    }
    // Many rows need the quotes that a dialect lacks, or have a boolean that is its null literal.
    assertTrue(refused < 30 * 200 / 2, refused + " rows were refused");
  }

  private static String randomCsvOptions(Random random) {
    return ", 'csv.field-delimiter' = '%s'".formatted(pick(random, ",", "\\t", "\\t", "|", " "))
        + ", 'csv.null-literal' = '%s'".formatted(pick(random, "", "\\N", "NULL", "#N", "true"))
        + pick(random, "", ", 'csv.escape-character' = '\\'", ", 'csv.escape-character' = '\"'")
        + pick(
            random,
            "",
            "",
            ", 'csv.quote-character' = '~'",
            ", 'csv.disable-quote-character' = 'true'")
        + ", 'csv.allow-comments' = '%s'".formatted(random.nextBoolean())
        + ", 'csv.trim-spaces' = '%s'".formatted(random.nextBoolean());
  }

  /** Puts two texts and an array of texts before the columns of a row. */
  private static RowData withTexts(GenericRowData rest, Random random) {
    var row = new GenericRowData(3 + rest.getArity());
    row.setField(0, randomText(random));
    row.setField(1, randomText(random));
    row.setField(2, new GenericArrayData(new Object[] {randomText(random), randomText(random)}));
    for (int index = 0; index < rest.getArity(); index++) {
      row.setField(3 + index, rest.getField(index));
    }
    return row;
  }

  private static StringData randomText(Random random) {
    String start = pick(random, "", "", " ", "\t", "#", "\\", "\"", "~", "\uFEFF");
    String end = pick(random, "", "N", "N", "NULL", "#", " ");
    return random.nextInt(6) == 0 ? null : StringData.fromString(start + end);
  }

  private static String pick(Random random, String... choices) {
    return choices[random.nextInt(choices.length)];
  }

  @Test
  void conversionWithoutLossIsAccepted() throws Exception {
    var table =
        new TableCopy(
            "(a INT, b INT, c BOOLEAN, d DECIMAL(20, 10), e DOUBLE, f FLOAT, g STRING, "
                + "h TIMESTAMP_LTZ(3), i VARCHAR(1))");
    String value =
        """
        {"a": "12", "b": 12.0, "c": "TRUE", "d": 1e-9, "e": 0.10000000000000001, "x": 1, "x": 2,
         "f": 0.10000000149011612, "g": [1.10, -0.0, 1234.123456789012345678],
         "h": "2026-01-01T12:00:00.250000+02:00", "i": "😀"}\
        """;
    String expected =
        """
        {"a":12,"b":12,"c":true,"d":0.0000000010,"e":0.1,"f":0.1,\
        "g":"[1.10,-0.0,1234.123456789012345678]","h":"2026-01-01T10:00:00.25Z",\
        "i":"\\uD83D\\uDE00"}\
        """;
    assertEquals(expected, table.copy(value));
    assertEquals(2, table.read("[{}, {}]").size());
  }

  @Test
  void ambiguousJsonIsMalformed() throws Exception {
    var table = new TableCopy("(s STRING, m MAP<STRING, INT>, n INT NOT NULL)");
    byte[] overlong = "{\"n\": 1, \"s\": \"\u00c0\u0080\"}".getBytes(StandardCharsets.ISO_8859_1);
    assertAll(
        () -> assertFails("`n` occurs twice", () -> table.read("{\"n\": 1, \"n\": 2}")),
        () -> assertFails("`a` occurs twice", () -> table.read("{\"m\": {\"a\": 1, \"a\": 2}}")),
        () -> assertFails("more text", () -> table.read("{\"n\": 1} {\"n\": 2}")),
        () -> assertFails("surrogate", () -> table.read("{\"n\": 1, \"s\": \"\\ud800\"}")),
        () -> assertFails("NOT NULL", () -> table.read("{}")),
        () -> assertFails("not valid UTF-8", () -> table.read(null, overlong)));
  }

  @Test
  void keyIsCheckedAndKeepsItsBytes() throws Exception {
    var table =
        new TableCopy(
            "(id DECIMAL(5, 2) PRIMARY KEY NOT ENFORCED, n DECIMAL(5, 2)) "
                + "WITH ('value.fields-include' = 'EXCEPT_KEY')");
    byte[] value = bytes("{\"n\":100.00}");
    assertFails("field `id`", () -> table.read(bytes("{\"id\": 1.005}"), value));
    var record = table.write(table.read(bytes("{\"id\": 100}"), value).getFirst());
    assertArrayEquals(bytes("{\"id\":1E+2}"), record.key());
    assertArrayEquals(value, record.value());
  }

  @Test
  void optionAllowsRoundingButNotOverflow() throws Exception {
    var table =
        new TableCopy("(n INT, d DECIMAL(4, 2), t TIME(0)) WITH ('allow-precision-loss' = 'true')");
    assertEquals(
        "{\"n\":19,\"d\":1.01,\"t\":\"12:00:00.5\"}",
        table.copy("{\"n\": 19.99, \"d\": 1.005, \"t\": \"12:00:00.5009\"}"));
    assertFails("field `d`", () -> table.read("{\"d\": 99.999}"));
    assertFails("field `n`", () -> table.read("{\"n\": 2147483648}"));
  }

  @Test
  void onlyTheEventTimeIsCutToMilliseconds() throws Exception {
    var table = new TableCopy("(ts TIMESTAMP(3), other TIMESTAMP(3), WATERMARK FOR ts AS ts)");
    String time = "\"2026-01-01T00:00:00.123999\"";
    assertEquals(
        "{\"ts\":\"2026-01-01T00:00:00.123\",\"other\":null}", table.copy("{\"ts\":" + time + "}"));
    assertFails(
        "allow-precision-loss", () -> table.read("{\"ts\":%1$s,\"other\":%1$s}".formatted(time)));
  }

  @Test
  void optionCanBeAHint() {
    String script =
        "INSERT INTO copies SELECT id, amount FROM orders "
            + "/*+ OPTIONS('allow-precision-loss' = '%s') */";
    assertEquals(
        Plans.ids("INSERT INTO copies SELECT id, amount FROM orders"),
        Plans.ids(script.formatted("true")));
    var error = assertThrows(RuntimeException.class, () -> Plans.ids(script.formatted("yes")));
    assertTrue(UserError.describe(error).contains("not 'yes'"));
  }

  @Test
  void tableThatNamesItsConnectorIsCheckedWithItsOptions() throws Exception {
    var table =
        new TableCopy(
            "(n INT) WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json', "
                + "'properties.bootstrap.servers' = 'b:1', 'properties.group.id' = 'g', "
                + "'json.fail-on-missing-field' = 'true')");
    assertFails("field `n`", () -> table.read("{\"n\": 1.5}"));
    assertFails("it is missing", () -> table.read("{}"));
  }

  @Test
  void canalUpdateTakesTheOldValuesOfEachRow() throws Exception {
    var table =
        new TableCopy(
            "(a INT NOT NULL, b INT) "
                + "WITH ('format' = 'canal-json', 'canal-json.table.include' = 't.*')");
    String event =
        """
        {"type": "UPDATE", "table": "%s", "data": [{"a": "1", "b": "2"}, {"a": "3", "b": "4"}],
         "old": [{"b": null}, {"a": "5"}]}\
        """;
    assertEquals(
        "[-U(1,null), +U(1,2), -U(5,4), +U(3,4)]", table.read(event.formatted("t1")).toString());
    assertEquals(List.of(), table.read(event.formatted("other")));
  }

  @Test
  void debeziumEventKeepsItsMetadata() throws Exception {
    var table =
        new TableCopy(
            "(n INT, origin STRING METADATA FROM 'value.source.table', "
                + "topic_name STRING METADATA FROM 'topic') "
                + "WITH ('format' = 'debezium-json', 'debezium-json.schema-include' = 'true')",
            "(n INT, origin STRING, topic_name STRING) WITH ('format' = 'debezium-json')");
    String event =
        """
        {"payload": {"op": "u", "before": %s, "after": {"n": 2}, "source": {"table": "t"}}}\
        """;
    assertEquals("[-U(1,t,a), +U(2,t,a)]", table.read(event.formatted("{\"n\": 1}")).toString());
    assertFails("REPLICA IDENTITY", () -> table.read(event.formatted("null")));
  }

  @Test
  void csvTellsNullFromTheEmptyString() throws Exception {
    var table = new TableCopy("(a STRING, b STRING, c ARRAY<STRING>) WITH ('format' = 'csv')");
    assertEquals(",\"\",x;;y", table.copy(",\"\",x;;y\r\n"));
    assertEquals("\"a \"\"b\"\"\",,\"\"", table.copy("\"a \"\"b\"\"\",,\"\""));
    assertFails("2 fields", () -> table.read("a,b"));
    assertFails("4 fields", () -> table.read("a,b,c,d"));
    assertFails("second line", () -> table.read("a,b,c\nd,e,f"));
    assertFails("not closed", () -> table.read("a,b,\"c"));
    var elements = new GenericArrayData(new Object[] {StringData.fromString("x;y")});
    assertFails("delimiter", () -> table.write(GenericRowData.of(null, null, elements)));
  }

  @Test
  void csvFollowsItsOptions() throws Exception {
    var table =
        new TableCopy(
            "(a STRING, b STRING, c ROW<x INT, y STRING>) WITH ('format' = 'csv', "
                + "'csv.field-delimiter' = '\\t', 'csv.null-literal' = 'NULL', "
                + "'csv.escape-character' = '\\', 'csv.allow-comments' = 'true')");
    assertEquals("[+I(null,NULL,+I(1,))]", table.read("NULL\t\"NULL\"\t1;").toString());
    assertEquals("\"a\tb\\\\\"\t\"NULL\"\tNULL", table.copy("a\\tb\\\\\t\"NULL\"\tNULL"));
    assertEquals(List.of(), table.read("# a comment"));
  }

  @Test
  void csvFindsNullAndCommentsInTheRawText() throws Exception {
    var table =
        new TableCopy(
            "(a STRING, b STRING) WITH ('format' = 'csv', 'csv.field-delimiter' = '\\t', "
                + "'csv.null-literal' = '\\N', 'csv.escape-character' = '\\', "
                + "'csv.allow-comments' = 'true')");
    assertEquals("[+I(null,\\N)]", table.read("\\N\t\\\\N").toString());
    assertEquals("\"#42\"\t#43", table.copy("\"#42\"\t#43"));
    assertEquals("[+I(,#42)]", table.read("\t#42").toString());
    assertEquals("[+I(a,b)]", table.read(" # a comment\r\na\tb").toString());
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "NULL"})
  void csvOfOtherProgramsIsRead(String literal) throws Exception {
    var table =
        new TableCopy(
            "(n INT, ts TIMESTAMP(3), d DATE, s STRING) "
                + "WITH ('format' = 'csv', 'csv.null-literal' = '%s')".formatted(literal));
    assertEquals(
        "1,\"2026-01-01 12:00:00\",2026-01-05,x",
        table.copy("\uFEFF1, 2026-01-01 12:00:00, 2026-1-5,x"));
    String quoted = String.join(",", Collections.nCopies(4, '"' + literal + '"'));
    assertEquals("[+I(null,null,null," + literal + ")]", table.read(quoted).toString());
  }

  @Test
  void spacesAroundATimeAreIgnored() throws Exception {
    var table = new TableCopy("(t TIME, ts TIMESTAMP_LTZ(3)) WITH ('format' = 'csv')");
    assertEquals(
        table.read("12:00:00,2026-01-01 12:00:00Z"), table.read(" 12:00:00, 2026-01-01 12:00:00Z"));
  }

  @Test
  void csvMayEndWithAQuotedEmptyField() throws Exception {
    var table = new TableCopy("(n INT) WITH ('format' = 'csv')");
    assertEquals("1", table.copy("\"1\",\"\""));
  }

  @Test
  void jsonMayStartWithAByteOrderMark() throws Exception {
    assertEquals("{\"n\":1}", new TableCopy("(n INT)").copy("\uFEFF{\"n\": 1}"));
  }

  @Test
  void emptyJsonValueHasNoRowUnlessItReplacesOne() throws Exception {
    assertEquals(List.of(), new TableCopy("(id INT)").read(""));
    var latest = new TableCopy("(id INT PRIMARY KEY NOT ENFORCED)");
    assertFails("not a JSON object", () -> latest.read(bytes("{\"id\": 1}"), bytes("")));
    var keyed = new TableCopy("(id INT) WITH ('key.fields' = 'id')");
    assertEquals(List.of(), keyed.read(bytes("{\"id\": 1}"), bytes("")));
    assertFails("not a JSON object", () -> keyed.read(bytes(""), bytes("{\"id\": 1}")));
  }

  @ParameterizedTest
  @CsvSource({"json, [], '{\"id\": 1}'", "csv, #1, 1"})
  void keyAndLatestValueNeedARow(String format, String none, String one) throws Exception {
    String comments = ", 'key.csv.allow-comments' = 'true', 'csv.allow-comments' = 'true'";
    var table =
        new TableCopy(
            "(id INT PRIMARY KEY NOT ENFORCED) WITH ('format' = '%1$s', 'key.format' = '%1$s'%2$s)"
                .formatted(format, format.equals("csv") ? comments : ""));
    assertFails("no row", () -> table.read(bytes(none), bytes(one)));
    assertFails("no row", () -> table.read(bytes(one), bytes(none)));
  }

  @Test
  void topicOfChangeEventsIsNotCompacted() {
    String script =
        """
        CREATE TABLE events (id BIGINT PRIMARY KEY NOT ENFORCED, amount BIGINT)
          WITH ('format' = 'debezium-json');
        INSERT INTO events SELECT * FROM limits;
        INSERT INTO totals SELECT * FROM limits\
        """;
    assertEquals(Map.of("events", false, "totals", true), Plans.plan(script).writtenTopics());
  }

  @Test
  void rawValueIsChecked() throws Exception {
    var flags = new TableCopy("(b BOOLEAN) WITH ('format' = 'raw')");
    assertFails("00 or 01", () -> flags.read(null, new byte[] {2}));
    var texts = new TableCopy("(s STRING) WITH ('format' = 'raw', 'raw.charset' = 'US-ASCII')");
    assertEquals("a", texts.copy("a"));
    assertFails("not valid US-ASCII", () -> texts.read("é"));
    assertFails("cannot encode", () -> texts.write(GenericRowData.of(StringData.fromString("é"))));
  }

  @Test
  void nullMapKeyFailsTheJobWithoutARestart() throws Exception {
    var table = new TableCopy("(m MAP<STRING, INT>)");
    var map = new GenericMapData(Collections.singletonMap(null, 1));
    assertFails("map-null-key.mode", () -> table.write(GenericRowData.of(map)));
  }

  private static void assertFails(String reason, Executable action) {
    String message =
        UserError.describe(assertThrows(SuppressRestartsException.class, action, reason));
    assertTrue(message.contains(reason), message);
  }
}
