"""Measures how fast the balancer fills an empty fourth broker, and what that costs a producer.

Three brokers hold a topic with 48 partitions and three replicas, while the fourth is cordoned.
When it is uncordoned, a quarter of the replicas move to it. An idempotent librdkafka producer
writes 1 KiB records to all partitions with acks=all, before and during the move.
"""

import os
import time

from harness import wait_until
from harness.admin import Admin

from .clients.latency import print_latency, probe
from .clients.programs import produce
from .common.machine import load_average
from .common.options import NAMESPACES, option
from .common.run import log
from .common.tables import print_result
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
FILL_RECORD_BYTES = 10_000
# The topic is filled in steps, so that each run of the tool stays within its timeout.
FILL_STEP_RECORDS = 40_000
FILL_OPTIONS = "batch.size=262144 linger.ms=50 --key-distribution range --record-key-range 40000"
TIMEOUT_S = 600
# The leader transfers that follow the last copy also count as part of the move.
LEADER_TRANSFER_S = 2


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

    with probe(cluster, TOPIC, PARTITIONS, options.rate) as samples:
        log("measuring the producer before the move")
        baseline_began = time.monotonic()
        time.sleep(options.seconds)
        baseline_ended = time.monotonic()
        log("moving")
        began, ended = move(admin, topics)
        time.sleep(LEADER_TRANSFER_S)

    moved_mb = topics.bytes_on(NEW_BROKER) / 10**6
    print_result(f"{MOVED_REPLICAS} replicas moved, MB", f"{moved_mb:.0f}")
    print_result("duration, s", f"{ended - began:.1f}")
    print_result("rate, MB/s", f"{moved_mb / (ended - began):.1f}")
    before = print_latency("before the move", samples, baseline_began, baseline_ended)
    during = print_latency("during the move", samples, began, ended + LEADER_TRANSFER_S)
    print_result("p99 during / p99 before", f"{during / before:.2f}")
    print_result("load average at the end", f"{load_average():.1f}")


def main(run):
    # Without a tolerance, the number of moves is exact.
    settings = {"millrace.balancer.tolerance.percent": 0, "millrace.balancer.interval.ms": 2000}
    if run.options.throttle is not None:
        settings["millrace.reassignment.bytes.per.second"] = run.options.throttle
    with run.cluster("millrace", NODES, settings) as cluster:
        measure(cluster, run.options)
