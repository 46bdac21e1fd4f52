"""cases.py kafka|millrace FOLDER RESULTS ROUND SECONDS: one cluster of three, every case once; its figures go to RESULTS as bench/kafka/report.py reads them.
With `groups` in place of the round, the rebalances of as many groups as ROUNDS says, which count as a round each."""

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

from admin import Admin, answer
from cluster import Cluster
from confluent_kafka.admin import NewTopic
from network import Loopback, Namespaces
from systems import PEERS, SYSTEMS

NODES = 3
OF_ONE_BROKER = os.path.join(HERE, "..", "kafka")


class Case(NamedTuple):
    name: str
    partitions: int
    size: int = 1024
    rate: int = -1
    # Properties of the producer, then options of its tool.
    options: str = ""
    producers: int = 1
    is_synced_too: bool = False
    # It lasts so many times as long as others.
    length: int = 1


CASES = [
    Case("latency-5000", 1, rate=5000, options="linger.ms=0", is_synced_too=True),
    Case("produce-1KiB-1", 1, is_synced_too=True),
    Case("produce-1KiB-100", 100, is_synced_too=True),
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
    # With small buffers, or filling these is what is measured.
    Case("producers-10", 100, options=f"buffer.memory={2 << 20}", producers=10),
]
# Records of 1 KiB that are written while a broker is away.
MISSED = 300_000
# Three JVMs on few cores take long to compile what serves requests.
WARM_UP_S = {"kafka": 25, "millrace": 3}
GIVE_UP_S, IN_SYNC_S = 300, 120


def cpu_s(cluster):
    total = 0
    for node in cluster.nodes.values():
        with open(f"/proc/{node.process.pid}/stat", encoding="ascii") as file:
            fields = file.read().rsplit(")", 1)[1].split()
        total += int(fields[11]) + int(fields[12])
    return total / os.sysconf("SC_CLK_TCK")


def together(count, work):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(lambda _: work(), range(count)))


def create(admin, topic, partitions, syncs):
    config = {"min.insync.replicas": "2"} | ({"flush.messages": "1"} if syncs else {})
    for future in admin.client.create_topics(
        [NewTopic(topic, partitions, NODES, config=config)], request_timeout=60
    ).values():
        answer(future)
    if amiss := admin.await_in_sync([topic], IN_SYNC_S):
        raise OSError(f"{topic} is not in sync: {amiss}")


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

    def note(self, case, figures, syncs=False, number=None):
        number = number or self.number
        system = f"{self.system}-synced" if syncs else self.system
        print(f"{time.strftime('%T')} round {number}, {system}, {case}: {figures}", flush=True)
        with open(self.results, "a", encoding="utf-8") as out:
            for measure, value in (figures | {"load": os.getloadavg()[0]}).items():
                print(number, system, case, measure, value, sep="\t", file=out)

    def tool(self, seconds, name, topic, *options):
        """What it says; when its time is over it is interrupted, and still tells how far it came."""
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
        said = self.tool(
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
            said,
            re.M,
        )
        if not found:
            raise OSError(f"no record arrived in {topic}: {said[-500:]}")
        return dict(zip(("records", "mib", "mean", "p99"), map(float, found.groups())))

    def topic(self, name, partitions, syncs=False):
        """Followers have begun to follow, and files are made."""
        create(self.admin, name, partitions, syncs)
        self.produce(name, GIVE_UP_S, records=partitions * 50)

    def delete(self, topic):
        answer(self.admin.client.delete_topics([topic], request_timeout=60)[topic])

    def case(self, case, syncs=False):
        # Cases share their topics: Kafka takes longer to make one than a case lasts.
        topic = f"cases-{case.partitions}-{syncs}"
        if topic not in self.topics:
            self.topic(topic, case.partitions, syncs)
            self.topics.append(topic)
        elif amiss := self.admin.await_in_sync([topic], IN_SYNC_S):
            raise OSError(f"{topic} is not in sync: {amiss}")
        os.sync()
        before = cpu_s(self.cluster)
        with ThreadPoolExecutor(case.producers) as pool:
            runs = [
                pool.submit(
                    self.produce,
                    topic,
                    self.seconds * case.length,
                    case.size,
                    case.rate,
                    case.options.split(),
                )
                for _ in range(case.producers)
            ]
        each = [run.result() for run in runs if not isinstance(run.exception(), OSError)]
        if not each:
            raise runs[0].exception()
        if len(each) < len(runs):
            print(
                f"{self.system}, {case.name}: {len(runs) - len(each)} producers had no answer in their time",
                flush=True,
            )
        figures = {
            measure: of_all(one[measure] for one in each)
            for measure, of_all in (("records", sum), ("mib", sum), ("mean", max), ("p99", max))
        }
        gigabytes = figures.pop("records") * case.size / 1e9
        self.note(
            case.name,
            figures | {"cpu": round((cpu_s(self.cluster) - before) / gigabytes, 2)},
            syncs,
        )
        return figures["mib"]

    def catch_up(self, topic):
        self.topic(topic, 100)
        self.cluster.stop(NODES)
        if self.produce(topic, GIVE_UP_S, records=MISSED)["records"] != MISSED:
            raise OSError("not all records arrived while a broker was away")
        began = time.monotonic()
        self.cluster.start(NODES)
        if amiss := self.admin.await_in_sync([topic], IN_SYNC_S):
            raise OSError(f"the broker that was away is not in sync: {amiss}")
        self.note("away", {"ms": round((time.monotonic() - began) * 1000)})

    def consume(self, topic, records=MISSED):
        said = self.tool(
            GIVE_UP_S, "kafka-consumer-perf-test", topic, "--num-records", records, "--hide-header"
        )
        # Of its ten columns the fifth counts the records, and the ninth is MiB a second since it had its partitions.
        rows = [row for line in said.splitlines() if len(row := line.split(", ")) == 10]
        if not rows or int(rows[0][4]) < records:
            raise OSError(f"not all records were read: {said[-500:]}")
        return float(rows[0][8])

    def consume_cold(self, topic):
        subprocess.run(
            [sys.executable, os.path.join(OF_ONE_BROKER, "forget.py"), self.folder], check=True
        )
        return self.consume(topic)

    def consumers(self, topic):
        self.note("consume-100", {"mib": self.consume(topic)})
        self.note(
            "consume-20", {"mib": sum(together(20, lambda: self.consume(topic, MISSED // 3)))}
        )
        os.sync()
        self.note("consume-100-cold", {"mib": self.consume_cold(topic)})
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
            if case.is_synced_too and self.system == "kafka":
                self.case(case, syncs=True)
        # Of its own peak: the two are so far apart that a part of the higher is more than all of the lower.
        peak = mib["produce-1KiB-100"]
        for part in (25, 50, 75):
            self.case(
                Case(
                    f"latency-peak-{part}",
                    100,
                    rate=int(peak * 1024 * part / 100),
                    options="linger.ms=0",
                )
            )
        # Last of its topic: what they have sent when they are interrupted keeps the brokers busy for seconds.
        self.case(
            Case("producers-100", 100, options=f"buffer.memory={2 << 20}", producers=100, length=3)
        )
        while self.topics:
            self.delete(self.topics.pop())
        self.catch_up("away")
        self.consumers("away")
        # Last: so many partitions slow down all else.
        self.case(Case("produce-1KiB-1000", 1000))

    def rebalances(self, times):
        """Both protocols at once: members mostly wait for their next heartbeat."""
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
            os.path.join(OF_ONE_BROKER, "Rebalance.java"),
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
                    self.note(f"rebalance-{protocol}-{step}", {"ms": ms}, number=1 + at // 3)


def main():
    system, folder, results, number, seconds = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    nodes = range(1, NODES + 1)
    network = Namespaces(nodes) if "CHAOS_NAMESPACES" in os.environ else Loopback(nodes)
    cluster = Cluster(SYSTEMS[system](), network, NODES, os.path.join(folder, "nodes"), disks=False)
    try:
        cluster.start_all()
        turn = Round(cluster, folder, results, number, int(seconds))
        if number == "groups":
            turn.rebalances(os.environ["ROUNDS"])
        else:
            turn.run()
    except OSError as trouble:
        print(f"replicated: {trouble}", file=sys.stderr)
        return 2
    finally:
        cluster.end()
    return 0


if __name__ == "__main__":
    sys.exit(main())
