"""Compares rebalance times, and the cost of 10,000 consumer groups, on one broker.

rebalance  Java consumers in one process share a topic. All start together, then one leaves, then
           one joins. Each step ends when every partition has its final owner. The protocols are
           range, cooperative-sticky and consumer, with default timeouts and intervals.
groups     Single-member groups join and then only send heartbeats. The protocols are classic and
           consumer, each on a new broker.
"""

import asyncio
import os
import re
import time
from itertools import product
from statistics import median_high

from harness import tools

from .clients.members import MEMBER_TYPES, measure_groups
from .clients.programs import ClientError, java_program, output_of
from .common.machine import load_average
from .common.options import comparison, option, rounds
from .common.run import log, pids
from .common.tables import KAFKA, ratios, spread, table
from .common.topics import Topics

REBALANCE_PROTOCOLS = ["range", "cooperative-sticky", "consumer"]
OPTIONS = [
    *comparison(kafka_heap="1G"),
    rounds(3),
    option("--cases", ["rebalance", "groups"], "the cases to run"),
    option("--protocols", ["classic", *REBALANCE_PROTOCOLS], "the protocols to run"),
    option("--times", 3, "rebalance: groups measured in each round, after one warm-up group"),
    option("--members", 10, "rebalance: consumers in a group"),
    option("--partitions", 900, "rebalance: partitions of the topic"),
    option("--groups", 10_000, "groups: the number of groups"),
    option("--connections", 100, "groups: the connections that the members share"),
    option("--warm-up-seconds", 10.0, "groups: unmeasured time of heartbeats"),
    option("--seconds", 30.0, "groups: measured time of heartbeats"),
]
# Longer than any default timeout of Kafka that a step may wait for.
STEP_TIMEOUT_S = 90
# Kafka's default. The harness disables the delay, which suits only the single-member groups.
INITIAL_DELAY = {"group.initial.rebalance.delay.ms": 3000}
TITLES = {
    "start": "all start together, ms",
    "leave": "one leaves, ms",
    "join": "one joins, ms",
    "join-s": "time until all have joined, s",
    "join-cpu-s": "broker CPU while joining, s",
    "rss-before": "RSS before, MiB",
    "rss-after": "RSS after, MiB",
    "live-before": "live heap before, MiB",
    "live-after": "live heap after, MiB",
    "cpu-cores": "broker CPU during heartbeats, cores",
    "client-cores": "client CPU during heartbeats, cores",
    "heartbeats": "heartbeats per second",
    "p50": "heartbeat p50, ms",
    "p99": "heartbeat p99, ms",
    "refused": "members that got an error",
}


def rebalance_times(cluster, topic, partitions, members, protocol, times):
    """Returns {step: milliseconds} for each of `times` groups, without the steps that timed out."""
    arguments = [cluster.bootstrap, topic, partitions, members, protocol, times, STEP_TIMEOUT_S]
    command = java_program("groups/Rebalance.java", *arguments)
    output = output_of(command, timeout_s=3 * STEP_TIMEOUT_S * (times + 1))
    groups = []
    # Any earlier lines are timeouts of the warm-up group.
    for step, ms in re.findall(r"^(start|leave|join) (\w+)$", output, re.M)[-3 * times :]:
        if step == "start":
            groups.append({})
        if ms == "late":
            log(f"{protocol}: the step {step} took more than {STEP_TIMEOUT_S} s")
        else:
            groups[-1][step] = float(ms)
    if len(groups) != times:
        raise ClientError(f"{len(groups)} of {times} groups were measured: {output[-2000:]}")
    return groups


def measure_rebalances(run, system, protocols):
    partitions, members, times = run.options.partitions, run.options.members, run.options.times
    with run.cluster(system, settings=INITIAL_DELAY) as cluster:
        Topics(cluster).create("many", partitions)
        for protocol in protocols:
            run.record("all", "all", {"load": load_average()})
            for steps in rebalance_times(cluster, "many", partitions, members, protocol, times):
                run.record(f"rebalance-{protocol}", system, steps)


def live_heap_mib(pid):
    """Returns a JVM's heap usage after a full collection. Its RSS only shows the peak usage."""
    tools.run(["jcmd", pid, "GC.run"])
    time.sleep(1)
    heap = tools.run(["jcmd", pid, "GC.heap_info"]).stdout
    return int(re.search(r"total.* used (\d+)K", heap)[1]) / 1024


def measure_many_groups(run, system, protocol):
    with run.cluster(system) as cluster:
        Topics(cluster).create("one", 1)
        time.sleep(5)
        result = {"live-before": live_heap_mib(*pids(cluster))} if system == "kafka" else {}
        run.record("all", "all", {"load": load_average()})
        result |= asyncio.run(measure_groups(cluster.nodes[1], b"one", protocol, run.options))
        if system == "kafka":
            # The groups still exist, because silent members remain until their session times out.
            result["live-after"] = live_heap_mib(*pids(cluster))
        run.record(f"groups-{protocol}", system, result)


def rows(run):
    for case, protocol, measure in product(run.options.cases, run.options.protocols, TITLES):
        keys = [(f"{case}-{protocol}", system, measure) for system in ("kafka", "millrace")]
        kafka, millrace = (run.by_round(*key, median_high) for key in keys)
        if kafka or millrace:
            columns = [*(run.values(*key) for key in keys), ratios(millrace, kafka).values()]
            yield case, protocol, TITLES[measure], *map(spread, columns)


def main(run):
    options = run.options
    for system in run.rounds(options.systems):
        if "rebalance" in options.cases:
            protocols = [name for name in options.protocols if name in REBALANCE_PROTOCOLS]
            measure_rebalances(run, system, protocols)
        for protocol in MEMBER_TYPES:
            if "groups" in options.cases and protocol in options.protocols:
                measure_many_groups(run, system, protocol)
    load = spread(run.values("all", "all", "load"))
    print(
        f"Apache {KAFKA} (heap {options.kafka_heap}) and Millrace, {options.rounds} rounds, "
        f"{os.cpu_count()} cores, load average before a measurement {load}. "
        "Medians with ranges; ratios are Millrace to Kafka in the same round.\n"
    )
    print(table(["case", "protocol", "", "Kafka", "Millrace", "ratio"], rows(run)))
