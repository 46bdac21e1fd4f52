"""Removed records leave a broker's files. data-safety/test_erase_delay.py checks the deadline."""

import pytest
from harness import erasure, wait_until

pytestmark = [
    pytest.mark.quick,
    pytest.mark.millrace_only("Apache Kafka has no millrace.erase.delay.ms"),
]


def test_removed_records_leave_all_files(start_cluster):
    cluster = start_cluster(nodes=1, settings=erasure.erasure_settings(delay_s=3))
    node = cluster.nodes[1]
    erasure.remove_records(cluster)
    erasure.wait_until_erased([node], timeout_s=30)
    wait_until("no erasure is due", lambda: erasure.pending_age_s(node) == 0)
    erasure.assert_kept_records_are_readable(cluster)
