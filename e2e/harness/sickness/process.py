"""Faults of one broker's process: a slow or hanging disk, a wrong wall clock, and pauses."""

import ctypes
import mmap
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from ..cluster import Cluster
from ..installed import cached, execute

SOURCE = Path(__file__).with_name("preload.c")
# A call with this delay hangs until the repair.
FOREVER_MS = 1 << 62


class Faults(ctypes.Structure):
    """The control file of preload.c. An assignment takes effect at once, and outlasts restarts.

    The clock's offset does not apply to the modification times of files.
    """

    _fields_ = [
        ("sync_delay_ms", ctypes.c_int64),
        # This delays only sealing.
        ("run_sync_delay_ms", ctypes.c_int64),
        ("read_delay_ms", ctypes.c_int64),
        ("clock_offset_s", ctypes.c_int64),
    ]


class PreloadedCluster(Cluster):
    """A cluster whose brokers run with preload.c. `faults` maps a broker's ID to its `Faults`.

    Reads from the page cache are never delayed. With `bypass_page_cache`, there are no such reads.
    """

    def __init__(self, *arguments, bypass_page_cache=False, **options):
        super().__init__(*arguments, **options)
        self.faults = {node.id: _preload(node, bypass_page_cache) for node in self.nodes.values()}

    @contextmanager
    def injecting(self, node, **faults):
        """Sets fields of the node's `Faults` during the block."""
        for name, value in faults.items():
            setattr(self.faults[node.id], name, value)
        try:
            yield
        finally:
            for name in faults:
                setattr(self.faults[node.id], name, 0)


@contextmanager
def pausing(node, pause_s, period_s):
    """Stops the node's process for the first `pause_s` of each period, during the block."""
    is_over = threading.Event()

    def pause_repeatedly():
        while not is_over.is_set():
            node.process.send_signal(signal.SIGSTOP)
            is_over.wait(pause_s)
            node.process.send_signal(signal.SIGCONT)
            is_over.wait(period_s - pause_s)

    with ThreadPoolExecutor(1) as pool:
        pauses = pool.submit(pause_repeatedly)
        try:
            yield
        finally:
            is_over.set()
    pauses.result()


def _preload(node, bypass_page_cache):
    path = node.directory / "faults"
    node.environment |= {"LD_PRELOAD": str(_library()), "FAULTS_FILE": str(path)}
    if bypass_page_cache:
        node.environment["FAULTS_BYPASS_PAGE_CACHE"] = "1"

    path.write_bytes(bytes(Faults()))
    with path.open("r+b") as file:
        return Faults.from_buffer(mmap.mmap(file.fileno(), 0))


def _library():
    def build(directory):
        options = ["-std=gnu23", "-Wall", "-Wextra", "-Werror", "-O1", "-shared", "-fPIC"]
        execute("cc", *options, SOURCE, "-o", directory / "preload.so")

    return cached("preload", [SOURCE], build) / "preload.so"
