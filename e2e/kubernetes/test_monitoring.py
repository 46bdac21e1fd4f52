"""The dashboards and an alert, with a real Prometheus that scrapes the brokers and the operator.

Prometheus runs on the host and reaches the pods through the API server's proxy. Its targets have
the labels that the Prometheus operator derives from the PodMonitors.
"""

import itertools

import pytest
from broker.monitoring import conftest as monitoring_fixtures
from broker.monitoring.definitions import DASHBOARDS, JOB, NAMESPACE, VARIABLES
from broker.monitoring.prometheus import Prometheus
from broker.monitoring.workload import run_workload
from harness.faults import BROKER_DOWN

from .support.commands import kubectl_listener
from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.namespace import Namespace
from .support.wait import wait_for, wait_for_value

ALERT = "MillraceBrokerDown"
# The alert's `for` duration, plus a margin.
FIRING_TIMEOUT_S = 180
# A scrape times out after one interval, and the proxy makes it slower.
INTERVAL_S = 3
# The selector of the chart's PodMonitor.
OPERATOR_PODS = "app.kubernetes.io/name=millrace-operator,app.kubernetes.io/instance=millrace"

programs = monitoring_fixtures.programs


@pytest.fixture(scope="module")
def kafka(kind, operator):
    # The certificate panel needs TLS.
    listener = {"name": "external", "port": 9094, "type": "nodePort", "tls": True}
    with Namespace(kind, NAMESPACE) as namespace:
        kafka = KafkaCluster(namespace, JOB.partition("/")[2], is_secured=True)
        kafka.create(listeners=[listener], config=NO_REBALANCE_DELAY)
        kafka.add("KafkaTopic", "orders", partitions=6)
        yield kafka


@pytest.fixture(scope="module")
def prometheus(programs, operator, kafka, tmp_path_factory):
    with kubectl_listener("proxy", "--port=0") as proxy:
        jobs = {
            JOB: list(targets(proxy, kafka.namespace, kafka.selector)),
            VARIABLES["operator"]: list(targets(proxy, operator.namespace, OPERATOR_PODS)),
        }
        with Prometheus(
            programs, tmp_path_factory.mktemp("prometheus"), jobs, INTERVAL_S
        ) as server:
            yield server


def targets(proxy, namespace, selector):
    """Yields the targets of a PodMonitor for the port named "admin"."""
    for name, pod in namespace.list("pods", selector).items():
        (container,) = pod["spec"]["containers"]
        port = next(port["containerPort"] for port in container["ports"] if port["name"] == "admin")
        labels = {
            "__metrics_path__": namespace.path("pods", f"{name}:{port}", "proxy/metrics"),
            "instance": f"{pod['status']['podIP']}:{port}",
            "namespace": namespace.name,
            "pod": name,
            "container": container["name"],
            "endpoint": "admin",
        }
        yield {"targets": [proxy], "labels": labels}


def test_three_brokers_and_the_operator_are_scraped(prometheus):
    wait_for("four targets are up", lambda: prometheus.query("up == 1"), lambda up: len(up) == 4)


def test_every_query_of_every_dashboard_returns_data(kafka, prometheus):
    assert set(DASHBOARDS) == {"cluster", "consumer-lag", "operator", "topics"}
    config = {
        "bootstrap.servers": kafka.listener("external")["bootstrapServers"],
        "security.protocol": "SSL",
        "ssl.ca.pem": kafka.trusted_certificates("external"),
    }
    rounds = itertools.count()

    # Some counters appear only with their first event, so a rate needs several rounds.
    def run_round():
        run_workload(config)
        kafka.add("KafkaTopic", f"round-{next(rounds)}", partitions=1)
        # This cluster has no bucket. The monitoring suite covers the row for tiered storage.
        return prometheus.queries_without_data(DASHBOARDS, absent="millrace_remote_")

    wait_for_value("queries without data", run_round, [], interval_s=INTERVAL_S)
    assert [rule["name"] for rule in prometheus.rules() if rule["health"] != "ok"] == []


@pytest.mark.expect_warnings(*BROKER_DOWN)
@pytest.mark.parametrize("state", ["pending", pytest.param("firing", marks=pytest.mark.long)])
def test_alert_is_raised_while_a_broker_is_down(kafka, prometheus, state):
    wait_for("a healthy cluster has no such alert", lambda: ALERT not in prometheus.alerts())
    query = f'ALERTS{{alertname="{ALERT}",alertstate="{state}",job="{JOB}"}}'
    with kafka.evicted(2):
        wait_for(
            f"the alert is {state}", lambda: prometheus.query(query), timeout_s=FIRING_TIMEOUT_S
        )
    wait_for("the alert resolves", lambda: ALERT not in prometheus.alerts())
