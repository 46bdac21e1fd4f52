"""The titles and the order of the systems, cases and sections on the pages."""

from pathlib import Path
from typing import NamedTuple

SYSTEMS = {
    "kafka": "Kafka",
    "kafka-synced": "Kafka, synced",
    "millrace": "Millrace",
    "millrace-tiered": "Millrace, tiered",
}
# The columns of ratios, as (numerator, denominator).
RATIOS = (("millrace", "kafka"), ("millrace", "kafka-synced"), ("millrace-tiered", "kafka"))
CASES = {
    # Three brokers with TLS (production.py).
    "peak": "highest rate",
    "peak-slow-disk": "highest rate with limited disk bandwidth",
    "peak-small": "highest rate with one record per batch",
    "steady": "3,000 records/s",
    "single": "300 records/s, without lingering",
    "light": "100 records/s, without lingering",
    "memory-cluster": "peak of the largest of three brokers",
    # One broker (broker.py).
    "produce-java": "Java client, 1 KiB, 100 partitions",
    "produce-rust": "our client, 1 KiB, 100 partitions",
    "produce-one": "our client, 1 KiB, 1 partition, default batches",
    "produce-small": "our client, 100 B, 100 partitions",
    "consume-java": "Java client, 100 partitions, just written",
    "consume-rust": "our client, 100 partitions, just written",
    "consume-one": "our client, 1 partition, just written",
    "consume-old": "our client, 100 partitions, old records",
    "consume-disk": "our client, 100 partitions, old records from disk",
    "latency-ack": "until acknowledged, 5,000 records/s",
    "latency-e2e": "until consumed, one record at a time",
    "start": "empty directory",
    "memory-fresh": "after the first record",
    "memory-peak": "peak while producing and consuming",
    # Three brokers (replicated.py).
    "produce-1KiB-1": "1 KiB, 1 partition",
    "produce-1KiB-100": "1 KiB, 100 partitions",
    "produce-1KiB-1000": "1 KiB, 1,000 partitions",
    "produce-100B-1": "100 B, 1 partition",
    "produce-keyed-100": "100 B with keys, in batches of 1 KiB, 100 partitions",
    "produce-acks1-100": "1 KiB, 100 partitions, acks=1",
    "produce-gzip": "1 KiB, 100 partitions, gzip",
    "produce-snappy": "1 KiB, 100 partitions, snappy",
    "produce-lz4": "1 KiB, 100 partitions, lz4",
    "produce-zstd": "1 KiB, 100 partitions, zstd",
    "producers-10": "10 producers, 1 KiB, 100 partitions",
    "producers-100": "100 producers, 1 KiB, 100 partitions",
    "latency-5000": "1 KiB, 5,000 records/s, until acknowledged",
    "latency-peak-25": "1 KiB, 100 partitions, at 25 % of the peak",
    "latency-peak-50": "at 50 %",
    "latency-peak-75": "at 75 %",
    "latency-alone": "1 KiB, 1 partition, 5,000 records/s",
    "latency-beside": "the same, while a consumer reads another topic from disk",
    "consume-100": "1 KiB, 100 partitions, just written",
    "consume-100-cold": "1 KiB, 100 partitions, from disk",
    "consume-20": "20 consumers of the same records",
    **{
        f"rebalance-{protocol}-{step}": f"{protocol}: {text}"
        for protocol in ("range", "consumer")
        for step, text in (
            ("start", "all start together"),
            ("leave", "one leaves"),
            ("join", "one joins"),
        )
    },
    "away": "after missing 300 MB on 100 partitions",
}
# Each section is (case name prefix, measure, title).
SECTIONS = (
    ("", "machine-cpu-us", "Machine CPU without the client, µs per record"),
    ("peak", "mib", "Produced and consumed by both groups, MiB/s before compression"),
    ("", "cpu-us", "Broker CPU, µs per record"),
    ("", "e2e-p50", "Latency until consumed, median, ms"),
    ("", "e2e-p99", "Latency until consumed, 99th percentile, ms"),
    ("", "e2e-p999", "Latency until consumed, 99.9th percentile, ms"),
    ("", "replica-written", "Written to the device, bytes per compressed byte and replica"),
    ("", "batch-records", "Records per batch"),
    ("", "client-cpu-us", "Client CPU, µs per record"),
    ("", "steal-us", "Steal time, µs per record"),
    ("", "idle", "Idle time of the cores, percent"),
    ("", "compiler", "JIT compilers, percent of the broker CPU"),
    ("produce", "mib", "Producing, MiB/s"),
    ("produce", "cpu", "Broker CPU while producing, seconds per GB"),
    ("produce", "written", "Written to the device, bytes per byte acknowledged"),
    ("latency", "mean-us", "Latency, mean, µs"),
    ("latency", "p50-us", "Latency, median, µs"),
    ("latency", "p99-us", "Latency, 99th percentile, µs"),
    ("latency", "p999-us", "Latency, 99.9th percentile, µs"),
    ("latency", "mean", "Latency, mean, ms"),
    ("latency", "p99", "Latency, 99th percentile, ms"),
    ("consume", "mib", "Consuming, MiB/s"),
    ("consume", "cpu", "Broker CPU while consuming, seconds per GB"),
    ("rebalance", "ms", "Rebalance time for ten consumers and 900 partitions, ms"),
    ("start", "ms", "Startup time until the first acknowledged record, ms"),
    ("away", "ms", "Time for a restarted broker to get back in sync, ms"),
    ("memory", "rss", "Broker memory (RSS), MiB"),
)
# The sections with a chart. On the cluster page, every comparison has one.
CHARTS = {"peak-mib", "produce-mib", "produce-cpu", "consume-mib", "consume-cpu", "latency-p99-us"}
# The rows of the summary's table and chart, as (case, measure, label, unit).
SUMMARY = (
    ("peak", "mib", "3 brokers, peak throughput", "MiB/s"),
    ("peak", "machine-cpu-us", "3 brokers, machine CPU at peak", "µs/record"),
    ("peak", "replica-written", "3 brokers, disk writes at peak", "bytes/byte"),
    ("peak-small", "mib", "3 brokers, throughput with one record per batch", "MiB/s"),
    ("single", "cpu-us", "3 brokers, CPU at 300 records/s", "µs/record"),
    ("single", "replica-written", "3 brokers, disk writes at 300 records/s", "bytes/byte"),
    ("light", "e2e-p99", "3 brokers, end-to-end p99 at 100 records/s", "ms"),
    ("memory-cluster", "rss", "3 brokers, peak memory of the largest", "MiB"),
    ("latency-ack", "p50-us", "1 broker, median produce latency", "µs"),
    ("consume-rust", "cpu", "1 broker, CPU to serve recent records", "s/GB"),
)
# For all other measures, the lower figure is the better one.
HIGHER_IS_BETTER = {"mib"}


class Page(NamedTuple):
    """A page of full results. Its path is relative to docs/performance."""

    path: Path
    title: str
    command: str
    setup: str


# The keys are the values of "page" in a results.json.
PAGES = {
    "": Page(
        Path("results.md"),
        "Full results of the comparison with Apache Kafka",
        "make bench LONG=1",
        "first with three brokers each (three replicas, `acks=all`, TLS, lz4, records of 1 KiB "
        "with keys, 30 partitions, two consumer groups; CPU is the total of all three), and from "
        "the section Producing on with one broker each",
    ),
    "cluster": Page(
        Path("cluster/README.md"),
        "Three-broker clusters compared with Apache Kafka",
        "make bench BENCH=replicated",
        "three brokers each (three replicas, `acks=all`; CPU is the total of all three)",
    ),
}
