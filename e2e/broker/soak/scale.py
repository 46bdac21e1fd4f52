"""The sizes of the combined run.

A record is sealed once half to all of the log budget has been written after it. The retention time
is well above that age, so that most records are deleted from runs instead of from the shared log.
"""

from typing import NamedTuple

from .samples import MIB

GIB = 1024 * MIB


class Scale(NamedTuple):
    partitions: int
    mib_per_s: int
    retention_s: int
    log_budget_bytes: int
    # Time closes no run below 1/32 of this size. The slowest partitions must reach that size early
    # in the run, or else the store would keep growing.
    run_bytes: int
    volume_bytes: int
    outage_s: int
    sample_interval_s: int

    def broker_settings(self):
        return {
            "millrace.log.budget.bytes": self.log_budget_bytes,
            "millrace.log.limit.bytes": self.log_budget_bytes * 3 // 2,
            "millrace.sealed.run.bytes": self.run_bytes,
        }


FULL = Scale(
    partitions=2000,
    mib_per_s=8,
    retention_s=240,
    log_budget_bytes=GIB,
    run_bytes=8 * MIB,
    volume_bytes=7 * GIB,
    outage_s=30,
    sample_interval_s=5,
)
BRIEF = Scale(
    partitions=100,
    mib_per_s=6,
    retention_s=25,
    log_budget_bytes=128 * MIB,
    run_bytes=2 * MIB,
    volume_bytes=4 * GIB,
    outage_s=4,
    sample_interval_s=2,
)
