"""One member of a consumer group: a process that uses one of the client libraries.

A member program takes the arguments `BOOTSTRAP GROUP NAME TOPICS ASSIGNOR SESSION_MS INSTANCE|-`.
TOPICS is a comma-separated list, or a regex if it starts with `^`. The ASSIGNOR `remote-NAME`
selects a server-side assignor, group.protocol=consumer and the broker's session timeout.

The member reads its assigned partitions and commits what it reads, with the metadata `by NAME`. It
leaves the group when it receives a line or EOF on standard input. It prints one line per event:

    assigned GENERATION MEMBER PARTITIONS           its complete current assignment
    revoked PARTITIONS                              it is releasing these partitions
    lost PARTITIONS                                 it has already lost these partitions
    read GENERATION TOPIC PARTITION FIRST LAST      it read this range of offsets
    committed GENERATION TOPIC PARTITION OFFSET     the broker acknowledged this commit
    refused ERROR                                   a commit or poll failed; it continues
    fenced ERROR                                    its group.instance.id is in use; it exits
    left                                            it has closed its consumer

PARTITIONS is `topic:number,...`, or `-` for none. In the consumer protocol, GENERATION is the
member epoch.
"""

import subprocess
import threading
import time
from typing import NamedTuple

from .admin_client import parse_partitions

TIMEOUT_S = 120
RANGE, COOPERATIVE, UNIFORM = "range", "cooperative-sticky", "remote-uniform"
LIBRARIES = ["java", "librdkafka", "kafka-python", "franz-go", "kafkajs"]
CONSUMER_PROTOCOL_LIBRARIES = ["java", "librdkafka"]


class MemberConfig(NamedTuple):
    library: str
    assignor: str
    by_regex: bool = False
    is_static: bool = False

    @property
    def protocol(self):
        return "consumer" if self.assignor == UNIFORM else "classic"


class Member:
    """A member's process, and its state according to the events that it has printed."""

    def __init__(self, name, config, command, log_path, history):
        self.name, self.config, self._history = name, config, history
        self.id, self.generation, self.assigned = None, None, None
        self.assignment_count, self.revoked, self.lost, self.is_fenced = 0, [], [], False
        with log_path.open("ab") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True
            )
        self._reader = threading.Thread(target=self._read_events, args=[log_path], daemon=True)
        self._reader.start()

    def leave(self):
        assert self.process.poll() is None, f"{self.name} exited with {self.process.returncode}"
        self.process.stdin.close()
        self.wait_for_exit()

    def kill(self):
        self.process.kill()
        self.process.stdin.close()
        self.wait_for_exit()

    def wait_for_exit(self):
        self.process.wait(TIMEOUT_S)
        self._reader.join(TIMEOUT_S)

    def _read_events(self, log_path):
        with self.process.stdout as lines, log_path.open("a", buffering=1) as log:
            for line in lines:
                log.write(f"{time.time():.3f} {line}")
                self._handle_event(line.split())

    def _handle_event(self, words):
        match words:
            case ["assigned", generation, member_id, partitions]:
                self.generation, self.id = int(generation), member_id
                self.assignment_count += 1
                self.assigned = parse_partitions(partitions)
            case ["revoked" | "lost" as event, partitions]:
                released = parse_partitions(partitions)
                (self.revoked if event == "revoked" else self.lost).append(released)
                self.assigned = (self.assigned or set()) - released
            case ["read", generation, topic, number, first, last]:
                partition = f"{topic}:{number}"
                self._history.read(self.name, int(generation), partition, int(first), int(last))
            case ["committed", generation, topic, number, offset]:
                self._history.committed(int(generation), f"{topic}:{number}", int(offset))
            case ["fenced", *_]:
                self.is_fenced = True
