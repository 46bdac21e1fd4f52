"""Compares producing, consuming, catch-up and rebalances on three-broker clusters.

Topics have three replicas and min.insync.replicas=2, and producers use acks=all. Kafka runs with
its defaults, and in some cases also with flush.messages=1. The client is Millrace's, because a Java
client is often the bottleneck on few cores. Each round starts new clusters.

On two cores, the default warm-up leaves Kafka's JVMs cold, and the ratios are then invalid. See
"JVM warm-up" in docs/performance/benchmark.md.
"""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from .clients.programs import ClientError, consume, produce
from .common import machine
from .common.options import NAMESPACES, OUT, comparison, option, rounds
from .common.run import log, pids
from .common.topics import SYNC_EACH_WRITE, SYNCED_KAFKA, Topics
from .groups import rebalance_times
from .pages.results import publish

OPTIONS = [
    *comparison(kafka_heap="512M"),
    rounds(5),
    option("--parts", ["records", "groups"], "groups measures rebalances, on separate clusters"),
    option("--seconds", 3.0, "how long each case produces records"),
    option("--warm-up-seconds", 25.0, "how long Kafka receives records before the first case"),
    option("--scale", 1.0, "multiplies the numbers of partitions, clients and records for a trial"),
    NAMESPACES,
    OUT,
]


class Case(NamedTuple):
    name: str
    partitions: int = 100
    size: int = 1024
    rate: int = -1
    # Producer properties, followed by options of the tool.
    options: str = ""
    producers: int = 1
    also_synced: bool = False
    duration_factor: int = 1


NO_LINGER = "linger.ms=0"
KEYED = "batch.size=1024 --key-distribution random --record-key-range 1000000"
# With large buffers, the benchmark would measure how fast many producers fill them.
SMALL_BUFFER = f"buffer.memory={2 << 20}"
CODECS = ("gzip", "snappy", "lz4", "zstd")
CASES = [
    Case("latency-5000", partitions=1, rate=5000, options=NO_LINGER, also_synced=True),
    Case("produce-1KiB-1", partitions=1, also_synced=True),
    Case("produce-1KiB-100", also_synced=True),
    Case("produce-100B-1", partitions=1, size=100),
    Case("produce-keyed-100", size=100, options=KEYED),
    Case("produce-acks1-100", options="acks=1"),
    *(Case(f"produce-{codec}", options=f"compression.type={codec}") for codec in CODECS),
    Case("producers-10", options=SMALL_BUFFER, producers=10),
]
# The functions that combine the results of several producers.
AGGREGATES = {"records": sum, "mib": sum, "mean": max, "p99": max}
# More records than a producer can send before it is interrupted.
MAX_RECORDS = 20_000_000
# The number of 1 KiB records that are written while one broker is down.
CATCH_UP_RECORDS = 300_000
MILLRACE_WARM_UP_S = 3


class Benchmark:
    """The measurements on one cluster."""

    def __init__(self, run, cluster):
        self._run, self._cluster, self._system = run, cluster, cluster.system.name
        self._topics, self._case_topics = Topics(cluster), []

    def measure_records(self):
        is_kafka = self._system == "kafka"
        self._create("warm-up", 3)
        warm_up_s = self._run.options.warm_up_seconds if is_kafka else MILLRACE_WARM_UP_S
        produce(self._cluster, "warm-up", MAX_RECORDS, seconds=warm_up_s)
        self._topics.delete("warm-up")
        for case in CASES:
            self._produce(case)
            if case.also_synced and is_kafka:
                self._produce(case, is_synced=True)
        # Each system has its own peak, because a fraction of the higher one may exceed the lower.
        peak_mib = self._run.values("produce-1KiB-100", self._system, "mib")[-1]
        for percent in (25, 50, 75):
            rate = int(peak_mib * 1024 * percent / 100)
            self._produce(Case(f"latency-peak-{percent}", rate=rate, options=NO_LINGER))
        # This case runs last on its topic, because its in-flight requests keep the brokers busy for
        # seconds after the producers are interrupted.
        self._produce(Case("producers-100", options=SMALL_BUFFER, producers=100, duration_factor=3))
        while self._case_topics:
            self._topics.delete(self._case_topics.pop())
        self._catch_up("away", self._scaled(CATCH_UP_RECORDS))
        self._consume("away", self._scaled(CATCH_UP_RECORDS))
        # This case runs last, because so many partitions slow down every other case.
        self._produce(Case("produce-1KiB-1000", partitions=1000))

    def measure_rebalances(self):
        """Each group counts as a round. The protocols run concurrently, as members mostly wait."""
        self._create("many", 900)
        arguments = [self._cluster, "many", self._scaled(900), 10]
        with ThreadPoolExecutor() as pool:
            futures = {
                name: pool.submit(rebalance_times, *arguments, name, self._run.options.rounds)
                for name in ("range", "consumer")
            }
        for protocol, future in futures.items():
            for number, steps in enumerate(future.result(), 1):
                self._run.round = number
                for step, ms in steps.items():
                    self._record(f"rebalance-{protocol}-{step}", {"ms": ms})

    def _produce(self, case, is_synced=False):
        # Cases share topics, because Kafka takes longer to create one than a case takes to run.
        topic = f"{'synced' if is_synced else 'cases'}-{case.partitions}"
        if topic not in self._case_topics:
            self._create(topic, case.partitions, SYNC_EACH_WRITE if is_synced else None)
            self._case_topics.append(topic)
        self._topics.wait_until_in_sync(topic)

        def run_producer():
            arguments = [self._cluster, topic, MAX_RECORDS, case.size, case.options, case.rate]
            try:
                return produce(*arguments, seconds=self._run.options.seconds * case.duration_factor)
            except ClientError as error:
                log(f"{case.name}: a producer is not counted: {error}")

        os.sync()
        before_s = machine.cpu_s(*pids(self._cluster))
        if not (summaries := list(filter(None, self._in_parallel(case.producers, run_producer)))):
            raise ClientError(f"{case.name}: no record was acknowledged")
        result = {
            measure: aggregate(summary[measure] for summary in summaries)
            for measure, aggregate in AGGREGATES.items()
        }
        gigabytes = result.pop("records") * case.size / 1e9
        result["cpu"] = round((machine.cpu_s(*pids(self._cluster)) - before_s) / gigabytes, 2)
        self._record(case.name, result, is_synced)

    def _catch_up(self, topic, records):
        node = self._cluster.nodes[3]
        self._create(topic, 100)
        node.stop()
        produce(self._cluster, topic, records)
        started = time.monotonic()
        node.start()
        self._topics.wait_until_in_sync(topic)
        self._record("away", {"ms": round((time.monotonic() - started) * 1000)})

    def _consume(self, topic, records):
        def consume_from_disk():
            machine.drop_page_cache(self._cluster.directory)
            return consume(self._cluster, topic, records)

        self._record("consume-100", {"mib": consume(self._cluster, topic, records)})
        rates = self._in_parallel(20, lambda: consume(self._cluster, topic, records // 3))
        self._record("consume-20", {"mib": sum(rates)})
        os.sync()
        self._record("consume-100-cold", {"mib": consume_from_disk()})
        latency = Case("latency-alone", partitions=1, rate=5000, options=NO_LINGER)
        self._produce(latency)
        with ThreadPoolExecutor(1) as pool:
            producing = pool.submit(self._produce, latency._replace(name="latency-beside"))
            while not producing.done():
                consume_from_disk()
            producing.result()

    def _create(self, topic, partitions, config=None):
        """Also writes a few records, so that followers are replicating and files exist."""
        self._topics.create(topic, self._scaled(partitions), config)
        produce(self._cluster, topic, self._scaled(partitions) * 50)

    def _in_parallel(self, count, work):
        with ThreadPoolExecutor(self._scaled(count)) as pool:
            return list(pool.map(lambda _: work(), range(self._scaled(count))))

    def _record(self, case, measures, is_synced=False):
        system = SYNCED_KAFKA if is_synced else self._system
        self._run.record(case, system, measures | {"load": machine.load_average()})

    def _scaled(self, count):
        return max(1, round(count * self._run.options.scale))


def main(run):
    def on_new_clusters(systems, measure):
        for system in systems:
            machine.wait_for_fast_syncs(run.directory)
            with run.cluster(system, nodes=3) as cluster:
                measure(Benchmark(run, cluster))

    if "records" in run.options.parts:
        on_new_clusters(run.rounds(run.options.systems), Benchmark.measure_records)
    if "groups" in run.options.parts:
        on_new_clusters(run.options.systems, Benchmark.measure_rebalances)
    publish(run, page="cluster")
