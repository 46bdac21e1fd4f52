"""The faults of this suite, and the warnings that they cause."""

from collections.abc import Callable
from typing import NamedTuple

import pytest
from broker.chaos.expected_warnings import DISK_STALLED
from harness.sickness.links import ProxiedCluster
from harness.sickness.probes import create_topic_led_by
from harness.sickness.process import FOREVER_MS, PreloadedCluster, pausing
from harness.topic_data import write
from harness.wire_admin import WireAdmin

MARKS = [
    pytest.mark.millrace_only("Apache Kafka does not detect sick brokers"),
    pytest.mark.expect_warnings(*DISK_STALLED, "broker is sick", "metadata is stale"),
]
# Any test without this mark fails if a broker demotes itself.
MAY_DEMOTE_ITSELF = pytest.mark.expect_warnings("broker has demoted itself")

YEAR_S = 365 * 24 * 3600
# The tail cache of this much memory holds half of the backlog.
SMALL_CACHES = {"millrace.memory.bytes": 64 << 20}
# A probe parses each value as a time.
BACKLOG = [b"0".ljust(100_000)] * 80


class Fault(NamedTuple):
    name: str
    # A function from the cluster and a node to a context manager, whose end is the repair.
    inject: Callable
    # The label of millrace_broker_symptom, and a regular expression for the health report.
    symptom: str
    description: str
    cluster_kind: type = PreloadedCluster

    def start_cluster(self, start_cluster, settings=None):
        return start_cluster(self.cluster_kind, nodes=3, settings=settings)


class UncachedCluster(PreloadedCluster):
    """A cluster that reads the beginning of `BACKLOG` from its disks."""

    def __init__(self, *arguments, settings=None, **options):
        settings = SMALL_CACHES | (settings or {})
        super().__init__(*arguments, settings=settings, bypass_page_cache=True, **options)


SLOW_SYNCS = Fault(
    "slow_syncs",
    lambda cluster, node: cluster.injecting(node, sync_delay_ms=700),
    "slow_syncs",
    "slow disk syncs",
)
STARVED = Fault(
    "starved",
    lambda _, node: pausing(node, pause_s=0.9, period_s=1),
    "starved",
    "starved of CPU",
)
PAUSE_PERIOD_S = 15
REPEATED_PAUSES = Fault(
    "repeated_pauses",
    lambda _, node: pausing(node, pause_s=3, period_s=PAUSE_PERIOD_S),
    "repeated_stalls",
    "stalls repeatedly",
)
CANNOT_SEND = Fault(
    "cannot_send",
    lambda cluster, node: cluster.holding_back(node),
    "stale_metadata",
    "stale metadata",
    ProxiedCluster,
)
HUNG_DISK = Fault(
    "hung_disk",
    lambda cluster, node: cluster.injecting(
        node, sync_delay_ms=FOREVER_MS, read_delay_ms=FOREVER_MS
    ),
    "hung_writes",
    "disk write that hangs",
)
HUNG_READS = Fault(
    "hung_reads",
    lambda cluster, node: cluster.injecting(node, read_delay_ms=FOREVER_MS),
    "hung_reads",
    "disk read that hangs",
    UncachedCluster,
)
SLOW_LINKS = Fault(
    "slow_links",
    lambda cluster, node: cluster.delaying(node, one_way_delay_s=0.15),
    "slow_links",
    "slow links to the other brokers",
    ProxiedCluster,
)
CLOCK_AHEAD = Fault(
    "clock_ahead",
    lambda cluster, node: cluster.injecting(node, clock_offset_s=YEAR_S),
    "wrong_clock",
    "clock.*ahead",
)
CLOCK_BEHIND = Fault(
    "clock_behind",
    lambda cluster, node: cluster.injecting(node, clock_offset_s=-YEAR_S),
    "wrong_clock",
    "clock.*behind",
)


def each_fault(*faults, long=()):
    """Runs a test with each `fault`, and with those in `long` only with LONG=1."""
    cases = [pytest.param(fault, id=fault.name) for fault in faults]
    cases += [pytest.param(fault, id=fault.name, marks=pytest.mark.long) for fault in long]
    return pytest.mark.parametrize("fault", cases)


def write_backlog(cluster, node, topic):
    """Creates a topic that the node leads, whose first records it has to read from its disk."""
    create_topic_led_by(cluster, node, topic)
    write(cluster, topic, BACKLOG)
    WireAdmin(cluster).wait_until_in_sync([topic])
