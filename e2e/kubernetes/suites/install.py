"""Tests the life cycle: helm install, first record, killed brokers and operator, and uninstall."""

import time

from kubernetes import (
    BROKERS,
    OPERATOR,
    SYSTEM,
    Logs,
    Namespace,
    expect,
    helm,
    install,
    kubectl,
    step,
    wait_until,
)

# The target time from `helm install` to the first record acknowledged by a three-broker cluster.
GOAL_S = 60
BOOTSTRAP = "demo-bootstrap:9092"
# Created with `kubectl apply`, as in the README.
CLUSTER = """
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: demo
spec: {}
"""

# With deletionPolicy Delete, deleting this object normally needs a running operator.
TOPIC = """
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: alone
spec:
  clusterRef:
    name: demo
  deletionPolicy: Delete
"""

logs = Logs()
shop = Namespace("shop")


@step("a cluster acknowledges its first record after `helm install`")
def _():
    started = time.monotonic()
    install()
    # The CRD must be established, but the operator need not be running yet.
    wait_until("the API server accepts a KafkaCluster", lambda: shop.apply(CLUSTER))
    installed = time.monotonic()
    shop.await_ready("kafkacluster", "demo")
    ready = time.monotonic()
    expect("records acknowledged", 1, shop.produce("first", 1, BOOTSTRAP))
    total = time.monotonic() - started
    return f"{total:.1f} s (goal {GOAL_S} s): installed {installed - started:.1f}, ready {ready - installed:.1f}, record {total + started - ready:.1f}"


@step("pods in other namespaces produce and consume")
def _():
    other = Namespace("elsewhere")
    expect("records acknowledged", 1000, other.produce("orders", 1000, "demo-bootstrap.shop:9092"))
    expect(
        "records read",
        {str(n) for n in range(1000)},
        set(other.consume("orders", 1000, "demo-bootstrap.shop:9092")),
    )
    kubectl("delete", "namespace", other.name, "--wait=false")


@step("the status lists the bootstrap address and the brokers")
def _():
    status = shop.get("kafkacluster", "demo")["status"]
    expect(
        "bootstrap servers",
        "demo-bootstrap.shop.svc:9092",
        status["listeners"][0]["bootstrapServers"],
    )
    expect(
        "brokers",
        [(n, f"demo-broker-{n}", True) for n in range(3)],
        [(b["id"], b["pod"], b["ready"]) for b in status["brokers"]],
    )


@step("a killed broker restarts with its data, and no acks=all write fails")
def _():
    shop.start(
        "steady",
        "kafka-verifiable-producer",
        "--bootstrap-server",
        BOOTSTRAP,
        "--topic",
        "steady",
        "--max-messages",
        3000,
        "--throughput",
        100,
        "--acks",
        -1,
    )
    wait_until("the producer is sending", lambda: len(shop.events_of("steady")) > 100)
    before = shop.uids(BROKERS)
    shop.kubectl("delete", "pod", "demo-broker-1", "--grace-period=0", "--force")
    wait_until(
        "the pod is replaced",
        lambda: (
            shop.uids(BROKERS).get("demo-broker-1", before["demo-broker-1"])
            != before["demo-broker-1"]
        ),
    )
    shop.await_ready("kafkacluster", "demo")
    shop.await_success("steady")
    events = shop.events_of("steady")
    expect(
        "failed sends", [], [event for event in events if event["name"] == "producer_send_error"]
    )
    expect(
        "records read", {str(n) for n in range(3000)}, set(shop.consume("steady", 3000, BOOTSTRAP))
    )
    after = shop.uids(BROKERS)
    expect(
        "pods that were replaced",
        ["demo-broker-1"],
        [name for name in before if before[name] != after[name]],
    )


@step("a killed operator is replaced and resumes reconciling")
def _():
    before = shop.uids(BROKERS)
    kubectl("delete", "pod", "--namespace", SYSTEM, "-l", OPERATOR, "--grace-period=0", "--force")
    shop.kubectl("delete", "service", "demo-bootstrap")
    wait_until("the deleted Service is recreated", lambda: shop.get("service", "demo-bootstrap"))
    shop.await_ready("kafkacluster", "demo")
    expect("brokers' pods", before, shop.uids(BROKERS))


@step("uninstalling and reinstalling the operator leaves clusters untouched")
def _():
    before = shop.uids(BROKERS)
    shop.apply(TOPIC)
    shop.await_ready("kafkatopic", "alone")
    helm("uninstall", "millrace", "--namespace", SYSTEM, "--wait")
    expect("records acknowledged without an operator", 10, shop.produce("alone", 10, BOOTSTRAP))
    shop.kubectl("delete", "kafkatopic", "alone", "--timeout=10s")
    install()
    wait_until(
        "the operator is ready",
        lambda: kubectl(
            "rollout", "status", "deployment/millrace", "--namespace", SYSTEM, "--timeout=1s"
        ),
    )
    shop.await_ready("kafkacluster", "demo")
    expect("brokers' pods", before, shop.uids(BROKERS))
    expect(
        "records of a topic whose KafkaTopic was deleted without an operator",
        10,
        len(shop.consume("alone", 10, BOOTSTRAP)),
    )


@step("a deleted cluster keeps its volumes, and has its data when it is recreated")
def _():
    shop.kubectl("delete", "kafkacluster", "demo", "--wait=true")
    wait_until("its pods are gone", lambda: not shop.uids(BROKERS))
    expect("volumes", 3, len(shop.get("persistentvolumeclaims")))
    shop.apply(CLUSTER)
    shop.await_ready("kafkacluster", "demo")
    expect(
        "records read", {str(n) for n in range(1000)}, set(shop.consume("orders", 1000, BOOTSTRAP))
    )


@step("a namespace with a cluster and a topic can be deleted after the operator is uninstalled")
def _():
    shop.apply(TOPIC)
    shop.await_ready("kafkatopic", "alone")
    helm("uninstall", "millrace", "--namespace", SYSTEM)
    kubectl("delete", "namespace", shop.name, "--wait=false")
    wait_until(
        "the namespace is gone",
        lambda: not kubectl("get", "namespace", shop.name, "--ignore-not-found"),
        120,
    )


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
