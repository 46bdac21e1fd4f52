"""One run of a benchmark: its options, work directory, clusters and results."""

import itertools
import math
import shutil
import sys
import time
from collections import defaultdict
from contextlib import ExitStack, closing, contextmanager
from statistics import median

from harness import Cluster
from harness.disk import Disk
from harness.network import Namespaces
from harness.systems import Kafka, Millrace

# Kafka runs without a metrics exporter and without authentication between brokers, so Millrace
# does too. The brokers are reachable only from this machine.
MILLRACE_SETTINGS = {
    "millrace.metrics.listener": "",
    "millrace.control.listener": "",
    "millrace.peer.secret.files": "",
    "millrace.peer.allow.unauthenticated": "true",
}
# The options with which kafka-server-start.sh runs the JVM, apart from the heap size.
KAFKA_JVM_OPTIONS = """-XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35
    -XX:+ExplicitGCInvokesConcurrent -Djava.awt.headless=true""".split()


def log(text):
    print(time.strftime("%T"), text, file=sys.stderr, flush=True)


def alternate(items, round_number):
    """Reverses the order in even rounds, because running first or second affects the results."""
    return list(items)[:: 1 if round_number % 2 else -1]


class Run:
    def __init__(self, options, directory):
        self.options, self.directory = options, directory
        # The round that `record` files its values under. Round 0 is a warm-up.
        self.round = 1
        # Maps (case, system, measure) to {round: values}.
        self.samples = defaultdict(dict)
        # Maps system names to directories with other builds of Millrace than the one in PROGRAMS.
        self.builds = {}
        # Sentences that a reader of the results must see, for example about failed measurements.
        self.notes = []
        self._cluster_numbers = itertools.count(1)
        self._disk_numbers = itertools.count(1)

    def rounds(self, items, max_rounds=math.inf):
        """Yields each item once in each round, in alternating order."""
        for number in range(1, min(self.options.rounds, max_rounds) + 1):
            self.round = number
            yield from alternate(items, number)

    @contextmanager
    def cluster(
        self,
        system_name,
        nodes=1,
        settings=None,
        node_settings=None,
        kind=Cluster,
        controllers=0,
        serves_metrics=False,
        disks=(),
    ):
        """Starts a cluster. At the end of the block, it is killed and its data is deleted.

        `disks` has a `Disk` for each broker, unless the data belongs in the work directory.
        """
        if system_name == "kafka":
            heap = [f"-Xmx{self.options.kafka_heap}", f"-Xms{self.options.kafka_heap}"]
            system = Kafka(server_options=[*heap, *KAFKA_JVM_OPTIONS])
        else:
            system = Millrace(self.builds.get(system_name))
            settings = MILLRACE_SETTINGS | (settings or {})
            if serves_metrics:
                # The harness then gives each node a port.
                del settings["millrace.metrics.listener"]
        directory = self.directory / f"{next(self._cluster_numbers)}-{system.name}"
        node_settings = node_settings or (_multi_broker_settings if nodes > 1 else None)
        arguments = {"nodes": nodes, "settings": settings, "node_settings": node_settings}
        with ExitStack() as cleanup:
            if self.options.namespaces:
                arguments["network"] = cleanup.enter_context(Namespaces(range(1, nodes + 1)))
            cluster = kind(system, directory, controllers=controllers, **arguments)
            for node in all_nodes(cluster):
                cleanup.callback(shutil.rmtree, node.settings["log.dirs"], ignore_errors=True)
            for node, disk in zip(cluster.nodes.values(), disks):
                disk.attach(node)
            cleanup.enter_context(cluster)
            log(f"{system_name} listens on {cluster.bootstrap} and has the PIDs {pids(cluster)}")
            yield cluster

    def disk(self, size_gib, file_system="ext4"):
        """Returns a context manager for a new `Disk`, which has no limit yet."""
        directory = self.directory / f"disk-{next(self._disk_numbers)}"
        return closing(Disk(directory, size_gib << 30, file_system, is_measured=True))

    def record(self, case, system, measures):
        """Logs {measure: value}. Except in a warm-up, also adds it to the results."""
        text = ", ".join(f"{measure} {value:g}" for measure, value in measures.items())
        log(f"round {self.round}, {system}, {case}: {text}")
        if self.round == 0:
            return
        with (self.directory / "results.tsv").open("a") as file:
            for measure, value in measures.items():
                self.samples[case, system, measure].setdefault(self.round, []).append(value)
                print(self.round, system, case, measure, value, sep="\t", file=file)

    def record_failure(self, case, system, error):
        log(f"round {self.round}, {system}, {case}: not measured: {error}")
        self.notes.append(f"The case `{case}` failed on {system} in round {self.round}.")

    def values(self, case, system, measure):
        return list(itertools.chain(*self.by_round(case, system, measure, list).values()))

    def by_round(self, case, system, measure, combine=median):
        """Returns {round: value}, where `combine` reduces the values of a round to one."""
        rounds = self.samples.get((case, system, measure), {})
        return {number: combine(values) for number, values in rounds.items()}


def all_nodes(cluster):
    """Returns the dedicated controllers and the brokers."""
    return [*cluster.controllers.values(), *cluster.nodes.values()]


def pids(*clusters):
    return [node.process.pid for cluster in clusters for node in cluster.nodes.values()]


def _multi_broker_settings(node):
    return {
        "broker.rack": f"rack-{node.id}",
        "replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector",
        "auto.create.topics.enable": "false",
    }
