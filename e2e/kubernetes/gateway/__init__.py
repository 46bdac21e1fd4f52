"""Tests `spec.gateway` of a KafkaCluster with the manifests in manifests/examples/gateway."""
