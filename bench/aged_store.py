"""Measures how a Millrace broker's costs grow with the amount of data that it stores.

The program age_store gives the partitions their history. The rows, the number of files and their
lengths are real, but the files are sparse, so that 16 TiB fit on a small disk. Build it first:

  cargo build --release -p millrace-replica --example age_store

With --log-gib, the history is a shared log of indexed runs. Only its start is measured, after a
crash and with a full replayed log.
"""

import os
import subprocess
import time
from contextlib import contextmanager

from harness.metrics import metric

from .clients.old_records import OldRecords
from .clients.round_robin import round_robin_producer
from .common import machine
from .common.options import option
from .common.tables import print_results
from .common.topics import Topics
from .common.volumes import GIB

OPTIONS = [
    ("--tib", {"type": float, "nargs": "+", "default": [1, 16], "help": "default: 1 16"}),
    ("--log-gib", {"type": float, "nargs": "+", "help": "the sizes of the log, instead of --tib"}),
    option("--partitions", 4000, "the number of partitions"),
    option("--gib", 3.0, "the size of the records that are written to the aged store"),
    option("--age-store", "target/release/examples/age_store", "the path of the program"),
]
TIB = 1 << 40
RECORD_BYTES = 16384
SCRAPES = 20
RETENTION_PASSES = 10
# Retention checks both of its limits once a second, and finds nothing to delete.
SETTINGS = {"log.retention.check.interval.ms": 1000, "log.retention.bytes": 16 * TIB}
# The budget must not follow the small disk, and nothing may read the runs.
LONG_LOG_SETTINGS = {"millrace.log.budget.bytes": TIB, "log.initial.task.delay.ms": 300_000}
REPLAYED_BYTES = 900 << 20


@contextmanager
def measuring_cpu(results, name, node, repetitions):
    before_s = machine.cpu_s(node.process.pid)
    yield
    results[name] = (machine.cpu_s(node.process.pid) - before_s) * 1000 / repetitions


def start_cold(cluster, node, producer):
    directory = node.settings["log.dirs"]
    machine.sync(directory)
    machine.drop_page_cache(directory)

    started = time.monotonic()
    node.start()
    topics = Topics(cluster)
    for topic in producer.topics:
        topics.wait_until_in_sync(topic)
    OldRecords(node).timestamp_at(producer.partitions[-1], 0)

    return {
        "start until the first fetch, s": time.monotonic() - started,
        "RSS after the start, MiB": machine.memory_mib(node.process.pid),
        "closed runs": metric(node, "millrace_closed_runs"),
    }


def measure_work(node, producer, size_gib):
    pid = node.process.pid
    results = {}

    with measuring_cpu(results, "CPU for a fetch, ms", node, len(producer.partitions)):
        reader = OldRecords(node)
        for partition in producer.partitions:
            reader.timestamp_at(partition, 0)

    with measuring_cpu(results, "CPU for a scrape, ms", node, SCRAPES):
        for _ in range(SCRAPES):
            metric(node, "millrace_closed_runs")

    with measuring_cpu(results, "CPU for a retention pass, ms", node, RETENTION_PASSES):
        time.sleep(RETENTION_PASSES)

    before_s = machine.cpu_s_by_thread_name(pid)["seal"]
    producer.fill(size_gib * GIB)
    machine.wait_for_no_writes(node.settings["log.dirs"])
    sealing_s = machine.cpu_s_by_thread_name(pid)["seal"] - before_s
    sealed_gib = metric(node, "millrace_sealed_bytes_total") / GIB

    return results | {
        "CPU for sealing, s/GiB": sealing_s / sealed_gib,
        "file descriptors": len(os.listdir(f"/proc/{pid}/fd")),
        "peak RSS, MiB": machine.memory_mib(pid, "VmHWM"),
    }


def measure_long_log(run, size_gib):
    options = run.options
    with (
        run.cluster("millrace", settings=LONG_LOG_SETTINGS, serves_metrics=True) as cluster,
        round_robin_producer(cluster, options.partitions, RECORD_BYTES) as producer,
    ):
        node = cluster.nodes[1]
        directory = node.settings["log.dirs"]
        node.stop()
        subprocess.run([options.age_store, directory, str(size_gib * GIB), "indexed"], check=True)
        node.start()
        producer.fill(REPLAYED_BYTES)
        node.kill()

        machine.sync(directory)
        machine.drop_page_cache(directory)
        started = time.monotonic()
        node.start()
        producer.fill(options.partitions * RECORD_BYTES)

        pid = node.process.pid
        results = {
            "start until each partition has taken a record, s": time.monotonic() - started,
            "log, GiB": metric(node, "millrace_log_size_bytes") / GIB,
            "RSS, MiB": machine.memory_mib(pid),
            "peak RSS, MiB": machine.memory_mib(pid, "VmHWM"),
            "file descriptors": len(os.listdir(f"/proc/{pid}/fd")),
        }
        producer.fill(options.gib * GIB)
        results["peak RSS after more writes, MiB"] = machine.memory_mib(pid, "VmHWM")
        print_results(f"a log of {size_gib:g} GiB", results)


def main(run):
    options = run.options
    if options.log_gib:
        for size_gib in options.log_gib:
            measure_long_log(run, size_gib)
        return

    for size_tib in options.tib:
        with (
            run.cluster("millrace", settings=SETTINGS, serves_metrics=True) as cluster,
            round_robin_producer(cluster, options.partitions, RECORD_BYTES) as producer,
        ):
            node = cluster.nodes[1]
            node.stop()
            command = [options.age_store, node.settings["log.dirs"], str(size_tib * TIB)]
            subprocess.run(command, check=True)

            print_results(f"{size_tib:g} TiB", start_cold(cluster, node, producer))
            print_results(f"{size_tib:g} TiB", measure_work(node, producer, options.gib))
