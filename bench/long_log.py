"""Measures a flood of short-lived records on a volume with a cloud's limits. Needs root.

The broker has default settings, and the retention keeps over a quarter of the volume. The cases:

  short-lived   the rate and the bytes written in one period of the retention, after --turnovers
  tiered        the same with local retention and a bucket in memory
  erasing       the first case with a short erase delay, so that it spans two erasure passes
  raised        with that delay, the retention is raised just before a pass
  bucket-down   the bucket fails at that time

Apache Kafka runs only the first case. It deletes no segment in this time, so its volume is larger.
"""

import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

from harness import wait_until
from harness.metrics import metric

from .clients.round_robin import round_robin_producer
from .common import machine
from .common.options import comparison, option
from .common.tables import print_results
from .common.topics import Topics
from .common.volumes import GIB, MIB, VOLUME_OPTIONS, limited

RATE_CASES, ERASURE_CASES = ["short-lived", "tiered", "erasing"], ["raised", "bucket-down"]
OPTIONS = [
    *comparison(kafka_heap="1G"),
    ("--baseline", {"type": Path, "help": "also measure the binaries in this directory"}),
    option("--cases", RATE_CASES + ERASURE_CASES, "the cases to run"),
    (
        "--partitions",
        {"type": int, "nargs": "+", "default": [100, 2000], "help": "default: 100 2000"},
    ),
    option("--retention-seconds", 60, "the local retention"),
    option("--turnovers", 3, "the periods of the retention before the measurement"),
    option("--erase-delay-seconds", 300, "millrace.erase.delay.ms in the last three cases"),
    option("--small-volume-gib", 14, "the size of Millrace's volume in the first three cases"),
    *VOLUME_OPTIONS,
]
RECORD_BYTES = 16384
PENDING_AGE = "millrace_erasure_pending_age_seconds"


@contextmanager
def broker(run, system, case, partitions):
    """Yields a cluster of one broker, its limited volume, its producer and its bucket."""
    options = run.options
    retention_ms = str(options.retention_seconds * 1000)
    is_small = system != "kafka" and case in RATE_CASES
    volume_gib = options.small_volume_gib if is_small else options.volume_gib

    # The bucket is in memory, so that its writes do not count toward the volume's.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        bucket = Path(memory, "bucket")
        bucket.mkdir()
        settings, config = {}, {"retention.ms": retention_ms}
        if case in ("erasing", *ERASURE_CASES):
            settings["millrace.erase.delay.ms"] = options.erase_delay_seconds * 1000
        if case in ("tiered", "bucket-down"):
            settings["remote.log.storage.system.enable"] = "true"
            settings["millrace.remote.storage.url"] = f"file://{bucket}"
            config = {"remote.storage.enable": "true", "local.retention.ms": retention_ms}
            config["retention.ms"] = str(2 * int(retention_ms)) if case == "tiered" else "-1"

        with (
            run.disk(volume_gib, options.file_system) as disk,
            run.cluster(system, settings=settings, serves_metrics=True, disks=[disk]) as cluster,
            round_robin_producer(cluster, partitions, RECORD_BYTES, config=config) as producer,
            limited([disk], options.volume_mib * MIB, options.volume_iops),
        ):
            yield cluster, disk, producer, bucket


def flood(producer, disk, seconds):
    """Writes at the highest rate, and waits until the records are on the disk."""
    # A broker that never syncs would otherwise fill the page cache for minutes ahead.
    with machine.syncing(disk.directory), producer.sending(0):
        time.sleep(seconds)


def measure_rate(run, system, case, partitions):
    seconds = run.options.retention_seconds
    with broker(run, system, case, partitions) as (cluster, disk, producer, _):
        node = cluster.nodes[1]
        flood(producer, disk, seconds * run.options.turnovers)

        before, acknowledged_bytes = disk.counters(), producer.acknowledged_bytes
        threads = machine.cpu_s_by_thread_name(node.process.pid)
        started = time.monotonic()
        flood(producer, disk, seconds)
        elapsed_s = time.monotonic() - started

        device = disk.counters().since(before)
        size_bytes = producer.acknowledged_bytes - acknowledged_bytes
        results = {
            "MiB/s, including the final sync": size_bytes / MIB / elapsed_s,
            "bytes written for each byte": device.written_bytes / size_bytes,
            "bytes read for each byte": device.read_bytes / size_bytes,
            "peak RSS, MiB": machine.memory_mib(node.process.pid, "VmHWM"),
        }
        if system != "kafka":
            threads = machine.cpu_s_by_thread_name(node.process.pid) - threads
            results["log, GiB"] = metric(node, "millrace_log_size_bytes") / GIB
            results["log thread's CPU, s/GB"] = threads["log"] / size_bytes * 1e9
        print_results(f"{system}, {partitions} partitions, {case}", results)


def measure_erasure(run, system, case, partitions):
    delay_s = run.options.erase_delay_seconds
    with (
        broker(run, system, case, partitions) as (cluster, _, producer, bucket),
        producer.sending(0) as acknowledged,
    ):
        node = cluster.nodes[1]
        ages = [0]

        def poll_age():
            ages.append(metric(node, PENDING_AGE))
            return ages[-1]

        # A pass begins after a third of the delay. All that is in the log then has to be copied.
        wait_until("a pass is nearly due", lambda: poll_age() > delay_s / 4, 2 * delay_s, 1)
        log_bytes = metric(node, "millrace_log_size_bytes")
        began = time.monotonic()
        if case == "raised":
            for topic in producer.topics:
                Topics(cluster).configure(topic, {"retention.ms": "-1"})
        else:
            bucket.rename(bucket.with_name("away"))
            bucket.touch()

        wait_until("the pass has ended", lambda: poll_age() < max(ages), 3 * delay_s, 1)
        results = {
            "log before, GiB": log_bytes / GIB,
            "erased after, s": max(ages),
            "deadline, s": delay_s,
            "MiB/s of the producer meanwhile": acknowledged.mib_per_s(began, time.monotonic()),
        }
        print_results(f"{system}, {partitions} partitions, {case}", results)


def main(run):
    if run.options.baseline:
        run.builds["baseline"] = run.options.baseline

    for partitions in run.options.partitions:
        for case in run.options.cases:
            measure = measure_rate if case in RATE_CASES else measure_erasure
            for system in [*run.options.systems, *run.builds]:
                if system != "kafka" or case == "short-lived":
                    measure(run, system, case, partitions)
