"""Tests the dashboards and an alert with a real Prometheus that scrapes the brokers and operator.

Prometheus runs on the host and reaches the pods through the API server's proxy. Its targets have
the labels that the Prometheus operator derives from the PodMonitors.
"""

import itertools
import json
import sys
from contextlib import ExitStack
from pathlib import Path

from host_clients import E2E, new_directory
from kubernetes import (
    BROKERS,
    SYSTEM,
    Logs,
    Namespace,
    background,
    expect,
    install,
    kubectl,
    run,
    step,
    wait_until,
)

sys.path.append(str(E2E / "monitoring"))
from definitions import DASHBOARDS, JOB, NAMESPACE, VARIABLES
from prometheus import Prometheus
from workload import run_workload

# The `for` duration of MillraceBrokerDown, plus a margin.
FIRING_TIMEOUT_S = 180
# A scrape times out after one interval, and the proxy makes it slower.
INTERVAL_S = 3
CLUSTER = JOB.partition("/")[2]
# The namespace and pod selector of each PodMonitor. Both scrape the port named "admin".
POD_MONITORS = {
    JOB: (NAMESPACE, f"{BROKERS},app.kubernetes.io/instance={CLUSTER}"),
    VARIABLES["operator"]: (
        SYSTEM,
        "app.kubernetes.io/name=millrace-operator,app.kubernetes.io/instance=millrace",
    ),
}

logs = Logs()
data = Namespace(NAMESPACE)
prometheus = None


def targets(proxy, namespace, selector):
    pods = json.loads(
        kubectl("get", "pods", "--namespace", namespace, "-l", selector, "-o", "json")
    )
    return [
        target(proxy, pod, container["name"], port["containerPort"])
        for pod in pods["items"]
        if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]
        for container in pod["spec"]["containers"]
        for port in container.get("ports", [])
        if port.get("name") == "admin"
    ]


def target(proxy, pod, container, port):
    namespace, name = pod["metadata"]["namespace"], pod["metadata"]["name"]
    labels = {
        "__metrics_path__": f"/api/v1/namespaces/{namespace}/pods/{name}:{port}/proxy/metrics",
        "instance": f"{pod['status']['podIP']}:{port}",
        "namespace": namespace,
        "pod": name,
        "container": container,
        "endpoint": "admin",
    }
    return {"targets": [proxy], "labels": labels}


def apply_topic(name, partitions):
    spec = {"clusterRef": {"name": CLUSTER}, "partitions": partitions}
    data.apply_resource("KafkaTopic", name, spec)
    data.await_ready("kafkatopic", name)


def is_down_alert_active():
    return "MillraceBrokerDown" in prometheus.alerts()


with ExitStack() as processes:

    @step("Prometheus scrapes three brokers and the operator")
    def _():
        global prometheus
        install("--set", "replicas=1", "--wait")
        # The certificate panel needs TLS.
        spec = {
            "listeners": [{"name": "external", "port": 9094, "type": "nodePort", "tls": True}],
            "config": {"group.initial.rebalance.delay.ms": 0},
        }
        wait_until(
            "the API server accepts a KafkaCluster",
            lambda: data.apply_resource("KafkaCluster", CLUSTER, spec),
        )
        data.await_ready("kafkacluster", CLUSTER)
        apply_topic("orders", 6)
        command = ["kubectl", "proxy", "--port=0"]
        proxy = processes.enter_context(background(command, r"127\.0\.0\.1:\d+"))
        jobs = {job: targets(proxy, *monitor) for job, monitor in POD_MONITORS.items()}
        programs = Path(run(str(E2E / "monitoring/install-prometheus.sh"), timeout_s=600).strip())
        server = Prometheus(programs, new_directory(), jobs, INTERVAL_S)
        prometheus = processes.enter_context(server)
        wait_until(
            "four targets are up",
            lambda: prometheus.query("sum(up) == 4") or f"not yet: {prometheus.query('up')}",
        )

    @step("every query of every dashboard returns data")
    def _():
        expect("dashboards", ["cluster", "consumer-lag", "operator", "topics"], sorted(DASHBOARDS))
        status, rounds = data.listener(CLUSTER, "external"), itertools.count()
        config = {
            "bootstrap.servers": status["bootstrapServers"],
            "security.protocol": "SSL",
            "ssl.ca.pem": "\n".join(status["certificates"]),
        }

        # Some counters appear only with their first event, so a rate needs several rounds.
        def probe():
            run_workload(config)
            apply_topic(f"round-{next(rounds)}", 1)
            missing = prometheus.queries_without_data(DASHBOARDS)
            return not missing or f"not yet: {missing}"

        wait_until("every query returns data", probe, 120, INTERVAL_S)
        expect(
            "failing rules", [], [it["name"] for it in prometheus.rules() if it["health"] != "ok"]
        )

    @step("stopping a broker fires an alert, which resolves when the broker returns")
    def _():
        wait_until("a healthy cluster has no such alert", lambda: not is_down_alert_active())
        pod = f"{CLUSTER}-broker-2"
        node = data.get("pod", pod)["spec"]["nodeName"]
        firing = f'ALERTS{{alertname="MillraceBrokerDown",alertstate="firing",job="{JOB}"}}'
        # The broker's volume is local, so its pod cannot start while the node is cordoned.
        kubectl("cordon", node)
        try:
            data.kubectl("delete", "pod", pod)
            wait_until("the alert fires", lambda: prometheus.query(firing), FIRING_TIMEOUT_S, 1)
        finally:
            kubectl("uncordon", node)
        data.await_ready("kafkacluster", CLUSTER)
        wait_until("the alert resolves", lambda: not is_down_alert_active())
        kubectl("delete", "namespace", data.name, "--wait=false")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
