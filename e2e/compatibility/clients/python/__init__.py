"""Tests of the Python clients: librdkafka (through confluent-kafka), kafka-python and aiokafka.

Most tests run with all three, through the adapters that client.py describes. The libraries' group
APIs have little in common, so each library has its own group tests.
"""
