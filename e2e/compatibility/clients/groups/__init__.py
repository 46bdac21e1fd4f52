"""Java, librdkafka, kafka-python, franz-go and KafkaJS as members of one consumer group.

Each member is a process that reports its assignments, reads and commits, while a producer writes
continuously. Members join, leave, crash and pause, topics grow and disappear, and the broker
restarts. After each event, the members and the coordinator must agree on the assignment, reading
must continue on every partition, and the group's whole history must be valid (see history.py).

Consecutive tests of a module continue with the same group, which saves starting the members and
makes the history longer. A test that runs alone, or after a failure, gets a new group.

KafkaJS has neither a cooperative assignor nor static membership.
"""
