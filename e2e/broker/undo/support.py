"""Creates, deletes and inspects the topics of these tests."""

import pytest
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.topic_data import messages, write
from services.millracectl.runner import Millracectl

MILLRACE_ONLY = pytest.mark.millrace_only("Apache Kafka cannot undo a deletion or a reset")
RETENTION = "millrace.deleted.topic.retention.ms"
RECORDS = [b"a", b"b", b"c", b"d", b"e"]
# Each poll starts a process.
POLL_INTERVAL_S = 0.3


class Ctl(Millracectl):
    """A millracectl whose current context is that of a cluster without security."""

    def __init__(self, directory, cluster):
        super().__init__(directory)
        self.run(f"context set test -b {cluster.bootstrap}")

    def deleted(self, name):
        """Returns the deleted topics with this name, latest first."""
        return [topic for topic in self.json("topic list --deleted") if topic["name"] == name]

    def wait_until_measured(self, name):
        def measured():
            (topic,) = self.deleted(name)
            return topic["size_bytes"] is not None and topic

        return wait_until(f"{name} has a size", measured, interval_s=POLL_INTERVAL_S)

    def wait_until_removed(self, name, timeout_s=TIMEOUT_S):
        description = f"{name} is no longer kept"
        wait_until(description, lambda: not self.deleted(name), timeout_s, POLL_INTERVAL_S)

    def saves(self, group):
        return self.json(f"group undo {group} --dry-run")["saves"]


def create_filled(cluster, topic, records=RECORDS, **options):
    create_topic(cluster, topic, **options)
    write(cluster, topic, records)


def delete(cluster, topic):
    """Deletes a topic as any Kafka client does."""
    admin = AdminClient(cluster.client_config())
    admin.delete_topics([topic])[topic].result(TIMEOUT_S)


def values(cluster, topic):
    return [message.value() for message in messages(cluster, topic)]


def wait_for_removal_reason(cluster, topic, reason):
    def is_logged():
        lines = [line for node in cluster.nodes.values() for line in node.log().splitlines()]
        return any(f'"{topic}"' in line and f"kept, because {reason}" in line for line in lines)

    wait_until(f"a broker logs that {topic} was removed because {reason}", is_logged)
