"""Tests of Apache Kafka's command-line tools, each run by its main class, and of kcat."""
