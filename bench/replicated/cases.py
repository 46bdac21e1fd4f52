"""Runs every case once on a three-node cluster.

Usage: cases.py kafka|millrace FOLDER RESULTS ROUND SECONDS

Appends the measurements to RESULTS in the format that bench/kafka/report.py reads. If ROUND is
`groups`, it instead measures the rebalances of $ROUNDS consumer groups, each reported as one round.
"""

import os
import re
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(os.path.join(HERE, "..", "..", "e2e", "chaos"))

from admin import Admin, result_of
from cluster import Cluster
from confluent_kafka.admin import NewTopic
from network import Loopback, Namespaces
from systems import PEERS, SYSTEMS

NODES = 3
SINGLE_BROKER_BENCH = os.path.join(HERE, "..", "kafka")


class Case(NamedTuple):
    name: str
    partitions: int
    size: int = 1024
    rate: int = -1
    # Producer properties, followed by options for the perf tool.
    options: str = ""
    producers: int = 1
    also_synced: bool = False
    # Multiplies the run time of this case.
    duration_factor: int = 1


CASES = [
    Case("latency-5000", 1, rate=5000, options="linger.ms=0", also_synced=True),
    Case("produce-1KiB-1", 1, also_synced=True),
    Case("produce-1KiB-100", 100, also_synced=True),
    Case("produce-100B-1", 1, size=100),
    Case(
        "produce-keyed-100",
        100,
        size=100,
        options="batch.size=1024 --key-distribution random --record-key-range 1000000",
    ),
    Case("produce-acks1-100", 100, options="acks=1"),
    *(
        Case(f"produce-{codec}", 100, options=f"compression.type={codec}")
        for codec in ("gzip", "snappy", "lz4", "zstd")
    ),
    # Use small buffers, or the benchmark would measure how fast the producers fill them.
    Case("producers-10", 100, options=f"buffer.memory={2 << 20}", producers=10),
]
# The number of 1 KiB records written while one broker is down.
CATCH_UP_RECORDS = 300_000
# On few cores, three JVMs need a long time to JIT-compile the request path.
WARM_UP_S = {"kafka": 25, "millrace": 3}
TOOL_TIMEOUT_S, IN_SYNC_TIMEOUT_S = 300, 120


def cpu_s(cluster):
    total = 0
    for node in cluster.nodes.values():
        with open(f"/proc/{node.process.pid}/stat", encoding="ascii") as file:
            fields = file.read().rsplit(")", 1)[1].split()
        total += int(fields[11]) + int(fields[12])
    return total / os.sysconf("SC_CLK_TCK")


def run_in_parallel(count, work):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(lambda _: work(), range(count)))


def create(admin, topic, partitions, syncs):
    config = {"min.insync.replicas": "2"} | ({"flush.messages": "1"} if syncs else {})
    for future in admin.client.create_topics(
        [NewTopic(topic, partitions, NODES, config=config)], request_timeout=60
    ).values():
        result_of(future)
    if problem := admin.await_in_sync([topic], IN_SYNC_TIMEOUT_S):
        raise OSError(f"{topic} is not in sync: {problem}")


class Round:
    def __init__(self, cluster, folder, results, number, seconds):
        self.cluster, self.folder, self.results, self.number, self.seconds = (
            cluster,
            folder,
            results,
            number,
            seconds,
        )
        self.admin, self.system, self.topics = Admin(cluster), cluster.system.name, []

    def record(self, case, metrics, syncs=False, number=None):
        number = number or self.number
        system = f"{self.system}-synced" if syncs else self.system
        print(f"{time.strftime('%T')} round {number}, {system}, {case}: {metrics}", flush=True)
        with open(self.results, "a", encoding="utf-8") as out:
            for measure, value in (metrics | {"load": os.getloadavg()[0]}).items():
                print(number, system, case, measure, value, sep="\t", file=out)

    def tool(self, seconds, name, topic, *options):
        """Runs a tool and returns its output. On timeout it gets SIGINT and prints partial results."""
        command = [
            "timeout",
            "-s",
            "INT",
            "-k",
            20,
            seconds,
            os.environ["TOOLS"],
            name,
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--topic",
            topic,
            *options,
        ]
        return subprocess.run(
            list(map(str, command)),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        ).stdout

    def produce(self, topic, seconds, size=1024, rate=-1, properties=(), records=20_000_000):
        output = self.tool(
            seconds,
            "kafka-producer-perf-test",
            topic,
            "--num-records",
            records,
            "--record-size",
            size,
            "--throughput",
            rate,
            "--command-property",
            "acks=all",
            *properties,
        )
        # 12345 records sent, 678.9 records/sec (0.66 MB/sec), 1.20 ms avg latency, ..., 3 ms 99th, 4 ms 99.9th.
        found = re.search(
            r"^([1-9][0-9]*) records sent, .* \(([0-9.]+) MB/sec\), ([0-9.]+) ms avg.* ([0-9]+) ms 99th",
            output,
            re.M,
        )
        if not found:
            raise OSError(f"no record was acknowledged for {topic}: {output[-500:]}")
        return dict(zip(("records", "mib", "mean", "p99"), map(float, found.groups())))

    def topic(self, name, partitions, syncs=False):
        """Creates and warms up a topic, so that followers are replicating and files exist."""
        create(self.admin, name, partitions, syncs)
        self.produce(name, TOOL_TIMEOUT_S, records=partitions * 50)

    def delete(self, topic):
        result_of(self.admin.client.delete_topics([topic], request_timeout=60)[topic])

    def case(self, case, syncs=False):
        # Cases share topics, because Kafka takes longer to create one than a case takes to run.
        topic = f"cases-{case.partitions}-{syncs}"
        if topic not in self.topics:
            self.topic(topic, case.partitions, syncs)
            self.topics.append(topic)
        elif problem := self.admin.await_in_sync([topic], IN_SYNC_TIMEOUT_S):
            raise OSError(f"{topic} is not in sync: {problem}")
        os.sync()
        before = cpu_s(self.cluster)
        with ThreadPoolExecutor(case.producers) as pool:
            runs = [
                pool.submit(
                    self.produce,
                    topic,
                    self.seconds * case.duration_factor,
                    case.size,
                    case.rate,
                    case.options.split(),
                )
                for _ in range(case.producers)
            ]
        results = [run.result() for run in runs if not isinstance(run.exception(), OSError)]
        if not results:
            raise runs[0].exception()
        if len(results) < len(runs):
            print(
                f"{self.system}, {case.name}: {len(runs) - len(results)} producers got no acknowledgment in time",
                flush=True,
            )
        metrics = {
            measure: aggregate(result[measure] for result in results)
            for measure, aggregate in (("records", sum), ("mib", sum), ("mean", max), ("p99", max))
        }
        gigabytes = metrics.pop("records") * case.size / 1e9
        self.record(
            case.name,
            metrics | {"cpu": round((cpu_s(self.cluster) - before) / gigabytes, 2)},
            syncs,
        )
        return metrics["mib"]

    def catch_up(self, topic):
        self.topic(topic, 100)
        self.cluster.stop(NODES)
        if (
            self.produce(topic, TOOL_TIMEOUT_S, records=CATCH_UP_RECORDS)["records"]
            != CATCH_UP_RECORDS
        ):
            raise OSError("not all records were acknowledged while a broker was down")
        began = time.monotonic()
        self.cluster.start(NODES)
        if problem := self.admin.await_in_sync([topic], IN_SYNC_TIMEOUT_S):
            raise OSError(f"the restarted broker is not in sync: {problem}")
        self.record("away", {"ms": round((time.monotonic() - began) * 1000)})

    def consume(self, topic, records=CATCH_UP_RECORDS):
        output = self.tool(
            TOOL_TIMEOUT_S,
            "kafka-consumer-perf-test",
            topic,
            "--num-records",
            records,
            "--hide-header",
        )
        # Of the ten columns, the fifth is the record count and the ninth is MiB/s since partitions
        # were assigned.
        rows = [row for line in output.splitlines() if len(row := line.split(", ")) == 10]
        if not rows or int(rows[0][4]) < records:
            raise OSError(f"not all records were read: {output[-500:]}")
        return float(rows[0][8])

    def consume_cold(self, topic):
        subprocess.run(
            [sys.executable, os.path.join(SINGLE_BROKER_BENCH, "drop_page_cache.py"), self.folder],
            check=True,
        )
        return self.consume(topic)

    def consumers(self, topic):
        self.record("consume-100", {"mib": self.consume(topic)})
        self.record(
            "consume-20",
            {"mib": sum(run_in_parallel(20, lambda: self.consume(topic, CATCH_UP_RECORDS // 3)))},
        )
        os.sync()
        self.record("consume-100-cold", {"mib": self.consume_cold(topic)})
        self.case(Case("latency-alone", 1, rate=5000, options="linger.ms=0"))
        with ThreadPoolExecutor(1) as pool:
            producing = pool.submit(
                self.case, Case("latency-beside", 1, rate=5000, options="linger.ms=0")
            )
            while not producing.done():
                self.consume_cold(topic)
            producing.result()

    def run(self):
        self.topic("warm-up", NODES)
        self.produce("warm-up", WARM_UP_S[self.system])
        self.delete("warm-up")
        mib = {}
        for case in CASES:
            mib[case.name] = self.case(case)
            if case.also_synced and self.system == "kafka":
                self.case(case, syncs=True)
        # Rates are relative to each system's own peak. The peaks differ so much that a fraction of
        # the higher one would exceed the lower one.
        peak = mib["produce-1KiB-100"]
        for percent in (25, 50, 75):
            self.case(
                Case(
                    f"latency-peak-{percent}",
                    100,
                    rate=int(peak * 1024 * percent / 100),
                    options="linger.ms=0",
                )
            )
        # This case runs last on its topic, because its in-flight requests keep the brokers busy for
        # seconds after the producers are interrupted.
        self.case(
            Case(
                "producers-100",
                100,
                options=f"buffer.memory={2 << 20}",
                producers=100,
                duration_factor=3,
            )
        )
        while self.topics:
            self.delete(self.topics.pop())
        self.catch_up("away")
        self.consumers("away")
        # This case runs last, because so many partitions slow down every other case.
        self.case(Case("produce-1KiB-1000", 1000))

    def rebalances(self, times):
        """Runs both protocols concurrently, since members mostly just wait for their next
        heartbeat.
        """
        self.topic("many", 900)
        java = [
            "timeout",
            "580",
            "java",
            "-Xmx512M",
            "-XX:+UseSerialGC",
            f"-Dlog4j2.configurationFile={os.path.join(PEERS, 'log4j2-tools.yaml')}",
            "-cp",
            os.path.join(os.environ["KAFKA_JARS"], "*"),
            os.path.join(SINGLE_BROKER_BENCH, "Rebalance.java"),
            self.cluster.bootstrap,
            "many",
            "900",
            "10",
        ]
        running = {
            protocol: subprocess.Popen(
                [*java, protocol, times, "90"], stdout=subprocess.PIPE, text=True
            )
            for protocol in ("range", "consumer")
        }
        for protocol, members in running.items():
            steps = re.findall(r"^(start|leave|join) (\w+)$", members.communicate()[0], re.M)
            for at, (step, ms) in enumerate(steps):
                if ms != "late":
                    self.record(f"rebalance-{protocol}-{step}", {"ms": ms}, number=1 + at // 3)


def main():
    system, folder, results, number, seconds = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    nodes = range(1, NODES + 1)
    network = Namespaces(nodes) if "CHAOS_NAMESPACES" in os.environ else Loopback(nodes)
    cluster = Cluster(SYSTEMS[system](), network, NODES, os.path.join(folder, "nodes"), disks=False)
    try:
        cluster.start_all()
        benchmark = Round(cluster, folder, results, number, int(seconds))
        if number == "groups":
            benchmark.rebalances(os.environ["ROUNDS"])
        else:
            benchmark.run()
    except OSError as error:
        print(f"replicated: {error}", file=sys.stderr)
        return 2
    finally:
        cluster.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
