"""Tests that Kafka's clients, tools and stream processors behave as they do with Apache Kafka."""
