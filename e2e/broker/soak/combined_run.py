"""The stages of the run with all features."""

import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, suppress
from http.client import HTTPException

from broker.chaos.workloads import Queues, Transactions
from harness import wait_until
from harness.client_pool import ClientPool
from harness.security import acl, create_acls

from . import features
from .aging import AgingLoad
from .broker_samples import BrokerSamples
from .heap_profile import profiler_environment
from .run import STEADY_STATE_S
from .samples import ProcessSamples, scrape

FEATURES = ("transactions", "share-groups", "streams", "connector", "mirror", "gateway")
SERVICES = ("connector", "mirror", "gateway")
TURNOVERS = 3
# The deadline for the turnovers, in multiples of the retention time. About five are needed.
MAX_RETENTION_PERIODS = 15


class CombinedRun:
    """The faults repeat in rounds for `seconds`, and at least once.

    `samples` has the tables of the services and of the surviving broker, until the power cut.
    """

    def __init__(self, cluster, scale, seconds):
        self.is_brief = seconds < STEADY_STATE_S
        self._cluster, self._scale, self._seconds = cluster, scale, seconds
        self._started = time.monotonic()
        self._servers, self._workloads = {}, {}
        self._service_samples, self._broker_samples = {}, {}

    def start_workloads(self, source, cleanup):
        cluster = self._cluster
        for user in ("app", "ANONYMOUS"):
            resources = "TOPIC", "GROUP", "TRANSACTIONAL_ID"
            create_acls(cluster, *(acl(user, resource, "*") for resource in resources))
        # The raw transactional clients also repeat transaction markers.
        create_acls(cluster, acl("ANONYMOUS", "BROKER", "kafka-cluster", "CLUSTER_ACTION"))

        workloads = {
            "streams": features.streams(cluster),
            "gateway": features.gateway(cluster),
            "mirror": features.mirror(cluster, source),
            "connector": features.connector(cluster),
            "share-groups": features.chaos_clients(cluster, Queues),
            "transactions": features.chaos_clients(cluster, Transactions),
        }
        for name, workload in workloads.items():
            self._log(f"starting {name}")
            self._workloads[name] = cleanup.enter_context(ExitStack())
            self._servers[name] = self._workloads[name].enter_context(workload)

        self._log("starting the aging load")
        pool = cleanup.enter_context(ClientPool(cluster.directory / "aging"))
        self._load = AgingLoad(cluster, pool, self._scale)
        self._load.start()

    def age(self):
        cluster, deadline = self._cluster, time.monotonic() + self._seconds
        self._log("upgrading")
        cluster.survivor.environment |= profiler_environment()
        cluster.upgrade()

        for name in SERVICES:
            path = cluster.directory / f"samples-{name}.csv"
            self._service_samples[name] = ProcessSamples(self._servers[name], path, self._started)
        survivor = self._samples_of(cluster.survivor)

        with features.repeating(self._take_samples, self._scale.sample_interval_s):
            self._run_round()
            while time.monotonic() < deadline:
                self._run_round()

        self._await_turnovers(survivor)

        self.samples = {"broker": survivor, **self._service_samples}
        for samples in self.samples.values():
            samples.print_summary()
        print(f"turnovers: {survivor.turnovers():.1f}")
        ratios = (f"{ratio:.2f}" for ratio in survivor.write_amplification())
        print("bytes written for each byte, in each quarter:", *ratios)

    def cut_power(self):
        """Comes last, so that it hits an aged store, and its restarts hide no leak."""
        self._log("cutting the power")
        self._load.stop_retention()
        self._cluster.interrupt_power()

    def finish(self):
        """Ends the workloads. Each future in `checks` has the outcome of one workload's checks."""
        self._log("checking")
        with ThreadPoolExecutor(len(FEATURES)) as pool:
            # The final read would take the CPU from the features, which must settle in time.
            self.checks = {"aging": pool.submit(self._load.finish)}
            wait(self.checks.values())
            self.checks |= {name: pool.submit(self._workloads[name].close) for name in FEATURES}

        self.metrics = [scrape(node) for node in self._cluster.nodes.values()]
        self.broker_logs = "".join(node.log() for node in self._cluster.nodes.values())
        self._log("done")

    def _run_round(self):
        outage_s = self._scale.outage_s
        self._log("killing the store")
        self._cluster.kill_store(outage_s)
        self._log("killing a broker")
        self._cluster.kill_broker(outage_s)
        self._log("replacing a broker")
        self._cluster.replace_broker()
        time.sleep(outage_s)

    def _await_turnovers(self, samples):
        """Extends a short or slow run, without faults. After a timeout, a test reports the lack."""

        def has_turned_over():
            self._take_samples()
            return samples.turnovers() >= TURNOVERS

        self._log("waiting for retention")
        timeout_s = MAX_RETENTION_PERIODS * self._scale.retention_s
        with suppress(TimeoutError):
            description = "retention has turned the store over"
            wait_until(description, has_turned_over, timeout_s, self._scale.sample_interval_s)

    def _samples_of(self, node):
        if node.id not in self._broker_samples:
            path = self._cluster.directory / f"samples-broker-{node.id}.csv"
            disk = self._cluster.disks[node.id]
            self._broker_samples[node.id] = BrokerSamples(node, disk, path, self._started)
        return self._broker_samples[node.id]

    def _take_samples(self):
        for samples in self._service_samples.values():
            samples.take()

        load_mib = self._load.poll()
        for node in list(self._cluster.nodes.values()):
            if node is self._cluster.survivor:
                self._samples_of(node).take_at(load_mib)
            elif node.process:
                # A broker gets no row while it is down.
                with suppress(OSError, HTTPException):
                    self._samples_of(node).take_at(load_mib)

    def _log(self, stage):
        print(f"{time.monotonic() - self._started:6.0f} s: {stage}", flush=True)
