"""Lets the packages of a quick build run in the test container.

A quick build may load RocksDB from the cache in the user's home directory. The container lacks that
directory, and the unit's ProtectHome would hide it. The tests therefore package a copy of the
programs that loads RocksDB from /artifacts. The packages themselves never contain the library.
"""

import re
import shutil
from pathlib import Path

from harness.installed import conda_prefix, execute

PATCHELF_VERSION = "0.19.2"
LIBRARY_DIRECTORY = ".libraries"


def relocated(programs, copies, artifacts):
    """Fills the directory `copies` with programs that run in the container, and returns it."""
    for program in programs.glob("millrace*"):
        # Cargo also writes files such as millrace.d.
        if not program.suffix:
            _relocate(shutil.copy(program, copies), artifacts)
    return copies


def _relocate(program, artifacts):
    libraries = [Path(path) for path in re.findall(r"(/\S+) \(0x", execute("ldd", program))]
    rocksdb = next((path for path in libraries if path.name == "librocksdb.so"), None)
    if not rocksdb:
        return

    # RocksDB looks for its own dependencies in its directory.
    (artifacts / LIBRARY_DIRECTORY).mkdir(exist_ok=True)
    for library in libraries:
        if library.parent == rocksdb.parent:
            shutil.copy(library, artifacts / LIBRARY_DIRECTORY)
    # The service's user must be able to read the libraries.
    execute("chmod", "--recursive", "a+rX", artifacts)

    # strip can corrupt a file that patchelf has rearranged, unless it has nothing left to remove.
    execute("strip", program)
    patchelf = Path(conda_prefix("patchelf", PATCHELF_VERSION), "bin", "patchelf")
    execute(patchelf, "--replace-needed", rocksdb, rocksdb.name, program)
    execute(patchelf, "--set-rpath", f"/artifacts/{LIBRARY_DIRECTORY}", program)
