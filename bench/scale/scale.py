"""Measures the cost of TOPICS x PARTITIONS partitions with three replicas on three brokers.

Usage: scale.py FOLDER TOPICS PARTITIONS IDLE_S [failures]
"""

import functools
import os
import signal
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(os.path.join(HERE, "..", "..", "e2e", "chaos"))
sys.path.append(os.path.join(HERE, "..", "..", "e2e"))

from cluster import Cluster
from confluent_kafka.admin import AdminClient, NewTopic
from harness.clients import produce, read_from_start
from network import Loopback, Namespaces
from systems import SYSTEMS

NODES, REPLICATION = 3, 3
TIMEOUT_S = 600
# After this much idle time, all raft groups are quiesced.
SETTLE_S = 20
# The broker rejects a CreateTopics request with more partitions.
MAX_PARTITIONS_PER_REQUEST = 10_000
# Leaves each broker space for the extra topic and the offsets topic.
SPARE_REPLICAS = 100
CHECKED_RECORDS = 1000


def log(text):
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def report(name, value):
    print(f"{name:48} {value}", flush=True)


@functools.cache
def client(address):
    return AdminClient({"bootstrap.servers": address, "socket.timeout.ms": 60000})


def partitions(cluster, number):
    """Returns each partition's leader and ISR according to one broker, or None if it is down."""
    try:
        topics = client(cluster.network.address(number)).list_topics(timeout=10).topics
    except Exception:  # noqa: BLE001 the broker is starting or shutting down
        return None
    ours = [topic for name, topic in topics.items() if name.startswith("scale-")]
    return [(item.leader, set(item.isrs)) for topic in ours for item in topic.partitions.values()]


def wait_until(description, condition, cluster, total):
    """Waits until every running broker reports `condition` for all partitions. Returns seconds."""
    started = time.monotonic()
    while True:
        running = [number for number, node in cluster.nodes.items() if node.running()]
        seen = [partitions(cluster, number) for number in running]
        matching = [
            0 if item is None else sum(condition(leader, in_sync) for leader, in_sync in item)
            for item in seen
        ]
        if all(count == total for count in matching):
            return time.monotonic() - started
        if time.monotonic() - started > TIMEOUT_S:
            raise OSError(
                f"timed out after {TIMEOUT_S} s waiting until {description}; brokers {running} report {matching} of {total} partitions"
            )
        # Listing this many partitions takes a large share of the CPU that the brokers need.
        time.sleep(0.05 if total <= 10_000 else 2)


def cpu_s(pid):
    with open(f"/proc/{pid}/stat", encoding="ascii") as file:
        fields = file.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def memory_mib(pid, kind):
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        for line in file:
            if line.startswith(kind + ":"):
                return int(line.split()[1]) / 1024
    raise OSError(f"process {pid} has no {kind} in its status")


def idle(cluster, seconds):
    pids = [node.process.pid for node in cluster.nodes.values()]
    before = [cpu_s(pid) for pid in pids]
    started = time.monotonic()
    time.sleep(seconds)
    elapsed = time.monotonic() - started
    cores = [(cpu_s(pid) - previous) / elapsed for pid, previous in zip(pids, before)]
    return " ".join(f"{item * 100:.1f}" for item in cores)


def memory(cluster):
    pids = [node.process.pid for node in cluster.nodes.values() if node.running()]
    return " ".join(
        f"{memory_mib(pid, 'RssAnon'):.0f}/{memory_mib(pid, 'VmRSS'):.0f}" for pid in pids
    )


def is_healthy(leader, in_sync):
    return leader > 0 and len(in_sync) == REPLICATION


def create(cluster, names, per_topic):
    admin = client(cluster.network.address(1))
    batch_size = max(1, MAX_PARTITIONS_PER_REQUEST // per_topic)
    for first in range(0, len(names), batch_size):
        new = [NewTopic(name, per_topic, REPLICATION) for name in names[first : first + batch_size]]
        for future in admin.create_topics(new, operation_timeout=300, request_timeout=300).values():
            future.result()


def check_round_trip(cluster, topic, partition_count):
    """Fails unless records that are produced with acks=all can be consumed."""
    records = [(b"%04d" % number, b"value") for number in range(CHECKED_RECORDS)]
    produce(cluster, topic, records)
    if sorted(read_from_start(cluster, topic, partition_count, len(records))) != records:
        raise OSError(f"the records consumed from {topic} differ from those produced")


def measure(cluster, topics, per_topic, idle_s):
    total = topics * per_topic
    report("memory per empty broker, MiB anon/total", memory(cluster))
    started = time.monotonic()
    names = [f"scale-{number}" for number in range(topics)]
    create(cluster, names, per_topic)
    created = time.monotonic() - started
    wait_until("all partitions have a leader", lambda leader, _: leader > 0, cluster, total)
    report(f"{total} partitions: CreateTopics latency, s", f"{created:.1f}")
    report("time until every broker sees all leaders, s", f"{time.monotonic() - started:.1f}")
    wait_until("all replicas are in sync", is_healthy, cluster, total)
    log("waiting for the brokers to quiesce")
    time.sleep(SETTLE_S)
    report("idle CPU per broker, % of a core", idle(cluster, idle_s))
    report("memory per broker, MiB anon/total", memory(cluster))
    mib = sum(memory_mib(node.process.pid, "RssAnon") for node in cluster.nodes.values())
    report("memory per replica, KiB", f"{mib * 1024 / (total * REPLICATION):.1f}")

    started = time.monotonic()
    create(cluster, ["extra"], 1)
    report("one more topic: CreateTopics latency, s", f"{time.monotonic() - started:.3f}")
    for topic, count in {names[0]: per_topic, names[-1]: per_topic, "extra": 1}.items():
        check_round_trip(cluster, topic, count)
    report("produce to and consume from old and new topics", "ok")


def measure_failures(cluster, total, idle_s):
    # The check of producing and consuming has woken some partitions.
    time.sleep(SETTLE_S)
    victim = 2
    log(f"kill -9 of node {victim}")
    cluster.kill(victim)
    elapsed = wait_until(
        "other brokers lead all partitions",
        lambda leader, _: leader not in (-1, victim),
        cluster,
        total,
    )
    report("kill -9: failover time, s", f"{elapsed:.2f}")
    time.sleep(SETTLE_S)
    log(f"restarting node {victim}")
    cluster.start(victim)
    started = time.monotonic()
    wait_until("all replicas are in sync", is_healthy, cluster, total)
    report("restart: time until all replicas are in sync, s", f"{time.monotonic() - started:.1f}")
    time.sleep(SETTLE_S)
    report("idle CPU per broker, % of a core", idle(cluster, idle_s))

    victim = 3
    log(f"SIGTERM to node {victim}")
    started = time.monotonic()
    if not cluster.stop(victim):
        raise OSError(f"node {victim} did not exit after SIGTERM")
    report("SIGTERM: shutdown time, s", f"{time.monotonic() - started:.2f}")
    elapsed = wait_until(
        "other brokers lead all partitions",
        lambda leader, _: leader not in (-1, victim),
        cluster,
        total,
    )
    report("SIGTERM: remaining failover time after exit, s", f"{elapsed:.2f}")

    log("restarting all brokers")
    for number in cluster.nodes:
        cluster.stop(number)
    started = time.monotonic()
    for number in cluster.nodes:
        cluster.start(number)
    wait_until("all partitions have a leader and are in sync", is_healthy, cluster, total)
    report("full restart: time until all are in sync, s", f"{time.monotonic() - started:.1f}")


def main():
    folder = sys.argv[1]
    topics, per_topic, idle_s = (int(argument) for argument in sys.argv[2:5])
    total = topics * per_topic
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    nodes = range(1, NODES + 1)
    network = Namespaces(nodes) if "CHAOS_NAMESPACES" in os.environ else Loopback(nodes)
    overrides = {"millrace.max.replicas.per.broker": total + SPARE_REPLICAS}
    cluster = Cluster(
        SYSTEMS["millrace"](), network, NODES, os.path.join(folder, "nodes"), overrides, disks=False
    )
    try:
        cluster.start_all()
        measure(cluster, topics, per_topic, idle_s)
        if "failures" in sys.argv[5:]:
            measure_failures(cluster, total, idle_s)
        report("load average at the end", f"{os.getloadavg()[0]:.1f}")
    except OSError as error:
        print(f"scale: {error}", file=sys.stderr)
        return 2
    finally:
        cluster.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
