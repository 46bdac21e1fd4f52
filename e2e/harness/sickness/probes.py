"""Clients with default settings that write, read and commit continuously.

A probe is a process with the arguments `BOOTSTRAP TOPIC GROUP [--create]`. It writes ten records a
second, reads them as a member of the group, and commits after each poll. With `--create`, it first
creates the topic. It exits if that or a write fails.

It prints `OPERATION BEGAN ENDED` for each success, with the times of the machine's monotonic clock.
A record's value is the time at which it was sent, and its read begins at that time.
"""

import itertools
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from ..clients import create_topic
from ..installed import java_classes
from ..program import Program
from ..systems import java
from ..wait import wait_until
from ..wire_admin import WireAdmin
from ..wire_client import GROUP_KEY, WireClient

SOURCES = Path(__file__).parent
LIBRARIES = ("java", "librdkafka")
OPERATIONS = ("write", "read", "commit")


class Success(NamedTuple):
    began: float
    ended: float


class Probe(Program):
    """A context manager. `library` is one of `LIBRARIES`."""

    def __init__(self, cluster, library, topic, group, creates_topic=False):
        arguments = [cluster.bootstrap, topic, group, *(["--create"] if creates_topic else [])]
        if library == "java":
            command = java("Probe", *arguments, classes=java_classes([SOURCES / "Probe.java"]))
        else:
            command = [sys.executable, "-P", SOURCES / "librdkafka_probe.py", *arguments]
        super().__init__(command, cluster.directory / f"probe-{group}")

        self.library = library
        self.topic = topic
        self._successes = {operation: [] for operation in OPERATIONS}
        self._position = 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def successes(self, operation):
        """Returns each `Success` of the operation so far, in the order in which they ended."""
        with self.output_path.open() as file:
            file.seek(self._position)
            *lines, _incomplete = file.read().split("\n")
        for line in lines:
            self._position += len(line) + 1
            name, began, ended = line.split()
            self._successes[name].append(Success(float(began), float(ended)))
        return self._successes[operation]

    def has_completed(self, operation, since):
        """Returns whether an operation that began after `since` has succeeded."""
        successes = self.successes(operation)
        return bool(successes) and successes[-1].began > since


def wait_for_progress(probes, timeout_s=60, operations=OPERATIONS):
    """Waits until each probe has written a new record, has read one, and has committed."""
    since = time.monotonic()

    def stalled_operations():
        for probe in probes:
            assert probe.process.poll() is None, probe.log_path.read_text()[-2000:]
        return [
            f"{probe.library} cannot {operation} ({probe.topic})"
            for probe, operation in itertools.product(probes, operations)
            if not probe.has_completed(operation, since)
        ]

    try:
        wait_until("the clients progress", lambda: not stalled_operations(), timeout_s, 0.2)
    except TimeoutError as error:
        raise TimeoutError(f"{error}: {stalled_operations()}") from None


def create_topic_led_by(cluster, node, topic, config=None):
    """Creates a topic with one partition, which has a replica on every broker."""
    replicas = [node.id, *(other for other in cluster.nodes if other != node.id)]
    create_topic(cluster, topic, config=config, replica_assignment=[replicas])
    admin = WireAdmin(cluster)

    def is_leader():
        # Apache Kafka's brokers may not know the new topic yet.
        with suppress(OSError):
            admin.elect_preferred()
            return admin.partitions([topic])[topic, 0].leader == node.id

    wait_until(f"broker {node.id} leads {topic}", is_leader, interval_s=0.25)


def key_coordinated_by(node, prefix, key_type=GROUP_KEY):
    """Returns a group ID or a transactional ID whose coordinator is the node."""
    client = WireClient(node.address)
    keys = (f"{prefix}-{number}" for number in itertools.count())

    def try_next_key():
        lookup = {"Key": next(keys), "KeyType": key_type}
        with suppress(OSError):
            found = client.send(node.address, "FindCoordinator", 3, lookup)
            return not found["ErrorCode"] and found["NodeId"] == node.id and lookup["Key"]

    return wait_until(f"broker {node.id} is a coordinator", try_next_key)


def start_probe_on(cluster, node, library, topic):
    """Starts a probe whose partition and group are both on the node.

    That is the worst case, because the client then needs no connection to another broker.
    """
    create_topic_led_by(cluster, node, topic)
    return Probe(cluster, library, topic, key_coordinated_by(node, topic))
