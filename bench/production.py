"""The cases with three brokers, TLS, lz4, keyed records and two consumer groups.

The topic has three replicas, and the producer uses acks=all. The client is franz-go. All clusters
start once, and alternate in every case. Kafka is warmed up until its JIT compilers are quiet, and
Millrace until it seals records. docs/performance/benchmark.md explains the cases and measurements.
"""

import itertools
import json
import math
import tempfile
import time
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

from harness.disk import can_limit_disks
from harness.installed import go_program

from .clients import programs
from .common import machine
from .common.run import pids
from .common.tls_cluster import TlsCluster
from .common.topics import KAFKA_PROMPT_DELETION, SYNCED_KAFKA, Topics
from .common.usage import Usage
from .common.volumes import DiskLimitError, limited

MIB = 1 << 20
BROKERS, PARTITIONS, VALUE_BYTES = 3, 30, 1024
COMPRESSED_RECORD_BYTES = 527
LOG_BUDGET_BYTES = 256 * MIB


class Load(NamedTuple):
    records: int
    # Records per second, or 0 for as many as the cluster accepts.
    rate: int = 0
    # These two are the defaults of franz-go.
    linger_ms: int = 10
    max_batch_bytes: int = 1_000_012
    # The write bandwidth of all brokers together, or 0 for no limit.
    disk_bytes_per_s: int = 0
    max_rounds: float = math.inf


# The cases run in this order, so that deleting a large topic disturbs no latency measurement.
CASES = {
    "steady": Load(30_000, rate=3000),
    "single": Load(3000, rate=300, linger_ms=0),
    # On two slow cores, Kafka is nearly saturated at both higher rates, so its requests queue.
    "light": Load(2000, rate=100, linger_ms=0),
    # A batch of this size has room for only one record.
    "peak-small": Load(80_000, linger_ms=0, max_batch_bytes=2 * VALUE_BYTES),
    "peak-short": Load(500_000),
    # These 5 GB are meant to exceed the kernel's writeback threshold.
    "peak": Load(5_000_000, max_rounds=2),
    "peak-slow-disk": Load(1_000_000, disk_bytes_per_s=60 * MIB, max_rounds=1),
}
FILL_LOG = Load(LOG_BUDGET_BYTES // COMPRESSED_RECORD_BYTES)
# Between measurements, all clusters together keep at most this many records, which take 13 GB.
MAX_KEPT_RECORDS = 8_000_000
CLIENT_TIMEOUT_S = 900
SLOW_DISK_GIB = 24

# The JVM compiles a method after a number of calls, so many small requests warm it up fastest.
WARM_UP_LOADS = [Load(100_000), Load(30_000, rate=3000), Load(10_000, rate=1000, linger_ms=0)]
# Kafka is warm once its compiler threads use less than this share of the brokers' CPU time.
MAX_COMPILER_PERCENT = 5

KAFKA_SETTINGS = KAFKA_PROMPT_DELETION | {
    # The kernel then sizes Kafka's socket buffers, as it does Millrace's.
    "socket.send.buffer.bytes": -1,
    "socket.receive.buffer.bytes": -1,
    "replica.socket.receive.buffer.bytes": -1,
}
SEALING_SETTINGS = {
    "millrace.log.budget.bytes": LOG_BUDGET_BYTES,
    "millrace.log.limit.bytes": LOG_BUDGET_BYTES * 3 // 2,
}

# In this system, records move to the bucket before the log needs their space, so none is copied.
TIERED_MILLRACE = "millrace-tiered"
TIERED_TOPIC = {"remote.storage.enable": "true", "local.retention.bytes": str(8 * MIB)}
TIERED_SETTINGS = {
    "millrace.log.replay.bytes": LOG_BUDGET_BYTES,
    "millrace.log.budget.bytes": 4 * LOG_BUDGET_BYTES,
    "remote.log.storage.system.enable": "true",
    # Uploads and deletions would otherwise happen during the measurement of another system.
    "log.initial.task.delay.ms": 1000,
    "remote.log.manager.task.interval.ms": 1000,
    "millrace.remote.storage.delete.delay.ms": 0,
}


class Benchmark:
    """The measurements on the cluster `name`. The other `clusters` are idle meanwhile."""

    def __init__(self, run, name, clusters, disk):
        self._run = run
        self._name = name
        self._cluster = clusters[name]
        self._disk = disk
        self._directory = disk.directory if disk else self._cluster.directory
        self._pids = pids(self._cluster)
        self._all_pids = pids(*clusters.values())
        self._client = go_program(programs.BENCH / "production")

        self._topics = Topics(self._cluster)
        self._topic_numbers = itertools.count(1)
        self._max_topic_records = MAX_KEPT_RECORDS // len(clusters)
        self._create_topic()

    def warm_up(self):
        if self._name != "kafka":
            self._run.record("warm-up", self._name, self._send(FILL_LOG))
            return

        options = self._run.options
        deadline = time.monotonic() + options.max_warm_up_seconds * options.scale
        while time.monotonic() < deadline:
            results = [self._send(load, is_measured=False) for load in WARM_UP_LOADS]
            for result in results:
                self._run.record("warm-up", self._name, result)
            if all(result.get("compiler", 0) < MAX_COMPILER_PERCENT for result in results):
                return
        self._run.notes.append("Kafka's compilers were still busy, so the ratios favor Millrace.")

    def measure(self, case, system):
        if self._name == "kafka":
            self._topics.set_synced(self._topic, system == SYNCED_KAFKA)

        try:
            # Millrace does not seal deleted records, so a log that is full of them would hide work.
            if not self._topic_records:
                self._send(FILL_LOG, is_measured=False)
            self._run.record(case, system, self._send(CASES[case]))
        except (DiskLimitError, programs.ClientError) as error:
            self._run.record_failure(case, system, error)

        if self._topic_records > self._max_topic_records:
            self._topics.delete(self._topic)
            self._topics.wait_until_files_are_removed()
            self._create_topic()

    def _create_topic(self):
        self._topic = f"events-{next(self._topic_numbers)}"
        # This count ignores --scale, so that a trial takes the same steps as a full run.
        self._topic_records = 0
        config = TIERED_TOPIC if self._name == TIERED_MILLRACE else None
        self._topics.create(self._topic, PARTITIONS, config)

    def _send(self, load, is_measured=True):
        """Runs a new client, and returns the measures of `load`. A warm-up skips the waits."""
        directory = self._directory
        records = math.ceil(load.records * self._run.options.scale)
        self._topic_records += load.records
        self._topics.restore_preferred_leaders(self._topic)

        with self._start_client(load) as request:
            request("join")
            if is_measured:
                machine.wait_until_idle(directory, self._pids)
                machine.touch_memory(records * COMPRESSED_RECORD_BYTES * BROKERS)

            before = self._usage()
            with self._disk_limit(load):
                sent = json.loads(request("send", records, load.rate)[0])
            while_sending = self._usage().since(before)

            # Kafka still has to write its page cache, and after a peak, Millrace to finish sealing.
            machine.sync(directory)
            if is_measured and not load.rate:
                machine.wait_until_idle(directory, self._pids)
            total = self._usage().since(before)

        return _measures(load, records, sent, while_sending, total)

    @contextmanager
    def _disk_limit(self, load):
        """Applies the load's limit, if it has one, until the brokers have stopped writing."""
        if not load.disk_bytes_per_s:
            yield
            return
        # A broker that never syncs would otherwise leave the disk idle while its page cache fills.
        with limited([self._disk], load.disk_bytes_per_s), machine.syncing(self._directory):
            yield
            machine.wait_for_no_writes(self._directory)

    def _usage(self):
        return Usage.read(self._directory, self._pids, self._all_pids)

    def _start_client(self, load):
        command = [self._client, "-brokers", ",".join(self._cluster.tls_addresses)]
        command += ["-ca", self._cluster.ca.certificate]
        command += ["-topic", self._topic, "-partitions", PARTITIONS, "-value-bytes", VALUE_BYTES]
        command += ["-linger", f"{load.linger_ms}ms", "-max-batch-bytes", load.max_batch_bytes]
        log_path = self._run.directory / "client.log"
        return programs.interactive(command, log_path, " ", CLIENT_TIMEOUT_S)


def _measures(load, records, sent, while_sending, total):
    """Combines the client's result `sent` with the `Usage` until its end and until the sync."""
    result = {
        "machine-cpu-us": (total.machine_cpu_s() - sent["cpu_s"]) / records * 1e6,
        "cpu-us": total.broker_cpu_s / records * 1e6,
        "steal-us": total.steal_s / records * 1e6,
        "client-cpu-us": sent["cpu_s"] / records * 1e6,
        "idle": while_sending.idle_percent(),
        "batch-records": records / sent["batches"],
        "load": machine.load_average(),
    }

    if load.rate:
        result |= {f"e2e-{name}": ms for name, ms in sent["latency_ms"].items()}
    else:
        seconds = while_sending.elapsed_s if load.disk_bytes_per_s else sent["seconds"]
        result["mib"] = records * VALUE_BYTES / seconds / MIB

    if total.written_bytes:
        result["replica-written"] = total.written_bytes / BROKERS / sent["batch_bytes"]
    if total.compiler_cpu_s:
        result["compiler"] = 100 * total.compiler_cpu_s.total() / total.broker_cpu_s
    return {measure: round(value, 2) for measure, value in result.items()}


def _start_cluster(run, name, disk, cleanup):
    settings = KAFKA_SETTINGS if name == "kafka" else SEALING_SETTINGS
    if name == TIERED_MILLRACE:
        # The bucket is in memory, so that its writes do not count toward the device's.
        bucket = cleanup.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm"))
        settings = TIERED_SETTINGS | {"millrace.remote.storage.url": f"file://{bucket}"}

    disks = [disk] * BROKERS if disk else []
    # The usual node settings add a replica selector, which only costs Kafka time here.
    cluster = run.cluster(name, BROKERS, settings, lambda _: {}, TlsCluster, disks=disks)
    return cleanup.enter_context(cluster)


def measure(run, systems, cases):
    """Runs those of `cases` that are in CASES. Synced Kafka uses the warm brokers of Kafka."""
    if unlimited := [case for case in CASES if case in cases and case != "peak-slow-disk"]:
        _measure_on_new_clusters(run, systems, unlimited)

    if "peak-slow-disk" not in cases:
        return
    if can_limit_disks():
        _measure_on_new_clusters(run, systems, ["peak-slow-disk"], has_own_disks=True)
    else:
        run.notes.append("The case `peak-slow-disk` was unavailable: it needs root and cgroups.")


def _measure_on_new_clusters(run, systems, cases, has_own_disks=False):
    with ExitStack() as cleanup:
        names = [system for system in systems if system != SYNCED_KAFKA]
        disks = dict.fromkeys(names)
        if has_own_disks:
            disks = {name: cleanup.enter_context(run.disk(SLOW_DISK_GIB)) for name in names}
        clusters = {name: _start_cluster(run, name, disks[name], cleanup) for name in names}
        benchmarks = {name: Benchmark(run, name, clusters, disks[name]) for name in names}

        run.round = 0
        for benchmark in benchmarks.values():
            benchmark.warm_up()

        for case in cases:
            for system in run.rounds(systems, CASES[case].max_rounds):
                benchmarks["kafka" if system == SYNCED_KAFKA else system].measure(case, system)

        # The published memory figure is that of the other cases.
        if has_own_disks:
            return
        for name, cluster in clusters.items():
            peak_mib = max(machine.memory_mib(pid, "VmHWM") for pid in pids(cluster))
            run.record("memory-cluster", name, {"rss": peak_mib})
