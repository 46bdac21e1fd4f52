"""A cluster that is changed and hurt while it is used: settings, racks, more brokers, a lost volume, a stopped node, another operator, a pause."""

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
    Logs,
    Namespace,
    expect,
    install,
    kubectl,
    run,
    step,
    until,
)

BOOTSTRAP = "events-bootstrap:9092"
# The node is missed after 40 s, and its broker comes back with it.
NODE_S = 240

# What the Prometheus operator brings, as far as the API server is concerned. It stays: the next suites have it, too.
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
        f"{{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {{name: events}}, spec: {{replicas: {replicas},"
        f" rack: {{topologyKey: topology.kubernetes.io/zone}}, {spec}}}}}"
    )


def pods():
    return data.uids(BROKERS)


def is_ready(pod):
    conditions = pod["status"].get("conditions", [])
    return any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)


def ids():
    return sorted(
        broker["id"]
        for broker in data.get("kafkacluster", "events")["status"]["brokers"]
        if broker["ready"]
    )


def behind():
    """Partitions of which not all replicas are in sync."""
    return data.tool(
        "events-broker-0", "kafka-topics", "--describe", "--under-replicated-partitions"
    ).strip()


def under_load(topic):
    """With three replicas, made beforehand: nobody is to wait for it."""
    data.tool("events-broker-0", "kafka-topics", "--create", "--topic", topic, "--partitions", 6)
    return data.load(topic, BOOTSTRAP, "events-broker-0")


@step("a broker stands in the zone of its node")
def _():
    install()
    until("a KafkaCluster is taken", apply)
    data.await_ready("kafkacluster", "events")
    zones = {
        node["metadata"]["name"]: node["metadata"]["labels"]["topology.kubernetes.io/zone"]
        for node in json.loads(kubectl("get", "nodes", "-o", "json"))["items"]
    }
    wanted = {
        f"events-broker-{n}": zones[data.get("pod", f"events-broker-{n}")["spec"]["nodeName"]]
        for n in range(3)
    }
    expect("zones", {"a", "b", "c"}, set(wanted.values()))
    shown = data.tool("events-broker-0", "kafka-cluster", "list-endpoints")
    there = {line.split()[1].partition(".")[0]: line.split()[3] for line in shown.splitlines()[1:]}
    expect("racks that clients see", wanted, there)


@step("a setting that brokers take while they run restarts none")
def _():
    before = pods()
    apply("config: {log.retention.ms: 172800000}")
    data.await_ready("kafkacluster", "events")
    until(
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
    "one that they read when they start restarts them one by one, no write is refused, and a killed operator goes on with it"
)
def _():
    before, most = pods(), 0
    with under_load("rolled"):
        apply("config: {log.retention.ms: 172800000, socket.request.max.bytes: 50000000}")
        until("the first broker restarts", lambda: pods() != before)
        kubectl(
            "delete", "pod", "--namespace", SYSTEM, "-l", OPERATOR, "--grace-period=0", "--force"
        )

        def look():
            nonlocal most
            most = max(most, 3 - sum(is_ready(pod) for pod in data.get("pods", selector=BROKERS)))
            return (
                not set(before.values()) & set(pods().values())
                and data.ready("kafkacluster", "events")["status"] == "True"
            )

        until("all brokers have restarted", look, 180)
    expect("brokers that were away at once", 1, most)


@step(
    "another release of the operator restarts no broker, and finds a Prometheus operator that came meanwhile"
)
def _():
    before = pods()
    operator = lambda: kubectl(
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
    # Another image, as a registry would have it.
    run(
        "docker",
        "build",
        "--tag",
        f"{repository}:next",
        "-",
        given=f"FROM {OPERATOR_IMAGE}\nLABEL release=next\n",
    )
    run(os.path.join(HERE, "..", "cluster.sh"), "load", f"{repository}:next")
    kubectl("apply", "-f", "-", given=POD_MONITORS)
    install("--set", "image.tag=next")
    until(
        "the next operator works",
        lambda: operator() not in (old, "") and len(operator().split()) == 1,
    )
    until("the brokers are to be scraped", lambda: data.get("podmonitor", "events"))
    data.kubectl("delete", "service", "events-bootstrap")
    until("it puts back what is missing", lambda: data.get("service", "events-bootstrap"))
    data.await_ready("kafkacluster", "events")
    expect("brokers' pods", before, pods())


@step("what a cluster is not to have any more is deleted")
def _():
    before = pods()
    apply(
        "config: {log.retention.ms: 172800000, socket.request.max.bytes: 50000000}, monitoring: {podMonitor: false}, networkPolicy: {enabled: false}"
    )
    until("both are gone", lambda: not data.get("podmonitors,networkpolicies"))
    data.await_ready("kafkacluster", "events")
    expect("brokers' pods", before, pods())


@step("kubectl scale makes five brokers of three, which take partitions, and no write is refused")
def _():
    before = pods()
    with under_load("grown"):
        data.kubectl("scale", "kafkacluster/events", "--replicas=5")
        until("five brokers are ready", lambda: ids() == [0, 1, 2, 3, 4], 120)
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


@step("a broker that lost its volume is filled again, and no write is refused")
def _():
    with under_load("emptied"):
        data.kubectl("delete", "pvc", "data-events-broker-2", "--wait=false")
        data.kubectl("delete", "pod", "events-broker-2")
        data.await_ready("kafkacluster", "events")
        until("all replicas are in sync", lambda: not behind() or f"not yet: {behind()}", 120)


@step("a node is stopped and comes back, and no write is refused")
def _():
    # The operator stays, to say what it sees.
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
            until(
                "the status names who is away",
                lambda: data.ready("kafkacluster", "events")["status"] == "False",
                NODE_S,
            )
        finally:
            subprocess.run(["docker", "start", node], check=True, capture_output=True)
        data.await_ready("kafkacluster", "events", NODE_S)
        until("all replicas are in sync", lambda: not behind() or f"not yet: {behind()}", 120)


@step("a paused cluster is left as it is, and changes afterwards")
def _():
    before = pods()
    apply("paused: true, config: {socket.request.max.bytes: 60000000}", 5)
    until(
        "the status says so",
        lambda: (
            "changes wait until spec.paused is false"
            in data.ready("kafkacluster", "events").get("message", "")
        ),
    )
    data.kubectl("delete", "service", "events-bootstrap")
    time.sleep(5)  # longer than it takes otherwise
    expect("brokers' pods", before, pods())
    expect(
        "whether the Service is back",
        False,
        "events-bootstrap" in {service["metadata"]["name"] for service in data.get("services")},
    )
    apply("config: {socket.request.max.bytes: 60000000}", 5)
    until(
        "all brokers have restarted", lambda: not set(before.values()) & set(pods().values()), 240
    )
    data.await_ready("kafkacluster", "events")
    expect(
        "whether the Service is back",
        "events-bootstrap",
        data.get("service", "events-bootstrap")["metadata"]["name"],
    )


@step("two clusters know nothing of each other, and one of them deletes its data with it")
def _():
    data.apply(
        "{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: other}, spec: {replicas: 1, storage: {size: 1Gi, deletionPolicy: Delete}}}"
    )
    data.await_ready("kafkacluster", "other")
    expect("topics of the other", "", data.tool("other-broker-0", "kafka-topics", "--list").strip())
    data.kubectl("delete", "kafkacluster", "other")
    until(
        "its volume is gone",
        lambda: (
            "data-other-broker-0" not in {claim["metadata"]["name"] for claim in data.get("pvc")}
        ),
        90,
    )
    expect("volumes of the first", 5, len(data.get("pvc")))
    data.await_ready("kafkacluster", "events")
    kubectl("delete", "namespace", data.name, "--wait=false")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.judge()
