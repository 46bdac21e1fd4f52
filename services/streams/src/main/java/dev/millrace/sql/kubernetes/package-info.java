/** The program in a KafkaStream's pods, which runs one job on a distributed Flink cluster. */
package dev.millrace.sql.kubernetes;
