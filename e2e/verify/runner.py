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
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path

from .record import FAILED, PASSED, Result
from .usage import Meter

# The limits include what a suite builds and installs on first use.
TIMEOUTS_S = {"brief": 2 * 3600, "long": 24 * 3600}
CLEANUP_TIMEOUT_S = 120
POLL_INTERVAL_S = 0.1
SAMPLE_INTERVAL_S = 1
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
        self._meter = Meter()
        self.interrupted = threading.Event()
        # The names of the suites whose results this runner has recorded.
        self.finished = set()
        log_directory.mkdir(parents=True, exist_ok=True)

    def run_all(self, selected, cores):
        """Runs the suites in phases, so that only suites that tolerate each other overlap."""
        local = [suite for suite in selected if not suite.is_kubernetes]
        kubernetes = [suite for suite in selected if suite.is_kubernetes]

        self._overlap([suite for suite in local if not suite.alone], cores)
        self._overlap([suite for suite in local if suite.alone], cores=0)
        self._overlap([suite for suite in kubernetes if suite.shares_operator], cores)
        self._overlap([suite for suite in kubernetes if not suite.shares_operator], cores=0)

    def _overlap(self, waiting, cores):
        """Starts each suite as soon as it fits into the idle cores, or nothing else is running."""
        running = {}
        with ThreadPoolExecutor(max(1, len(waiting))) as pool:
            while waiting or running:
                for suite in list(waiting):
                    busy_cores = sum(other.cores for other in running.values())
                    if not running or busy_cores + suite.cores <= cores:
                        waiting.remove(suite)
                        running[pool.submit(self._run, suite)] = suite

                finished, _ = wait(running, SAMPLE_INTERVAL_S, FIRST_COMPLETED)
                self._meter.sample()
                for future in finished:
                    future.result()
                    del running[future]

    def _run(self, suite):
        if self.interrupted.is_set():
            return
        log_path = self._log_directory / f"{suite.name}.log"
        print(f"{suite.name}: running, see {log_path}", flush=True)
        started = time.monotonic()
        # pytest's default directory would lose the servers' logs when three more suites have run.
        scratch = tempfile.mkdtemp(prefix=f"verify-{suite.name}-")
        deadline = started + TIMEOUTS_S[self._length]
        exit_code, usage = self._execute(suite, log_path, scratch, deadline)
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
        result = Result(suite.name, self._length, digest, outcome, seconds, *usage, counts)
        result = self._record.add(result)
        self.finished.add(suite.name)
        details = [] if has_passed else lines[-FAILURE_LINES_SHOWN:]
        heading = f"{suite.name}: {result.outcome} after {seconds} s"
        print("\n    ".join([heading, *details]), flush=True)

    def _execute(self, suite, log_path, scratch, deadline):
        """Returns the suite's exit code, or None after an interruption or a timeout, and its usage."""
        is_long = self._length == "long"
        if suite.tests:
            command = [sys.executable, "-m", "pytest", "--verbose", "--color=no", "--durations=10"]
            command += [f"--basetemp={scratch}", f"--junitxml={log_path.with_suffix('.xml')}"]
            command += [*suite.options.split(), *suite.tests]
        else:
            command = ["bash", "-ec", (is_long and suite.long_command) or suite.command]
        environment = os.environ | {"LONG": str(int(is_long))}
        if suite.shares_operator:
            environment["SHARED_SUITE"] = suite.name.removeprefix("kubernetes-")
        if is_long and suite.optimized_if_long:
            target = Path(os.environ.get("CARGO_TARGET_DIR", "target"))
            environment.setdefault("PROGRAMS", str(target / "release"))

        with log_path.open("w") as log:
            process = subprocess.Popen(
                command,
                cwd=self._suites.root / ("e2e" if suite.tests else "."),
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self._meter.start(process.pid, suite.has_containers)

        has_ended = _await_end(process, deadline, self.interrupted)
        if not has_ended:
            # pytest alone gets the signal, because its fixtures stop the servers in order.
            (os.kill if suite.tests else os.killpg)(process.pid, signal.SIGINT)
            _await_end(process, time.monotonic() + CLEANUP_TIMEOUT_S, threading.Event())
        _kill_session(process.pid)

        _, status, resources = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        usage = self._meter.finish(process.pid, resources.ru_utime + resources.ru_stime)
        return process.returncode if has_ended else None, usage


def _await_end(process, deadline, interrupted):
    """Returns whether the process has ended. It is not reaped, which would discard its CPU time."""
    while not os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
        if time.monotonic() >= deadline or interrupted.wait(POLL_INTERVAL_S):
            return False
    return True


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
