"""The cases with one broker of each system in the steady state.

Millrace seals records while it accepts new ones, and Kafka's JVM is warm. All brokers start once
and alternate in every case. docs/performance/benchmark.md explains the cases and the measurements.
"""

import re
import time
from contextlib import ExitStack
from typing import NamedTuple

from .clients import programs
from .common import machine
from .common.run import alternate, pids
from .common.startup import TimedCluster
from .common.topics import KAFKA_PROMPT_DELETION, SYNC_EACH_WRITE, SYNCED_KAFKA, Topics

CASES = """produce-java consume-java produce-rust consume-rust produce-one consume-one
    produce-small consume-old consume-disk latency-ack latency-e2e""".split()


class Workload(NamedTuple):
    client: str = "rust"
    partitions: int = 100
    records: int = 500_000
    size: int = 1024
    properties: str = "batch.size=65536 linger.ms=5"


# The workload NAME has the cases produce-NAME and consume-NAME.
WORKLOADS = {
    "java": Workload(client="java"),
    "rust": Workload(),
    "one": Workload(partitions=1, records=200_000, properties=""),
    "small": Workload(records=2_000_000, size=100),
}
SYNCED_WORKLOAD = Workload(records=100_000)
# These write 3.2 GiB, which is more than three log budgets. The one-partition topics supply the
# tens of thousands of requests that Kafka's JVM needs to compile its request path.
WARM_UP = ["one"] * 2 + ["rust"] * 5 + ["java"]
# Without a JVM, the warm-up only has to fill the log and leave one old topic.
MILLRACE_WARM_UP = ["rust"] * 5
# A topic is old once this much more was written to its broker. This is the default of
# millrace.log.limit.bytes, so an old topic is sealed. Millrace does not seal the records of deleted
# topics, so deleting a newer topic would hide the cost of sealing it.
OLD_AFTER_BYTES = 1536 << 20
# The duration of a latency measurement, and of the client's warm-up before it.
LATENCY_MS = 3000
# The C1 compiler finishes within the warm-up, and this young generation needs no collection.
LATENCY_JVM = """-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xms384M -Xmx384M -Xmn256M
    -XX:+AlwaysPreTouch""".split()


class Broker:
    """The measurements on one broker. `all_pids` includes the brokers that run beside it."""

    def __init__(self, run, name, cluster, all_pids):
        self.name, self.topics = name, Topics(cluster)
        self.pid, self.data = cluster.nodes[1].process.pid, cluster.nodes[1].settings["log.dirs"]
        self._run, self._cluster, self._all_pids = run, cluster, all_pids
        self._topic_config = SYNC_EACH_WRITE if name == SYNCED_KAFKA else None

    def produce(self, topic, workload):
        """The CPU time and the bytes written include the background work after the producer."""
        client, partitions, records, size, properties = workload
        records = self._scaled(records)
        self.topics.create(topic, partitions, self._topic_config)
        result = self._prepare(records * size)
        cpu_s, written = machine.cpu_s(self.pid), machine.device_written_bytes(self.data)
        mib = programs.produce(self._cluster, topic, records, size, properties, client=client)
        if self._run.round:
            machine.wait_until_idle(self.data, [self.pid])
        result |= {"mib": mib, "cpu": self._cpu_s_per_gb(cpu_s, records * size)}
        if written is not None:
            written = machine.device_written_bytes(self.data) - written
            result["written"] = round(written / (records * size), 2)
        return result

    def consume(self, topic, workload):
        records = self._scaled(workload.records)
        result = self._prepare(records * workload.size)
        cpu_s = machine.cpu_s(self.pid)
        result["mib"] = round(programs.consume(self._cluster, topic, records, workload.client), 2)
        return result | {"cpu": self._cpu_s_per_gb(cpu_s, records * workload.size)}

    def consume_from_disk(self, topic, workload):
        machine.sync(self.data)
        # Millrace's shared log stays cached. It holds none of an old topic's records, and evicting
        # it would slow down the producers of the next round.
        for directory in self.data.glob(f"{topic}-*" if self.name == "kafka" else "families"):
            machine.drop_page_cache(directory)
        return self.consume(topic, workload)

    def latency(self, mode):
        topic = f"latency-{self._run.round}-{mode}-{self.name}"
        arguments = [self._cluster.bootstrap, topic, mode, self._scaled(LATENCY_MS)]
        command = programs.java_program("broker/Latency.java", *arguments, options=LATENCY_JVM)
        self.topics.create(topic, 1, self._topic_config)
        result = self._prepare()
        output = programs.output_of(command)
        if not (line := re.search(r"^latency-us (.*)", output, re.M)):
            raise programs.ClientError(output[-500:])
        values = map(float, line[1].split())
        return result | dict(zip(("mean-us", "p50-us", "p99-us", "p999-us"), values))

    def _prepare(self, page_cache_bytes=0):
        """Lets all brokers finish earlier work, except in the warm-up, and measures the load."""
        if self._run.round:
            machine.wait_until_idle(self.data, self._all_pids)
            machine.touch_memory(page_cache_bytes)
        return {"load": machine.load_average()}

    def _scaled(self, value):
        return round(value * self._run.options.scale)

    def _cpu_s_per_gb(self, before_s, size_bytes):
        return round((machine.cpu_s(self.pid) - before_s) / (size_bytes / 1e9), 3)


class Comparison:
    """Sends the same topics to all brokers in the same order.

    The topics of synced Kafka and of the latency cases are small, and are never counted or deleted.
    """

    def __init__(self, run, clusters, has_synced_kafka):
        self._run, self._pids = run, pids(*clusters.values())
        self._brokers = [Broker(run, name, clusters[name], self._pids) for name in clusters]
        kafka = clusters.get("kafka")
        self._synced = [Broker(run, SYNCED_KAFKA, kafka, self._pids)] if has_synced_kafka else []
        # The unscaled bytes produced so far, and their count after each topic that still exists.
        self._produced_bytes, self._topic_ends = 0, {}

    def warm_up(self, workloads):
        for number, name in enumerate(workloads):
            self._write_topic(name, f"{name}-0-{number}", should_consume=True)

    def run_round(self, cases):
        number = self._run.round
        self._delete_old_topics()
        for name in WORKLOADS:
            if f"produce-{name}" in cases or f"consume-{name}" in cases:
                self._write_topic(name, f"{name}-{number}", f"consume-{name}" in cases)
            if name == "rust" and "produce-rust" in cases:
                arguments = [f"synced-{number}", SYNCED_WORKLOAD]
                self._measure(self._synced, "produce-rust", Broker.produce, *arguments)
        old_cases = {"consume-old": Broker.consume, "consume-disk": Broker.consume_from_disk}
        for case, method in old_cases.items():
            if case in cases:
                self._measure(self._brokers, case, method, self._old_bulk_topic(), Workload())
        for mode in ("ack", "e2e"):
            if f"latency-{mode}" in cases:
                self._measure(self._brokers, f"latency-{mode}", Broker.latency, mode)
                self._measure(self._synced, f"latency-{mode}", Broker.latency, mode)

    def _measure(self, brokers, case, method, *arguments):
        for broker in alternate(brokers, self._run.round):
            try:
                self._run.record(case, broker.name, method(broker, *arguments))
            except programs.ClientError as error:
                self._run.record_failure(case, broker.name, error)

    def _write_topic(self, name, topic, should_consume):
        workload = WORKLOADS[name]
        self._measure(self._brokers, f"produce-{name}", Broker.produce, topic, workload)
        self._produced_bytes += workload.records * workload.size
        self._topic_ends[topic] = self._produced_bytes
        if should_consume:
            self._measure(self._brokers, f"consume-{name}", Broker.consume, topic, workload)

    def _old_topics(self):
        limit = self._produced_bytes - OLD_AFTER_BYTES
        return [topic for topic, end in self._topic_ends.items() if end <= limit]

    def _old_bulk_topic(self):
        """Returns the newest old topic with the records of the default `Workload`."""
        return [topic for topic in self._old_topics() if topic.startswith(("java", "rust"))][-1]

    def _delete_old_topics(self):
        """Bounds the disk usage. One old topic remains for the consumers of old records."""
        if not (topics := set(self._old_topics()) - {self._old_bulk_topic()}):
            return
        for topic in topics:
            del self._topic_ends[topic]
            for broker in self._brokers:
                broker.topics.delete(topic)

        for broker in self._brokers:
            broker.topics.wait_until_files_are_removed()
        if self._run.options.scale >= 1:
            machine.wait_for_fast_syncs(self._run.directory, timeout_s=10)


def measure(run, systems, cases):
    """Runs those of `cases` that are in CASES. Synced Kafka uses the warm broker of Kafka."""
    if set(cases).isdisjoint(CASES):
        return

    with ExitStack() as cleanup:
        run.round = 1
        clusters = {}
        for name in (system for system in systems if system != SYNCED_KAFKA):
            machine.wait_until_idle(run.directory, pids(*clusters.values()))
            settings = KAFKA_PROMPT_DELETION if name == "kafka" else None
            starting = run.cluster(name, settings=settings, kind=TimedCluster)
            clusters[name] = cluster = cleanup.enter_context(starting)
            run.record("start", name, {"ms": cluster.startup_ms})
            time.sleep(2)
            run.record("memory-fresh", name, {"rss": machine.memory_mib(*pids(cluster))})

        run.round = 0
        benchmark = Comparison(run, clusters, has_synced_kafka=SYNCED_KAFKA in systems)
        benchmark.warm_up(WARM_UP if "kafka" in systems else MILLRACE_WARM_UP)

        for run.round in range(1, run.options.rounds + 1):
            benchmark.run_round(cases)

        for name, cluster in clusters.items():
            run.record("memory-peak", name, {"rss": machine.memory_mib(*pids(cluster), "VmHWM")})
