"""Runs the dashboards' queries and the alert rules against a real three-broker cluster."""

from contextlib import suppress

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.faults import BROKER_DOWN
from harness.security import SecuredCluster

from .definitions import DASHBOARDS, JOB, NAMESPACE
from .prometheus import Prometheus, broker_jobs
from .workload import run_workload

pytestmark = pytest.mark.millrace_only("Apache Kafka has other metrics")

BROKER_DASHBOARDS = {name: DASHBOARDS[name] for name in DASHBOARDS if name != "operator"}
# No operation on the bucket fails in these tests.
BUCKET_ERRORS = "millrace_remote_errors_total"
# The `for` duration of MillraceBrokerDown, plus a margin.
FIRING_TIMEOUT_S = 150
MAY_BE_PENDING = {
    # Leaderships return to the preferred replicas only periodically.
    "MillraceLeaderImbalance",
    # Messages dropped during an outage stay in the rate's window, but not long enough to fire.
    "MillracePeerMessagesDropped",
    # The test machine may be busy.
    "MillraceSlowDisk",
}


def wait_until_scraped(prometheus):
    wait_until("all brokers are scraped", lambda: prometheus.query("sum(millrace_ready) == 3"))


def wait_for_alerts(prometheus, *names):
    wait_until(f"{names} are pending or firing", lambda: prometheus.alerts().keys() >= set(names))


def test_every_query_of_the_broker_dashboards_returns_data(start_cluster, programs, tmp_path):
    # The certificate panel needs TLS, and the row for tiered storage needs a bucket.
    bucket = tmp_path / "bucket"
    bucket.mkdir()
    tiered_storage = {
        "remote.log.storage.system.enable": "true",
        "millrace.remote.storage.url": bucket.as_uri(),
    }
    cluster = start_cluster(SecuredCluster, nodes=3, settings=tiered_storage)
    create_topic(cluster, "orders", partitions=6)
    with Prometheus(programs, tmp_path, broker_jobs(cluster)) as prometheus:
        wait_until_scraped(prometheus)

        # Some counters appear only with their first event, so a rate needs several rounds.
        def has_data():
            run_workload(cluster.client_config())
            return not prometheus.queries_without_data(BROKER_DASHBOARDS, BUCKET_ERRORS)

        with suppress(TimeoutError):
            wait_until("every query returns data", has_data)
        assert prometheus.queries_without_data(BROKER_DASHBOARDS, BUCKET_ERRORS) == []
        assert [rule for rule in prometheus.rules() if rule["health"] != "ok"] == []


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_broker_failures_raise_alerts(start_cluster, programs, tmp_path):
    cluster = start_cluster(nodes=3)
    create_topic(cluster, "orders", partitions=6)
    with Prometheus(programs, tmp_path, broker_jobs(cluster)) as prometheus:
        wait_until_scraped(prometheus)

        def is_healthy():
            return prometheus.alerts().keys() <= MAY_BE_PENDING

        wait_until("a healthy cluster has no alerts", is_healthy)

        cluster.nodes[3].kill()
        wait_for_alerts(
            prometheus,
            "MillraceBrokerDown",
            "MillraceUnderReplicated",
            "MillraceMetadataMajorityAtRisk",
        )
        firing = 'ALERTS{alertname="MillraceBrokerDown",alertstate="firing"}'
        wait_until("MillraceBrokerDown fires", lambda: prometheus.query(firing), FIRING_TIMEOUT_S)
        alerts = prometheus.alerts()
        assert [name for name in alerts if alerts[name]["labels"]["severity"] == "critical"] == []
        alert = alerts["MillraceBrokerDown"]
        assert alert["labels"].items() >= {"namespace": NAMESPACE, "job": JOB}.items()
        assert alert["annotations"]["description"].startswith(f"1 broker(s) of {JOB} are down.")

        cluster.nodes[2].kill()
        wait_for_alerts(prometheus, "MillraceNoActiveController", "MillracePartitionsOffline")

        cluster.nodes[1].kill()
        wait_for_alerts(prometheus, "MillraceClusterUnavailable")

        for node in cluster.nodes.values():
            node.start(wait=False)
        wait_until("the alerts resolve after a restart", is_healthy)
        assert [rule for rule in prometheus.rules() if rule["health"] != "ok"] == []
