"""Runs the members of one consumer group, each as a process that uses one of the client libraries.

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

import itertools
import os
import signal
import subprocess
import threading
import time
from collections import defaultdict

from admin_client import AdminError, parse_partitions
from confluent_kafka import Producer
from history import History

# The timeout of every wait. It is generous to allow for a busy machine, and does not slow down a
# passing run.
TIMEOUT_S = int(os.environ.get("TIMEOUT_SECONDS", "240"))
SESSION_MS = 15_000
REMOTE = "remote-"


class Member:
    def __init__(self, pool, library, name, topics, assignor, session_ms, instance):
        self.name, self.library, self.instance, self.uses_consumer_protocol = (
            name,
            library,
            instance,
            assignor.startswith(REMOTE),
        )
        self.assigned, self.generation, self.id = None, None, None
        self.assignments, self.revoked, self.lost, self.fenced, self.left = [], [], [], None, False
        self._pool = pool
        pool.started_count += 1
        self._log = os.path.join(pool.scratch, f"{pool.group}.{pool.started_count}.{name}")
        self._stderr = open(self._log + ".err", "wb")
        self._process = subprocess.Popen(
            [
                *pool.libraries[library],
                pool.bootstrap,
                pool.group,
                name,
                ",".join(topics),
                assignor,
                str(session_ms),
                instance or "-",
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._stderr,
            text=True,
        )
        self._reader = threading.Thread(target=self._read_events, daemon=True)
        self._reader.start()

    def _read_events(self):
        with open(self._log + ".out", "w") as log:
            for line in self._process.stdout:
                log.write(f"{time.monotonic():.3f} {line}")
                log.flush()
                self._handle_event(line.split())

    def _handle_event(self, words):
        prefix, args = words[0], words[1:]
        history = self._pool.history
        if prefix == "assigned":
            self.generation, self.id, self.assigned = (
                int(args[0]),
                args[1],
                parse_partitions(args[2]),
            )
            self.assignments.append((self.generation, self.assigned))
        elif prefix == "revoked":
            self._release(self.revoked, parse_partitions(args[0]))
        elif prefix == "lost":
            self._release(self.lost, parse_partitions(args[0]))
        elif prefix == "read":
            history.read(
                self.instance or self.name,
                int(args[0]),
                f"{args[1]}:{args[2]}",
                int(args[3]),
                int(args[4]),
            )
        elif prefix == "committed":
            history.committed(int(args[0]), f"{args[1]}:{args[2]}", int(args[3]))
        elif prefix == "fenced":
            self.fenced = " ".join(args)
        elif prefix == "left":
            self.left = True

    def _release(self, events, released):
        events.append(released)
        self.assigned = (self.assigned or set()) - released

    def leave(self):
        self._process.stdin.write("leave\n")
        self._process.stdin.flush()
        self.wait_for_exit()

    def wait_for_exit(self):
        try:
            code = self._process.wait(TIMEOUT_S)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self.name} did not exit within {TIMEOUT_S} s") from None
        self._reader.join(TIMEOUT_S)
        if self._pool.members.get(self.name) is self:
            del self._pool.members[self.name]
        return code

    def kill(self):
        self._process.kill()
        self.wait_for_exit()

    def pause(self):
        self._process.send_signal(signal.SIGSTOP)

    def resume(self):
        self._process.send_signal(signal.SIGCONT)

    def has_exited(self):
        return self._process.poll() is not None


class MemberPool:
    """The members of one group."""

    def __init__(self, bootstrap, admin, libraries, scratch, group):
        self.bootstrap, self.admin, self.libraries, self.scratch, self.group = (
            bootstrap,
            admin,
            libraries,
            scratch,
            group,
        )
        self.members, self.history, self.started_count = {}, History(), 0
        self.deleted_topics, self.last_step = set(), "passed"

    def join(
        self, library, topics, assignor="range", session_ms=SESSION_MS, instance=None, name=None
    ):
        """Starts a member. `topics` is a list of names, or a regex that starts with `^`."""
        prefix = f"{library}-new" if assignor.startswith(REMOTE) else library
        name = name or next(
            name
            for name in (f"{prefix}-{n}" for n in itertools.count())
            if name not in self.members
        )
        topics = [topics] if isinstance(topics, str) else topics
        member = Member(self, library, name, topics, assignor, session_ms, instance)
        self.members[name] = member
        return member

    def describe(self):
        return self.admin.describe(self.group)

    def wait_until_stable(self, expected):
        """Waits until the group is stable and the expected partitions are assigned.

        Every running member must agree with the coordinator on its assignment.
        """
        deadline = time.monotonic() + TIMEOUT_S
        while problem := self._instability(set(expected)):
            if time.monotonic() > deadline:
                raise AssertionError(f"the group did not stabilize within {TIMEOUT_S} s: {problem}")
            time.sleep(0.2)

    def _instability(self, expected):
        for member in self.members.values():
            if member.has_exited():
                raise AssertionError(
                    f"{member.name} exited unexpectedly with code {member.wait_for_exit()}"
                )
        try:
            group = self.describe()
        except AdminError as error:
            return f"cannot describe the group: {error}"
        if group.state != "Stable":
            return f"the group is {group.state}"
        assignments = {m.client_id: m.owned for m in group.members}
        if len(group.members) != len(self.members) or assignments.keys() != self.members.keys():
            return (
                f"the members are {sorted(m.client_id for m in group.members)}, expected "
                f"{sorted(self.members)}"
            )
        owned = [p for assigned in assignments.values() for p in assigned]
        if len(owned) != len(set(owned)):
            raise AssertionError(
                f"the coordinator assigned a partition to two members: {assignments}"
            )
        if set(owned) != expected:
            return f"the assigned partitions are {sorted(owned)}, expected {sorted(expected)}"
        for name, assigned in assignments.items():
            if self.members[name].assigned != assigned:
                return (
                    f"{name} reports the assignment {sorted(self.members[name].assigned or [])}, "
                    f"but the coordinator reports {sorted(assigned)}"
                )
        if wrong := [
            m.client_id
            for m in group.members
            if m.protocol
            and (m.protocol == "consumer") != self.members[m.client_id].uses_consumer_protocol
        ]:
            raise AssertionError(f"the coordinator reports the wrong protocol for {wrong}")
        return None

    def committed(self):
        """Returns the committed offsets. Retries, since a restarted broker must load its groups."""
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            try:
                return self.admin.offsets(self.group)
            except AdminError as error:
                if time.monotonic() > deadline:
                    raise AssertionError(
                        f"cannot fetch the committed offsets within {TIMEOUT_S} s: {error}"
                    ) from None
                time.sleep(0.2)

    def close(self):
        """Kills all remaining members."""
        for member in list(self.members.values()):
            member.resume()
            member.kill()


class BackgroundProducer:
    """Produces continuously, round-robin over its partitions, and tracks acknowledged offsets."""

    def __init__(self, bootstrap, per_second=60):
        # The long timeout outlasts a broker restart, and idempotence prevents duplicates.
        self._producer = Producer(
            {
                "bootstrap.servers": bootstrap,
                "enable.idempotence": True,
                "linger.ms": 5,
                "log.connection.close": False,
                "message.timeout.ms": 240_000,
                "reconnect.backoff.max.ms": 1_000,
                "log_level": 0,
            }
        )
        self._lock, self._targets, self._running = threading.Lock(), [], True
        self._interval_s = 1 / per_second
        self.end_offsets, self.failures = defaultdict(int), []
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def add_partitions(self, topic, partition_ids):
        # Refresh the metadata, since the cached partition count may be stale.
        self._producer.list_topics(topic, timeout=TIMEOUT_S)
        with self._lock:
            self._targets += [(topic, n) for n in partition_ids]

    def _on_delivery(self, error, message):
        if error:
            self.failures.append(error.str())
        else:
            name = f"{message.topic()}:{message.partition()}"
            self.end_offsets[name] = max(self.end_offsets[name], message.offset() + 1)

    def _run(self):
        count = 0
        while self._running:
            with self._lock:
                if self._targets:
                    topic, partition = self._targets[count % len(self._targets)]
                    self._producer.produce(
                        topic,
                        str(count).encode(),
                        partition=partition,
                        on_delivery=self._on_delivery,
                    )
                    count += 1
            self._producer.poll(self._interval_s)
            time.sleep(self._interval_s)

    def stop(self):
        """Stops producing, waits for all acknowledgments and returns the end offsets."""
        self._running = False
        self._thread.join()
        unacknowledged = self._producer.flush(TIMEOUT_S)
        if unacknowledged or self.failures:
            raise AssertionError(
                f"{unacknowledged} records are unacknowledged; delivery errors: {self.failures[:3]}"
            )
        return dict(self.end_offsets)
