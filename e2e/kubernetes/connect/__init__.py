"""Tests KafkaConnect and KafkaConnector with the manifests in manifests/examples/connect.

PostgreSQL, Apache Kafka and a Maven repository run on the host.
"""
