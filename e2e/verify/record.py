"""The latest result of each suite and length, in a text file with one line for each."""

import fcntl
import os
from typing import NamedTuple

HEADER = """\
# Written by `make verify`: suite, length, hash of its inputs, outcome, seconds, CPU seconds without
# builds, CPU seconds of builds, tests. A question mark stands for a time that was not measured.
"""
UNKNOWN = "?"
PASSED, FAILED, FLAKY = "passed", "failed", "flaky"


class Result(NamedTuple):
    suite: str
    # "brief", or "long" for LONG=1.
    length: str
    digest: str
    outcome: str
    seconds: int
    cpu_seconds: int | None
    build_cpu_seconds: int | None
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
                    result = _parse(line)
                except ValueError:
                    raise ValueError(f"{self._path}: delete the invalid line `{line}`") from None
                results[result.suite, result.length] = result
        return results

    def _write(self, results):
        lines = [_format(result) for result in sorted(results)]
        staged = self._path.with_suffix(".new")
        staged.write_text(HEADER + "".join(lines))
        staged.replace(self._path)


def _parse(line):
    suite, length, digest, outcome, seconds, cpu, build_cpu, tests = line.split(maxsplit=7)
    cpu_times = [None if text == UNKNOWN else int(text) for text in (cpu, build_cpu)]
    return Result(suite, length, digest, outcome, int(seconds), *cpu_times, tests)


def _format(result):
    fields = [UNKNOWN if field is None else field for field in result]
    return "{:24} {:5} {:16} {:6} {:5} {:>5} {:>5} {}\n".format(*fields)
