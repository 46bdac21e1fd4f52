"""Tests a cluster with TLS, SCRAM, mutual TLS and ACLs, its KafkaUsers, and its CAs."""
