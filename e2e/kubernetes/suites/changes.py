"""Tests changes and failures of a cluster under load.

Covers racks, config changes, an operator upgrade, scaling, a lost volume, a stopped node, a
node drain and pausing.
"""

import json
import os
import subprocess
import time

from kubernetes import (
    BROKERS,
    HERE,
    OPERATOR,
    OPERATOR_IMAGE,
    SYSTEM,
    CommandError,
    Logs,
    Namespace,
    expect,
    install,
    kubectl,
    run,
    step,
    wait_until,
)

BOOTSTRAP = "events-bootstrap:9092"
# Kubernetes takes 40 s to detect a stopped node. The broker returns only when the node does.
NODE_TIMEOUT_S = 240

# A minimal stand-in for the Prometheus operator's CRD. It stays installed for later suites.
POD_MONITORS = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: podmonitors.monitoring.coreos.com
spec:
  group: monitoring.coreos.com
  names: {kind: PodMonitor, listKind: PodMonitorList, plural: podmonitors, singular: podmonitor}
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""

logs = Logs()
data = Namespace("data")


def apply(spec="", replicas=3):
    return data.apply(
        f"{{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {{name: events}}, spec: "
        f"{{replicas: {replicas},"
        f" rack: {{topologyKey: topology.kubernetes.io/zone}}, {spec}}}}}"
    )


def pods():
    return data.uids(BROKERS)


def is_ready(pod):
    conditions = pod["status"].get("conditions", [])
    return any(
        condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions
    )


def ready_broker_ids():
    return sorted(
        broker["id"]
        for broker in data.get("kafkacluster", "events")["status"]["brokers"]
        if broker["ready"]
    )


def under_replicated():
    """Returns the description of all under-replicated partitions."""
    return data.tool(
        "events-broker-0", "kafka-topics", "--describe", "--under-replicated-partitions"
    ).strip()


def under_load(topic):
    """Creates a topic up front, so that the producer need not wait, and returns a load context."""
    data.tool("events-broker-0", "kafka-topics", "--create", "--topic", topic, "--partitions", 6)
    return data.load(topic, BOOTSTRAP, "events-broker-0")


@step("each broker's rack is the zone of its node")
def _():
    install()
    wait_until("the API server accepts a KafkaCluster", apply)
    data.await_ready("kafkacluster", "events")
    zones = {
        node["metadata"]["name"]: node["metadata"]["labels"]["topology.kubernetes.io/zone"]
        for node in json.loads(kubectl("get", "nodes", "-o", "json"))["items"]
    }
    expected = {
        f"events-broker-{n}": zones[data.get("pod", f"events-broker-{n}")["spec"]["nodeName"]]
        for n in range(3)
    }
    expect("zones", {"a", "b", "c"}, set(expected.values()))
    output = data.tool("events-broker-0", "kafka-cluster", "list-endpoints")
    actual = {
        line.split()[1].partition(".")[0]: line.split()[3] for line in output.splitlines()[1:]
    }
    expect("racks that clients see", expected, actual)


@step("changing a dynamic setting restarts no broker")
def _():
    before = pods()
    apply("config: {log.retention.ms: 172800000}")
    data.await_ready("kafkacluster", "events")
    wait_until(
        "the brokers have the setting",
        lambda: (
            "log.retention.ms=172800000"
            in data.tool(
                "events-broker-0",
                "kafka-configs",
                "--describe",
                "--entity-type",
                "brokers",
                "--entity-default",
            )
        ),
    )
    expect("brokers' pods", before, pods())


@step(
    "changing a static setting rolls the brokers one at a time without failed writes, even if "
    "the operator is killed"
)
def _():
    before, max_unavailable = pods(), 0
    with under_load("rolled"):
        apply("config: {log.retention.ms: 172800000, socket.request.max.bytes: 50000000}")
        wait_until("the first broker restarts", lambda: pods() != before)
        kubectl(
            "delete", "pod", "--namespace", SYSTEM, "-l", OPERATOR, "--grace-period=0", "--force"
        )

        def probe():
            nonlocal max_unavailable
            max_unavailable = max(
                max_unavailable,
                3 - sum(is_ready(pod) for pod in data.get("pods", selector=BROKERS)),
            )
            return (
                not set(before.values()) & set(pods().values())
                and data.ready("kafkacluster", "events")["status"] == "True"
            )

        wait_until("all brokers have restarted", probe, 180)
    expect("brokers unavailable at the same time", 1, max_unavailable)


@step("an operator upgrade restarts no broker and detects a newly installed Prometheus operator")
def _():
    before = pods()

    def operator():
        return kubectl(
            "get",
            "pods",
            "--namespace",
            SYSTEM,
            "-l",
            OPERATOR,
            "--field-selector=status.phase=Running",
            "-o",
            "name",
        )

    old, (repository, _, _) = operator(), OPERATOR_IMAGE.rpartition(":")
    # Build a distinct image to stand in for a new release.
    run(
        "docker",
        "build",
        "--tag",
        f"{repository}:next",
        "-",
        stdin=f"FROM {OPERATOR_IMAGE}\nLABEL release=next\n",
    )
    run(os.path.join(HERE, "..", "cluster.sh"), "load", f"{repository}:next")
    kubectl("apply", "-f", "-", stdin=POD_MONITORS)
    install("--set", "image.tag=next")
    wait_until(
        "only the new operator is running",
        lambda: operator() not in (old, "") and len(operator().split()) == 1,
    )
    wait_until("the PodMonitor exists", lambda: data.get("podmonitor", "events"))
    data.kubectl("delete", "service", "events-bootstrap")
    wait_until("the deleted Service is recreated", lambda: data.get("service", "events-bootstrap"))
    data.await_ready("kafkacluster", "events")
    expect("brokers' pods", before, pods())


@step("disabling the PodMonitor and the NetworkPolicy deletes them")
def _():
    before = pods()
    apply(
        "config: {log.retention.ms: 172800000, socket.request.max.bytes: 50000000}, monitoring: "
        "{podMonitor: false}, networkPolicy: {enabled: false}"
    )
    wait_until("both are gone", lambda: not data.get("podmonitors,networkpolicies"))
    data.await_ready("kafkacluster", "events")
    expect("brokers' pods", before, pods())


@step("kubectl scale grows three brokers to five that accept partitions, without failed writes")
def _():
    before = pods()
    with under_load("grown"):
        data.kubectl("scale", "kafkacluster/events", "--replicas=5")
        wait_until("five brokers are ready", lambda: ready_broker_ids() == [0, 1, 2, 3, 4], 120)
        data.await_ready("kafkacluster", "events")
        data.tool(
            "events-broker-0",
            "kafka-topics",
            "--create",
            "--topic",
            "wide",
            "--partitions",
            5,
            "--replication-factor",
            5,
        )
    after = pods()
    expect("the first three pods", before, {name: after[name] for name in before})


@step("a broker that lost its volume is rebuilt without failed writes")
def _():
    with under_load("emptied"):
        data.kubectl("delete", "pvc", "data-events-broker-2", "--wait=false")
        data.kubectl("delete", "pod", "events-broker-2")
        data.await_ready("kafkacluster", "events")
        wait_until(
            "all replicas are in sync",
            lambda: not under_replicated() or f"not yet: {under_replicated()}",
            120,
        )


@step("a node stops and restarts without failed writes")
def _():
    # Pin the operator to the control plane node, so that it keeps updating the status.
    install("--set-string", r"nodeSelector.node-role\.kubernetes\.io/control-plane=")
    with under_load("stopped"):
        nodes = set(
            kubectl(
                "get",
                "nodes",
                "-l",
                "!node-role.kubernetes.io/control-plane",
                "-o",
                "jsonpath={.items[*].metadata.name}",
            ).split()
        )
        node = min(nodes - {data.get("pod", "events-broker-0")["spec"]["nodeName"]})
        subprocess.run(["docker", "stop", node], check=True, capture_output=True)
        try:
            wait_until(
                "the cluster is reported as not ready",
                lambda: data.ready("kafkacluster", "events")["status"] == "False",
                NODE_TIMEOUT_S,
            )
        finally:
            subprocess.run(["docker", "start", node], check=True, capture_output=True)
        data.await_ready("kafkacluster", "events", NODE_TIMEOUT_S)
        wait_until(
            "all replicas are in sync",
            lambda: not under_replicated() or f"not yet: {under_replicated()}",
            120,
        )


@step("a node is drained without failed writes, and no second broker is evicted meanwhile")
def _():
    def budget():
        return data.get("poddisruptionbudget", "events")

    def evict(pod):
        path = f"/api/v1/namespaces/{data.name}/pods/{pod}/eviction?dryRun=All"
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        try:
            return kubectl("create", "--raw", path, "-f", "-", stdin=json.dumps(body))
        except CommandError as error:
            return f"not evicted: {error}"

    with under_load("drained"):
        nodes = {p["spec"]["nodeName"] for p in data.get("pods", selector=BROKERS)}
        node = max(nodes - {data.get("pod", "events-broker-0")["spec"]["nodeName"]})
        on_node = [
            pod["metadata"]["name"]
            for pod in data.get("pods", selector=BROKERS)
            if pod["spec"]["nodeName"] == node
        ]
        # Local volumes tie brokers to their node, so only one of its brokers can be evicted.
        selector = f"statefulset.kubernetes.io/pod-name={on_node[0]}"
        try:
            kubectl("drain", node, "--pod-selector", selector, "--timeout=100s")
            wait_until("evictions are blocked", lambda: budget()["spec"]["maxUnavailable"] == 0)
            assert "disruption budget" in evict("events-broker-0"), "a second eviction is allowed"
        finally:
            kubectl("uncordon", node)
        wait_until("evictions are allowed again", lambda: evict("events-broker-0"), 120)
        expect("annotation", False, "evictions-blocked" in str(budget()["metadata"]))


@step("a paused cluster is not modified until it is resumed")
def _():
    before = pods()
    apply("paused: true, config: {socket.request.max.bytes: 60000000}", 5)
    wait_until(
        "the status reports the pause",
        lambda: (
            "changes wait until spec.paused is false"
            in data.ready("kafkacluster", "events").get("message", "")
        ),
    )
    data.kubectl("delete", "service", "events-bootstrap")
    time.sleep(5)  # Longer than an unpaused operator takes to recreate the Service.
    expect("brokers' pods", before, pods())
    expect(
        "whether the Service was recreated",
        False,
        "events-bootstrap" in {service["metadata"]["name"] for service in data.get("services")},
    )
    apply("config: {socket.request.max.bytes: 60000000}", 5)
    wait_until(
        "all brokers have restarted", lambda: not set(before.values()) & set(pods().values()), 240
    )
    data.await_ready("kafkacluster", "events")
    expect(
        "the recreated Service",
        "events-bootstrap",
        data.get("service", "events-bootstrap")["metadata"]["name"],
    )


@step("two clusters are independent, and deletionPolicy Delete removes only one cluster's volumes")
def _():
    data.apply(
        "{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: other}, spec: "
        "{replicas: 1, storage: {size: 1Gi, deletionPolicy: Delete}}}"
    )
    data.await_ready("kafkacluster", "other")
    expect(
        "topics of the second cluster",
        "",
        data.tool("other-broker-0", "kafka-topics", "--list").strip(),
    )
    data.kubectl("delete", "kafkacluster", "other")
    wait_until(
        "its volume is gone",
        lambda: (
            "data-other-broker-0" not in {claim["metadata"]["name"] for claim in data.get("pvc")}
        ),
        90,
    )
    expect("volumes of the first cluster", 5, len(data.get("pvc")))
    data.await_ready("kafkacluster", "events")
    kubectl("delete", "namespace", data.name, "--wait=false")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
