"""Measures the cost of many idle partitions with three replicas on three Millrace brokers.

It measures the time until all partitions are created and have a leader, the CPU and memory of an
idle broker, and the time to create one more topic, and checks producing and consuming. It then
measures failures: failover after kill -9, the time for that broker to get back in sync, shutdown
on SIGTERM, and a restart of the whole cluster.
"""

import time

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic
from harness import wait_until
from harness.clients import produce, read_from_start

from .common.machine import cpu_s, load_average, memory_mib
from .common.options import NAMESPACES, option
from .common.run import pids
from .common.tables import print_result

OPTIONS = [
    option("--topics", 100, "the number of topics"),
    option("--partitions", 100, "partitions of each topic"),
    option("--settle-seconds", 20.0, "the pause in which all raft groups quiesce"),
    option("--seconds", 60.0, "the duration of each idle measurement"),
    ("--no-failures", {"action": "store_true", "help": "skip the failures"}),
    NAMESPACES,
]
REPLICAS = 3
TIMEOUT_S = 600
# The broker rejects a CreateTopics request with more partitions.
MAX_PARTITIONS_PER_REQUEST = 10_000
# Leaves each broker space for the extra topic and the offsets topic.
SPARE_REPLICAS = 100
CHECKED_RECORDS = [(b"%04d" % number, b"value") for number in range(1000)]


def print_elapsed(name, started, digits=1):
    print_result(f"{name}, s", f"{time.monotonic() - started:.{digits}f}")


class Benchmark:
    def __init__(self, cluster, options):
        self._cluster, self._options = cluster, options
        self._names = [f"scale-{number}" for number in range(options.topics)]
        self._total = options.topics * options.partitions
        self._clients = {
            node: AdminClient({"bootstrap.servers": node.address, "log_level": 0})
            for node in cluster.nodes.values()
        }

    def measure_creation(self):
        names, partitions = self._names, self._options.partitions
        self._print_memory("empty broker")
        started = time.monotonic()
        self._create(names, partitions)
        print_elapsed(f"{self._total} partitions: CreateTopics latency", started)
        self._wait_for_leaders()
        print_elapsed("time until every broker sees all leaders", started)
        self._wait_for_leaders(min_in_sync=REPLICAS)
        self._print_idle_cpu()
        self._print_memory("broker")
        mib = sum(memory_mib(pid, "RssAnon") for pid in pids(self._cluster))
        print_result("memory per replica, KiB", f"{mib * 1024 / (self._total * REPLICAS):.1f}")

        started = time.monotonic()
        self._create(["extra"], 1)
        print_elapsed("one more topic: CreateTopics latency", started, digits=3)
        for topic, count in {names[0]: partitions, names[-1]: partitions, "extra": 1}.items():
            produce(self._cluster, topic, CHECKED_RECORDS)
            records = read_from_start(self._cluster, topic, count, len(CHECKED_RECORDS))
            assert sorted(records) == CHECKED_RECORDS, f"{topic} returned other records"
        print_result("produce to and consume from old and new topics", "ok")

    def measure_failures(self):
        nodes = self._cluster.nodes
        # The check of producing and consuming has woken some partitions.
        time.sleep(self._options.settle_seconds)
        nodes[2].kill()
        started = time.monotonic()
        self._wait_for_leaders()
        print_elapsed("kill -9: failover time", started, digits=2)

        time.sleep(self._options.settle_seconds)
        nodes[2].start(wait=False)
        started = time.monotonic()
        self._wait_for_leaders(min_in_sync=REPLICAS)
        print_elapsed("restart: time until all replicas are in sync", started)
        self._print_idle_cpu()

        started = time.monotonic()
        nodes[3].stop()
        print_elapsed("SIGTERM: shutdown time", started, digits=2)
        started = time.monotonic()
        self._wait_for_leaders()
        print_elapsed("SIGTERM: remaining failover time after exit", started, digits=2)

        for node in nodes.values():
            node.stop()
        started = time.monotonic()
        for node in nodes.values():
            node.start(wait=False)
        self._wait_for_leaders(min_in_sync=REPLICAS)
        print_elapsed("full restart: time until all are in sync", started)

    def _create(self, names, partitions):
        client = self._clients[self._cluster.nodes[1]]
        step = max(1, MAX_PARTITIONS_PER_REQUEST // partitions)
        for first in range(0, len(names), step):
            topics = [NewTopic(name, partitions, REPLICAS) for name in names[first : first + step]]
            futures = client.create_topics(topics, operation_timeout=300, request_timeout=300)
            for future in futures.values():
                future.result()

    def _wait_for_leaders(self, min_in_sync=0):
        """Waits until every running broker reports a running leader for every partition."""
        running = {node.id: node for node in self._clients if node.process.poll() is None}

        def count_ready(node):
            try:
                topics = self._clients[node].list_topics(timeout=10).topics
            except KafkaException:
                return 0
            return sum(
                partition.leader in running and len(partition.isrs) >= min_in_sync
                for name in topics.keys() & self._names
                for partition in topics[name].partitions.values()
            )

        wait_until(
            f"all partitions have a leader and at least {min_in_sync} replicas in sync",
            lambda: min(map(count_ready, running.values())) == self._total,
            TIMEOUT_S,
            # Listing many partitions takes a large share of the CPU that the brokers need.
            interval_s=0.05 if self._total <= 10_000 else 2,
        )

    def _print_idle_cpu(self):
        time.sleep(self._options.settle_seconds)
        before_s = {pid: cpu_s(pid) for pid in pids(self._cluster)}
        time.sleep(self._options.seconds)
        cores = [(cpu_s(pid) - before_s[pid]) / self._options.seconds for pid in before_s]
        percentages = " ".join(f"{share * 100:.1f}" for share in cores)
        print_result("idle CPU per broker, % of a core", percentages)

    def _print_memory(self, subject):
        sizes = [
            f"{memory_mib(pid, 'RssAnon'):.0f}/{memory_mib(pid):.0f}" for pid in pids(self._cluster)
        ]
        print_result(f"memory per {subject}, MiB anon/total", " ".join(sizes))


def main(run):
    limit = run.options.topics * run.options.partitions + SPARE_REPLICAS
    with run.cluster("millrace", REPLICAS, {"millrace.max.replicas.per.broker": limit}) as cluster:
        benchmark = Benchmark(cluster, run.options)
        benchmark.measure_creation()
        if not run.options.no_failures:
            benchmark.measure_failures()
        print_result("load average at the end", f"{load_average():.1f}")
