"""forget.py FOLDER: the kernel forgets what it has in memory of the files in there, and of no others: programs that had to be read again would wait, too."""
import os
import sys
from contextlib import suppress
from pathlib import Path

for path in Path(sys.argv[1]).rglob("*"):
    # Brokers rename and delete meanwhile.
    with suppress(FileNotFoundError, IsADirectoryError), open(path, "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
