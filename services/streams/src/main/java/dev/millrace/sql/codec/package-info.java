/**
 * Converts between serialized records and Flink's rows, by way of plain Java objects. Each
 * subpackage implements {@link Codec} for one kind of schema.
 */
package dev.millrace.sql.codec;
