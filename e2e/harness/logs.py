"""Finds unexpected warnings in the logs of Millrace's processes.

A launcher calls `watch` for each process that it starts, and `unwatch` before its clean-up kills
the process. The plugin in log_plugin.py fails a test if one of the test's processes has logged a
warning, an error or a line that is not JSON, such as a panic, while the test ran. It also fails
the test if a log is empty, because the check would then prove nothing.

Expected warnings are regular expressions, which are searched for in the whole line. faults.py
lists those of the common faults. There are three ways to declare them:

- `@pytest.mark.expect_warnings(*BROKER_DOWN)` applies to a test or a module.
- `with logs.expecting(*BROKER_DOWN):` applies to the lines that are logged during the block.
- `Cluster(..., expected_warnings=[...])` applies to a process whose settings cause the warning.
"""

import json
import os
import re
import signal
import threading
from contextlib import contextmanager

from .faults import JAVA_TLS_CLOSE, SLOW_MACHINE

# These signals end a process without a log line. SIGKILL may come from the OOM killer.
CRASH_SIGNALS = (signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGKILL, signal.SIGSEGV)

# The plugin's state. Tests may start and stop processes from several threads.
_lock = threading.RLock()
_watched, _expected, _problems = [], [], []
# The fixtures that pytest is setting up, with the innermost one last.
fixtures_in_setup = []


class Log:
    """The log of one or more processes. A subclass implements `read_new_lines`."""

    def __init__(self, name, expected=()):
        self.name, self.expected = name, list(expected)
        self.is_empty = True
        # The fixture that started the process, or None if a test did.
        self.fixture = None

    def read_new_lines(self):
        """Returns the complete lines that no earlier call has returned."""
        raise NotImplementedError


class FileLog(Log):
    def __init__(self, path, expected=()):
        super().__init__(str(path), expected)
        self._path, self._position = path, 0
        # The processes whose crash counts as a line of this log.
        self.processes = []

    def expect_exit(self, process):
        with _lock:
            self.processes = [other for other in self.processes if other is not process]

    def drop_torn_line(self):
        """Removes an incomplete JSON line from the end, before another process appends to the log.

        SIGKILL can interrupt a write to a file at a page boundary.
        """
        content = self._path.read_bytes() if self._path.exists() else b""
        start = content.rfind(b"\n") + 1
        if content.startswith(b"{", start):
            os.truncate(self._path, start)

    def read_new_lines(self):
        with self._path.open("rb") as file:
            file.seek(self._position)
            content = file.read()
        complete = content[: content.rfind(b"\n") + 1]
        self._position += len(complete)
        lines = complete.decode(errors="replace").split("\n")[:-1]
        for process in list(self.processes):
            if (code := process.poll()) and -code in CRASH_SIGNALS:
                self.processes.remove(process)
                lines.append(f"the process died of {signal.Signals(-code).name}")
        return lines


def watch(log):
    """Includes a log in the checks. Watching it again after a restart has no effect."""
    with _lock:
        if log not in _watched:
            log.fixture = fixtures_in_setup[-1] if fixtures_in_setup else None
            _watched.append(log)


def unwatch(log):
    """Reads a log for the last time."""
    with _lock:
        if log in _watched:
            _watched.remove(log)
            _read(log)
            _require_lines(log)


@contextmanager
def expecting(*patterns, only=None):
    """Accepts matching lines that are logged during the block, in all logs or in those of `only`."""
    entry = (patterns, only)
    with _lock:
        _read_all(only)
        _expected.append(entry)
    try:
        yield
    finally:
        with _lock:
            try:
                _read_all(only)
            finally:
                _expected.remove(entry)


def read_all():
    """Reads the lines that have been logged so far, for the next check."""
    with _lock:
        _read_all(None)


def take_problems():
    """Returns the unexpected lines since the last call, as pairs of a `Log` and a line."""
    with _lock:
        for log in _watched:
            _read(log)
            _require_lines(log)
        problems = list(_problems)
        _problems.clear()
        return problems


def matches(line, patterns):
    return any(re.search(pattern, line) for pattern in patterns)


def is_warning(line):
    try:
        return json.loads(line)["level"] not in ("TRACE", "DEBUG", "INFO")
    except ValueError, KeyError, TypeError:
        return bool(line.strip())


def _read_all(only):
    for log in _watched:
        if only is None or log in only:
            _read(log)


def _read(log):
    expected = [*SLOW_MACHINE, *JAVA_TLS_CLOSE, *log.expected]
    for patterns, only in _expected:
        if only is None or log in only:
            expected += patterns
    for line in log.read_new_lines():
        log.is_empty = log.is_empty and not line.strip()
        if is_warning(line) and not matches(line, expected):
            _problems.append((log, line))


def _require_lines(log):
    if log.is_empty:
        _problems.append((log, "the log is empty"))
