/**
 * The formats without a schema: JSON, its changelog formats, CSV and raw.
 *
 * <p>Flink's readers of these formats coerce values: 19.99 becomes the BIGINT 19, and "yes" becomes
 * false. The readers here only parse, and leave each conversion to {@link
 * dev.millrace.sql.codec.RowReader}, as the registry's formats do. {@link Formats} selects them.
 */
package dev.millrace.sql.format;
