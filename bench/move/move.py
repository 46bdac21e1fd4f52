"""Measures a move of replicas to an empty broker, and a producer's latency meanwhile.

Usage: move.py FOLDER MOVE_MB RATE BASELINE_S [THROTTLE]
"""

import itertools
import json
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(os.path.join(HERE, "..", "..", "e2e", "chaos"))
sys.path.append(os.path.join(HERE, "..", "..", "e2e"))
sys.path.append(os.path.join(HERE, "..", "scale"))

from admin import Admin
from cluster import Cluster
from confluent_kafka import Producer
from harness import wait_until
from network import Loopback, Namespaces
from scale import log, report
from systems import SYSTEMS

NODES, NEW_BROKER, REPLICATION, MIN_INSYNC = 4, 4, 3, 2
TOPIC, PARTITIONS = "orders", 48
MOVED_REPLICAS = PARTITIONS * REPLICATION // NODES
FILL_RECORD_BYTES, PROBE_VALUE = 10_000, bytes(1024)
# The topic is filled in steps, so that each run of the tool stays within its timeout.
FILL_STEP_RECORDS = 40_000
TIMEOUT_S = 600
WARM_UP_S = 5
# The leader transfers that follow the last copy also count as part of the move.
LEADER_TRANSFER_S = 2


def fill(admin, size_bytes):
    records = size_bytes // FILL_RECORD_BYTES
    for written in range(0, records, FILL_STEP_RECORDS):
        admin.tool(
            "kafka-producer-perf-test",
            *("--topic", TOPIC, "--throughput", -1, "--record-size", FILL_RECORD_BYTES),
            *("--num-records", min(FILL_STEP_RECORDS, records - written)),
            *("--key-distribution", "range", "--record-key-range", FILL_STEP_RECORDS),
            *("--command-property", "acks=all", f"batch.size={256 << 10}", "linger.ms=50"),
        )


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


def move(admin):
    """Uncordons the new broker. Returns when the first move began and when the last copy ended."""

    def assignment():
        return [replicas for _, replicas, _ in admin.topics([TOPIC]).values()]

    def assigned(assignment):
        return sum(NEW_BROKER in replicas for replicas in assignment)

    def is_complete():
        now = assignment()
        return assigned(now) >= MOVED_REPLICAS and all(len(it) == REPLICATION for it in now)

    admin.tool("millrace-balancer", "uncordon", "--brokers", NEW_BROKER)
    wait_until("the first move begins", lambda: assigned(assignment()))
    began = time.monotonic()
    wait_until("the last move ends", is_complete, TIMEOUT_S, interval_s=0.25)
    return began, time.monotonic()


def bytes_on_new_broker(admin):
    output = admin.tool("kafka-log-dirs", "--describe", "--broker-list", NEW_BROKER)
    (broker,) = json.loads(output.splitlines()[-1])["brokers"]
    return sum(it["size"] for directory in broker["logDirs"] for it in directory["partitions"])


def report_latency(phase, samples, began, ended):
    """Reports the latency of the records that were sent in a period, and returns its p99."""
    ms = sorted(latency * 1000 for sent_at, latency in samples if began <= sent_at < ended)
    p50, p99 = ms[len(ms) // 2], ms[len(ms) * 99 // 100]
    report(f"latency {phase} the move, ms p50/p99/max", f"{p50:.1f}/{p99:.1f}/{ms[-1]:.1f}")
    return p99


def measure(cluster, move_mb, rate, baseline_s):
    admin = Admin(cluster)
    admin.tool("millrace-balancer", "cordon", "--brokers", NEW_BROKER)
    admin.create({TOPIC: PARTITIONS}, REPLICATION, MIN_INSYNC)
    log("filling the topic")
    fill(admin, move_mb * 10**6 * PARTITIONS // MOVED_REPLICAS)
    if problem := admin.await_in_sync([TOPIC], TIMEOUT_S):
        raise OSError(f"the topic is not in sync: {problem}")
    # Otherwise the leader transfers of an uneven start would count against the move.
    admin.elect_preferred()
    os.sync()

    stopping = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        producing = pool.submit(probe, cluster, rate, stopping)
        try:
            log("measuring the producer before the move")
            time.sleep(WARM_UP_S + baseline_s)
            baseline_ended = time.monotonic()
            log("moving")
            began, ended = move(admin)
            time.sleep(LEADER_TRANSFER_S)
        finally:
            stopping.set()
    samples = producing.result()

    moved_mb = bytes_on_new_broker(admin) / 10**6
    report(f"{MOVED_REPLICAS} replicas moved, MB", f"{moved_mb:.0f}")
    report("duration, s", f"{ended - began:.1f}")
    report("rate, MB/s", f"{moved_mb / (ended - began):.1f}")
    before = report_latency("before", samples, baseline_ended - baseline_s, baseline_ended)
    during = report_latency("during", samples, began, ended + LEADER_TRANSFER_S)
    report("p99 during / p99 before", f"{during / before:.2f}")


def main():
    folder = sys.argv[1]
    move_mb, rate, baseline_s, *throttle = (int(argument) for argument in sys.argv[2:])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    nodes = range(1, NODES + 1)
    network = Namespaces(nodes) if "CHAOS_NAMESPACES" in os.environ else Loopback(nodes)
    # Without a tolerance, the number of moves is exact.
    overrides = {"millrace.balancer.tolerance.percent": 0, "millrace.balancer.interval.ms": 2000}
    if throttle:
        overrides["millrace.reassignment.bytes.per.second"] = throttle[0]
    cluster = Cluster(
        SYSTEMS["millrace"](), network, NODES, os.path.join(folder, "nodes"), overrides, disks=False
    )
    try:
        cluster.start_all()
        measure(cluster, move_mb, rate, baseline_s)
        report("load average at the end", f"{os.getloadavg()[0]:.1f}")
    except OSError as error:
        print(f"move: {error}", file=sys.stderr)
        return 2
    finally:
        cluster.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
