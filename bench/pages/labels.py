"""The titles and the order of the systems, cases and sections on the pages."""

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
    ("consume", "mib", "Consuming, MiB/s"),
    ("consume", "cpu", "Broker CPU while consuming, seconds per GB"),
    ("start", "ms", "Startup time until the first acknowledged record, ms"),
    ("memory", "rss", "Broker memory (RSS), MiB"),
)
# The sections with a chart.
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
