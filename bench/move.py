"""Measures how fast the balancer fills an empty fourth broker, and what that costs a producer.

Three brokers hold a topic with 48 partitions and three replicas, while the fourth is cordoned.
When it is uncordoned, a quarter of the replicas move to it. An idempotent librdkafka producer
writes 1 KiB records to all partitions with acks=all, before and during the move.
"""

import itertools
import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Producer
from harness import wait_until
from harness.admin import Admin

from .clients.programs import produce
from .common.machine import load_average
from .common.options import NAMESPACES, option
from .common.run import log
from .common.tables import percentile, print_result
from .common.topics import UNLIMITED_RETENTION, Topics

OPTIONS = [
    option("--move-mb", 2000, "how much data moves; the brokers need six times as much disk space"),
    option("--rate", 500, "the producer's records per second"),
    option("--seconds", 20.0, "how long the producer is measured before the move"),
    ("--throttle", {"type": int, "help": "overrides millrace.reassignment.bytes.per.second"}),
    NAMESPACES,
]
NODES, NEW_BROKER, REPLICAS = 4, 4, 3
TOPIC, PARTITIONS = "orders", 48
MOVED_REPLICAS = PARTITIONS * REPLICAS // NODES
FILL_RECORD_BYTES, PROBE_VALUE = 10_000, bytes(1024)
# The topic is filled in steps, so that each run of the tool stays within its timeout.
FILL_STEP_RECORDS = 40_000
FILL_OPTIONS = "batch.size=262144 linger.ms=50 --key-distribution range --record-key-range 40000"
TIMEOUT_S = 600
WARM_UP_S = 5
# The leader transfers that follow the last copy also count as part of the move.
LEADER_TRANSFER_S = 2


def probe(cluster, rate, stopping):
    """Produces until `stopping` is set. Returns each record's send time and latency in seconds."""
    samples, errors = [], []

    def on_delivery(error, message):
        if error:
            errors.append(error)
        else:
            samples.append((time.monotonic() - message.latency(), message.latency()))

    config = {"enable.idempotence": True, "acks": "all", "linger.ms": 0, "log_level": 3}
    producer = Producer(cluster.client_config() | config)
    started = time.monotonic()
    for number in itertools.takewhile(lambda _: not stopping.is_set(), itertools.count()):
        while (remaining := started + number / rate - time.monotonic()) > 0:
            # A timeout below one millisecond would make this a busy loop.
            producer.poll(max(remaining, 0.001))
        producer.produce(TOPIC, PROBE_VALUE, partition=number % PARTITIONS, on_delivery=on_delivery)
        producer.poll(0)
    if (unacknowledged := producer.flush(60)) or errors:
        raise OSError(f"{unacknowledged} writes timed out, and {len(errors)} failed: {errors[:1]}")
    return samples


def move(admin, topics):
    """Uncordons the new broker. Returns when the first move began and when the last copy ended."""

    def replicas():
        states = topics.admin.partitions([TOPIC]).values()
        return [broker for state in states for broker in state.replicas]

    def is_complete():
        brokers = replicas()
        return brokers.count(NEW_BROKER) >= MOVED_REPLICAS and len(brokers) == PARTITIONS * REPLICAS

    admin.balancer("uncordon", "--brokers", NEW_BROKER)
    wait_until("the first move begins", lambda: NEW_BROKER in replicas())
    began = time.monotonic()
    wait_until("the last move ends", is_complete, TIMEOUT_S, interval_s=0.25)
    return began, time.monotonic()


def bytes_on_new_broker(admin):
    output = admin.run("kafka-log-dirs.sh", "--describe", "--broker-list", NEW_BROKER)
    (broker,) = json.loads(output.splitlines()[-1])["brokers"]
    (directory,) = broker["logDirs"]
    return sum(partition["size"] for partition in directory["partitions"])


def print_latency(phase, samples, began, ended):
    """Prints the latency of the records that were sent in a period, and returns its p99."""
    ms = [latency * 1000 for sent_at, latency in samples if began <= sent_at < ended]
    p50, p99 = percentile(ms, 50), percentile(ms, 99)
    print_result(f"latency {phase} the move, ms p50/p99/max", f"{p50:.1f}/{p99:.1f}/{max(ms):.1f}")
    return p99


def measure(cluster, options):
    admin, topics = Admin(cluster), Topics(cluster)
    admin.balancer("cordon", "--brokers", NEW_BROKER)
    topics.create(TOPIC, PARTITIONS, UNLIMITED_RETENTION)
    log("filling the topic")
    records = options.move_mb * 10**6 * PARTITIONS // MOVED_REPLICAS // FILL_RECORD_BYTES
    for remaining in range(records, 0, -FILL_STEP_RECORDS):
        produce(cluster, TOPIC, min(remaining, FILL_STEP_RECORDS), FILL_RECORD_BYTES, FILL_OPTIONS)
    # Otherwise the leader transfers of an uneven start would count against the move.
    topics.restore_preferred_leaders(TOPIC)
    os.sync()

    stopping = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        producing = pool.submit(probe, cluster, options.rate, stopping)
        try:
            log("measuring the producer before the move")
            time.sleep(WARM_UP_S + options.seconds)
            baseline_ended = time.monotonic()
            log("moving")
            began, ended = move(admin, topics)
            time.sleep(LEADER_TRANSFER_S)
        finally:
            stopping.set()
    samples = producing.result()

    moved_mb = bytes_on_new_broker(admin) / 10**6
    print_result(f"{MOVED_REPLICAS} replicas moved, MB", f"{moved_mb:.0f}")
    print_result("duration, s", f"{ended - began:.1f}")
    print_result("rate, MB/s", f"{moved_mb / (ended - began):.1f}")
    before = print_latency("before", samples, baseline_ended - options.seconds, baseline_ended)
    during = print_latency("during", samples, began, ended + LEADER_TRANSFER_S)
    print_result("p99 during / p99 before", f"{during / before:.2f}")
    print_result("load average at the end", f"{load_average():.1f}")


def main(run):
    # Without a tolerance, the number of moves is exact.
    settings = {"millrace.balancer.tolerance.percent": 0, "millrace.balancer.interval.ms": 2000}
    if run.options.throttle is not None:
        settings["millrace.reassignment.bytes.per.second"] = run.options.throttle
    with run.cluster("millrace", NODES, settings) as cluster:
        measure(cluster, run.options)
