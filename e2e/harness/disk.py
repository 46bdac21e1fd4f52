"""A file system on a loop device, which can be slow, fill up, hang, fail or lose its power.

A limit on the writes imitates a cloud volume, and must also cover the kernel's writeback. Cgroup v1
charges writeback to the root group, so the rule for the device goes there. Cgroup v2 charges it to
the group that dirtied the pages, so the disk gets a group of its own, in which its brokers run.
"""

import fcntl
import os
import struct
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from .installed import ensure_installed
from .tools import run

# Enough for one test, including preallocated files. The image is sparse, so unused space is free.
DEFAULT_SIZE_BYTES = 2 << 30
SECTOR_BYTES = 512
# By default, ext4 would write its inode tables in the background, during a measurement.
MKFS_OPTIONS = {"ext4": ["-m", 0, "-E", "lazy_itable_init=0"], "xfs": []}
# ext4 and XFS share these numbers.
IOC_SHUTDOWN, SHUTDOWN_WITHOUT_FLUSH = 0x8004587D, 2
CGROUP_V1_ROOT, CGROUP_V2_ROOT = Path("/sys/fs/cgroup/blkio"), Path("/sys/fs/cgroup")
HELPER = Path(__file__).with_name("disk-helper.sh")


def can_limit_disks():
    if CGROUP_V1_ROOT.exists():
        return os.access(CGROUP_V1_ROOT / "blkio.throttle.write_bps_device", os.W_OK)
    controllers = CGROUP_V2_ROOT / "cgroup.subtree_control"
    if not os.access(controllers, os.W_OK):
        return False
    return {"io", "memory"} <= set(controllers.read_text().split())


class DiskCounters(NamedTuple):
    """A reading of a device's counters, or the difference between two readings."""

    reads: int
    read_bytes: int
    writes: int
    written_bytes: int
    flushes: int

    def since(self, earlier):
        return DiskCounters(*(now - before for now, before in zip(self, earlier)))


class Disk:
    """Mounts a new file system on `directory`, which needs root.

    A disk that `is_measured` supports `limit`, and its image bypasses the machine's page cache.
    """

    def __init__(
        self, directory, size_bytes=DEFAULT_SIZE_BYTES, file_system="ext4", is_measured=False
    ):
        self.directory, self._ballast = directory, directory / "ballast"
        self._cgroup = None

        mkfs = f"mkfs.{file_system}"
        ensure_installed("mkfs")
        self._image = directory.with_suffix(".img").resolve()
        directory.mkdir()
        with self._image.open("xb") as image:
            image.truncate(size_bytes)
        run([mkfs, "-q", *MKFS_OPTIONS[file_system], self._image])

        self._helper = subprocess.Popen(
            ["bash", HELPER, self._image, directory, "on" if is_measured else "off"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,
        )
        self._request("mount")
        # The loop device keeps the image open, and its space is released with the device.
        self._image.unlink()

        if is_measured and can_limit_disks():
            own_group = CGROUP_V2_ROOT / f"millrace-disk-{self._helper.pid}"
            self._cgroup = CGROUP_V1_ROOT if CGROUP_V1_ROOT.exists() else own_group
            self._request(f"cgroup {self._cgroup}")

    def close(self):
        """Thaws and detaches the file system, which disappears when its last file is closed."""
        self._helper.stdin.close()
        self._helper.stdout.close()
        self._helper.wait()

    def attach(self, node):
        """Puts the log directory of a node that is not formatted yet on this disk."""
        node.settings["log.dirs"] = self.directory / f"data-{node.id}"
        if self._cgroup:
            node.launcher = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', self._cgroup]

    def limit(self, bytes_per_s=0, writes_per_s=0):
        """Replaces the limits on the attached nodes' writes. Zero means no limit."""
        if self._cgroup:
            self._own_device(self.directory)
            self._request(f"limit {int(bytes_per_s)} {writes_per_s}")
        elif bytes_per_s or writes_per_s:
            raise OSError("a disk limit needs is_measured, root, and the cgroup I/O controller")

    def counters(self):
        # The kernel's Documentation/block/stat.rst lists the fields.
        fields = list(map(int, (self._own_device(self.directory) / "stat").read_text().split()))
        return DiskCounters(
            reads=fields[0],
            read_bytes=fields[2] * SECTOR_BYTES,
            writes=fields[4],
            written_bytes=fields[6] * SECTOR_BYTES,
            flushes=fields[15],
        )

    def freeze(self):
        self._request("freeze")

    def thaw(self):
        self._request("unfreeze")

    def fail(self):
        """Shuts the file system down. Unsynced data is lost, and further writes fail with EIO."""
        descriptor = os.open(self.directory, os.O_RDONLY)
        try:
            self._own_device(descriptor)
            fcntl.ioctl(descriptor, IOC_SHUTDOWN, struct.pack("I", SHUTDOWN_WITHOUT_FLUSH))
        finally:
            os.close(descriptor)

    def remount(self):
        """Recovers from `fail` as from a power cut. No process may have a file open."""
        self._request("unmount")
        self._request("mount")

    def fill(self):
        """Takes every free byte. Another call also takes the space that was freed since."""
        with self._ballast.open("ab", buffering=0) as file:
            space = os.statvfs(self.directory)
            # The broker may have used some of the space in the meantime.
            with suppress(OSError):
                os.posix_fallocate(file.fileno(), file.tell(), space.f_bavail * space.f_frsize)
            block_bytes = 1 << 16
            while block_bytes >= 512:
                try:
                    file.write(bytes(block_bytes))
                except OSError:
                    block_bytes //= 2

    def free(self):
        self._ballast.unlink()

    def _own_device(self, file):
        """Returns the sysfs path of a file's device, and fails unless that is this disk.

        If the directory were not mounted, a shutdown would hit the machine's own file system.
        """
        number = os.stat(file).st_dev
        device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}")
        backing_file = device / "loop" / "backing_file"
        if not backing_file.exists() or backing_file.read_text() != f"{self._image} (deleted)\n":
            raise RuntimeError(f"{self.directory} is not on the loop device of {self._image}")
        return device

    def _request(self, command):
        self._helper.stdin.write(f"{command}\n".encode())
        assert self._helper.stdout.readline() == b"0\n", f"`{command}` failed on {self.directory}"
