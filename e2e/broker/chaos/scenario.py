"""The parameters and the stages of one chaos run."""

import os
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from harness import logs, wait_until
from harness.client_pool import STOP_TIMEOUT_S, ClientPool
from harness.clients import create_topic
from harness.faults import BUCKET_UNAVAILABLE
from harness.installed import ensure_installed, java_classes
from harness.metrics import metric
from harness.network import CLIENTS, Namespaces
from harness.s3 import S3Server, install_seaweedfs
from harness.systems import java
from harness.wire_admin import WireAdmin

from .clients.journal import Journal
from .cluster import INDEXED_SETTINGS, ChaosCluster
from .faults import FAULTS
from .nemesis import IDLE_PARTITIONS, IDLE_TOPIC, Nemesis
from .report import Report
from .workloads import RATE, Records

JAVA_SOURCES = Path(__file__).parent / "clients" / "java"
START_TIMEOUT_S = 120
INDEXING_TIMEOUT_S = 240
# How long the clients go on after the last fault.
FAULT_FREE_S = 3


def _downloaded_bytes(cluster):
    name = "millrace_remote_downloaded_bytes_total"
    return sum(metric(node, name) for node in cluster.nodes.values())


def _await_indexed_runs(cluster):
    def have_indexed():
        return all(metric(node, "millrace_indexed_bytes_total") for node in cluster.nodes.values())

    wait_until("every node has indexed runs", have_indexed, INDEXING_TIMEOUT_S, interval_s=1)


@dataclass(frozen=True)
class Scenario:
    """The docstring of the package explains the fields that have a CHAOS_* variable."""

    # These faults are injected first, in random order. They are short if `seconds` is 0.
    faults: tuple[str, ...] = ()
    # Random faults then fill the rest of this time. `weights` overrides their frequencies.
    seconds: int = 0
    weights: dict = field(default_factory=dict)
    workload: type = Records
    seed: int = 1
    nodes: int = 3
    targets: int | None = None
    rate: float = RATE
    load: float = 0
    settings: dict = field(default_factory=dict)
    # Whether the topics keep their records in SeaweedFS.
    is_tiered: bool = False
    # Whether the faults begin only once `load` has pushed records into indexed runs.
    is_indexed: bool = False
    producer_stop_timeout_s: int = STOP_TIMEOUT_S

    def with_environment(self):
        """Returns a copy with the changes that the CHAOS_* variables ask for."""
        parsers = {
            **dict.fromkeys(("seed", "seconds", "nodes", "targets"), int),
            **dict.fromkeys(("rate", "load"), float),
            "settings": lambda text: dict(setting.split("=", 1) for setting in text.split()),
        }
        changes = {
            name: parse(text)
            for name, parse in parsers.items()
            if (text := os.environ.get(f"CHAOS_{name.upper()}"))
        }
        if text := os.environ.get("CHAOS_FAULTS"):
            weights = {}
            for name, _, weight in (part.partition("=") for part in text.split(",")):
                assert name in FAULTS, f"CHAOS_FAULTS: {name} is not one of {', '.join(FAULTS)}"
                weights[name] = float(weight or FAULTS[name].weight or 1)
            changes |= {"faults": tuple(weights), "weights": dict.fromkeys(FAULTS, 0) | weights}
        return replace(self, **changes)

    def run(self, start_cluster, **cluster_options):
        """Returns the `Report`, after it has stopped the cluster and left its namespace."""
        print(self)
        # Nothing can be downloaded inside the namespace.
        java_command = partial(java, classes=java_classes(JAVA_SOURCES.glob("*.java")))
        ensure_installed("mkfs")
        settings = (INDEXED_SETTINGS if self.is_indexed else {}) | self.settings
        options = {"nodes": self.nodes, "settings": settings, **cluster_options}
        if self.is_tiered:
            install_seaweedfs()
        with (
            ExitStack() as expected_warnings,
            Namespaces(range(1, self.nodes + 1)) as network,
            self._store(network) as store,
            closing(
                start_cluster(ChaosCluster, network=network, store=store, **options)
            ) as cluster,
            ClientPool(cluster.directory / "clients") as pool,
        ):
            workload = self.workload(pool, cluster.bootstrap, java_command, self.seed, self.rate)
            with workload.servers(start_cluster):
                self._start_workload(cluster, workload)
                problems = self._inject_faults(cluster, workload, expected_warnings)
                history = workload.finish(self.producer_stop_timeout_s)
            if store and not _downloaded_bytes(cluster):
                problems.append("no consumer has read from the bucket")
            broker_logs = "".join(node.log() for node in cluster.nodes.values())
        report = Report(history, workload, problems, broker_logs)
        print(report.summary())
        return report

    @contextmanager
    def _store(self, network):
        if not self.is_tiered:
            yield None
            return
        with (
            TemporaryDirectory() as directory,
            S3Server(Path(directory), "records", network.host(CLIENTS)) as store,
        ):
            yield store

    def _start_workload(self, cluster, workload):
        admin = WireAdmin(cluster)
        admin.wait_until_in_sync([])
        workload.create_topics(self.is_tiered)
        create_topic(cluster, IDLE_TOPIC, IDLE_PARTITIONS)
        admin.wait_until_in_sync([*workload.topics, IDLE_TOPIC])
        workload.start_clients()
        if self.load:
            workload.start_background_load(self.load)
        wait_until("all clients are at work", workload.has_started, START_TIMEOUT_S)
        if self.is_indexed:
            _await_indexed_runs(cluster)
        admin.wait_until_in_sync([*workload.topics, *workload.INTERNAL_TOPICS])

    def _inject_faults(self, cluster, workload, expected_warnings):
        journal = Journal(workload.pool.directory / "nemesis.journal")
        nemesis = Nemesis(self, cluster, workload, journal)
        with journal.file:
            try:
                for name in nemesis.schedule():
                    # The warnings stay expected, because a timeout can expire after the recovery.
                    expected_warnings.enter_context(logs.expecting(*FAULTS[name].warnings))
                    if self.is_tiered:
                        # A fault of a node's network also separates it from the store.
                        expected_warnings.enter_context(logs.expecting(*BUCKET_UNAVAILABLE))
                    nemesis.run_fault(name)
                nemesis.sleep(FAULT_FREE_S)
                nemesis.await_recovery()
            except TimeoutError as error:
                # Further faults could legitimately lose records, but the history so far is valid.
                nemesis.problems.append(f"{error}: {nemesis.sync_problem()}")
        return nemesis.problems
