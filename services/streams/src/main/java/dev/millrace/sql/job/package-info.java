/** Runs planned jobs on Flink within this process, and manages their checkpoints and metrics. */
package dev.millrace.sql.job;
