"""A broker vacates a corrupt segment of its shared log, so that its next start succeeds."""

import pytest
from harness import wait_until
from harness.faults import MOVE_INTERRUPTED
from harness.wire_admin import WireAdmin

from .damage import (
    IN_FIRST_RUN,
    MARKS,
    REBUILT,
    SCRUB_AT_START,
    assert_has_all_on_disk,
    assert_serves_all,
    flip_bit,
    label,
    lead_from,
    start_brokers,
    write_partition,
)

# The replica whose unsealed record is damaged may be rebuilt.
pytestmark = [
    *MARKS,
    pytest.mark.expect_warnings(
        "shared log is corrupt; vacating the segment",
        "cannot read an entry",
        "replica is corrupt and stays offline.*quarantined",
        *REBUILT,
        *MOVE_INTERRUPTED,
    ),
]

SETTINGS = {
    # No erasure pass seals the records.
    "millrace.erase.delay.ms": None,
    # The tail cache is then too small to keep the first records.
    "millrace.memory.bytes": 64 << 20,
}
FREQUENT_SCRUB = SCRUB_AT_START | {"millrace.scrub.interval.ms": 2000}


@pytest.mark.parametrize("finder", ["read", "scrub"])
def test_broker_restarts_after_it_has_found_a_corrupt_segment(start_cluster, finder):
    settings = SETTINGS | (FREQUENT_SCRUB if finder == "scrub" else {})
    cluster = start_brokers(start_cluster, settings=settings)
    node, admin = cluster.nodes[1], WireAdmin(cluster)
    topics = ["bystander", "orders"]
    bystander, orders = (write_partition(cluster, topic) for topic in topics)
    # The last topic displaces the others from the tail cache.
    write_partition(cluster, "newest")
    admin.wait_until_in_sync(topics)
    lead_from(cluster, "orders", node)

    # The segment has records of other partitions before and after the damaged one.
    text = label("orders", IN_FIRST_RUN)
    segments = (node.directory / "second" / "log").glob("0*.log")
    (segment,) = [path for path in segments if text in path.read_bytes()]
    flip_bit(segment, text)
    if finder == "read":
        assert_serves_all(orders)
    wait_until("the corrupt segment is released", lambda: not segment.exists())

    node.kill()
    node.start()
    for partition in (bystander, orders):
        lead_from(cluster, partition.topic, node)
        assert_serves_all(partition)
    admin.wait_until_in_sync([*topics, "newest"])
    assert_has_all_on_disk(node, [*topics, "newest"])
