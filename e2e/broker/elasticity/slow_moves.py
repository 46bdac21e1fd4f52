"""Topics whose moves take long enough for a test to act during them."""

from harness.admin import Admin
from harness.clients import create_topic, produce

THROTTLE = "leader.replication.throttled.rate"
STALLABLE = {"leader.replication.throttled.replicas": "*"}
# Drains still run, so they are the only cause of any move.
PAUSED = {"millrace.balancer.enabled": "false"}


def fill(cluster, topic, mib):
    """Spreads `mib` MiB over the partitions of a topic, and returns the records in sorted order."""
    records = [(b"%06d" % number, bytes(8 << 10)) for number in range(mib * 128)]
    produce(cluster, topic, records)
    return records


def create_stallable_topic(cluster, topic, partitions, **placement):
    """Creates a balanced topic whose moves `stall_moves` affects."""
    create_topic(cluster, topic, partitions, STALLABLE, **placement)
    Admin(cluster).wait_until_balanced()


def stall_moves(admin):
    """Keeps new replicas of stallable topics from receiving more than their first 4 KiB."""
    admin.alter_broker(None, "--add-config", f"{THROTTLE}=1")


def release_moves(admin):
    admin.alter_broker(None, "--delete-config", THROTTLE)


def wait_for_reassignment(admin):
    admin.wait_until("a reassignment is in progress", lambda: admin.status().reassignments)
