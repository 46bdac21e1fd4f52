package dev.millrace.sql.codec;

import dev.millrace.sql.UserError;
import java.io.Serializable;

/**
 * The changes to values that a table accepts. Every other conversion is exact, or fails.
 *
 * @param allowsRounding whether numbers and times may lose their last digits
 * @param allowsDefaults whether a field's default may be written for a NULL that it cannot hold
 * @param eventTime the column that is cut to milliseconds because Flink requires that, or null
 */
public record Losses(boolean allowsRounding, boolean allowsDefaults, String eventTime)
    implements Serializable {
  public static final Losses NONE = new Losses(false, false, null);

  /** The table options for {@link #allowsRounding} and {@link #allowsDefaults}. */
  public static final String ROUNDING_OPTION = "allow-precision-loss";

  public static final String DEFAULTS_OPTION = "write-null-as-default";

  static UserError inexact(Object value, Object type) {
    return new UserError(
        "%s cannot hold %.50s exactly; change the type, or set '%s' = 'true'",
        type, Values.text(value), ROUNDING_OPTION);
  }

  /** Fails unless a field's default may stand for NULL. */
  public void checkDefault() {
    if (!allowsDefaults) {
      throw new UserError(
          "it is NULL, which would be read as the field's default; use COALESCE, or set "
              + "'%s' = 'true'",
          DEFAULTS_OPTION);
    }
  }
}
