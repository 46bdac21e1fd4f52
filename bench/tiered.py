"""Measures tiered storage on SeaweedFS: uploads, a replica's move, and remote reads.

One partition with one replica is filled with random bytes, and then moves to a second broker. One
consumer reads the records that are only in the bucket. Its baseline is curl, which downloads the
same objects whole, one after the other, through the store's S3 API. An earlier read of the same
records warms the page cache for both.

Meanwhile, a producer writes 1 KiB records to another topic on the same broker. Its latency during
the baseline shows how much of a rise comes from sharing the machine's cores with the store.
"""

import math
import random
import re
import shutil
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, redirect_stdout
from types import SimpleNamespace

from confluent_kafka import Producer
from harness import wait_until
from harness.metrics import metric, metrics_by_label
from harness.s3 import CREDENTIALS, S3Server
from harness.wire_client import WireClient, only_partition

from .clients.latency import print_latency, probe
from .clients.programs import ClientError, consume
from .clients.s3_get import download
from .common.machine import (
    cpu_s,
    disk_read_bytes,
    load_average,
    memory_mib,
    wait_at_most,
    wait_for_fast_syncs,
    wait_until_idle,
)
from .common.options import option
from .common.run import log, pids
from .common.tables import print_result
from .common.topics import UNLIMITED_RETENTION, Topics

OPTIONS = [
    option("--remote-gb", 10.0, "the data in the bucket; the run needs 3 GB more disk space"),
    option("--local-mb", 200, "the topic's local.retention.bytes"),
    option("--rate", 500, "the producer's records per second"),
    option("--seconds", 15.0, "how long the producer is measured before the reads"),
]
MB, MIB = 10**6, 2**20
OLD_BROKER, NEW_BROKER = 1, 2
TOPIC, PROBE_TOPIC = "history", "probe"
PARTITION = (TOPIC, 0)
TOPIC_CONFIG = UNLIMITED_RETENTION | {"min.insync.replicas": "1"}
SETTINGS = {
    "millrace.balancer.enabled": "false",
    "remote.log.manager.task.interval.ms": 500,
    "log.retention.check.interval.ms": 1000,
}
OBJECT_KEY = r"/topics/[^/]+/0/\d+-\d+-\d+$"
EARLIEST_LOCAL_TIMESTAMP = -4

RECORD_BYTES = 10_000
# The values repeat after 20 MB, which is beyond the window of the store's compression.
DISTINCT_VALUES = 2000
# Each step of the fill waits until the uploads are at most MAX_UPLOAD_LAG_BYTES behind.
FILL_STEP_RECORDS, MAX_UPLOAD_LAG_BYTES = 10_000, 500 * MB
# The broker downloads blocks of this size, and reads this many blocks ahead of a consumer.
BLOCK_BYTES, READ_AHEAD = MIB, 8
# Only the oldest objects are also downloaded in ranges, to keep the run short.
RANGED_OBJECTS = 32
MEMORY_HOLDERS, MEMORY_INTERVAL_S = ("remote_uploads", "remote_downloads"), 0.2
TIMEOUT_S = 120


@contextmanager
def running_store(run):
    """Starts SeaweedFS. At the end of the block, it is killed and its data is deleted."""
    max_gb = math.ceil(1.2 * run.options.remote_gb + run.options.local_mb / 1000) + 2
    store, results = S3Server(run.directory / "store", "tiered", max_gb=max_gb), sys.stdout
    store.log_path = run.directory / "store.log"
    try:
        # The server prints its log when it stops, which must not appear among the results.
        with redirect_stdout(sys.stderr), store, redirect_stdout(results):
            yield store
    finally:
        shutil.rmtree(store.directory, ignore_errors=True)


@contextmanager
def sampling_memory(node, peaks):
    """Raises each holder's entry in `peaks` to the largest memory use seen during the block."""
    stopping = threading.Event()

    def sample():
        while not stopping.wait(MEMORY_INTERVAL_S):
            used = metrics_by_label(node, "millrace_memory_used_bytes", "holder")
            for holder in MEMORY_HOLDERS:
                peaks[holder] = max(peaks[holder], used[holder])

    with ThreadPoolExecutor(1) as pool:
        sampling = pool.submit(sample)
        try:
            yield
        finally:
            stopping.set()
    sampling.result()


@contextmanager
def timed_read(name, store, broker):
    """Yields the period of the block. Then prints the resources that it took on the servers."""

    def usage():
        store_pid = store.process.pid
        return cpu_s(store_pid), cpu_s(broker.process.pid), disk_read_bytes(store_pid) / MB

    log(f"measuring the {name}")
    before, period = usage(), SimpleNamespace(began=time.monotonic())
    yield period
    period.ended = time.monotonic()
    store_s, broker_s, disk_mb = (now - earlier for now, earlier in zip(usage(), before))
    print_result(f"{name}: CPU of the store/broker, s", f"{store_s:.1f}/{broker_s:.1f}")
    print_result(f"{name}: page cache misses, MB", f"{disk_mb:.0f}")


def local_start(cluster):
    earliest = {"PartitionIndex": 0, "Timestamp": EARLIEST_LOCAL_TIMESTAMP}
    body = {"ReplicaId": -1, "Topics": [{"Name": TOPIC, "Partitions": [earliest]}]}
    response = WireClient(cluster.bootstrap).to_leader(PARTITION, "ListOffsets", 8, body)
    return only_partition(response, PARTITION)["Offset"]


def fill(cluster, records, remote_bytes):
    """Produces the records, waits until `remote_bytes` are uploaded, and prints the upload rate."""

    def uploaded_bytes():
        return metric(cluster.nodes[OLD_BROKER], "millrace_remote_uploaded_bytes_total")

    def wait_for_upload(size):
        """Returns the seconds that it waited."""
        began, description = time.monotonic(), f"{size / MB:.0f} MB are uploaded"
        wait_until(description, lambda: uploaded_bytes() >= size, TIMEOUT_S, interval_s=0.1)
        return time.monotonic() - began

    # kafka-producer-perf-test sends letters, which the store could compress.
    generator, errors = random.Random(42), []
    values = [generator.randbytes(RECORD_BYTES) for _ in range(DISTINCT_VALUES)]
    config = {
        "acks": "all",
        "batch.size": 262144,
        "linger.ms": 20,
        "max.in.flight": 16,
        "delivery.report.only.error": True,
        "on_delivery": lambda error, _: errors.append(error),
    }
    producer = Producer(cluster.client_config() | config)
    started, waited_s = time.monotonic(), 0
    for first in range(0, records, FILL_STEP_RECORDS):
        waited_s += wait_for_upload(first * RECORD_BYTES - MAX_UPLOAD_LAG_BYTES)
        for number in range(first, min(first + FILL_STEP_RECORDS, records)):
            producer.produce(TOPIC, values[number % DISTINCT_VALUES], partition=0)
        if producer.flush(TIMEOUT_S) or errors:
            raise ClientError(f"the records for {TOPIC} were not acknowledged: {errors[:1]}")
    waited_s += wait_for_upload(remote_bytes)
    elapsed_s = time.monotonic() - started
    print_result("upload rate, MB/s", f"{uploaded_bytes() / MB / elapsed_s:.0f}")
    # If this share is small, the producer limited the rate, and uploads alone would be faster.
    print_result("share of the fill spent waiting for uploads", f"{waited_s / elapsed_s:.2f}")


def move(cluster, topics):
    def has_moved():
        state = topics.admin.partitions([TOPIC])[PARTITION]
        return (state.leader, state.replicas) == (NEW_BROKER, [NEW_BROKER])

    print_result("replica before the move, MB", f"{topics.bytes_on(OLD_BROKER) / MB:.0f}")
    began = time.monotonic()
    if errors := topics.admin.reassign({PARTITION: [NEW_BROKER]}):
        raise ClientError(f"the reassignment was rejected: {errors}")
    wait_until("the replica has moved", has_moved, TIMEOUT_S)
    print_result("move, s (target: under 10)", f"{time.monotonic() - began:.1f}")
    copied = metric(cluster.nodes[NEW_BROKER], "millrace_catch_up_received_bytes_total")
    print_result("copied by snapshot transfer, MB", f"{copied / MB:.0f}")
    print_result("replica after the move, MB", f"{topics.bytes_on(NEW_BROKER) / MB:.0f}")


def block_requests(sizes):
    """Splits objects, given as {key: size}, into the ranges that the broker would download."""
    return [
        (key, f"{start}-{min(start + BLOCK_BYTES, size) - 1}")
        for key, size in sizes.items()
        for start in range(0, size, BLOCK_BYTES)
    ]


def compare_reads(run, cluster, store, keys, remote_records):
    broker, config_path = cluster.nodes[NEW_BROKER], run.directory / "curl.config"
    with probe(cluster, PROBE_TOPIC, 1, run.options.rate) as samples:
        log("measuring the producer before the reads")
        began = time.monotonic()
        time.sleep(run.options.seconds)
        with timed_read("baseline", store, broker) as baseline:
            sizes, get_rate = download(store, [(key, None) for key in keys], config_path)
        with timed_read("remote read", store, broker) as remote_read:
            consumer_rate = consume(cluster, TOPIC, remote_records) * MIB
        ranges = block_requests(dict(zip(keys[:RANGED_OBJECTS], sizes)))
        _, ranged_rate = download(store, ranges, config_path, READ_AHEAD)

    print_result("bucket, objects/MB", f"{len(keys)}/{sum(sizes) / MB:.0f}")
    print_result("records only in the bucket, MB", f"{remote_records * RECORD_BYTES / MB:.0f}")
    print_result("baseline: sequential GET of whole objects, MB/s", f"{get_rate / MB:.0f}")
    print_result(f"GET of 1 MiB ranges, {READ_AHEAD} at once, MB/s", f"{ranged_rate / MB:.0f}")
    print_result("remote read by one consumer, MB/s", f"{consumer_rate / MB:.0f}")
    print_result("remote read / baseline (target: at least 0.7)", f"{consumer_rate / get_rate:.2f}")
    before = print_latency("before the reads", samples, began, baseline.began)
    in_baseline = print_latency("in the baseline", samples, baseline.began, baseline.ended)
    in_read = print_latency("in the remote read", samples, remote_read.began, remote_read.ended)
    print_result("p99 remote read / before (target: at most 1.5)", f"{in_read / before:.2f}")
    print_result("p99 baseline / before", f"{in_baseline / before:.2f}")


def print_memory(cluster, peaks):
    limits = metrics_by_label(cluster.nodes[NEW_BROKER], "millrace_memory_limit_bytes", "holder")
    for holder in MEMORY_HOLDERS:
        usage = f"{peaks[holder] / MIB:.0f}/{limits[holder] / MIB:.0f}"
        print_result(f"{holder}, MiB peak/limit", usage)
    for role, broker in (("uploading", OLD_BROKER), ("reading", NEW_BROKER)):
        peak_mib = memory_mib(cluster.nodes[broker].process.pid, "VmHWM")
        print_result(f"peak RSS of the {role} broker, MiB", f"{peak_mib:.0f}")
    print_result("sum of all holders' limits, MiB", f"{sum(limits.values()) / MIB:.0f}")


def measure(run, cluster, store):
    def settle():
        wait_until_idle(run.directory, [*pids(cluster), store.process.pid])

    def is_ready():
        return all(metric(node, "millrace_remote_storage_up") for node in cluster.nodes.values())

    def is_trimmed():
        return (records - local_start(cluster)) * RECORD_BYTES <= 1.5 * local_bytes

    remote_bytes, local_bytes = int(run.options.remote_gb * 1000 * MB), run.options.local_mb * MB
    records = math.ceil((remote_bytes + local_bytes) / RECORD_BYTES)
    topics, peaks = Topics(cluster), Counter()
    wait_until("the brokers can use the bucket", is_ready, interval_s=0.2)
    tiering = {"remote.storage.enable": "true", "local.retention.bytes": str(local_bytes)}
    topics.create(TOPIC, 1, TOPIC_CONFIG | tiering, replica_assignment=[[OLD_BROKER]])
    log("filling the topic")
    with sampling_memory(cluster.nodes[OLD_BROKER], peaks):
        fill(cluster, records, remote_bytes)
    wait_at_most(30, "local retention has dropped the uploaded records", is_trimmed, 0.5)
    settle()
    if not (remote_records := local_start(cluster)):
        raise OSError("local retention has dropped no records, so no read would be remote")
    keys = [key for key in store.keys() if re.search(OBJECT_KEY, key)]

    log("moving the replica")
    move(cluster, topics)

    # Memory is sampled in this read, because scrapes would disturb the producer in the later one.
    log("warming the page cache")
    with sampling_memory(cluster.nodes[NEW_BROKER], peaks):
        consume(cluster, TOPIC, remote_records)
    topics.create(PROBE_TOPIC, 1, TOPIC_CONFIG, replica_assignment=[[NEW_BROKER]])
    settle()
    wait_for_fast_syncs(run.directory)
    compare_reads(run, cluster, store, keys, remote_records)
    print_memory(cluster, peaks)
    print_result("load average at the end", f"{load_average():.1f}")


def main(run):
    def add_credentials(node):
        node.environment |= CREDENTIALS
        return {}

    with running_store(run) as store:
        settings = SETTINGS | store.broker_settings
        with run.cluster("millrace", 2, settings, add_credentials, serves_metrics=True) as cluster:
            measure(run, cluster, store)
