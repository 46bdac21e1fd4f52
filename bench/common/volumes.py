"""Loop devices with the limits of a cloud volume, and the options that describe them."""

import time
from contextlib import contextmanager

from . import machine
from .options import option

MIB, GIB = 1 << 20, 1 << 30
# The kernel allows short bursts above the limit.
MAX_RATE_PER_LIMIT, MAX_BURST_S = 1.1, 1
VOLUME_OPTIONS = [
    option("--volume-mib", 62.5, "the MiB/s that a volume can write, or 0 for no limit"),
    option("--volume-iops", 1500, "its writes per second, or 0 for no limit"),
    option("--volume-gib", 24, "its size; the image is sparse"),
    ("--file-system", {"choices": ["ext4", "xfs"], "default": "ext4", "help": "default: ext4"}),
]


class DiskLimitError(Exception):
    """Writes have escaped the limit, so the measurement is invalid."""


@contextmanager
def limited(disks, bytes_per_s, writes_per_s=0):
    """Limits each disk during the block. Earlier writes are synced first."""
    for disk in disks:
        machine.sync(disk.directory)
        disk.limit(bytes_per_s, writes_per_s)

    started = time.monotonic()
    before = {disk: disk.counters() for disk in disks}
    try:
        yield
        elapsed_s = time.monotonic() - started + MAX_BURST_S
        rate = max(disk.counters().since(before[disk]).written_bytes for disk in disks) / elapsed_s
        if bytes_per_s and rate > MAX_RATE_PER_LIMIT * bytes_per_s:
            raise DiskLimitError(f"a disk wrote {rate:.0f} B/s with a limit of {bytes_per_s}")
    finally:
        for disk in disks:
            disk.limit()
