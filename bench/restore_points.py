"""Measures what a restore point costs: the pause of commits, and the requests to the bucket.

Three brokers back up one topic with three replicas to SeaweedFS, while a producer commits small
transactions. Before each point, every partition gets a record, unless the case is idle.
"""

import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from broker.undo.support import Ctl
from confluent_kafka import Producer
from harness.clients import TIMEOUT_S, create_topic
from harness.metrics import metric
from harness.s3 import S3Server
from harness.s3_proxy import StoreProxy
from harness.topic_data import write

from .common.machine import load_average
from .common.options import option
from .common.tables import percentile, spread, table

OPTIONS = [
    option("--partitions", [200, 2000], "the numbers of partitions"),
    option("--points", 7, "the points that are taken in each case"),
]
CASES = ("active", "idle")
KINDS = ("PUT", "GET", "LIST")
HEADER = [
    "Partitions",
    "Case",
    "Pause, ms",
    "Slowest commit, ms",
    "Usual commit, ms",
    "Whole point, s",
    *KINDS,
]
SETTINGS = {
    "millrace.remote.storage.backup.topics": "*",
    "millrace.remote.storage.backup.interval.ms": 3_600_000,
}
PAUSE_METRIC = "millrace_restore_point_commit_pause_seconds"
# The first point also creates the topics' directories.
WARM_UP_POINTS = 1


def main(run):
    rows = []
    with S3Server(run.directory / "s3", "records") as store, StoreProxy(store) as proxy:
        settings = SETTINGS | store.broker_settings
        settings["millrace.remote.storage.endpoint"] = proxy.endpoint

        def give_credentials(node):
            node.environment |= store.environment
            return {}

        for partitions in run.options.partitions:
            with run.cluster(
                "millrace", 3, settings, give_credentials, serves_metrics=True
            ) as cluster:
                create_topic(cluster, "events", partitions)
                create_topic(cluster, "transfers")
                ctl = Ctl(run.directory, cluster)
                for case in CASES:
                    rows.append(measure(run, cluster, ctl, proxy, partitions, case))

    print(table(HEADER, rows))
    print(f"\nThe load average was {load_average()} at the end.")


def measure(run, cluster, ctl, proxy, partitions, case):
    pauses, slowest, usual, durations, requests = [], [], [], [], []

    for _ in range(WARM_UP_POINTS + run.options.points):
        if case == "active":
            records = [{"value": bytes(1000), "partition": index} for index in range(partitions)]
            write(cluster, "events", records)

        with commits(cluster) as latencies:
            proxy.requests.clear()
            started = time.monotonic()
            ctl.run("restore-point create")
            durations.append(time.monotonic() - started)

        requests.append(
            Counter(kind_of(*request) for request in proxy.requests if "brokers" not in request[1])
        )
        slowest.append(max(latencies))
        usual.append(percentile(latencies, 50))
        controller = cluster.nodes[ctl.json("cluster health")["controller"]]
        pauses.append(1000 * metric(controller, PAUSE_METRIC))

    measured = [pauses, slowest, usual, durations]
    counts = [[counted[kind] for counted in requests] for kind in KINDS]
    return [
        partitions,
        case,
        *(spread(values[WARM_UP_POINTS:]) for values in measured),
        *(percentile(values[WARM_UP_POINTS:], 50) for values in counts),
    ]


def kind_of(method, target):
    return "LIST" if "list-type" in target else method


@contextmanager
def commits(cluster):
    """Commits transactions during the block, and yields the latency of each in milliseconds."""
    latencies, stopping = [], threading.Event()
    producer = Producer(cluster.client_config() | {"transactional.id": "bench", "linger.ms": 0})
    producer.init_transactions(TIMEOUT_S)

    def commit():
        while not stopping.is_set():
            producer.begin_transaction()
            producer.produce("transfers", b"transfer")
            producer.flush(TIMEOUT_S)
            started = time.monotonic()
            producer.commit_transaction(TIMEOUT_S)
            latencies.append(1000 * (time.monotonic() - started))

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(commit)
        try:
            yield latencies
        finally:
            stopping.set()
    running.result()
