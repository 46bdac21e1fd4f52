"""Compares how long three-broker clusters are unavailable when a broker stops.

A probe sends one record every 20 ms with acks=all to each of 30 partitions with three replicas,
while another producer adds load. Each run measures, from the signal until recovery, the longest
time that any partition had no acknowledgment and that any of four groups had no commit.

  partitions  kill -9 a broker that leads a third of the partitions, but not the active controller
  metadata    kill -9 the active controller, which also leads partitions
  planned     send SIGTERM to each broker in turn
"""

import sys
import time
from bisect import bisect
from contextlib import ExitStack
from itertools import pairwise, product
from statistics import median

from harness import wait_until
from harness.program import Program

from .clients.probes import LOAD_PARTITIONS
from .common.machine import load_average, wait_at_most
from .common.options import NAMESPACES, OUT, comparison, option
from .common.tables import KAFKA, table
from .common.topics import UNLIMITED_RETENTION, Topics

CASES = {
    "partitions": "kill -9 of a partition leader",
    "metadata": "kill -9 of the active controller",
    "planned": "SIGTERM",
}
OPTIONS = [
    *comparison(kafka_heap="512M"),
    option("--cases", list(CASES), "the cases to run"),
    option("--runs", 20, "runs of each case on each system"),
    option("--rounds", 4, "the runs are split into rounds, each with new clusters"),
    option("--load-mb", 4.0, "background load in MB/s"),
    NAMESPACES,
    OUT,
]
NAMES = {"kafka": f"Apache {KAFKA}", "millrace": "Millrace"}
TOPICS = {"failover": 30, "load": LOAD_PARTITIONS}
TOPIC_CONFIG = UNLIMITED_RETENTION | {"retention.bytes": 64 << 20, "segment.bytes": 16 << 20}
# One group for each partition that the harness gives __consumer_offsets.
GROUPS = 4
# The pause before the signal, once the clients have found the preferred leaders.
SETTLE_S = 2
# The last acknowledgment before an outage arrives at most this long before or after the signal.
MARGIN_S = 0.5
# A measurement continues until AFTER_S after every partition has recovered, or until the timeout.
AFTER_S, RECOVERY_TIMEOUT_S = 5, 90


class Probe(Program):
    """A process of clients/probes.py, and the times of its acknowledgments."""

    def __init__(self, name, cluster, topic, count):
        command = [sys.executable, "-m", "bench.clients.probes", name, cluster.bootstrap, topic]
        super().__init__([*command, str(count)], cluster.directory / name)
        self._count, self._position, self._times, self._stalls = count, 0, {}, []

    def is_acknowledged_since(self, since):
        self._read()
        return sum(times[-1] > since for times in self._times.values()) == self._count

    def longest_gap_s(self, begin, end):
        self._read()
        return max(
            later - earlier
            for times in self._times.values()
            for earlier, later in pairwise(
                [begin, *times[bisect(times, begin) : bisect(times, end)], end]
            )
        )

    def longest_stall_s(self, begin, end):
        return max((seconds for at, seconds in self._stalls if begin <= at <= end), default=0)

    def _read(self):
        self.assert_no_failure()
        with self.output_path.open() as file:
            file.seek(self._position)
            *lines, _incomplete = file.read().split("\n")
        for line in lines:
            self._position += len(line) + 1
            key, *values = line.split()
            if key == "late":
                self._stalls.append(tuple(map(float, values)))
            else:
                self._times.setdefault(key, []).append(float(values[0]))


def pick_victim(cluster, topics, case, number):
    controller = cluster.nodes[topics.admin.active_controller()]
    if case == "metadata":
        return controller
    nodes = [node for node in cluster.nodes.values() if case == "planned" or node is not controller]
    return nodes[number % len(nodes)]


def measure_outage(cluster, topics, writes, commits, case, number):
    def is_available_after(delay_s):
        since = time.monotonic() + delay_s
        return lambda: all(probe.is_acknowledged_since(since) for probe in (writes, commits))

    topics.restore_preferred_leaders(*TOPICS)
    wait_until("the probes are acknowledged", is_available_after(0), RECOVERY_TIMEOUT_S, 0.5)
    time.sleep(SETTLE_S)
    node = pick_victim(cluster, topics, case, number)
    started = time.monotonic()
    if case == "planned":
        node.stop()
    else:
        node.kill()
    wait_at_most(RECOVERY_TIMEOUT_S, "the cluster recovers", is_available_after(MARGIN_S), 0.5)
    time.sleep(AFTER_S)
    ended = time.monotonic()
    node.start()
    topics.wait_until_in_sync(*TOPICS)
    time.sleep(1)
    seconds = {
        "rejoin-gap": writes.longest_gap_s(ended, time.monotonic()),
        "gap": writes.longest_gap_s(started - MARGIN_S, ended),
        "commit-gap": commits.longest_gap_s(started - MARGIN_S, ended),
        "stall": writes.longest_stall_s(started, ended),
    }
    return {measure: round(value * 1000) for measure, value in seconds.items()}


def measure_cluster(run, system, numbers):
    with run.cluster(system, nodes=3) as cluster, ExitStack() as cleanup:

        def start(name, topic, count):
            probe = Probe(name, cluster, topic, count)
            cleanup.callback(probe.kill)
            return probe

        topics = Topics(cluster)
        for topic, partitions in TOPICS.items():
            topics.create(topic, partitions, TOPIC_CONFIG)
        writes = start("produce", "failover", TOPICS["failover"])
        commits = start("commit", "failover", GROUPS)
        load = start("load", "load", int(run.options.load_mb * 1000))
        for number, case in product(numbers, run.options.cases):
            durations = measure_outage(cluster, topics, writes, commits, case, number)
            load.assert_no_failure()
            run.record(case, system, durations | {"load": load_average()})


def report(run):
    options = run.options

    def cell(case, system, measure):
        gaps = run.values(case, system, measure)
        rejoin = f" ({max(run.values(case, system, 'rejoin-gap'))})" if measure == "gap" else ""
        return f"{median(gaps):.0f}, worst {max(gaps)}{rejoin}"

    def gap_table(measure):
        rows = [
            [CASES[case], *(cell(case, system, measure) for system in options.systems)]
            for case in options.cases
        ]
        return table(["", *map(NAMES.get, options.systems)], rows) + "\n"

    yield (
        "Longest time without an acknowledgment on any of 30 partitions (RF 3, acks=all, one "
        f"record each\nevery 20 ms), in ms: median and worst of {options.runs} runs, with "
        f"{options.load_mb:g} MB/s of background load. Kafka's heap is\n{options.kafka_heap}. "
        "Parentheses show the worst gap while the node rejoined.\n"
    )
    yield gap_table("gap")
    yield "Longest time between two commits in any of four groups, in ms: median and worst.\n"
    yield gap_table("commit-gap")
    for system, case in sorted(product(options.systems, options.cases)):
        gaps, stalls, loads = (run.values(case, system, name) for name in ("gap", "stall", "load"))
        yield (
            f"- {system}, {case}: {' '.join(map(str, gaps))}; the probe stalled for at most "
            f"{max(stalls)} ms, load average {min(loads):.1f} to {max(loads):.1f}"
        )


def main(run):
    runs, rounds, out = run.options.runs, run.options.rounds, run.options.out
    for system in run.rounds(run.options.systems):
        if numbers := range((run.round - 1) * runs // rounds + 1, run.round * runs // rounds + 1):
            measure_cluster(run, system, numbers)
    text = "\n".join(report(run))
    print(text)
    if out:
        out.mkdir(parents=True, exist_ok=True)
        (out / "failover.md").write_text(f"# Failover times\n\n{text}\n")
