"""Prints the MiB/s of appending to a new file with an fdatasync after every GROUP_BYTES.

Usage: plain_file.py FILE GROUP_BYTES SECONDS

This is the upper bound for a durable log on this disk.
"""

import os
import sys
import time

path, group, seconds = sys.argv[1], os.urandom(int(sys.argv[2])), float(sys.argv[3])
with open(path, "wb", buffering=0) as file:
    began, written = time.monotonic(), 0
    while (took := time.monotonic() - began) < seconds:
        written += file.write(group)
        os.fdatasync(file)
os.remove(path)
print(f"{written / 2**20 / took:.1f}")
