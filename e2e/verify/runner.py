"""Runs suites, each in its own session and with its output in a log file."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from .record import FAILED, PASSED, Result

# The limits include what a suite builds and installs on first use.
TIMEOUTS_S = {"brief": 2 * 3600, "long": 24 * 3600}
CLEANUP_TIMEOUT_S = 120
POLL_INTERVAL_S = 0.1
FAILURE_LINES_SHOWN = 20
# The counts in the summary lines of pytest and nextest.
COUNT = re.compile(r"\b[1-9]\d* (?:subtests )?(?:passed|failed|errors?|skipped|xfailed)\b")
# The line that pytest, pytest-xdist or nextest prints as soon as a test fails.
FAILED_TEST = re.compile(r"(::.*|%\]) (FAILED|ERROR|SUBFAILED)|^FAILED\b|^ +FAIL \[")


class Runner:
    """`digests` holds the hash of each suite from before the programs were built."""

    def __init__(self, suites, digests, record, length, log_directory):
        self._suites, self._digests, self._record = suites, digests, record
        self._length, self._log_directory = length, log_directory
        self.interrupted = threading.Event()
        # The names of the suites whose results this runner has recorded.
        self.finished = set()
        log_directory.mkdir(parents=True, exist_ok=True)

    def run_all(self, selected, jobs):
        alone = [suite for suite in selected if suite.alone or suite.is_kubernetes]
        with ThreadPoolExecutor(jobs) as pool:
            list(pool.map(self._run, [suite for suite in selected if suite not in alone]))
        for suite in alone:
            self._run(suite)

    def _run(self, suite):
        if self.interrupted.is_set():
            return
        log_path = self._log_directory / f"{suite.name}.log"
        print(f"{suite.name}: running, see {log_path}", flush=True)
        started = time.monotonic()
        # pytest's default directory would lose the servers' logs when three more suites have run.
        scratch = tempfile.mkdtemp(prefix=f"verify-{suite.name}-")
        exit_code = self._execute(suite, log_path, scratch, started + TIMEOUTS_S[self._length])
        seconds = round(time.monotonic() - started)
        lines = log_path.read_text(errors="replace").splitlines()
        counts = _test_counts(lines)
        # An interruption must not hide a test that had already failed.
        has_failed_test = any(FAILED_TEST.search(line) for line in lines)
        if not has_failed_test:
            shutil.rmtree(scratch, ignore_errors=True)
        if exit_code is None and self.interrupted.is_set() and not has_failed_test:
            return
        has_passed = exit_code == 0 and (not suite.tests or "passed" in counts)
        digest = self._digests[suite.name]
        if has_passed and self._suites.digest(suite) != digest:
            digest = "changed-midway"
        outcome = PASSED if has_passed else FAILED
        result = Result(suite.name, self._length, digest, outcome, seconds, counts)
        result = self._record.add(result)
        self.finished.add(suite.name)
        details = [] if has_passed else lines[-FAILURE_LINES_SHOWN:]
        heading = f"{suite.name}: {result.outcome} after {seconds} s"
        print("\n    ".join([heading, *details]), flush=True)

    def _execute(self, suite, log_path, scratch, deadline):
        """Returns the suite's exit code, or None after an interruption or a timeout."""
        is_long = self._length == "long"
        if suite.tests:
            command = [sys.executable, "-m", "pytest", "--verbose", "--color=no", "--durations=10"]
            command += [f"--basetemp={scratch}", f"--junitxml={log_path.with_suffix('.xml')}"]
            command += [*suite.options.split(), *suite.tests]
        else:
            command = ["bash", "-ec", (is_long and suite.long_command) or suite.command]
        with log_path.open("w") as log:
            process = subprocess.Popen(
                command,
                cwd=self._suites.root / ("e2e" if suite.tests else "."),
                env=os.environ | {"LONG": str(int(is_long))},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        while (exit_code := process.poll()) is None and time.monotonic() < deadline:
            if self.interrupted.wait(POLL_INTERVAL_S):
                break
        if exit_code is None:
            # pytest alone gets the signal, because its fixtures stop the servers in order.
            (os.kill if suite.tests else os.killpg)(process.pid, signal.SIGINT)
            with suppress(subprocess.TimeoutExpired):
                process.wait(CLEANUP_TIMEOUT_S)
        _kill_session(process.pid)
        process.wait()
        return exit_code


def _kill_session(session):
    """Kills what a suite has left running, including servers with their own process groups."""
    with suppress(ProcessLookupError):
        os.killpg(session, signal.SIGKILL)
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(ProcessLookupError, PermissionError):
            if os.getsid(int(path.name)) == session:
                os.kill(int(path.name), signal.SIGKILL)


def _test_counts(lines):
    for line in reversed(lines):
        if line.lstrip().startswith(("=", "Summary")) and (counts := COUNT.findall(line)):
            return ", ".join(counts)
    return "-"
