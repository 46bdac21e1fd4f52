"""Compares three-broker clusters with TLS, lz4, keyed records and two consumer groups.

The topic has three replicas, and the producer uses acks=all. The client is franz-go. Both clusters
start once, and alternate in every case. Kafka is warmed up until its JIT compilers are quiet, and
Millrace until it seals records. docs/performance/benchmark.md explains the cases and the measurements.

To judge a change, compare two builds of Millrace with: --systems millrace --baseline DIRECTORY
"""

import json
import math
import os
import time
from contextlib import ExitStack, nullcontext
from typing import NamedTuple

from harness import Cluster
from harness.certificates import CertificateAuthority
from harness.installed import go_program

from .clients import programs
from .common import machine
from .common.disk_limit import DiskLimitError, limited_disk
from .common.options import BASELINE_OPTION, OUT, comparison, option, rounds
from .common.run import BASELINE, alternate, log, pids
from .common.topics import Topics
from .pages.results import publish


class Load(NamedTuple):
    records: int
    # Records per second, or 0 for as many as the cluster accepts.
    rate: int = 0
    # This is the default of franz-go.
    linger_ms: int = 10


LOADS = {
    "peak": Load(1_000_000),
    "steady": Load(60_000, rate=3000),
    "single": Load(4500, rate=300, linger_ms=0),
    # On two slow cores, Kafka is nearly saturated at both higher rates, so its requests queue.
    "light": Load(2500, rate=100, linger_ms=0),
}
# This case sends the load of "peak". It is slow, so it runs only once.
SLOW_DISK = "peak-slow-disk"
OPTIONS = [
    *comparison(kafka_heap="1G"),
    BASELINE_OPTION,
    rounds(3),
    option("--cases", [*LOADS, SLOW_DISK], "the cases to run"),
    option("--disk-mib", 20, "each broker's write bandwidth in peak-slow-disk, in MiB/s"),
    option("--log-budget-mib", 256, "Millrace's millrace.log.budget.bytes"),
    option("--touch-mib", 2500, "memory to touch and free before the highest rate is measured"),
    option("--max-warm-up-seconds", 600.0, "the longest wait for Kafka's compilers"),
    option("--scale", 1.0, "multiplies the numbers of records; below 1, there is no steady state"),
    OUT,
]
BROKERS, PARTITIONS, VALUE_BYTES = 3, 30, 1024
TOPIC = "events"
# The JVM compiles a method after a number of calls, so many small requests warm it up fastest.
WARM_UP_LOADS = [Load(100_000), Load(30_000, rate=3000), Load(10_000, rate=1000, linger_ms=0)]
# Kafka is warm once its compiler threads use less than this share of the brokers' CPU time.
MAX_COMPILER_PERCENT = 5
# The kernel then sizes Kafka's socket buffers, as it does Millrace's.
KAFKA_SETTINGS = {
    "socket.send.buffer.bytes": -1,
    "socket.receive.buffer.bytes": -1,
    "replica.socket.receive.buffer.bytes": -1,
}


class TlsCluster(Cluster):
    """A cluster whose measured clients and replication use TLS.

    Kafka replicates through the listener SSL, and Millrace through CONTROLLER. The listener
    PLAINTEXT serves only the benchmark's administrative requests.
    """

    def __init__(self, system, directory, **options):
        self.ca, self.tls_addresses = CertificateAuthority(directory / "ca"), []
        super().__init__(system, directory, **options)

    def _default_settings(self, node):
        settings, address = super()._default_settings(node), f"{node.host}:{self.ports.take()}"
        self.tls_addresses.append(address)
        return settings | {
            "listeners": f"{settings['listeners']},SSL://{address}",
            "advertised.listeners": f"{settings['advertised.listeners']},SSL://{address}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:SSL",
            "inter.broker.listener.name": "SSL",
            # Otherwise the two systems could negotiate ciphers of different cost.
            "ssl.cipher.suites": "TLS_AES_128_GCM_SHA256",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.ca.issue(f"node-{node.id}", "broker").pem,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.ca.certificate,
        }


class Benchmark:
    """The measurements on one cluster."""

    def __init__(self, run, name, cluster):
        self._run, self._name, self._cluster = run, name, cluster
        self._pids, self._topics = pids(cluster), Topics(cluster)
        self._client = go_program(programs.BENCH / "production")

    def warm_up(self):
        """Returns false if the cluster has not reached its steady state."""
        self._topics.create(TOPIC, PARTITIONS)
        if self._name == "kafka":
            return self._warm_up_jvm()
        # Compression halves the records, so these fill the shared log.
        records = 2 * (self._run.options.log_budget_mib << 20) // VALUE_BYTES
        self._run.record("warm-up", self._name, self._send(Load(records)))
        return True

    def measure(self, case):
        """Returns a note for the page if the case fails. The other cases then continue."""
        try:
            result = self._send_to_slow_disk() if case == SLOW_DISK else self._send(LOADS[case])
        except (DiskLimitError, programs.ClientError) as error:
            log(f"{self._name}, {case}: not measured: {error}")
            return f"The case `{case}` failed on {self._name} in round {self._run.round}."
        self._run.record(case, self._name, result)
        return None

    def _send_to_slow_disk(self):
        bytes_per_s = BROKERS * self._run.options.disk_mib << 20
        limit = limited_disk(self._cluster.directory, self._pids, bytes_per_s)
        return self._send(LOADS["peak"], limit)

    def _warm_up_jvm(self):
        deadline = time.monotonic() + self._run.options.max_warm_up_seconds
        while time.monotonic() < deadline:
            results = [self._send(load) for load in WARM_UP_LOADS]
            for result in results:
                self._run.record("warm-up", self._name, result)
            if all(result["compiler"] < MAX_COMPILER_PERCENT for result in results):
                return True
        return False

    def _send(self, load, disk_limit=None):
        """Runs a new client, and returns the measures of `load`."""
        records, directory = math.ceil(load.records * self._run.options.scale), self._run.directory
        self._topics.restore_preferred_leaders(TOPIC)
        with self._start_client(load) as request:
            request("join")
            self._wait_until_idle()
            if self._run.round and not load.rate:
                machine.touch_memory(self._run.options.touch_mib)
            cpu_s, compilers = machine.cpu_s(*self._pids), machine.compiler_cpu_s(*self._pids)
            written, idle_s = machine.device_written_bytes(directory), machine.idle_s()
            started = time.monotonic()
            with disk_limit or nullcontext():
                sent = json.loads(request("send", records, load.rate)[0])
                if disk_limit:
                    # Kafka still has to write its page cache, and Millrace to finish sealing.
                    machine.wait_for_no_writes(directory)
            seconds, idle_s = time.monotonic() - started, machine.idle_s() - idle_s
        self._wait_until_idle()
        cpu_s = machine.cpu_s(*self._pids) - cpu_s
        result = {
            "cpu-us": cpu_s / records * 1e6,
            "client-cpu-us": sent["cpu_s"] / records * 1e6,
            "idle": 100 * idle_s / seconds / os.cpu_count(),
            "batch-records": records / sent["batches"],
            "load": machine.load_average(),
        }
        if load.rate:
            result |= {f"e2e-{name}": ms for name, ms in sent["latency_ms"].items()}
        else:
            seconds = seconds if disk_limit else sent["seconds"]
            result["mib"] = records * VALUE_BYTES / seconds / (1 << 20)
        if written is not None:
            written = machine.device_written_bytes(directory) - written
            result["replica-written"] = written / BROKERS / sent["batch_bytes"]
        if compilers:
            compiler_s = (machine.compiler_cpu_s(*self._pids) - compilers).total()
            result["compiler"] = 100 * compiler_s / cpu_s
        return {measure: round(value, 2) for measure, value in result.items()}

    def _start_client(self, load):
        command = [self._client, "-brokers", ",".join(self._cluster.tls_addresses)]
        command += ["-ca", self._cluster.ca.certificate, "-topic", TOPIC, "-partitions", PARTITIONS]
        command += ["-value-bytes", VALUE_BYTES, "-linger", f"{load.linger_ms}ms"]
        log_path = self._run.directory / "client.log"
        return programs.interactive(command, log_path, " ", programs.TIMEOUT_S)

    def _wait_until_idle(self):
        if self._run.round or self._name != "kafka":
            machine.wait_until_idle(self._run.directory, self._pids)


def main(run):
    options, run.round, notes = run.options, 0, []
    budget = options.log_budget_mib << 20
    log_size = {"millrace.log.budget.bytes": budget, "millrace.log.limit.bytes": budget * 3 // 2}
    with ExitStack() as cleanup:
        benchmarks = []
        for name in options.systems + ([BASELINE] if options.baseline else []):
            settings = KAFKA_SETTINGS if name == "kafka" else log_size
            # The usual node settings add a replica selector, which only costs Kafka time here.
            starting = run.cluster(name, BROKERS, settings, lambda _: {}, TlsCluster)
            benchmarks.append(Benchmark(run, name, cleanup.enter_context(starting)))
            if not benchmarks[-1].warm_up():
                notes.append("Kafka's compilers were still busy, so the ratios favor Millrace.")
        for run.round in range(1, options.rounds + 1):
            for case in filter(LOADS.get, options.cases):
                for benchmark in alternate(benchmarks, run.round):
                    notes.append(benchmark.measure(case))
        if SLOW_DISK in options.cases:
            notes += [benchmark.measure(SLOW_DISK) for benchmark in benchmarks]
    publish(run, page="production", note=" ".join(filter(None, notes)))
