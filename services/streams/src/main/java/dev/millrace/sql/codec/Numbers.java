package dev.millrace.sql.codec;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.MathContext;
import java.math.RoundingMode;
import java.util.Set;

/**
 * Converts a Number, or a String with a number's text, to a numeric type. A conversion fails if it
 * would lose digits, unless {@code rounds} is set. A value that is out of range always fails.
 */
public final class Numbers {
  /** Rescaling a number such as 1e999999999 would exhaust the memory. */
  private static final int MAX_EXPONENT = 1000;

  /** The time to parse a number is quadratic in its length. */
  private static final int MAX_LENGTH = 2000;

  /** A double keeps any number of this many digits, unless its exponent is extreme. */
  private static final int DOUBLE_DIGITS = 15;

  private static final Set<String> NOT_FINITE = Set.of("NaN", "Infinity", "-Infinity");

  private Numbers() {}

  /** Returns a signed integer of this width. Rounding drops the fraction, as Flink's CAST does. */
  public static long integer(Object value, int bits, boolean rounds) {
    if (value instanceof Long || value instanceof Integer) {
      long integer = ((Number) value).longValue();
      long sign = integer >> (bits - 1);
      if (sign == 0 || sign == -1) {
        return integer;
      }
    }
    BigInteger integer = wholeNumber(value, rounds);
    if (integer.bitLength() >= bits) {
      throw Values.mismatch(value, "an integer of " + bits + " bits");
    }
    return integer.longValue();
  }

  /** Like {@link #integer}, but returns the bits of an unsigned integer. */
  public static long unsigned(Object value, int bits, boolean rounds) {
    BigInteger integer = wholeNumber(value, rounds);
    if (integer.signum() < 0 || integer.bitLength() > bits) {
      throw Values.mismatch(value, "an unsigned integer of " + bits + " bits");
    }
    return integer.longValue();
  }

  public static BigDecimal decimal(Object value, int precision, int scale, boolean rounds) {
    BigDecimal exact = decimal(value);
    BigDecimal scaled = exact.setScale(scale, RoundingMode.HALF_UP);
    if (scaled.precision() > precision) {
      throw Values.mismatch(value, "a DECIMAL(%d, %d)".formatted(precision, scale));
    } else if (!rounds && scaled.compareTo(exact) != 0) {
      throw Losses.inexact(value, "DECIMAL(%d, %d)".formatted(precision, scale));
    }
    return scaled;
  }

  /** A Float or a Double counts as its shortest text, so that 0.1 stays 0.1. */
  public static BigDecimal decimal(Object value) {
    BigDecimal decimal;
    try {
      decimal = value instanceof BigDecimal exact ? exact : new BigDecimal(text(value));
    } catch (NumberFormatException notANumber) {
      throw Values.mismatch(value, "a number");
    }
    if (Math.abs((long) decimal.scale()) > MAX_EXPONENT) {
      throw Values.mismatch(value, "a smaller exponent");
    }
    return decimal;
  }

  public static double toDouble(Object value, boolean rounds) {
    if (value instanceof Double || value instanceof Float) {
      return ((Number) value).doubleValue();
    }
    String text = text(value);
    if (NOT_FINITE.contains(text)) {
      return Double.parseDouble(text);
    } else if (!(value instanceof Number)) {
      // Java would also parse texts such as "1d" and "0x1p3".
      decimal(value);
    }
    double result = Double.parseDouble(text);
    if (Double.isInfinite(result)) {
      throw Values.mismatch(value, "a number in the range of DOUBLE");
    }
    boolean isShort = text.length() <= DOUBLE_DIGITS && Math.abs(result) >= Double.MIN_NORMAL;
    if (!rounds && !isShort && !standsFor(text, result)) {
      throw Losses.inexact(value, "DOUBLE");
    }
    return result;
  }

  public static float toFloat(Object value, boolean rounds) {
    if (value instanceof Float same) {
      return same;
    }
    double wide = toDouble(value, true);
    if (!Double.isFinite(wide) || (value instanceof Double && (float) wide == wide)) {
      return (float) wide;
    }
    // Narrowing the double would round twice.
    String text = text(value);
    float result = Float.parseFloat(text);
    if (Float.isInfinite(result)) {
      throw Values.mismatch(value, "a number in the range of FLOAT");
    } else if (!rounds && !standsFor(text, result)) {
      throw Losses.inexact(value, "FLOAT");
    }
    return result;
  }

  /**
   * Whether printing a Float or a Double can give the number in {@code text}. That holds for 0.1
   * and 0.10000000000000001, but not for 2^53 + 1, whose nearest double has another last digit.
   */
  private static boolean standsFor(String text, Number binary) {
    String shortest = text(binary);
    if (shortest.equals(text)) {
      return true;
    }
    BigDecimal given = decimal(text).stripTrailingZeros();
    var digits = new MathContext(given.precision(), RoundingMode.HALF_EVEN);
    // Before version 19, Java itself prints some numbers with other digits than the shortest.
    return given.compareTo(new BigDecimal(shortest)) == 0
        || given.compareTo(new BigDecimal(binary.toString())) == 0
        || given.compareTo(new BigDecimal(binary.doubleValue(), digits)) == 0;
  }

  private static BigInteger wholeNumber(Object value, boolean rounds) {
    BigDecimal exact = decimal(value);
    if (value instanceof Double || value instanceof Float) {
      // Use the exact binary value. The shortest text of a large double, such as 2^60, is rounded.
      exact = new BigDecimal(((Number) value).doubleValue());
    }
    BigDecimal whole = exact.setScale(0, RoundingMode.DOWN);
    if (!rounds && whole.compareTo(exact) != 0) {
      throw Losses.inexact(value, "an integer");
    }
    return whole.toBigInteger();
  }

  private static String text(Object value) {
    return switch (value) {
      case Number number -> number.toString();
      case String text when text.length() <= MAX_LENGTH -> text.strip();
      case null, default -> throw Values.mismatch(value, "a number");
    };
  }
}
