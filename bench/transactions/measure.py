"""Usage: measure.py kafka|millrace BROKERS FOLDER CLASSES

Measures one cluster, and prints one JSON object per result. run.sh describes the environment.
"""

import json
import os
import signal
import subprocess
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../e2e/chaos"))

from admin import Admin, result_of
from cluster import Cluster
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource
from network import Loopback, Namespaces
from systems import PEERS, SYSTEMS

SYSTEM, BROKERS, FOLDER, CLASSES = sys.argv[1], int(sys.argv[2]), *sys.argv[3:5]
WARM_UP_S, RUN_S = float(os.environ["WARM_UP_SECONDS"]), float(os.environ["RUN_SECONDS"])
KILLS = int(os.environ["KILLS"]) if BROKERS > 1 else 0
TOPIC, PARTITIONS, PRODUCER_COUNTS = "commits", 12, (1, 16)
TOPICS = [TOPIC, "__transaction_state"]
REPLICATION, MIN_INSYNC = (3, 2) if BROKERS > 1 else (1, 1)
SETTINGS = {
    "default.replication.factor": REPLICATION,
    "min.insync.replicas": MIN_INSYNC,
    "offsets.topic.replication.factor": REPLICATION,
    "transaction.state.log.replication.factor": REPLICATION,
    "transaction.state.log.min.isr": MIN_INSYNC,
}
IN_SYNC_TIMEOUT_S = 120
# Unmeasured transactions after a change of settings or leaders.
SETTLE_S = 1


def start_client(cluster):
    return subprocess.Popen(
        [
            *("java", "-Xmx512M", "-XX:+UseSerialGC"),
            f"-Dlog4j2.configurationFile={os.path.join(PEERS, 'log4j2-tools.yaml')}",
            *("-cp", f"{CLASSES}:{os.environ['KAFKA_JARS']}/*", "Commits", cluster.bootstrap),
            *(TOPIC, str(PARTITIONS), str(max(PRODUCER_COUNTS))),
        ],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=open(os.path.join(FOLDER, "client.log"), "w"),
        text=True,
    )


def command(client, *words):
    print(*words, file=client.stdin, flush=True)
    if not (line := client.stdout.readline()):
        raise OSError(f"the client failed at {words}, see {FOLDER}/client.log")
    return [float(word) for word in line.split()]


def report(**result):
    for stream in (sys.stdout, sys.stderr):
        print(json.dumps({"brokers": BROKERS} | result), file=stream, flush=True)


def await_in_sync(admin, topics):
    if problem := admin.await_in_sync(topics, IN_SYNC_TIMEOUT_S):
        raise OSError(f"the cluster is not in sync: {problem}")


def alter_flush_messages(admin, operation):
    entry = ConfigEntry("flush.messages", "1", incremental_operation=operation)
    resources = [ConfigResource("topic", name, incremental_configs=[entry]) for name in TOPICS]
    for future in admin.client.incremental_alter_configs(resources).values():
        result_of(future)


def measure_commits(client, system):
    command(client, "run", max(PRODUCER_COUNTS), SETTLE_S)
    for producers in PRODUCER_COUNTS:
        rate, p50_ms, p99_ms = command(client, "run", producers, RUN_S)
        report(system=system, producers=producers, rate=rate, p50_ms=p50_ms, p99_ms=p99_ms)


def measure(cluster, admin, client):
    command(client, "run", max(PRODUCER_COUNTS), WARM_UP_S)
    # Kafka's defaults come last, when its JVM is warmest.
    if SYSTEM == "kafka":
        alter_flush_messages(admin, AlterConfigOpType.SET)
        measure_commits(client, "kafka-fsync")
        alter_flush_messages(admin, AlterConfigOpType.DELETE)
    measure_commits(client, SYSTEM)
    for remaining in reversed(range(KILLS)):
        node, seconds = command(client, "kill", *(n.process.pid for n in cluster.nodes.values()))
        report(system=SYSTEM, resumed_after_s=seconds)
        if remaining:
            cluster.kill(int(node))
            cluster.start(int(node))
            await_in_sync(admin, TOPICS)
            admin.elect_preferred()
            command(client, "run", 1, SETTLE_S)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    nodes = range(1, BROKERS + 1)
    network = Namespaces(nodes) if "CHAOS_NAMESPACES" in os.environ else Loopback(nodes)
    cluster = Cluster(SYSTEMS[SYSTEM](), network, BROKERS, FOLDER, SETTINGS, disks=False)
    client = None
    try:
        cluster.start_all()
        admin = Admin(cluster)
        await_in_sync(admin, [])
        admin.create({TOPIC: PARTITIONS}, REPLICATION, MIN_INSYNC)
        await_in_sync(admin, [TOPIC])
        client = start_client(cluster)
        measure(cluster, admin, client)
    finally:
        if client:
            client.kill()
        cluster.close()


if __name__ == "__main__":
    main()
