/**
 * Converts between serialized records and Flink's rows, by way of plain Java objects. Each
 * subpackage implements {@link Codec} for one kind of schema.
 *
 * <p>A conversion is exact or fails, unless the table's {@link Losses} allow otherwise.
 */
package dev.millrace.sql.codec;
