"""Statistics of processes and disks, and waits that keep measurements independent."""

import os
import re
import subprocess
import tempfile
import threading
import time
from collections import Counter
from contextlib import contextmanager, suppress
from pathlib import Path

from harness import wait_until

from .run import log

# The machine is quiet if the limits below hold for one window.
WINDOW_S = 0.5
# Two clock ticks are allowed for each process, and the remainder absorbs rounding errors.
MAX_IDLE_CPU_S = 0.021
MAX_IDLE_WRITTEN_BYTES = 1 << 20
MAX_SYNC_S = 0.005

SYNC_INTERVAL_S = 0.2


def load_average():
    return round(os.getloadavg()[0], 2)


def cpu_s(*pids):
    """Returns the total user and system time of the processes."""
    return sum(_stat_cpu_s(Path(f"/proc/{pid}/stat").read_text()) for pid in pids)


def compiler_cpu_s(*pids):
    """Returns the CPU time of each JIT compiler thread. A JVM starts and ends them on demand."""
    # The kernel shortens names such as "C2 CompilerThread0".
    return Counter({path: cpu for path, name, cpu in _threads(pids) if "CompilerThre" in name})


def cpu_s_by_thread_name(pid):
    """Sums the CPU time of the running threads by the first word of their names."""
    totals = Counter()
    for _, name, seconds in _threads([pid]):
        totals[name.split()[0]] += seconds
    return totals


def _threads(pids):
    """Yields the path, name and CPU time of each thread."""
    for pid in pids:
        for path in Path(f"/proc/{pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):
                stat = (path / "stat").read_text()
                yield path, stat[stat.index("(") + 1 : stat.rindex(")")], _stat_cpu_s(stat)


def _stat_cpu_s(stat):
    fields = stat.rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def idle_s():
    """Returns the total time for which the cores have been idle or waiting for a disk."""
    fields = Path("/proc/stat").read_text().split()
    return (int(fields[4]) + int(fields[5])) / os.sysconf("SC_CLK_TCK")


def steal_s():
    """Returns the total time for which the cores had work, but the hypervisor did not run them."""
    return int(Path("/proc/stat").read_text().split()[8]) / os.sysconf("SC_CLK_TCK")


def cpu_percentages(pids, seconds):
    """Measures for `seconds`, and returns each process's CPU use as a percentage of one core."""
    started, before_s = time.monotonic(), [cpu_s(pid) for pid in pids]
    time.sleep(seconds)
    used_s = [cpu_s(pid) - earlier_s for pid, earlier_s in zip(pids, before_s)]
    elapsed_s = time.monotonic() - started
    return [100 * process_s / elapsed_s for process_s in used_s]


def socket_count(pid):
    count = 0
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        # The process may close a file meanwhile.
        with suppress(FileNotFoundError):
            count += os.readlink(descriptor).startswith("socket:")
    return count


def memory_mib(pid, field="VmRSS"):
    return int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) / 1024


def touch_memory(size_bytes):
    """Uses and frees memory, so that its next use is fast even if a hypervisor had reclaimed it."""
    free_bytes = os.sysconf("SC_AVPHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    _touched = b"x" * min(size_bytes, free_bytes // 2)


def disk_read_bytes(pid):
    """Returns the bytes that a process has read from disks, and not from the page cache."""
    return int(re.search(r"^read_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text(), re.M)[1])


def block_device(directory):
    """Returns the path in sysfs of a directory's block device, which may not exist."""
    device = directory.stat().st_dev
    return Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")


def device_written_bytes(directory):
    """Returns the bytes written to a directory's block device, or None if it has no such device.

    The per-process counter is unsuitable: it counts whole dirty pages, however little has changed.
    """
    path = block_device(directory) / "stat"
    return int(path.read_text().split()[6]) * 512 if path.exists() else None


def sync(directory):
    subprocess.run(["sync", "--file-system", directory], check=True)


@contextmanager
def syncing(directory):
    """Syncs a directory's file system repeatedly during the block, and once more after it."""

    def keep_syncing():
        while not has_ended.wait(SYNC_INTERVAL_S):
            sync(directory)

    has_ended, thread = threading.Event(), threading.Thread(target=keep_syncing)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()
    sync(directory)


def drop_page_cache(directory):
    """Evicts a directory's files. Dropping the whole cache would also evict the binaries."""
    for_each_file(directory, lambda file: os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED))


def for_each_file(directory, action):
    """Calls `action` with a descriptor of each file below a directory."""
    for parent, _, names in os.walk(directory):
        for name in names:
            # A broker may rename or delete files meanwhile.
            with suppress(FileNotFoundError), Path(parent, name).open("rb") as file:
                action(file.fileno())


def wait_at_most(timeout_s, description, condition, interval_s=0):
    """Like `wait_until`, but a timeout is only logged, and the benchmark continues."""
    try:
        wait_until(description, condition, timeout_s, interval_s)
    except TimeoutError as error:
        log(error)


def wait_until_idle(directory, pids):
    """Waits until all writes are on disk and the processes are idle."""

    def is_idle():
        before_s = cpu_s(*pids)
        # Without this sync, a broker that only waits for the disk would look idle.
        sync(directory)
        time.sleep(WINDOW_S)
        return cpu_s(*pids) - before_s <= MAX_IDLE_CPU_S * len(pids)

    sync(directory)
    wait_at_most(10, f"the processes {pids} are idle", is_idle)


def wait_for_no_writes(directory):
    """Waits until a directory's device receives almost no writes. Syncs nothing itself."""

    def is_quiet():
        before = device_written_bytes(directory)
        time.sleep(WINDOW_S)
        return device_written_bytes(directory) - before < MAX_IDLE_WRITTEN_BYTES

    wait_at_most(60, "the disk receives no writes", is_quiet)


def wait_for_fast_syncs(directory, timeout_s=30):
    """Waits out the seconds for which some disks are slow after gigabytes are deleted."""

    def is_fast():
        slowest_s, window_end = 0, time.monotonic() + WINDOW_S
        while (started := time.monotonic()) < window_end:
            os.pwrite(file.fileno(), os.urandom(4096), 0)
            os.fdatasync(file)
            slowest_s = max(slowest_s, time.monotonic() - started)
        return slowest_s < MAX_SYNC_S

    with tempfile.NamedTemporaryFile(dir=directory) as file:
        wait_at_most(timeout_s, "the disk syncs quickly", is_fast)
