"""Runs the performance test tools and the benchmarks' Java programs, and parses their output."""

import re
import select
import subprocess
from contextlib import contextmanager
from pathlib import Path

from harness.installed import java_classes
from harness.systems import Millrace, java

BENCH = Path(__file__).parents[1]
TIMEOUT_S = 300
JAVA_OPTIONS = ("-Xmx512M", "-XX:+UseSerialGC")
# 12 records sent, 6.7 records/sec (0.66 MB/sec), 1.20 ms avg latency, ..., 3 ms 99th, 4 ms 99.9th.
PRODUCER_SUMMARY = r"^(?P<records>\d+) records sent, .* \((?P<mib>[\d.]+) MB/sec\), .* ms 99th"


class ClientError(Exception):
    """A client did not complete its work."""


def output_of(command, timeout_s=TIMEOUT_S):
    """Runs a client, and returns its standard output and standard error."""
    with _running(command, stdin=subprocess.DEVNULL, stderr=subprocess.STDOUT) as process:
        try:
            return process.communicate(timeout=timeout_s)[0]
        except subprocess.TimeoutExpired:
            raise ClientError(f"{command} did not finish within {timeout_s} s") from None


def produce(cluster, topic, records, size=1024, options="", client="rust"):
    """Sends `records` as fast as possible, and returns the rate in MiB/s.

    `options` are producer properties, followed by further options of the tool.
    """
    command = _perf_test("producer", client, cluster, topic, records)
    command += ["--record-size", size, "--throughput", -1, "--command-property", "acks=all"]
    output = output_of([*command, *options.split()])

    summary = re.search(PRODUCER_SUMMARY, output, re.M)
    if not summary or int(summary["records"]) != records:
        raise ClientError(f"the records for {topic} were not acknowledged: {output[-500:]}")
    return float(summary["mib"])


def consume(cluster, topic, records, client="rust"):
    """Returns the rate in MiB/s since the partitions were assigned."""
    output = output_of([*_perf_test("consumer", client, cluster, topic, records), "--hide-header"])
    # Of the ten columns, the fifth is the record count and the ninth is the rate.
    rows = [row for line in output.splitlines() if len(row := line.split(", ")) == 10]
    if not rows or int(rows[0][4]) < records:
        raise ClientError(f"not all records of {topic} were read: {output[-500:]}")
    return float(rows[0][8])


def java_program(source, *arguments, options=JAVA_OPTIONS):
    """Compiles the directory of a Java file in bench/, and returns the command that runs it."""
    path = BENCH / source
    classes = java_classes(path.parent.glob("*.java"))
    return java(path.stem, *arguments, classes=classes, options=options)


@contextmanager
def interactive(command, log_path, separator, timeout_s):
    """Starts a client. Yields a function that sends it a line of words and returns its reply."""

    def request(*words):
        print(*words, sep=separator, file=process.stdin, flush=True)
        is_ready = select.select([process.stdout], [], [], timeout_s)[0]
        if not is_ready or not (line := process.stdout.readline()):
            raise ClientError(f"no reply to {words[:2]}: {log_path.read_text()[-4000:]}")
        return line.rstrip().split(separator)

    with log_path.open("w") as log, _running(command, stdin=subprocess.PIPE, stderr=log) as process:
        yield request


def _perf_test(role, client, cluster, topic, records):
    if client == "java":
        tool = java(f"org.apache.kafka.tools.{role.title()}Performance", options=["-Xmx512M"])
    else:
        tool = [Millrace().tools, f"kafka-{role}-perf-test"]
    arguments = ["--topic", topic, "--num-records", records]
    return [*tool, "--bootstrap-server", cluster.bootstrap, *arguments]


@contextmanager
def _running(command, **streams):
    command = list(map(str, command))
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **streams) as process:
        try:
            yield process
        finally:
            process.kill()
