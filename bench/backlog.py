"""Measures the latency of a quiet producer beside a flood that sealing cannot follow.

The brokers have default settings, and each sync of a sealed run is delayed. The flood goes to 100
partitions with a long retention, and the quiet producer sends 50 records a second to another topic.
"""

import time
from pathlib import Path

from confluent_kafka import Producer
from harness.clients import TIMEOUT_S, create_topic
from harness.metrics import metric
from harness.sickness.process import PreloadedCluster

from .clients.round_robin import round_robin_producer
from .common.options import option
from .common.tables import percentile, print_results
from .common.volumes import GIB

OPTIONS = [
    ("--baseline", {"type": Path, "help": "also measure the binaries in this directory"}),
    ("--brokers", {"type": int, "nargs": "+", "default": [1, 3], "help": "default: 1 3"}),
    option("--sync-delay-ms", 1000, "the delay of each sync of a run"),
    option("--seconds", 60.0, "the duration of the measurement"),
]
PARTITIONS, RECORD_BYTES = 100, 16384
QUIET_INTERVAL_S = 0.02
# The measurement begins with a log that is at its budget.
FILL_BYTES = GIB
STALLS = "millrace_log_stall_duration_seconds"


def send_quietly(cluster, seconds):
    """Returns the latency of each record in milliseconds, from its scheduled time."""
    producer = Producer(cluster.client_config() | {"linger.ms": 0})
    producer.produce("quiet", b"first")
    producer.flush(TIMEOUT_S)

    latencies = []
    started = time.monotonic()
    for number in range(int(seconds / QUIET_INTERVAL_S)):
        due = started + number * QUIET_INTERVAL_S
        while (left_s := due - time.monotonic()) > 0:
            producer.poll(left_s)

        def record_latency(error, _, due=due):
            assert error is None, error
            latencies.append(1000 * (time.monotonic() - due))

        producer.produce("quiet", bytes(1000), on_delivery=record_latency)
    producer.flush(TIMEOUT_S)
    return latencies


def measure(run, system, brokers):
    placement = {"replication_factor": brokers}
    with (
        run.cluster(system, brokers, kind=PreloadedCluster, serves_metrics=True) as cluster,
        round_robin_producer(cluster, PARTITIONS, RECORD_BYTES, **placement) as flood,
    ):
        create_topic(cluster, "quiet")
        for faults in cluster.faults.values():
            faults.run_sync_delay_ms = run.options.sync_delay_ms
        flood.fill(FILL_BYTES)

        with flood.sending(0) as acknowledged:
            began = time.monotonic()
            latencies = send_quietly(cluster, run.options.seconds)
            ended = time.monotonic()

        nodes = cluster.nodes.values()
        results = {
            "flood, MiB/s": acknowledged.mib_per_s(began, ended),
            "quiet p50, ms": percentile(latencies, 50),
            "quiet p99, ms": percentile(latencies, 99),
            "quiet maximum, ms": max(latencies),
            "stalls of the logs": sum(metric(node, f"{STALLS}_count") for node in nodes),
            "their time, s": sum(metric(node, f"{STALLS}_sum") for node in nodes),
        }
        print_results(f"{system}, {brokers} brokers", results)


def main(run):
    if run.options.baseline:
        run.builds["baseline"] = run.options.baseline

    for brokers in run.options.brokers:
        for system in ["millrace", *run.builds]:
            measure(run, system, brokers)
