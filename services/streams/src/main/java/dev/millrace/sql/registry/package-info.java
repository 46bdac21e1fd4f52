/**
 * The client of the schema registry, and the Flink formats for records that have a registered
 * schema.
 */
package dev.millrace.sql.registry;
