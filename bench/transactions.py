"""Compares the commit rate, commit latency and coordinator failover of transactions.

Each Java producer commits one transaction after another, each with two records of 100 bytes for two
partitions. Kafka runs with its defaults, and with flush.messages=1 on both the data topic and
__transaction_state. Millrace always syncs. On three brokers, the benchmark then kills a producer's
coordinator and measures the time until that producer commits again.
"""

from itertools import product
from statistics import median

from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

from .clients.programs import TIMEOUT_S, interactive, java_program
from .common.machine import wait_for_fast_syncs
from .common.options import NAMESPACES, comparison, option
from .common.run import pids
from .common.tables import KAFKA, table
from .common.topics import SYNCED_KAFKA, UNLIMITED_RETENTION, Topics

OPTIONS = [
    *comparison(kafka_heap="512M"),
    option("--brokers", [1, 3], "the cluster sizes"),
    option("--warm-up-seconds", 25.0, "how long each cluster runs transactions unmeasured"),
    option("--seconds", 6.0, "how long each case is measured"),
    option("--kills", 3, "how often the coordinator is killed"),
    NAMESPACES,
]
NAMES = {"millrace": "Millrace", "kafka": f"{KAFKA}, defaults", SYNCED_KAFKA: f"{KAFKA}, fsync"}
TOPIC, PARTITIONS, PRODUCER_COUNTS = "commits", 12, (1, 16)
TOPICS = [TOPIC, "__transaction_state"]
# The words of the client's reply to `run`, and their formats.
MEASURES = {"rate": ",.0f", "p50-ms": ".1f", "p99-ms": ".1f"}
# The duration of unmeasured transactions after a change of settings or leaders.
SETTLE_S = 1


def alter_flush_messages(topics, operation):
    entry = ConfigEntry("flush.messages", "1", incremental_operation=operation)
    resources = [ConfigResource("topic", name, incremental_configs=[entry]) for name in TOPICS]
    for future in topics.client.incremental_alter_configs(resources).values():
        future.result()


def measure(run, cluster, topics, request):
    system, brokers = cluster.system.name, len(cluster.nodes)

    def measure_commits(name):
        request("run", max(PRODUCER_COUNTS), SETTLE_S)
        for producers in PRODUCER_COUNTS:
            values = map(float, request("run", producers, run.options.seconds))
            run.record(f"commits-{brokers}-{producers}", name, dict(zip(MEASURES, values)))

    request("run", max(PRODUCER_COUNTS), run.options.warm_up_seconds)
    # Kafka's defaults come last, when its JVM is warmest.
    if system == "kafka":
        alter_flush_messages(topics, AlterConfigOpType.SET)
        measure_commits(SYNCED_KAFKA)
        alter_flush_messages(topics, AlterConfigOpType.DELETE)
    measure_commits(system)
    for remaining in reversed(range(run.options.kills if brokers > 1 else 0)):
        node_id, seconds = request("kill", *pids(cluster))
        run.record("kill", system, {"resumed-after-s": float(seconds)})
        if remaining:
            node = cluster.nodes[int(node_id)]
            node.process.wait()
            node.start()
            topics.restore_preferred_leaders(*TOPICS)
            request("run", 1, SETTLE_S)


def commit_rows(run):
    for brokers, producers, system in product(run.options.brokers, PRODUCER_COUNTS, NAMES):
        case = f"commits-{brokers}-{producers}"
        if rate := run.values(case, system, "rate"):
            cells = [format(*run.values(case, system, name), MEASURES[name]) for name in MEASURES]
            ours = system != "millrace" and run.values(case, "millrace", "rate")
            ratio = f"{ours[0] / rate[0]:.2f}x" if ours else ""
            yield brokers, producers, NAMES[system], *cells, ratio


def kill_rows(run):
    for system, name in NAMES.items():
        if times := run.values("kill", system, "resumed-after-s"):
            yield name, len(times), f"{median(times):.2f}", f"{max(times):.2f}"


def main(run):
    client = java_program("transactions/Commits.java")
    timeout_s = TIMEOUT_S + run.options.warm_up_seconds + run.options.seconds
    for brokers, system in product(run.options.brokers, run.options.systems):
        wait_for_fast_syncs(run.directory)
        with run.cluster(system, brokers) as cluster:
            topics = Topics(cluster)
            topics.create(TOPIC, PARTITIONS, UNLIMITED_RETENTION)
            command = [*client, cluster.bootstrap, TOPIC, PARTITIONS, max(PRODUCER_COUNTS)]
            with interactive(command, cluster.directory / "client.log", " ", timeout_s) as request:
                measure(run, cluster, topics, request)
    header = ["Brokers", "Producers", "System", "Commits/s", "p50, ms", "p99, ms"]
    print(table([*header, "Millrace's rate to this"], commit_rows(run)))
    print("\nLatency is the time from `beginTransaction` until `commitTransaction` returns.\n")
    if rows := list(kill_rows(run)):
        header = ["System", "Coordinator kills", "Commits resume after, median, s", "Worst, s"]
        print(table(header, rows))
