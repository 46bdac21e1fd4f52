"""Takes heap profiles of a broker with jemalloc's sampling profiler.

With SOAK_HEAP_PROFILE=/some/directory, the sampled broker writes a profile of its live allocations
there after each 256 MiB that it allocates. To read one:

    jeprof --text --cum PROGRAMS/millrace /some/directory/broker.PID.N.iN.heap

jemalloc replaces `malloc`, which RocksDB uses. Rust code calls mimalloc directly. To include it,
build a broker without the `#[global_allocator]` in its main.rs. Another allocator changes the
resident memory, so measure that in a run without the profiler.
"""

import os
import re
import shutil
from pathlib import Path

from harness.systems import Millrace
from harness.tools import run


def profiler_environment():
    if not (directory := os.environ.get("SOAK_HEAP_PROFILE")):
        return {}

    assert shutil.which("jeprof"), "SOAK_HEAP_PROFILE needs the package libjemalloc-dev"
    prefix = Path(directory, "broker").absolute()
    prefix.parent.mkdir(parents=True, exist_ok=True)

    # jemalloc would load the system's C++ library, which can be too old for the prebuilt RocksDB.
    cxx_library = re.findall(r"/\S+/libstdc\+\+\S+", run(["ldd", Millrace().broker]).stdout)
    return {
        "LD_PRELOAD": ":".join(["libjemalloc.so.2", *cxx_library]),
        "MALLOC_CONF": f"prof:true,lg_prof_interval:28,prof_prefix:{prefix}",
    }
