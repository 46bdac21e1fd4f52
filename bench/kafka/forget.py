"""forget.py FOLDER: the kernel forgets what it has in memory of the files in there, and of no others: programs that had to be read again would wait, too."""

import os
import sys
from contextlib import suppress

# Brokers rename and delete meanwhile, folders too: os.walk passes over those.
for folder, _, names in os.walk(sys.argv[1]):
    for name in names:
        with suppress(FileNotFoundError), open(os.path.join(folder, name), "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
