"""Client processes that keep a cluster under load, and the helpers that such clients share.

A client runs until its standard input is closed. The pool closes the input to stop a client
gracefully. The input also closes if the test is killed, so no client is left running.
"""

import os
import subprocess
import sys
import threading
import time

from .installed import E2E

# A stopping producer waits for the outcome of its pending records, so this must exceed the longest
# delivery timeout plus a request timeout.
STOP_TIMEOUT_S = 150


def python_module(module, *arguments):
    return [sys.executable, "-m", module, *arguments]


class ClientPool:
    """A context manager for named clients, which write NAME.out and NAME.log in `directory`."""

    def __init__(self, directory):
        directory.mkdir(parents=True, exist_ok=True)
        self.directory = directory
        # Descriptions of the clients that failed, exited too early or did not stop.
        self.problems = []
        self._processes = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for name in list(self._processes):
            self.kill(name)

    def start(self, name, command, environment=None):
        path = self.directory / name
        with open(f"{path}.out", "ab") as output, open(f"{path}.log", "ab") as log:
            self._processes[name] = subprocess.Popen(
                list(map(str, command)),
                cwd=E2E,
                env=os.environ | (environment or {}),
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=log,
            )

    def running(self, prefix):
        """Returns the matching names of the clients that were not asked to stop, oldest first."""
        return [
            name
            for name, process in self._processes.items()
            if name.startswith(prefix) and not process.stdin.closed
        ]

    def request_stop(self, name):
        self._processes[name].stdin.close()

    def kill(self, name):
        with self._processes.pop(name) as process:
            process.kill()

    def stop(self, *prefixes, timeout_s=STOP_TIMEOUT_S):
        """Stops the clients whose names match, and kills those that do not exit in time."""
        self.reap()
        names = [name for name in self._processes if name.startswith(prefixes)]
        for name in names:
            self.request_stop(name)
        deadline = time.monotonic() + timeout_s
        for name in names:
            try:
                self._processes[name].wait(max(0, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                self._report(name, f"did not stop within {timeout_s} s")
                self.kill(name)
        self.reap()

    def reap(self):
        """Removes the clients that have exited."""
        for name, process in list(self._processes.items()):
            if process.poll() is None:
                continue
            if process.returncode or not process.stdin.closed:
                self._report(name, f"exited unexpectedly with {process.returncode}")
            self._processes.pop(name).stdin.close()

    def _report(self, name, problem):
        log = (self.directory / f"{name}.log").read_text(errors="replace")
        self.problems.append(f"{name} {problem}:\n{log[-1000:]}")


# The rest of this module runs in the clients.

stopping = threading.Event()


def watch_stdin():
    """Sets `stopping` when the standard input is closed."""

    def wait_for_eof():
        # Avoid sys.stdin: a daemon thread that holds its lock aborts the interpreter at exit.
        while os.read(0, 4096):
            pass
        stopping.set()

    threading.Thread(target=wait_for_eof, daemon=True).start()


def member_settings(assignor):
    """Returns librdkafka's settings for range, cooperative-sticky or consumer (KIP-848)."""
    if assignor == "consumer":
        return {"group.protocol": "consumer"}
    return {
        "partition.assignment.strategy": assignor,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }


class Throttle:
    """Limits the records per second. After a stall, it catches up on at most `max_backlog_s`."""

    def __init__(self, rate, max_backlog_s=0.5):
        self._rate, self._max_backlog_s, self._due = rate, max_backlog_s, time.monotonic()

    def reserve(self, count=1):
        """Accounts for `count` records, and returns the seconds to wait before sending them."""
        now = time.monotonic()
        self._due = max(self._due, now - self._max_backlog_s) + count / self._rate
        return max(0, self._due - now)

    def wait(self, count=1):
        time.sleep(self.reserve(count))
