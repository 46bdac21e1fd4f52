"""A small file system on a loop device, which can fill up, hang or fail."""

import fcntl
import os
import struct
import subprocess
from contextlib import suppress

from harness.tools import run

# Enough for one run, including preallocated files. The image is sparse, so unused space is free.
SIZE = "2G"
EXT4_IOC_SHUTDOWN, SHUTDOWN_WITHOUT_FLUSH = 0x8004587D, 2
# A helper process owns the mount, so that the clean-up also happens if pytest is killed: its input
# then closes. It also runs fsfreeze, so that no freeze can follow the clean-up. The helper prints
# the exit code of each step.
HELPER_SCRIPT = """
trap '' HUP INT TERM PIPE
image=$1 directory=$2
mount -o loop "$image" "$directory" || exit
echo 0
while read -r action; do
    fsfreeze "--$action" "$directory"
    echo $?
done
fsfreeze --unfreeze "$directory" 2>/dev/null
umount --lazy "$directory"
"""


class Disk:
    def __init__(self, directory):
        self._directory, self._ballast = directory, directory / "ballast"
        image = directory.with_suffix(".img")
        directory.mkdir()
        run(["mkfs.ext4", "-q", "-m", 0, image, SIZE])
        self._helper = subprocess.Popen(
            ["sh", "-c", HELPER_SCRIPT, "disk", image, directory],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,
        )
        self._await_step("mount")
        # The loop device keeps the image open, and its space is released with the device.
        image.unlink()

    def close(self):
        """Thaws and detaches the file system, which disappears when its last file is closed."""
        self._helper.stdin.close()
        self._helper.stdout.close()
        self._helper.wait()

    def freeze(self):
        self._helper.stdin.write(b"freeze\n")
        self._await_step("freeze")

    def thaw(self):
        self._helper.stdin.write(b"unfreeze\n")
        self._await_step("thaw")

    def fail(self):
        """Shuts the file system down, so that every further write fails with EIO."""
        descriptor = os.open(self._directory, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", SHUTDOWN_WITHOUT_FLUSH))
        finally:
            os.close(descriptor)

    def fill(self):
        with self._ballast.open("wb", buffering=0) as file:
            space = os.statvfs(self._directory)
            # The broker may have used some of the space in the meantime.
            with suppress(OSError):
                os.posix_fallocate(file.fileno(), 0, space.f_bavail * space.f_frsize)
            file.seek(0, os.SEEK_END)
            block_bytes = 1 << 16
            while block_bytes >= 512:
                try:
                    file.write(bytes(block_bytes))
                except OSError:
                    block_bytes //= 2

    def free(self):
        self._ballast.unlink()

    def _await_step(self, step):
        assert self._helper.stdout.readline() == b"0\n", f"cannot {step} {self._directory}"
