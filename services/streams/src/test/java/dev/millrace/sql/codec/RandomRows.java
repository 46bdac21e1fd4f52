package dev.millrace.sql.codec;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.Random;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.GenericArrayData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;

/** Seeded rows with every type that all formats have. Floats may have any bits. */
public final class RandomRows {
  public static final String COLUMNS =
      """
      a BOOLEAN, b TINYINT, c SMALLINT, d INT, e BIGINT, f FLOAT, g DOUBLE, h DECIMAL(38, 18),
      i STRING, j BYTES, k DATE, l TIME, m TIMESTAMP(6), n TIMESTAMP_LTZ(9), o ARRAY<INT>,
      p ROW<x INT, y DOUBLE>\
      """;

  private static final int[] CHARACTERS =
      " \",;\\\n\r\t\0#a1é\u2028\uFFFD😀".codePoints().toArray();
  private static final double[] SPECIAL = {
    Double.NaN, Double.NEGATIVE_INFINITY, -0.0, Double.MIN_VALUE, 2e23, 0x1p-44
  };
  private static final long YEAR_MS = 365 * 86_400_000L;

  private RandomRows() {}

  public static GenericRowData row(int seed) {
    Random random = new Random(seed * 0x9E3779B97F4A7C15L);
    StringBuilder text = new StringBuilder();
    random
        .ints(random.nextInt(5), 0, CHARACTERS.length)
        .map(index -> CHARACTERS[index])
        .forEach(text::appendCodePoint);
    byte[] bytes = new byte[random.nextInt(5)];
    random.nextBytes(bytes);
    var decimal = new BigDecimal(new BigInteger(random.nextInt(126), random), 18);
    GenericRowData row =
        GenericRowData.of(
            random.nextBoolean(),
            (byte) random.nextInt(),
            (short) random.nextInt(),
            random.nextInt(),
            random.nextLong(),
            Float.intBitsToFloat(random.nextInt()),
            Double.longBitsToDouble(random.nextLong()),
            DecimalData.fromBigDecimal(random.nextBoolean() ? decimal : decimal.negate(), 38, 18),
            StringData.fromString(text.toString()),
            bytes,
            random.nextInt(-5_000_000, 5_000_000),
            random.nextInt(86_400_000),
            TimestampData.fromEpochMillis(millis(random, 20_000), random.nextInt(1000) * 1000),
            TimestampData.fromEpochMillis(millis(random, 290), random.nextInt(1_000_000)),
            new GenericArrayData(random.ints(random.nextInt(3)).boxed().toArray(Integer[]::new)),
            GenericRowData.of(null, SPECIAL[random.nextInt(SPECIAL.length)]));
    random.ints(2, 0, row.getArity()).forEach(index -> row.setField(index, null));
    return row;
  }

  private static long millis(Random random, int yearsAround1970) {
    return random.nextLong(-yearsAround1970 * YEAR_MS, yearsAround1970 * YEAR_MS);
  }
}
