"""A multi-node Kafka or Millrace cluster.

Where permissions allow, each node has its own network namespace and its own small file system.
"""

import base64
import os
import shutil
import signal
import subprocess
import sys
import time
import uuid

from systems import PEERS, format_storage, properties

START_TIMEOUT_S = 120
STOP_TIMEOUT_S = 60
# Enough for one run, including preallocated files. The image is sparse, so unused space is free.
DISK_MIB = 2048


class Node:
    def __init__(self, number, directory):
        self.number, self.directory = number, directory
        self.file, self.log = (
            os.path.join(directory, "server.properties"),
            os.path.join(directory, "server.log"),
        )
        self.volume = os.path.join(directory, "volume")
        self.process, self.paused, self.frozen = None, False, False

    @property
    def data(self):
        return os.path.join(self.volume, "data")

    @property
    def ballast(self):
        return os.path.join(self.volume, "ballast")

    def running(self):
        return self.process is not None and self.process.poll() is None


class Cluster:
    def __init__(self, system, network, count, directory, overrides=None, disks=True):
        self.system, self.network, self.directory, self.overrides = (
            system,
            network,
            directory,
            overrides or {},
        )
        # Like the IDs from Kafka's random-uuid, this is not reserved and does not start with "-".
        self.id = "C" + base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")[1:]
        self.nodes = {n: Node(n, os.path.join(directory, f"node-{n}")) for n in range(1, count + 1)}
        for node in self.nodes.values():
            os.makedirs(node.volume)
        self.disks = disks and self._mount()

    @property
    def bootstrap(self):
        return ",".join(self.network.address(n) for n in self.nodes)

    def client_config(self):
        """Returns the librdkafka settings that the helpers in harness.clients need."""
        return {"bootstrap.servers": self.bootstrap}

    def _mount(self):
        """Mounts a loop device for each node, so that its disk can fill up without affecting the
        host.

        The mounts disappear with the mount namespace of run.sh. Returns whether mounting succeeded.
        """
        if os.geteuid() or not shutil.which("mkfs.ext4"):
            return False
        for node in self.nodes.values():
            image = os.path.join(node.directory, "volume.img")
            with open(image, "wb") as file:
                file.truncate(DISK_MIB << 20)
            for command in (
                ["mkfs.ext4", "-q", "-m", "0", image],
                ["mount", "-o", "loop", image, node.volume],
            ):
                result = subprocess.run(command, capture_output=True, text=True)
                if result.returncode:
                    print(
                        f"# disk faults are disabled: {' '.join(command)}: {result.stderr.strip()}",
                        flush=True,
                    )
                    return False
        return True

    def format(self, number):
        node = self.nodes[number]
        os.makedirs(node.data)
        with open(node.file, "w") as file:
            file.write(
                properties(self.system, number, self.nodes, self.network, node.data, self.overrides)
            )
        format_storage(self.system, self.id, node.file, os.path.join(node.directory, "format.log"))

    def start(self, number):
        node = self.nodes[number]
        with open(node.log, "ab") as log:
            node.process = subprocess.Popen(
                self.network.command(number, self.system.server(node.file)),
                cwd=node.directory,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def start_all(self):
        for number in self.nodes:
            self.format(number)
            self.start(number)
        deadline = time.monotonic() + START_TIMEOUT_S
        for number in self.nodes:
            self.wait_until_serving(number, deadline)

    def wait_until_serving(self, number, deadline):
        while not self.is_serving(number):
            if not self.nodes[number].running():
                raise OSError(f"node {number} exited during startup, see {self.nodes[number].log}")
            if time.monotonic() > deadline:
                raise OSError(f"node {number} did not start in time, see {self.nodes[number].log}")
            time.sleep(0.3)

    def is_serving(self, number):
        return not subprocess.run(
            [sys.executable, os.path.join(PEERS, "is_serving.py"), self.network.address(number)]
        ).returncode

    def kill(self, number):
        node = self.nodes[number]
        # A process that is blocked on a frozen file system cannot be killed.
        self.thaw(number)
        if node.running():
            node.process.kill()
            node.process.wait()
        node.paused = False

    def stop(self, number):
        """Shuts a node down with SIGTERM. Returns false if it timed out and had to be killed."""
        node = self.nodes[number]
        if not node.running():
            return True
        node.process.terminate()
        try:
            node.process.wait(STOP_TIMEOUT_S)
            return True
        except subprocess.TimeoutExpired:
            self.kill(number)
            return False

    def pause(self, number):
        if self.nodes[number].running():
            self.nodes[number].process.send_signal(signal.SIGSTOP)
            self.nodes[number].paused = True

    def resume(self, number):
        if self.nodes[number].paused:
            self.nodes[number].process.send_signal(signal.SIGCONT)
            self.nodes[number].paused = False

    def freeze(self, number):
        """Blocks all writes to a node's file system. Returns the error message, if any."""
        node = self.nodes[number]
        result = subprocess.run(
            ["fsfreeze", "--freeze", node.volume], capture_output=True, text=True
        )
        node.frozen = not result.returncode
        return result.stderr.strip()

    def thaw(self, number):
        node = self.nodes[number]
        if node.frozen:
            subprocess.run(["fsfreeze", "--unfreeze", node.volume], check=True)
            node.frozen = False

    def fill(self, number):
        """Fills a node's file system completely."""
        node = self.nodes[number]
        with open(node.ballast, "wb", buffering=0) as file:
            free = os.statvfs(node.volume)
            try:
                os.posix_fallocate(file.fileno(), 0, free.f_bavail * free.f_frsize)
            except OSError:
                pass  # The broker used some of the space in the meantime.
            end, block = file.seek(0, os.SEEK_END), 1 << 16
            while block >= 512:
                try:
                    file.write(bytes(block))
                except OSError:
                    block //= 2
            return end

    def free(self, number):
        if os.path.exists(self.nodes[number].ballast):
            os.remove(self.nodes[number].ballast)

    def wipe(self, number):
        """Simulates a disk replacement: deletes all data and formats with the same IDs."""
        self.kill(number)
        shutil.rmtree(self.nodes[number].data)
        self.format(number)

    def close(self):
        for number, node in self.nodes.items():
            self.thaw(number)
            if node.running():
                node.process.kill()
                node.process.wait()
        for node in self.nodes.values():
            if os.path.ismount(node.volume):
                subprocess.run(["umount", "-l", node.volume], capture_output=True)
