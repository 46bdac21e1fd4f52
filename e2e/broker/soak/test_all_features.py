"""Ages a cluster with all features and faults, and reports each property of the run as a test."""

import os
from contextlib import ExitStack, closing
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from broker.chaos.expected_warnings import NODE_FAILED, REPLICAS_MOVED
from harness import faults, logs
from harness.gateway import BROKER_UNREACHABLE
from harness.s3 import S3Server
from services.connect.outages import OUTAGE_WARNINGS

from .cluster import SoakCluster
from .combined_run import FEATURES, SERVICES, TURNOVERS, CombinedRun
from .run import STEADY_STATE_S
from .scale import BRIEF, FULL

# The ratio varies with the faults in a quarter, and with the number of appends that share a sync.
MAX_AMPLIFICATION_GROWTH = 1.2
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


@pytest.fixture(scope="module")
def run(start_module_cluster, is_long):
    seconds = int(os.environ.get("SOAK_SECONDS", 3600 if is_long else 0))
    scale = FULL if is_long or seconds >= STEADY_STATE_S else BRIEF
    with (
        logs.expecting(*WARNINGS),
        TemporaryDirectory() as directory,
        S3Server(Path(directory), "records") as store,
        closing(start_module_cluster(SoakCluster, store=store, scale=scale)) as cluster,
        ExitStack() as cleanup,
    ):
        run = CombinedRun(cluster, scale, seconds)
        run.start_workloads(start_module_cluster(), cleanup)
        run.age()
        run.cut_power()
        run.finish()
    return run


def test_brokers_notice_the_outage_of_the_store(run):
    assert "the bucket is not usable" in run.broker_logs


def test_consumers_read_from_the_bucket(run):
    assert any(metrics["millrace_remote_downloaded_bytes_total"] for metrics in run.metrics)


def test_no_record_of_the_aging_load_is_lost(run):
    run.checks["aging"].result()


@pytest.mark.parametrize("feature", FEATURES)
def test_feature_keeps_its_delivery_guarantee(run, feature):
    run.checks[feature].result()


def test_runs_are_closed_and_ingested(run):
    # A run counts as closed only once RocksDB has ingested its file.
    assert all(run.samples["broker"].quarter_medians("closed_runs")[2:])


def test_closed_runs_are_deleted(run):
    assert run.samples["broker"].has_fallen("closed_runs")


def test_retention_turns_the_store_over(run):
    assert run.samples["broker"].turnovers() >= TURNOVERS


@pytest.mark.parametrize("resource", ["files", "disk_mib"])
def test_store_is_flat_from_the_second_quarter_to_the_last(long_run, resource):
    long_run.samples["broker"].assert_flat(resource)


def test_write_amplification_is_flat_from_the_second_quarter_to_the_last(long_run):
    _, second, _, last = long_run.samples["broker"].write_amplification()
    assert last <= second * MAX_AMPLIFICATION_GROWTH


@pytest.mark.parametrize("resource", ["rss_anon_mib", "open_files", "threads"])
@pytest.mark.parametrize("server", ["broker", *SERVICES])
def test_usage_is_flat_from_the_second_quarter_to_the_last(long_run, server, resource):
    long_run.samples[server].assert_flat(resource)
