"""Samples the volume, the store and the memory of one broker of the combined run.

These columns explain the anonymous memory, `rss_anon_mib`:

| Column | Memory |
|---|---|
| `mimalloc_mib` | Rust's allocations, including the free space that the allocator keeps |
| `malloc_mib` | The rest: mostly RocksDB's allocations in glibc's heap, and the threads' stacks |
| `tail_cache_mib`, `other_pools_mib` | The part of `mimalloc_mib` that the broker accounts for |
| `block_cache_mib` | The part of `malloc_mib` that the broker accounts for |
"""

import os
import re
import shutil
from itertools import pairwise

from .samples import MEMORY_USED, MIB, ProcessSamples, scrape

# mimalloc asks for addresses below 32 TiB, and the kernel places all other mappings above them.
MIMALLOC_END_ADDRESS = 32 << 40
# The columns that show a metric in MiB. A counter starts from zero when its broker restarts.
SIZES = {
    "log_mib": "millrace_log_size_bytes",
    "store_mib": "millrace_column_family_size_bytes",
    "sealed_mib": "millrace_sealed_bytes_total",
    "expired_mib": "millrace_expired_bytes_total",
    "tail_cache_mib": MEMORY_USED + '{holder="tail_cache"}',
    "block_cache_mib": MEMORY_USED + '{holder="block_cache"}',
}
# The columns that show the metric of the same name. Each of these things takes memory.
COUNTS = (
    "open_runs",
    "closed_runs",
    "partitions",
    "producer_states",
    "transactions",
    "connections",
    "fetch_sessions",
    "remote_uploaded_objects_total",
)


class BrokerSamples(ProcessSamples):
    """`written_mib` counts the writes of the device, and `load_mib` the records of the load."""

    def __init__(self, node, disk, path, started):
        super().__init__(node, path, started)
        self._disk, self._load_mib = disk, 0
        # A loop device keeps its counters from earlier uses.
        self._counters_before = disk.counters()

    def take_at(self, load_mib):
        self._load_mib = load_mib
        self.take()

    def turnovers(self):
        """Returns how many times retention has deleted as much as the store has held at most."""
        return self.rows[-1]["expired_mib"] / max(1, *self.column("store_mib"))

    def has_fallen(self, name):
        return any(after < before for before, after in pairwise(self.column(name)))

    def write_amplification(self):
        """Returns the bytes written for each byte of the load, in each quarter."""

        def growth(rows, name):
            return rows[-1][name] - rows[0][name]

        return [
            growth(rows, "written_mib") / max(1, growth(rows, "load_mib"))
            for rows in self.quarters()
        ]

    def _measure(self):
        metrics = scrape(self._server)
        row = super()._measure()
        mimalloc_mib = self._mimalloc_mib()
        row |= {
            "files": sum(len(names) for _, _, names in os.walk(self._disk.directory)),
            "disk_mib": shutil.disk_usage(self._disk.directory).used / MIB,
            "load_mib": self._load_mib,
            "written_mib": self._disk.counters().since(self._counters_before).written_bytes / MIB,
            **{column: metrics[name] / MIB for column, name in SIZES.items()},
        }

        caches_mib = row["tail_cache_mib"] + row["block_cache_mib"]
        return row | {
            "other_pools_mib": metrics[MEMORY_USED] / MIB - caches_mib,
            "mimalloc_mib": mimalloc_mib,
            "malloc_mib": row["rss_anon_mib"] - mimalloc_mib,
            **{name: int(metrics[f"millrace_{name}"]) for name in COUNTS},
        }

    def _mimalloc_mib(self):
        text = (self._process / "smaps").read_text()
        mappings = re.findall(r"^([0-9a-f]+)-.*?^Anonymous: +(\d+)", text, re.M | re.S)
        kib = sum(int(size) for start, size in mappings if int(start, 16) < MIMALLOC_END_ADDRESS)
        return kib / 1024
