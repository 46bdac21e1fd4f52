"""Measures how three brokers hold many partitions of three replicas, and how they recover.

Every partition must acknowledge a librdkafka write with acks=all after each of these steps:

  create    the topics are created
  kill one  kill -9 of the active controller, which also leads a third of the partitions
  return    that broker starts again
  kill all  kill -9 of all three brokers, which start again at once

Times count from the beginning of the step. The benchmark also measures idle CPU and memory, and
finally reads back every acknowledged record. It fails if one is missing, or at a step's deadline.
"""

import sys
from contextlib import ExitStack

from harness.program import Program
from harness.wire_admin import WireAdmin

from .common.machine import cpu_percentages, load_average, memory_mib
from .common.options import NAMESPACES, option
from .common.partitions import REPLICAS, STEP_OPTIONS, Partitions
from .common.run import pids
from .common.tables import print_result

OPTIONS = [
    option("--topics", 100, "the number of topics"),
    option("--partitions", 100, "partitions of each topic"),
    (
        "--system",
        {"choices": ["millrace", "kafka"], "default": "millrace", "help": "default: millrace"},
    ),
    option("--kafka-heap", "2G", "the heap size of each Kafka broker"),
    option("--busy-loops", 0, "processes that compete with the brokers for the cores"),
    ("--raise-limits", {"action": "store_true", "help": "lift the replica and metadata limits"}),
    ("--no-failures", {"action": "store_true", "help": "skip the failures"}),
    *STEP_OPTIONS,
    NAMESPACES,
]
MILLRACE_SETTINGS = {"millrace.memory.bytes": 2 << 30}
RAISED_LIMITS = {"millrace.max.replicas.per.broker": 10**7, "millrace.metadata.max.bytes": 1 << 30}
# The loop also ends if the benchmark is killed.
BUSY_LOOP = "import os\nparent = os.getppid()\nwhile os.getppid() == parent: sum(range(100_000))"


def broker_settings(options):
    if options.system == "kafka":
        # By default, a broker exits if an overloaded controller does not admit it within a minute.
        return {"initial.broker.registration.timeout.ms": int(options.deadline_seconds * 1000)}
    return MILLRACE_SETTINGS | (RAISED_LIMITS if options.raise_limits else {})


def print_for_each_broker(name, values, digits=0):
    print_result(name, " ".join(f"{value:.{digits}f}" for value in values))


def anonymous_memory_mib(cluster):
    return [memory_mib(pid, "RssAnon") for pid in pids(cluster)]


def measure_idle(name, cluster, partitions, options):
    partitions.settle()
    with partitions.step(name):
        percentages = cpu_percentages(pids(cluster), options.seconds)
        print_for_each_broker(f"{name}: CPU, % of a core", percentages, digits=1)
        for label, field in {"anonymous": "RssAnon", "RSS": "VmRSS", "peak RSS": "VmHWM"}.items():
            sizes = [memory_mib(pid, field) for pid in pids(cluster)]
            print_for_each_broker(f"{name}: memory, {label}, MiB", sizes)


def measure_creation(cluster, partitions, options):
    empty_mib = anonymous_memory_mib(cluster)
    print_for_each_broker("empty: memory, anonymous, MiB", empty_mib)
    with partitions.step("create"):
        partitions.create()
        partitions.run("write", "in-sync")
    measure_idle("idle", cluster, partitions, options)
    # Most of a JVM's memory is its fixed heap.
    if options.system == "millrace":
        added_kib = (sum(anonymous_memory_mib(cluster)) - sum(empty_mib)) * 1024
        print_result(
            "idle: memory per replica, KiB", f"{added_kib / partitions.total / REPLICAS:.1f}"
        )
    with partitions.step("one more topic"):
        partitions.create(["extra"], 1)


def measure_failures(cluster, partitions, options):
    brokers = list(cluster.nodes.values())
    controller = cluster.nodes[WireAdmin(cluster).active_controller()]
    with partitions.step("kill one"):
        controller.kill()
        partitions.run("write")

    partitions.settle()
    with partitions.step("return"):
        partitions.restart([controller])
        partitions.run("write", "in-sync")

    partitions.settle()
    with partitions.step("kill all"):
        for broker in brokers:
            broker.kill()
        partitions.restart(brokers)
        partitions.run("write")
        # Before the writes, Kafka could still report the ISRs from before the failure.
        partitions.run("in-sync")
    measure_idle("idle again", cluster, partitions, options)


def measure_shutdown(broker, partitions, options):
    with partitions.step("SIGTERM"):
        broker.process.terminate()
        broker.process.wait(options.deadline_seconds)
        partitions.print_elapsed("exited")


def main(run):
    options = run.options
    with ExitStack() as cleanup:
        for number in range(options.busy_loops):
            loop = Program([sys.executable, "-c", BUSY_LOOP], run.directory / f"busy-{number}")
            cleanup.callback(loop.kill)
        starting = run.cluster(
            options.system, REPLICAS, broker_settings(options), serves_metrics=True
        )
        cluster = cleanup.enter_context(starting)
        partitions = Partitions(cluster, options, options.topics, options.partitions)
        print_result(f"{options.system}: partitions", partitions.total)
        measure_creation(cluster, partitions, options)
        if not options.no_failures:
            measure_failures(cluster, partitions, options)
        partitions.verify()
        if not options.no_failures:
            measure_shutdown(cluster.nodes[1], partitions, options)
        print_result("load average at the end", f"{load_average():.1f}")
