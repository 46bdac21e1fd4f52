"""Runs the suites that have not passed on the current sources, and prints a table of results."""

import argparse
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from .record import PASSED, Record
from .runner import Runner
from .suites import RECORD, Suites, parameters


def parse_arguments():
    parser = argparse.ArgumentParser(prog="verify", description=__doc__)
    add = parser.add_argument
    add("suites", nargs="*", help="names from suites.toml, kubernetes or local (default: all)")
    add("--long", action="store_true", help="run suites of variable length at their full length")
    add("--force", action="store_true", help="also run the suites that have passed")
    add("--status", action="store_true", help="print the table and run nothing")
    add(
        "--cores", type=float, default=os.cpu_count(), help="the cores to keep busy (0: no overlap)"
    )
    add("--shard", type=shard, default="1/1", help="I/N runs every Nth suite, from the Ith on")
    add("--root", type=Path, default=Path(__file__).resolve().parents[2], help="the repository")
    return parser.parse_args()


def shard(text):
    number, count = map(int, text.split("/"))
    if not 1 <= number <= count:
        raise ValueError(text)
    return slice(number - 1, None, count)


def status(result, digest):
    if result is None:
        return "not run"
    return result.outcome if result.digest == digest else f"outdated ({result.outcome})"


def print_table(rows):
    """Each row has a suite's name, its status, its `Result` or None, and whether it just ran."""

    def print_row(name, status, times, tests):
        columns = " ".join(f"{time:>7}" for time in times)
        print(f"{name:24} {status:18} {columns}  {tests}".rstrip())

    print()
    print_row("Suite", "Result", ["Time", "CPU", "Builds"], "Tests")
    totals_s = [0, 0, 0]
    for name, status, result, is_new in rows:
        if not result:
            print_row(name, status, [], "")
            continue
        times_s = [result.seconds, result.cpu_seconds, result.build_cpu_seconds]
        tests = result.tests + ("" if is_new else " (earlier)")
        print_row(name, status, map(format_duration, times_s), tests)
        totals_s = [total + (time or 0) for total, time in zip(totals_s, times_s, strict=True)]

    passed = sum(status == PASSED for _, status, _, _ in rows)
    print_row("Total", f"{passed} of {len(rows)} passed", map(format_duration, totals_s), "")


def format_duration(seconds):
    return "?" if seconds is None else "{}:{:02}".format(*divmod(seconds, 60))


def run(runner, pending, options):
    if any(suite.tests for suite in pending):
        subprocess.run(["make", "--silent", "programs"], cwd=options.root, check=True)
    if options.long and any(suite.optimized_if_long for suite in pending):
        subprocess.run(["make", "--silent", "tools", "RELEASE=1"], cwd=options.root, check=True)

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        # nohup ignores SIGHUP so that the run outlives its terminal.
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda *_: runner.interrupted.set())
    started = time.monotonic()
    runner.run_all(pending, options.cores)
    if pending:
        print(f"\nThe run took {format_duration(round(time.monotonic() - started))}.")
    if any(suite.is_kubernetes for suite in pending) and os.environ.get("KEEP") != "1":
        # An idle kind cluster still uses CPU time.
        subprocess.run([options.root / "e2e" / "kubernetes" / "cluster.sh", "stop"])


def main():
    options = parse_arguments()
    suites, log_directory = Suites(options.root), options.root / "target" / "verify"
    # A run with other binaries or parameters must not replace the result for the sources.
    record = Record(log_directory / "verified.txt" if parameters() else options.root / RECORD)
    if not (selected := suites.select(options.suites)[options.shard]):
        raise ValueError("the shard has no suites; use fewer shards")
    length = "long" if options.long else "brief"
    digests = {suite.name: suites.digest(suite) for suite in selected}
    runner = Runner(suites, digests, record, length, log_directory)
    if not options.status:
        pending = [
            suite
            for suite in selected
            if options.force
            or status(record.get(suite.name, length), digests[suite.name]) != PASSED
        ]
        run(runner, pending, options)

    rows = []
    for suite in selected:
        result, is_new = record.get(suite.name, length), suite.name in runner.finished
        rows.append((suite.name, status(result, suites.digest(suite)), result, is_new))
    print_table(rows)
    if runner.interrupted.is_set():
        return "verify: interrupted; run it again to continue"
    return 0 if all(status == PASSED for _, status, _, _ in rows) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"verify: {error}")
    except KeyboardInterrupt:
        sys.exit("verify: interrupted")
