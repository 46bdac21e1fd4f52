"""Measures how often one broker writes each byte, and its restart with a large shared log.

The cases `short-lived`, `tiered` and `long-lived` use the default log budget, and differ only in
the topic's retention. Each reports the bytes that reach the device, and the CPU time of each stage
of the broker. `restart` fills a log with an explicit budget, kills the broker, evicts its files
from the page cache, and measures the time until it has acknowledged new records.

To judge a change, compare two builds with: --baseline DIRECTORY
"""

import tempfile
import time
from pathlib import Path

from harness.metrics import metric

from .clients import programs
from .common import machine
from .common.options import option, rounds
from .common.run import pids
from .common.tables import spread, table
from .common.topics import UNLIMITED_RETENTION, Topics

GIB = 1 << 30
TOPIC, PARTITIONS, RECORD_BYTES = "events", 30, 1024
# The partitions together keep 2 GiB, which is more than the part of the log that a restart replays.
KEPT_BYTES = str(2 * GIB // PARTITIONS)
TOPIC_CONFIGS = {
    "short-lived": {"retention.bytes": KEPT_BYTES},
    "tiered": {
        "remote.storage.enable": "true",
        "local.retention.bytes": KEPT_BYTES,
        "retention.bytes": str(3 * GIB // PARTITIONS),
    },
    "long-lived": UNLIMITED_RETENTION,
}
OPTIONS = [
    ("--baseline", {"type": Path, "help": "also measure the binaries in this directory"}),
    rounds(1),
    option("--cases", [*TOPIC_CONFIGS, "restart"], "the cases to run"),
    option("--gib", 6.0, "the records that each case writes, after 2 GiB of warm-up"),
    option("--restart-gib", 20, "the size of the shared log in the case restart"),
]
# The stages, by the first word of their threads' names. Sealing's helper threads end with each
# batch, so the time that no remaining thread has used is reported as well.
STAGES = {"clients": "connections", "raft-0": "raft", "log": "log", "sync": "sync"}
STAGES |= {"seal": "sealing", "keep": "maintenance"}
MEASURES = ["mib", "written", "cpu", *STAGES.values(), "ended-threads", "restart-s", "rss"]


def produce(cluster, gib):
    """Writes one GiB at a time, so that no call reaches the client's timeout. Returns MiB/s."""
    records, options = GIB // RECORD_BYTES, "batch.size=65536 linger.ms=5"
    started = time.monotonic()
    for whole in range(0, int(gib * records), records):
        programs.produce(cluster, TOPIC, min(records, int(gib * records) - whole), options=options)
    return gib * 1024 / (time.monotonic() - started)


def measure_writes(run, system, case):
    # The bucket is in memory, so that its writes do not count toward the device's.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as bucket:
        settings = {
            "log.initial.task.delay.ms": 1000,
            "remote.log.storage.system.enable": "true",
            "millrace.remote.storage.url": f"file://{bucket}",
        }
        with run.cluster(system, settings=settings) as cluster:
            (pid,), size_gb = pids(cluster), run.options.gib * GIB / 1e9
            Topics(cluster).create(TOPIC, PARTITIONS, TOPIC_CONFIGS[case])
            produce(cluster, 2)
            machine.wait_until_idle(run.directory, [pid])
            written = machine.device_written_bytes(run.directory)
            cpu_s, threads = machine.cpu_s(pid), machine.cpu_s_by_thread_name(pid)
            result = {"mib": produce(cluster, run.options.gib)}
            machine.wait_until_idle(run.directory, [pid])
            cpu_s, threads = machine.cpu_s(pid) - cpu_s, machine.cpu_s_by_thread_name(pid) - threads
            result["written"] = (machine.device_written_bytes(run.directory) - written) / 1e9
            result |= {"cpu": cpu_s, "ended-threads": cpu_s - threads.total()}
            result |= {stage: threads[name] for name, stage in STAGES.items()}
    per_gb = {name: value / size_gb for name, value in result.items() if name != "mib"}
    run.record(case, system, result | per_gb)


def measure_restart(run, system):
    budget = (run.options.restart_gib + 1) * GIB
    settings = {"millrace.log.budget.bytes": budget, "millrace.log.limit.bytes": budget + GIB}
    with run.cluster(system, settings=settings, serves_metrics=True) as cluster:
        node = cluster.nodes[1]
        Topics(cluster).create(TOPIC, PARTITIONS, UNLIMITED_RETENTION)
        produce(cluster, run.options.restart_gib)
        assert metric(node, "millrace_log_size_bytes") >= run.options.restart_gib * GIB
        node.kill()
        machine.sync(run.directory)
        machine.drop_page_cache(node.settings["log.dirs"])
        started = time.monotonic()
        node.start()
        programs.produce(cluster, TOPIC, 10 * PARTITIONS, options="batch.size=0")
        result = {"restart-s": time.monotonic() - started}
        run.record("restart", system, result | {"rss": machine.memory_mib(*pids(cluster))})
        records = run.options.restart_gib * GIB // RECORD_BYTES
        programs.consume(cluster, TOPIC, records + 10 * PARTITIONS)


def main(run):
    if run.options.baseline:
        run.builds["baseline"] = run.options.baseline
    systems = ["millrace", *run.builds]
    for case in run.options.cases:
        for system in run.rounds(systems):
            if case == "restart":
                measure_restart(run, system)
            else:
                measure_writes(run, system, case)
            machine.wait_for_fast_syncs(run.directory)
    print("Bytes written and CPU seconds are for each GB of records; rss is in MiB.\n")
    rows = [
        [case, system, *(spread(run.values(case, system, measure)) for measure in MEASURES)]
        for case in run.options.cases
        for system in systems
    ]
    print(table(["Case", "System", *MEASURES], rows))
