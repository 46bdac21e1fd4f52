"""Cuts the power of all brokers at once, and finds the moments of sealing at which to do so.

A power cut shuts the file systems down without a flush. It loses the page cache, but not a drive's
own cache. The cluster's `disks` must map the ID of each node to its `Disk`.
"""

import random
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from harness import wait_until
from harness.metrics import metric

MIB = 1 << 20
TIMEOUT_S, POLL_INTERVAL_S = 300, 0.005


def sealed_bytes(node):
    return metric(node, "millrace_sealed_bytes_total")


def run_file_bytes(node):
    """Returns the size of the SST files. Ingestion gives a file a second name."""
    sizes = {}
    for path in node.settings["log.dirs"].rglob("*.sst"):
        with suppress(FileNotFoundError):
            status = path.stat()
            sizes[status.st_ino] = status.st_size
    return sum(sizes.values())


def wait_for_commit(node):
    before = sealed_bytes(node)
    description = f"node {node.id} commits sealed records"
    wait_until(description, lambda: sealed_bytes(node) > before, TIMEOUT_S, POLL_INTERVAL_S)


def wait_for_uncommitted_files(node):
    """Waits until the files have grown by several MiB that the metric does not count yet."""
    growth_bytes = random.randint(2 * MIB, 24 * MIB)
    # Maps each value of the metric to the size of the files when it was first seen.
    sizes_at_commit = {}

    def is_writing():
        size_bytes = run_file_bytes(node)
        committed = sealed_bytes(node)
        if committed not in sizes_at_commit:
            sizes_at_commit[committed] = run_file_bytes(node)
        return size_bytes - sizes_at_commit[committed] > growth_bytes

    wait_until(
        f"node {node.id} is in the middle of sealing", is_writing, TIMEOUT_S, POLL_INTERVAL_S
    )


def is_stopping(node):
    """Returns whether the main thread has stopped, after which the others only finish system calls.

    `Node.suspend` would also wait for those calls, so no cut could interrupt a write or a sync.
    """
    return "State:\tT" in Path(f"/proc/{node.process.pid}/status").read_text()


def cut_power(cluster):
    # A broker without power can neither react to I/O errors nor close its files.
    for node in cluster.nodes.values():
        node.process.send_signal(signal.SIGSTOP)
    wait_until(
        "every broker is stopping",
        lambda: all(map(is_stopping, cluster.nodes.values())),
        interval_s=0,
    )

    with ThreadPoolExecutor(len(cluster.disks)) as pool:
        list(pool.map(lambda disk: disk.fail(), cluster.disks.values()))
    for node in cluster.nodes.values():
        node.kill()


def restore_power(cluster):
    for node in cluster.nodes.values():
        cluster.disks[node.id].remount()
        node.start(wait=False)
    for node in cluster.nodes.values():
        node.wait_until_serving()
