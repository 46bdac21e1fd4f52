"""The resources that a cluster and the machine around it use during a measurement."""

import os
import time
from collections import Counter
from typing import NamedTuple

from . import machine


class Usage(NamedTuple):
    """A reading of the counters, or the difference between two readings."""

    elapsed_s: float
    idle_s: float
    steal_s: float
    broker_cpu_s: float
    # The CPU time of the idle clusters that wait for their turn.
    other_broker_cpu_s: float
    compiler_cpu_s: Counter
    # This is zero if the directory has no block device.
    written_bytes: int

    @classmethod
    def read(cls, directory, pids, all_pids):
        return cls(
            elapsed_s=time.monotonic(),
            idle_s=machine.idle_s(),
            steal_s=machine.steal_s(),
            broker_cpu_s=machine.cpu_s(*pids),
            other_broker_cpu_s=machine.cpu_s(*set(all_pids).difference(pids)),
            compiler_cpu_s=machine.compiler_cpu_s(*pids),
            written_bytes=machine.device_written_bytes(directory) or 0,
        )

    def since(self, earlier):
        return Usage(*(now - before for now, before in zip(self, earlier)))

    def machine_cpu_s(self):
        """Returns the busy time of all cores, including steal, less that of the other clusters.

        The kernel measures idle time exactly, whereas it may only sample busy time at each tick.
        """
        return self.elapsed_s * os.cpu_count() - self.idle_s - self.other_broker_cpu_s

    def idle_percent(self):
        return 100 * self.idle_s / self.elapsed_s / os.cpu_count()
