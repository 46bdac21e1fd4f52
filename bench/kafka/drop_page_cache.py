"""Evicts the files under each FOLDER from the page cache.

Usage: drop_page_cache.py FOLDER...

Dropping the whole cache would also evict the binaries, and reloading them would distort results.
"""

import os
import sys
from contextlib import suppress
from itertools import chain

# Brokers may rename or delete files and directories meanwhile. os.walk skips missing directories.
for folder, _, names in chain.from_iterable(map(os.walk, sys.argv[1:])):
    for name in names:
        with suppress(FileNotFoundError), open(os.path.join(folder, name), "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
