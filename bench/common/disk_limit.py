"""Limits the write bandwidth of some processes with a cgroup, as a cloud volume would.

A broker that never syncs would hide the limit in the page cache, so the benchmark keeps syncing the
brokers' files. Only cgroup v2 charges the kernel's writeback to the group that dirtied the pages,
so cgroup v1 is not supported.
"""

import os
import re
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from . import machine

SYNC_INTERVAL_S = 0.2
# The kernel allows short bursts above the limit.
MAX_RATE_PER_LIMIT = 1.1
CGROUP_ROOT = Path("/sys/fs/cgroup")


class DiskLimitError(Exception):
    """This machine cannot limit the disk's bandwidth."""


def can_limit_disk():
    """Returns whether this process can create a cgroup whose limit includes its writeback."""
    controllers = CGROUP_ROOT / "cgroup.subtree_control"
    if not os.access(controllers, os.W_OK):
        return False
    return {"io", "memory"} <= set(controllers.read_text().split())


@contextmanager
def limited_disk(directory, pids, bytes_per_s):
    """Limits the processes during the block, which ends when `directory` is on disk. Needs root."""
    if not can_limit_disk():
        raise DiskLimitError("a disk limit needs root and cgroup v2")

    group = CGROUP_ROOT / f"millrace-bench-{os.getpid()}"
    with ExitStack() as cleanup:
        try:
            group.mkdir()
            cleanup.callback(group.rmdir)
            (group / "io.max").write_text(f"{_disk_number(directory)} wbps={bytes_per_s}")
            for pid in (*pids, os.getpid()):
                previous = _group_of(pid)
                _move(pid, group)
                cleanup.callback(_move, pid, previous)
        except OSError as error:
            raise DiskLimitError(f"cannot set up the cgroup: {error}") from error

        started = time.monotonic()
        written = machine.device_written_bytes(directory)
        with _syncing(directory):
            yield

        # The device's own counter also includes any writes that escaped the limit.
        rate = (machine.device_written_bytes(directory) - written) / (time.monotonic() - started)
        if rate > MAX_RATE_PER_LIMIT * bytes_per_s:
            raise DiskLimitError(f"the disk wrote {rate:.0f} B/s with a limit of {bytes_per_s}")


def _disk_number(directory):
    """Returns MAJOR:MINOR of the whole disk, because a partition cannot have a limit."""
    device = machine.block_device(directory).resolve()
    disk = device.parent if (device / "partition").exists() else device
    return (disk / "dev").read_text().strip()


def _group_of(pid):
    groups = Path(f"/proc/{pid}/cgroup").read_text()
    return CGROUP_ROOT / re.search(r"^0::/(.*)", groups, re.M)[1]


def _move(pid, group):
    with suppress(ProcessLookupError):
        (group / "cgroup.procs").write_text(str(pid))


@contextmanager
def _syncing(directory):
    """Syncs the files below `directory` repeatedly during the block, and once more after it."""

    def keep_syncing():
        while not has_ended.wait(SYNC_INTERVAL_S):
            machine.for_each_file(directory, os.fdatasync)

    has_ended, thread = threading.Event(), threading.Thread(target=keep_syncing)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()
    machine.for_each_file(directory, os.fdatasync)
