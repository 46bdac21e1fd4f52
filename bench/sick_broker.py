"""Records the clients' latency over time while one of three brokers is sick, and after its repair.

A Java and a librdkafka client with default settings each write ten records a second to a partition
with three replicas, read them, and commit. At first, the sick broker leads the partitions and
coordinates the groups. It is not the active controller. Python proxies carry the brokers' traffic
to each other in the last case only, which raises its usual latency.

  slow_syncs   each of its syncs takes 700 ms longer
  starved      it is stopped for 90% of each second
  cannot_send  its bytes to the other brokers are held back
"""

import json
import math
import time
from collections.abc import Callable
from contextlib import ExitStack
from itertools import product
from statistics import median_high
from typing import NamedTuple

from harness.sickness.links import ProxiedCluster
from harness.sickness.probes import LIBRARIES, OPERATIONS, start_probe_on, wait_for_progress
from harness.sickness.process import PreloadedCluster, pausing
from harness.wire_admin import WireAdmin

from .common.machine import load_average
from .common.options import OUT, comparison, option
from .common.run import log
from .common.tables import KAFKA, format_number, table
from .pages.labels import SYSTEMS
from .pages.timeline import Panel, timeline_chart


class Case(NamedTuple):
    title: str
    cluster_kind: type
    inject: Callable


CASES = {
    "slow_syncs": Case(
        "Syncs take 700 ms",
        PreloadedCluster,
        lambda cluster, node: cluster.injecting(node, sync_delay_ms=700),
    ),
    "starved": Case(
        "Stopped 90% of the time",
        PreloadedCluster,
        lambda _, node: pausing(node, pause_s=0.9, period_s=1),
    ),
    "cannot_send": Case(
        "Cannot send to its peers",
        ProxiedCluster,
        lambda cluster, node: cluster.holding_back(node),
    ),
}
OPTIONS = [
    *comparison(kafka_heap="512M"),
    option("--cases", list(CASES), "the cases to run"),
    option("--before-seconds", 15, "the time that is recorded before the fault"),
    option("--fault-seconds", 75, "the duration of the fault"),
    option("--after-seconds", 60, "the time that is recorded after the repair"),
    OUT,
]
LIBRARY_NAMES = {"java": "Java", "librdkafka": "librdkafka"}
CHART_TITLE = "Time from sending a record until a consumer has it, median of each second"
# Clients should be back at their usual latency this long after the fault has begun.
ESCAPE_S = 30
# The operations of the last second may take this long to complete.
DRAIN_S = 3


def latencies_by_second(successes, began, duration_s):
    """Returns the median in ms of the operations that began in each second, or None."""
    seconds = [[] for _ in range(duration_s)]
    for success in successes:
        if 0 <= (second := math.floor(success.began - began)) < duration_s:
            seconds[second].append((success.ended - success.began) * 1000)
    return [round(median_high(values), 1) if values else None for values in seconds]


def measure(run, system, case):
    """Returns {library: {operation: latencies by second}}."""
    options = run.options
    with run.cluster(system, nodes=3, kind=case.cluster_kind) as cluster, ExitStack() as cleanup:
        controller = WireAdmin(cluster).active_controller()
        sick = next(node for node in cluster.nodes.values() if node.id != controller)
        probes = [
            cleanup.enter_context(start_probe_on(cluster, sick, library, library))
            for library in LIBRARIES
        ]
        wait_for_progress(probes)

        began = time.monotonic()
        time.sleep(options.before_seconds)
        log(f"{system}, broker {sick.id}: {case.title}")
        with case.inject(cluster, sick):
            time.sleep(options.fault_seconds)
        time.sleep(options.after_seconds + DRAIN_S)

        for probe in probes:
            if probe.process.poll() is not None:
                run.notes.append(f"{case.title}: the {probe.library} client of {system} failed.")
        duration_s = options.before_seconds + options.fault_seconds + options.after_seconds
        return {
            probe.library: {
                operation: latencies_by_second(probe.successes(operation), began, duration_s)
                for operation in OPERATIONS
            }
            for probe in probes
        }


def chart(results, fault_seconds):
    rows = [
        [
            Panel(
                f"{CASES[name].title}: {LIBRARY_NAMES[library]}",
                {system: clients[library]["read"] for system, clients in by_system.items()},
            )
            for library in LIBRARIES
        ]
        for name, by_system in results.items()
    ]
    return timeline_chart(CHART_TITLE, rows, fault_seconds)


def summary(results, fault_seconds):
    periods = {
        "Before": slice(fault_seconds.start),
        f"From {ESCAPE_S} s into the fault": slice(
            fault_seconds.start + ESCAPE_S, fault_seconds.stop
        ),
        "After the repair": slice(fault_seconds.stop, None),
    }

    def period_median(latencies):
        if not latencies:
            return "-"
        value = median_high(math.inf if latency is None else latency for latency in latencies)
        return "none" if value == math.inf else format_number(value)

    def cell(client, period):
        return " / ".join(period_median(client[operation][period]) for operation in OPERATIONS)

    rows = [
        [
            CASES[name].title,
            SYSTEMS[system],
            LIBRARY_NAMES[library],
            *(cell(clients[library], period) for period in periods.values()),
        ]
        for name, by_system in results.items()
        for (system, clients), library in product(by_system.items(), LIBRARIES)
    ]
    return table(["Fault", "Broker", "Client", *periods], rows)


def main(run):
    options = run.options
    results = {
        name: {system: measure(run, system, CASES[name]) for system in options.systems}
        for name in options.cases
    }

    fault_seconds = range(options.before_seconds, options.before_seconds + options.fault_seconds)
    paragraphs = [
        "Median latency of a write / from the write until the read / of a commit, in ms. `none` "
        "means that\nmost seconds had no success. The clients have default settings, and the sick "
        "broker is their\npartition's leader and their coordinator at first. "
        f"{KAFKA} does not sync before it acknowledges.\n"
        f"The load average was {load_average():.1f} at the end.",
        summary(results, fault_seconds),
        *run.notes,
    ]
    print("\n\n".join(paragraphs))

    if out := options.out:
        out.mkdir(parents=True, exist_ok=True)
        data = {"fault_seconds": [fault_seconds.start, fault_seconds.stop], "latency_ms": results}
        (out / "sick-broker.json").write_text(json.dumps(data) + "\n")
        (out / "sick-broker.svg").write_text(chart(results, fault_seconds))
        page = ["# One sick broker", f"![{CHART_TITLE}](sick-broker.svg)", *paragraphs]
        (out / "sick-broker.md").write_text("\n\n".join(page) + "\n")
