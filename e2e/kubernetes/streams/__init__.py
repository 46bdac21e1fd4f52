"""Tests a KafkaStream on a secured cluster, with its checkpoints on an S3 server on the host.

The job emits a running total for each order, so its output has exactly one correct value for each
order. A lost or repeated record, or lost state, changes that output.

LONG=1 adds a second variant each of rejected SQL, a lost pod, and a handover to a new resource.
"""
