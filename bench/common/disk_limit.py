"""Limits the write bandwidth of some processes with a cgroup, as a cloud volume would.

A broker that never syncs would hide the limit in the page cache, and cgroup v1 does not limit the
kernel's writeback threads. The benchmark therefore joins the cgroup, and keeps syncing the brokers'
files itself. The cgroup's counter then shows whether the limit applied to all writes.
"""

import os
import re
import threading
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from . import machine

SYNC_INTERVAL_S = 0.2
# The file system's journal is written outside the cgroup.
MIN_LIMITED_FRACTION = 0.9


class DiskLimitError(Exception):
    """This machine cannot limit the disk's bandwidth."""


class CgroupInterface(NamedTuple):
    """The files and formats of one version of cgroups."""

    root: Path
    # The controller's name in /proc/PID/cgroup.
    controller: str
    limit_file: str
    limit_prefix: str
    counter_file: str
    counter_pattern: str


V1 = CgroupInterface(
    root=Path("/sys/fs/cgroup/blkio"),
    controller="blkio",
    limit_file="blkio.throttle.write_bps_device",
    limit_prefix="",
    counter_file="blkio.throttle.io_service_bytes",
    counter_pattern=r"Write (\d+)",
)
V2 = CgroupInterface(Path("/sys/fs/cgroup"), "", "io.max", "wbps=", "io.stat", r"wbytes=(\d+)")


@contextmanager
def limited_disk(directory, pids, bytes_per_s):
    """Limits the processes during the block, which ends when `directory` is on disk. Needs root."""
    interface = V1 if V1.root.exists() else V2
    group = interface.root / f"millrace-bench-{os.getpid()}"
    with ExitStack() as cleanup:
        try:
            limit = f"{_disk_number(directory)} {interface.limit_prefix}{bytes_per_s}"
            group.mkdir()
            cleanup.callback(group.rmdir)
            (group / interface.limit_file).write_text(limit)
            for pid in (*pids, os.getpid()):
                previous = _group_of(pid, interface)
                _move(pid, group)
                cleanup.callback(_move, pid, previous)
        except OSError as error:
            raise DiskLimitError(f"cannot set up the cgroup: {error}") from error
        written = machine.device_written_bytes(directory)
        with _syncing(directory):
            yield
        written = machine.device_written_bytes(directory) - written
        counters = (group / interface.counter_file).read_text()
        limited = sum(map(int, re.findall(interface.counter_pattern, counters)))
        if limited < MIN_LIMITED_FRACTION * written:
            raise DiskLimitError(f"the limit applied to only {limited} of {written} bytes")


def _disk_number(directory):
    """Returns MAJOR:MINOR of the whole disk, because a partition cannot have a limit."""
    device = machine.block_device(directory).resolve()
    disk = device.parent if (device / "partition").exists() else device
    return (disk / "dev").read_text().strip()


def _group_of(pid, interface):
    groups = Path(f"/proc/{pid}/cgroup").read_text()
    return interface.root / re.search(rf"^\d+:{interface.controller}:/(.*)", groups, re.M)[1]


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
