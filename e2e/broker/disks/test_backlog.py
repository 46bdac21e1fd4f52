"""A producer that writes faster than sealing can follow is slowed down, and the log is not."""

import pytest
from harness.metrics import metric
from harness.sickness.process import PreloadedCluster

from .volumes import MIB, Writer

pytestmark = pytest.mark.millrace_only("Apache Kafka has no sealing")

SETTINGS = {"millrace.log.budget.bytes": 128 * MIB, "millrace.log.limit.bytes": 192 * MIB}
# A round seals at most 32 MiB of a partition, so sealing manages about 16 MiB/s.
RUN_SYNC_DELAY_MS = 2000
ONE_PARTITION = [[1]]


def test_flood_is_slowed_down_without_stalling_the_log(start_cluster):
    cluster = start_cluster(PreloadedCluster, nodes=1, settings=SETTINGS)
    node = cluster.nodes[1]
    flood = Writer(cluster, "flood", ONE_PARTITION)
    flood.is_old = False
    sizes = []

    def has_written_enough():
        sizes.append(metric(node, "millrace_log_size_bytes"))
        return flood.acknowledged_bytes > 400 * MIB

    with cluster.injecting(node, run_sync_delay_ms=RUN_SYNC_DELAY_MS):
        flood.write_until("the flood has outrun sealing", has_written_enough)
        flood.flush()

    assert metric(node, "millrace_log_stall_duration_seconds_count") == 0
    assert max(sizes) <= SETTINGS["millrace.log.limit.bytes"] + 64 * MIB
    flood.assert_only_old_records_are_deleted()
