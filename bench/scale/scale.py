"""scale.py FOLDER TOPICS PARTITIONS IDLE_S: one cluster of three, TOPICS times PARTITIONS partitions of three replicas, and what they cost."""

import functools
import os
import signal
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(os.path.join(HERE, "..", "..", "e2e", "chaos"))

from cluster import Cluster
from confluent_kafka.admin import AdminClient, NewTopic
from network import Loopback, Namespaces
from systems import SYSTEMS

NODES, REPLICATION = 3, 3
GIVE_UP_S = 600
# After this long without anything to do the brokers are at rest.
CALM_S = 20


def say(text):
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def figure(name, value):
    print(f"{name:48} {value}", flush=True)


@functools.cache
def client(address):
    return AdminClient({"bootstrap.servers": address, "socket.timeout.ms": 60000})


def partitions(cluster, number):
    """As a broker tells them: leader and those in sync of each. None while it does not answer."""
    try:
        topics = client(cluster.network.address(number)).list_topics(timeout=10).topics
    except Exception:  # noqa: BLE001 it is starting, or ending
        return None
    made = [topic for name, topic in topics.items() if name.startswith("scale-")]
    return [(one.leader, set(one.isrs)) for topic in made for one in topic.partitions.values()]


def until(what, holds, cluster, total):
    """How long it took until it holds of all partitions, as every broker that runs tells them."""
    begun = time.monotonic()
    while True:
        running = [number for number, node in cluster.nodes.items() if node.running()]
        seen = [partitions(cluster, number) for number in running]
        held = [
            0 if one is None else sum(holds(leader, in_sync) for leader, in_sync in one)
            for one in seen
        ]
        if all(count == total for count in held):
            return time.monotonic() - begun
        if time.monotonic() - begun > GIVE_UP_S:
            raise OSError(
                f"not within {GIVE_UP_S} s: {what}; brokers {running} say that of {held} of {total}"
            )
        time.sleep(0.05)


def cpu_s(pid):
    with open(f"/proc/{pid}/stat", encoding="ascii") as file:
        fields = file.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def memory_mib(pid, kind):
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        for line in file:
            if line.startswith(kind + ":"):
                return int(line.split()[1]) / 1024
    raise OSError(f"no {kind} of process {pid}")


def idle(cluster, seconds):
    pids = [node.process.pid for node in cluster.nodes.values()]
    before = [cpu_s(pid) for pid in pids]
    begun = time.monotonic()
    time.sleep(seconds)
    passed = time.monotonic() - begun
    cores = [(cpu_s(pid) - was) / passed for pid, was in zip(pids, before)]
    return " ".join(f"{one * 100:.1f}" for one in cores)


def memory(cluster):
    pids = [node.process.pid for node in cluster.nodes.values() if node.running()]
    return " ".join(
        f"{memory_mib(pid, 'RssAnon'):.0f}/{memory_mib(pid, 'VmRSS'):.0f}" for pid in pids
    )


def measure(cluster, topics, each, idle_s):
    total = topics * each
    figure("memory of each broker, empty, MiB anon/all", memory(cluster))
    begun = time.monotonic()
    admin = client(cluster.network.address(1))
    new = [NewTopic(f"scale-{number}", each, REPLICATION) for number in range(topics)]
    for made in admin.create_topics(new, operation_timeout=300, request_timeout=300).values():
        made.result()
    created = time.monotonic() - begun
    until("all are led", lambda leader, _: leader > 0, cluster, total)
    figure(f"{total} partitions: CreateTopics answered after, s", f"{created:.1f}")
    figure("all led, as every broker says, after, s", f"{time.monotonic() - begun:.1f}")

    def whole(leader, in_sync):
        return leader > 0 and len(in_sync) == REPLICATION

    until("all replicas are in sync", whole, cluster, total)
    say("at rest")
    time.sleep(CALM_S)
    figure("idle CPU of each broker, % of a core", idle(cluster, idle_s))
    figure("memory of each broker, MiB anon/all", memory(cluster))
    mib = sum(memory_mib(node.process.pid, "RssAnon") for node in cluster.nodes.values())
    figure("memory of a replica, KiB", f"{mib * 1024 / (total * REPLICATION):.1f}")

    lost = 2
    say(f"kill -9 of node {lost}")
    cluster.kill(lost)
    taken = until("others lead", lambda leader, _: leader not in (-1, lost), cluster, total)
    figure("kill -9: others lead all that it led after, s", f"{taken:.2f}")
    time.sleep(CALM_S)
    say("it returns")
    cluster.start(lost)
    begun = time.monotonic()
    until("all replicas are in sync", whole, cluster, total)
    figure("it is back, all replicas in sync after, s", f"{time.monotonic() - begun:.1f}")
    time.sleep(CALM_S)
    figure("idle CPU of each broker, % of a core", idle(cluster, idle_s))

    lost = 3
    say(f"SIGTERM to node {lost}")
    begun = time.monotonic()
    if not cluster.stop(lost):
        raise OSError(f"node {lost} did not end after SIGTERM")
    figure("SIGTERM: it has ended after, s", f"{time.monotonic() - begun:.2f}")
    taken = until("others lead", lambda leader, _: leader not in (-1, lost), cluster, total)
    figure("from then on, until others lead all, s", f"{taken:.2f}")

    say("all end, and start")
    for number in cluster.nodes:
        cluster.stop(number)
    begun = time.monotonic()
    for number in cluster.nodes:
        cluster.start(number)
    until("all are led and in sync", whole, cluster, total)
    figure("start of all, all led and in sync after, s", f"{time.monotonic() - begun:.1f}")


def main():
    folder = sys.argv[1]
    topics, each, idle_s = (int(argument) for argument in sys.argv[2:])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    nodes = range(1, NODES + 1)
    network = Namespaces(nodes) if "CHAOS_NAMESPACES" in os.environ else Loopback(nodes)
    cluster = Cluster(
        SYSTEMS["millrace"](), network, NODES, os.path.join(folder, "nodes"), disks=False
    )
    try:
        cluster.start_all()
        measure(cluster, topics, each, idle_s)
        figure("load of the machine at the end", f"{os.getloadavg()[0]:.1f}")
    except OSError as trouble:
        print(f"scale: {trouble}", file=sys.stderr)
        return 2
    finally:
        cluster.end()
    return 0


if __name__ == "__main__":
    sys.exit(main())
