"""Runs all features at once during faults, and reports each property of the run as a test."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from broker.chaos.expected_warnings import NODE_FAILED, REPLICAS_MOVED
from broker.chaos.workloads import Queues, Transactions
from harness import faults, logs
from harness.gateway import BROKER_UNREACHABLE
from harness.s3 import S3Server
from harness.security import acl, create_acls
from services.connect.outages import OUTAGE_WARNINGS

from . import features
from .cluster import SoakCluster
from .heap_profile import profiler_environment
from .run import STEADY_STATE_S
from .samples import ProcessSamples, scrape

FEATURES = ("transactions", "share-groups", "streams", "connector", "mirror", "gateway")
SAMPLED = ("broker", "connector", "mirror", "gateway")
SAMPLE_INTERVAL_S = 2
WARNINGS = (
    *NODE_FAILED,
    *REPLICAS_MOVED,
    *OUTAGE_WARNINGS,
    *BROKER_UNREACHABLE,
    *faults.BROKER_DECOMMISSIONED,
    *faults.BUCKET_UNAVAILABLE,
    *faults.COPIER_INTERRUPTED,
)

pytestmark = pytest.mark.millrace_only("the run uses Millrace's balancer, mirror and metrics")


class CombinedRun:
    """The faults repeat in rounds for `seconds`, and at least once."""

    def __init__(self, cluster, seconds):
        self.is_brief = seconds < STEADY_STATE_S
        self._cluster, self._seconds = cluster, seconds
        self._started = time.monotonic()
        self._servers, self._workloads = {"broker": cluster.survivor}, {}

    def start_workloads(self, source, cleanup):
        cluster = self._cluster
        for user in ("app", "ANONYMOUS"):
            resources = "TOPIC", "GROUP", "TRANSACTIONAL_ID"
            create_acls(cluster, *(acl(user, resource, "*") for resource in resources))
        # The raw transactional clients also repeat transaction markers.
        create_acls(cluster, acl("ANONYMOUS", "BROKER", "kafka-cluster", "CLUSTER_ACTION"))

        load_mb_per_s = 0 if self.is_brief else 2
        workloads = {
            "streams": features.streams(cluster),
            "gateway": features.gateway(cluster),
            "mirror": features.mirror(cluster, source),
            "connector": features.connector(cluster),
            "share-groups": features.chaos_clients(cluster, Queues),
            "transactions": features.chaos_clients(cluster, Transactions, load_mb_per_s),
        }
        for name, workload in workloads.items():
            self._log(f"starting {name}")
            self._workloads[name] = cleanup.enter_context(ExitStack())
            self._servers[name] = self._workloads[name].enter_context(workload)

    def inject_faults(self):
        cluster, deadline = self._cluster, time.monotonic() + self._seconds
        self._log("upgrading")
        cluster.survivor.environment |= profiler_environment()
        cluster.upgrade()

        self.samples = {
            name: ProcessSamples(self._servers[name], cluster.directory / f"samples-{name}.csv")
            for name in SAMPLED
        }
        with features.repeating(self._take_samples, SAMPLE_INTERVAL_S):
            self._run_round()
            while time.monotonic() < deadline:
                self._run_round()
        for samples in self.samples.values():
            samples.print_summary()

    def finish(self):
        """Ends the workloads. Each future in `checks` has the outcome of one workload's checks."""
        self._log("checking")
        with ThreadPoolExecutor(len(FEATURES)) as pool:
            self.checks = {name: pool.submit(self._workloads[name].close) for name in FEATURES}

        self.metrics = [scrape(node) for node in self._cluster.nodes.values()]
        self.broker_logs = "".join(node.log() for node in self._cluster.nodes.values())
        self._log("done")

    def _run_round(self):
        outage_s = 4 if self.is_brief else 30
        self._log("killing the store")
        self._cluster.kill_store(outage_s)
        self._log("killing a broker")
        self._cluster.kill_broker(outage_s)
        self._log("replacing a broker")
        self._cluster.replace_broker()
        time.sleep(outage_s)

    def _take_samples(self):
        for samples in self.samples.values():
            samples.take()

    def _log(self, stage):
        print(f"{time.monotonic() - self._started:6.0f} s: {stage}", flush=True)


@pytest.fixture(scope="module")
def run(start_module_cluster, is_long):
    seconds = int(os.environ.get("SOAK_SECONDS", 1800 if is_long else 0))
    with (
        logs.expecting(*WARNINGS),
        TemporaryDirectory() as directory,
        S3Server(Path(directory), "records") as store,
        closing(start_module_cluster(SoakCluster, store=store)) as cluster,
        ExitStack() as cleanup,
    ):
        run = CombinedRun(cluster, seconds)
        run.start_workloads(start_module_cluster(), cleanup)
        run.inject_faults()
        run.finish()
    return run


def test_brokers_notice_the_outage_of_the_store(run):
    assert "the bucket is not usable" in run.broker_logs


def test_consumers_read_from_the_bucket(run):
    assert any(metrics["millrace_remote_downloaded_bytes_total"] for metrics in run.metrics)


@pytest.mark.parametrize("feature", FEATURES)
def test_feature_keeps_its_delivery_guarantee(run, feature):
    run.checks[feature].result()


@pytest.mark.parametrize("resource", ["rss_anon_mib", "open_files", "threads"])
@pytest.mark.parametrize("server", SAMPLED)
def test_usage_is_flat_from_the_second_quarter_to_the_last(long_run, server, resource):
    long_run.samples[server].assert_flat(resource)
