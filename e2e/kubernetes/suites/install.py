"""From nothing to a cluster that is used, hurt, and left alone: helm install, the first record, pods killed, the operator killed, uninstall."""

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
    until,
)

# Of what a new user waits for: from `helm install` to the first record that a cluster of three has acknowledged.
GOAL_S = 60
BOOTSTRAP = "demo-bootstrap:9092"
# With `kubectl apply`, as README has it.
CLUSTER = """
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: demo
spec: {}
"""

# It goes with its object, for which it takes an operator.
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
    began = time.monotonic()
    install()
    # The operator need not be there yet, but the API server has to know the kind.
    until("a KafkaCluster is taken", lambda: shop.apply(CLUSTER))
    installed = time.monotonic()
    shop.await_ready("kafkacluster", "demo")
    ready = time.monotonic()
    expect("records acknowledged", 1, shop.produce("first", 1, BOOTSTRAP))
    total = time.monotonic() - began
    return f"{total:.1f} s of {GOAL_S}: installed {installed - began:.1f}, ready {ready - installed:.1f}, record {total + began - ready:.1f}"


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


@step("the status says where clients connect, and which brokers there are")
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


@step("a killed broker comes back with its data, and no write with acks=all fails meanwhile")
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
    until("records flow", lambda: len(shop.events_of("steady")) > 100)
    before = shop.uids(BROKERS)
    shop.kubectl("delete", "pod", "demo-broker-1", "--grace-period=0", "--force")
    until(
        "another pod is in its place",
        lambda: (
            shop.uids(BROKERS).get("demo-broker-1", before["demo-broker-1"])
            != before["demo-broker-1"]
        ),
    )
    shop.await_ready("kafkacluster", "demo")
    shop.await_end("steady")
    events = shop.events_of("steady")
    expect(
        "records refused", [], [event for event in events if event["name"] == "producer_send_error"]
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


@step("a killed operator is replaced, and goes on where it was")
def _():
    before = shop.uids(BROKERS)
    kubectl("delete", "pod", "--namespace", SYSTEM, "-l", OPERATOR, "--grace-period=0", "--force")
    shop.kubectl("delete", "service", "demo-bootstrap")
    until(
        "the Service that was deleted is there again", lambda: shop.get("service", "demo-bootstrap")
    )
    shop.await_ready("kafkacluster", "demo")
    expect("brokers' pods", before, shop.uids(BROKERS))


@step("uninstalled and installed again, the operator finds its clusters as they were")
def _():
    before = shop.uids(BROKERS)
    shop.apply(TOPIC)
    shop.await_ready("kafkatopic", "alone")
    helm("uninstall", "millrace", "--namespace", SYSTEM, "--wait")
    expect("records acknowledged without an operator", 10, shop.produce("alone", 10, BOOTSTRAP))
    shop.kubectl("delete", "kafkatopic", "alone", "--timeout=10s")
    install()
    until(
        "the operator is ready",
        lambda: kubectl(
            "rollout", "status", "deployment/millrace", "--namespace", SYSTEM, "--timeout=1s"
        ),
    )
    shop.await_ready("kafkacluster", "demo")
    expect("brokers' pods", before, shop.uids(BROKERS))
    expect(
        "records of a topic whose object went without an operator",
        10,
        len(shop.consume("alone", 10, BOOTSTRAP)),
    )


@step("a cluster that is deleted keeps its data, and has them when it is made again")
def _():
    shop.kubectl("delete", "kafkacluster", "demo", "--wait=true")
    until("its pods are gone", lambda: not shop.uids(BROKERS))
    expect("volumes", 3, len(shop.get("persistentvolumeclaims")))
    shop.apply(CLUSTER)
    shop.await_ready("kafkacluster", "demo")
    expect(
        "records read", {str(n) for n in range(1000)}, set(shop.consume("orders", 1000, BOOTSTRAP))
    )


@step(
    "a namespace with a cluster and a topic in it can be deleted when there is no operator any more"
)
def _():
    shop.apply(TOPIC)
    shop.await_ready("kafkatopic", "alone")
    helm("uninstall", "millrace", "--namespace", SYSTEM)
    kubectl("delete", "namespace", shop.name, "--wait=false")
    until(
        "the namespace is gone",
        lambda: not kubectl("get", "namespace", shop.name, "--ignore-not-found"),
        120,
    )


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.judge()
