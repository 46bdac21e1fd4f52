"""Tests of millracectl against clusters with TLS, SCRAM and ACLs.

librdkafka and Confluent's serializers verify each effect. Tests with `also_on_kafka` run against
Apache Kafka too. The output of every command is checked for secrets; see runner.py.
"""
