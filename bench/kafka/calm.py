"""Waits until a disk syncs small writes quickly: calm.py FOLDER

For seconds after gigabytes were deleted some disks do not, and whoever is measured then pays for who was before.
"""

import os
import sys
import time

QUICK_S, ROUND_S, PATIENCE_S = 0.005, 0.5, 30.0

name = os.path.join(sys.argv[1], "calm")
file = os.open(name, os.O_WRONLY | os.O_CREAT, 0o600)
try:
    began = time.monotonic()
    slowest = QUICK_S
    while slowest >= QUICK_S and time.monotonic() - began < PATIENCE_S:
        slowest, ends = 0.0, time.monotonic() + ROUND_S
        while (at := time.monotonic()) < ends:
            os.pwrite(file, os.urandom(4096), 0)
            os.fdatasync(file)
            slowest = max(slowest, time.monotonic() - at)
finally:
    os.close(file)
    os.unlink(name)
