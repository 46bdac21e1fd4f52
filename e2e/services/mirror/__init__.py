"""Migrations and failovers with `millracectl mirror`, from Apache Kafka and between two regions.

The tests compare the clusters with `mirror verify`, and independently with librdkafka.
"""
