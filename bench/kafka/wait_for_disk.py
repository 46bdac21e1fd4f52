"""Waits until the disk that holds FOLDER syncs small writes quickly.

Usage: wait_for_disk.py FOLDER

Some disks are slow for several seconds after gigabytes are deleted, which would distort the next
measurement.
"""

import os
import sys
import time

MAX_SYNC_S, WINDOW_S, TIMEOUT_S = 0.005, 0.5, 30.0

name = os.path.join(sys.argv[1], "sync-probe")
file = os.open(name, os.O_WRONLY | os.O_CREAT, 0o600)
try:
    began = time.monotonic()
    slowest = MAX_SYNC_S
    while slowest >= MAX_SYNC_S and time.monotonic() - began < TIMEOUT_S:
        slowest, window_end = 0.0, time.monotonic() + WINDOW_S
        while (at := time.monotonic()) < window_end:
            os.pwrite(file, os.urandom(4096), 0)
            os.fdatasync(file)
            slowest = max(slowest, time.monotonic() - at)
finally:
    os.close(file)
    os.unlink(name)
