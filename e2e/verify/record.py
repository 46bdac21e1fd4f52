"""The latest result of each suite and length, in a text file with one line for each."""

import fcntl
import os
from typing import NamedTuple

HEADER = "# Written by `make verify`: suite, length, hash of its inputs, outcome, seconds, tests.\n"
PASSED, FAILED, FLAKY = "passed", "failed", "flaky"


class Result(NamedTuple):
    suite: str
    # "brief", or "long" for LONG=1.
    length: str
    digest: str
    outcome: str
    seconds: int
    # The test runner's counts, such as "12 passed, 1 failed".
    tests: str


class Record:
    def __init__(self, path):
        self._path = path

    def get(self, suite, length):
        return self._read().get((suite, length))

    def add(self, result):
        """Stores a result and returns it. A pass after a failure with the same hash is flaky."""
        # Another thread or another `make verify` may add a result at the same time.
        directory = os.open(self._path.parent, os.O_RDONLY)
        try:
            fcntl.flock(directory, fcntl.LOCK_EX)
            results = self._read()
            earlier = results.get((result.suite, result.length))
            is_retry = earlier and earlier.digest == result.digest and earlier.outcome != PASSED
            if is_retry and result.outcome == PASSED:
                result = result._replace(outcome=FLAKY)
            results[result.suite, result.length] = result
            self._write(results.values())
        finally:
            os.close(directory)
        return result

    def _read(self):
        lines = self._path.read_text().splitlines() if self._path.exists() else []
        results = {}
        for line in lines:
            if line.strip() and not line.startswith("#"):
                try:
                    suite, length, digest, outcome, seconds, tests = line.split(maxsplit=5)
                    result = Result(suite, length, digest, outcome, int(seconds), tests)
                except ValueError:
                    raise ValueError(f"{self._path}: delete the invalid line `{line}`") from None
                results[suite, length] = result
        return results

    def _write(self, results):
        lines = ["{:24} {:5} {:16} {:6} {:5} {}\n".format(*result) for result in sorted(results)]
        staged = self._path.with_suffix(".new")
        staged.write_text(HEADER + "".join(lines))
        staged.replace(self._path)
