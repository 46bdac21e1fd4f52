"""The harness shared by all scenarios: a restartable broker, an admin client and common checks."""

import os
import subprocess
import sys
import time

from admin_client import AdminClient
from member_pool import TIMEOUT_S, MemberPool
from statements import expect, name, states

HERE = os.path.dirname(os.path.abspath(__file__))


class Broker:
    def __init__(self, peer, scratch):
        self._process = subprocess.Popen(
            [os.path.join(HERE, "peer.sh"), peer, os.path.join(scratch, "peer")],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.address = self._process.stdout.readline().strip()
        if not self.address:
            sys.exit("the broker did not start")

    def send_commands(self, *commands):
        for command in commands:
            self._process.stdin.write(command + "\n")
            self._process.stdin.flush()
            expect(f"response to {command}", "done", self._process.stdout.readline().strip())

    def close(self):
        self._process.stdin.close()
        self._process.wait(TIMEOUT_S)


class Harness:
    def __init__(self, peer, scratch, bootstrap, libraries, admin_command):
        self.libraries, self.scratch = libraries, scratch
        self.broker = None if bootstrap else Broker(peer, scratch)
        self.bootstrap = bootstrap or self.broker.address
        self.admin = AdminClient(
            admin_command, self.bootstrap, os.path.join(scratch, "administrator.err")
        )

    def new_group(self, label):
        return MemberPool(
            self.bootstrap, self.admin, self.libraries, self.scratch, name("members", label)
        )

    def restart(self, command):
        """Restarts the broker. `command` is `stop` (graceful shutdown) or `kill` (SIGKILL)."""
        started = time.monotonic()
        self.broker.send_commands(command, "start")
        print(f"# the broker restarted in {time.monotonic() - started:.0f} s", flush=True)

    def close(self):
        self.admin.close()
        if self.broker is not None:
            self.broker.close()


def partitions_of(topic, count):
    return {f"{topic}:{n}" for n in range(count)}


def step(group, description):
    """Runs the decorated function as a check.

    Steps build on each other, so a step fails without running if the group's previous step failed.
    """

    def decorator(body):
        def run_step():
            expect("result of the previous step", "passed", group.last_step)
            group.last_step = "failed"
            body()
            group.last_step = "passed"

        return states(description)(run_step)

    return decorator


def wait_until(what, condition):
    """Polls `condition`, which returns what is still wrong, until it returns a false value."""
    deadline = time.monotonic() + TIMEOUT_S
    while problem := condition():
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {TIMEOUT_S} s waiting until {what}: {problem}")
        time.sleep(0.2)


def check_invariants(group):
    """Checks the invariants that must be true at any time in the life of a group."""
    expect("partitions with two readers in one generation", [], group.history.ownership_conflicts())
    expect("lost commits", [], group.history.lost_commits())
    acknowledged, committed = group.history.last_commits(), group.committed()
    for partition, offset in acknowledged.items():
        if partition.rsplit(":", 1)[0] not in group.deleted_topics:
            stored = committed[partition].offset if partition in committed else None
            expect(
                f"committed offset {stored} of {partition} is at least the acknowledged {offset}",
                True,
                stored is not None and stored >= offset,
            )


def wait_for_progress(group, partitions):
    """Waits until new records have been read from every partition."""
    seen = {p: group.history.read_count(p) for p in partitions}
    wait_until(
        "new records are read from every partition",
        lambda: [p for p, n in seen.items() if group.history.read_count(p) == n],
    )


def drain(group, producer):
    end_offsets = {
        p: end
        for p, end in producer.stop().items()
        if p.rsplit(":", 1)[0] not in group.deleted_topics
    }

    def uncommitted():
        committed = group.committed()
        return {
            p: (committed[p].offset if p in committed else None, end)
            for p, end in end_offsets.items()
            if p not in committed or committed[p].offset != end
        }

    wait_until("all records are read and committed", uncommitted)
    expect("unread records", {}, group.history.unread(end_offsets))
    for p, c in group.committed().items():
        if p in end_offsets:
            expect(f"commit metadata of {p}", "by ", c.metadata[:3])


def leave_all(group):
    for member in list(group.members.values()):
        member.leave()
    expect("state", "Empty", group.describe().state)


def wait_for_offset_deletion(group, topic):
    """Waits until the committed offsets of a deleted topic have been removed."""
    wait_until(
        "the topic's committed offsets are deleted",
        lambda: [p for p in group.committed() if p.startswith(topic + ":")],
    )
