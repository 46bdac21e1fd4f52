"""Helpers of the Kubernetes tests.

A `KindCluster` has `Namespace`s, which hold the `Operator` and the `KafkaCluster`s. Tests change
objects with kubectl and helm, as users do. They read objects over HTTPS, because starting kubectl
for every poll would take much of a small machine's CPU time.
"""
