"""Measures one broker with default settings on a volume with a cloud's limits. Needs root.

Each system and number of partitions gets a new broker, on which the parts run in this order:

  throughput  writes --gib at the highest rate, including a final sync. Without this part, the
              records are written before the limits apply; --gib 2 is enough to start sealing.
  lookup      sends one ListOffsets request by time for 16 partitions, with a cold page cache
  consume     reads from the oldest third of the records, with a cold and then a warm page cache
  latency     produces at a fixed rate, and measures from each record's scheduled time

Above 20,000 partitions, Millrace gets millrace.memory.bytes of 2 GiB, as in the benchmark `scale`.
"""

import os
import time
from contextlib import contextmanager

from harness.metrics import metric

from .clients.old_records import OldRecords
from .clients.round_robin import round_robin_producer
from .common import machine
from .common.options import comparison, option
from .common.run import log
from .common.tables import percentile, print_results
from .common.volumes import GIB, MIB, VOLUME_OPTIONS, limited
from .scale import MILLRACE_SETTINGS as MANY_PARTITIONS_SETTINGS

PARTS = ["throughput", "lookup", "consume", "latency"]
OPTIONS = [
    *comparison(kafka_heap="1G"),
    option("--parts", PARTS, "the parts to run"),
    (
        "--partitions",
        {"type": int, "nargs": "+", "default": [100, 2000], "help": "default: 100 2000"},
    ),
    option("--gib", 6.0, "the size of the records that are written first"),
    option("--record-bytes", 16384, "the size of each record"),
    option("--consume-mib", 1024, "the most that the part consume reads"),
    option("--latency-mib", 20.0, "the MiB/s of the part latency"),
    option("--latency-seconds", 80.0, "its duration, which should span several rounds of sealing"),
    *VOLUME_OPTIONS,
]
MANY_PARTITIONS = 20_000
LOOKUP_PARTITIONS = 16


class Benchmark:
    """The measurements on one broker. Each of PARTS is a method."""

    def __init__(self, options, node, disk, producer):
        self._options = options
        self._node = node
        self._pid = node.process.pid
        self._disk = disk
        self._producer = producer

        self._reader = OldRecords(node)
        records_per_partition = options.gib * GIB / options.record_bytes / len(producer.partitions)
        self._old_end_offset = max(1, int(records_per_partition / 3))

    def throughput(self):
        size_bytes = self._options.gib * GIB
        with self._limited():
            before = self._disk.counters()
            cpu_s = machine.cpu_s(self._pid)
            started = time.monotonic()
            self._producer.fill(size_bytes)
            machine.sync(self._disk.directory)
            elapsed_s = time.monotonic() - started
            device = self._disk.counters().since(before)

        results = {
            "MiB/s, including the final sync": size_bytes / MIB / elapsed_s,
            "bytes written for each byte": device.written_bytes / size_bytes,
            "bytes read for each byte": device.read_bytes / size_bytes,
            "device writes": device.writes,
            "device flushes": device.flushes,
            "broker CPU, s/GiB": (machine.cpu_s(self._pid) - cpu_s) / self._options.gib,
            "files": sum(len(names) for _, _, names in os.walk(self._disk.directory)),
            "RSS, MiB": machine.memory_mib(self._pid),
            "peak RSS, MiB": machine.memory_mib(self._pid, "VmHWM"),
        }
        self._print("throughput", results)

        # The round in progress, and any other postponed work, ends without the limits.
        if self._node.system.name == "millrace":
            self._settle()
            written_bytes = self._disk.counters().since(before).written_bytes
            results = {
                "once idle, bytes written for each byte": written_bytes / size_bytes,
                "once idle, bytes sealed for each byte": self._sealed_bytes() / size_bytes,
            }
            self._print("throughput", results)

    def lookup(self):
        partitions = self._producer.partitions
        sampled = partitions[:: max(1, len(partitions) // LOOKUP_PARTITIONS)][:LOOKUP_PARTITIONS]
        timestamp_ms = self._reader.timestamp_at(partitions[-1], self._old_end_offset - 1)

        self._evict_records()
        with self._measuring_reads("lookup"):
            self._reader.look_up(sampled, timestamp_ms)

    def consume(self):
        self._evict_records()
        for name in ("consume cold", "consume warm"):
            with self._measuring_reads(name) as totals:
                size_bytes = self._reader.consume(
                    self._producer.partitions,
                    self._old_end_offset,
                    self._options.record_bytes,
                    self._options.consume_mib * MIB,
                )

            size_mib = size_bytes / MIB
            results = {
                "consumed, MiB": size_mib,
                "broker CPU, ms/MiB": totals["broker CPU, ms"] / size_mib,
                "device reads for each MiB": totals["device reads"] / size_mib,
            }
            self._print(name, results)

    def latency(self):
        self._settle()
        sealed_bytes = self._sealed_bytes()
        with self._limited(), self._producer.sending(self._options.latency_mib) as acknowledged:
            began = time.monotonic()
            time.sleep(self._options.latency_seconds)
            ended = time.monotonic()

        results = {
            "acknowledged, MiB/s": acknowledged.mib_per_s(began, ended),
            "p50, ms": percentile(acknowledged.latencies_us, 50) / 1000,
            "p99, ms": percentile(acknowledged.latencies_us, 99) / 1000,
            "maximum, ms": max(acknowledged.latencies_us) / 1000,
        }
        if self._node.system.name == "millrace":
            sealed_bytes = self._sealed_bytes() - sealed_bytes
            results["sealed meanwhile, MiB"] = sealed_bytes / MIB
            if not sealed_bytes:
                log("these latencies include no sealing: raise --gib or --latency-seconds")
        self._print("latency", results)

    @contextmanager
    def _measuring_reads(self, name):
        """Prints the cost of the block, and also adds it to the dictionary that it yields."""
        results = {}
        before = self._disk.counters()
        cpu_s = machine.cpu_s(self._pid)
        started = time.monotonic()
        yield results

        device = self._disk.counters().since(before)
        results |= {
            "duration, ms": (time.monotonic() - started) * 1000,
            "broker CPU, ms": (machine.cpu_s(self._pid) - cpu_s) * 1000,
            "read from the device, MiB": device.read_bytes / MIB,
            "device reads": device.reads,
        }
        self._print(name, results)

    def _limited(self):
        return limited([self._disk], self._options.volume_mib * MIB, self._options.volume_iops)

    def _settle(self):
        machine.wait_for_no_writes(self._disk.directory)
        machine.wait_until_idle(self._disk.directory, [self._pid])

    def _evict_records(self):
        """Spares Millrace's shared log, or later sealing would have to read it from the disk."""
        self._settle()
        directory = self._node.settings["log.dirs"]
        if self._node.system.name == "millrace":
            directory /= "families"
            if self._sealed_bytes() < self._options.gib * GIB / 3:
                log("some of the old records are not sealed, and stay cached: raise --gib")
        machine.drop_page_cache(directory)

    def _sealed_bytes(self):
        is_millrace = self._node.system.name == "millrace"
        return metric(self._node, "millrace_sealed_bytes_total") if is_millrace else 0

    def _print(self, part, results):
        partitions = len(self._producer.partitions)
        print_results(f"{self._node.system.name}, {partitions} partitions, {part}", results)


def measure(run, system, partitions):
    options = run.options
    needs_memory = system == "millrace" and partitions > MANY_PARTITIONS
    settings = MANY_PARTITIONS_SETTINGS if needs_memory else {}
    with (
        run.disk(options.volume_gib, options.file_system) as disk,
        run.cluster(system, settings=settings, serves_metrics=True, disks=[disk]) as cluster,
        round_robin_producer(cluster, partitions, options.record_bytes) as producer,
    ):
        if "throughput" not in options.parts:
            producer.fill(options.gib * GIB)

        benchmark = Benchmark(options, cluster.nodes[1], disk, producer)
        for part in sorted(options.parts, key=PARTS.index):
            log(part)
            getattr(benchmark, part)()


def main(run):
    for partitions in run.options.partitions:
        for system in run.options.systems:
            measure(run, system, partitions)
