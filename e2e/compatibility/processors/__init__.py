"""The Kafka Streams, Spark, Flink DataStream and Storm jobs in examples/ give correct results.

Each test runs a job with its run.sh, which installs the framework with Maven or pip on first use.
The input starts with an aborted transaction, which no job may read. `--system kafka` runs the jobs
against Apache Kafka.
"""
