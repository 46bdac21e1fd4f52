/**
 * Turns SQL statements into Flink operators. It presents topics as tables, calls Flink's planner,
 * and then adapts the operators' IDs and the Kafka sources.
 */
package dev.millrace.sql.plan;
