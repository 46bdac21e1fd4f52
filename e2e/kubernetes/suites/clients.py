"""Runs real clients in pods.

First the Java, Python and Go tests of e2e/clients run against one broker. Then the clients and the
checker of e2e/chaos run against three brokers while this suite injects faults.
"""

import os
import subprocess

from kubernetes import (
    BROKERS,
    HERE,
    OPERATOR,
    SYSTEM,
    Logs,
    Namespace,
    install,
    kubectl,
    step,
    wait_until,
)

CLIENTS = ("java", "librdkafka", "sarama")
# The time limit for one client's tests.
CLIENT_TIMEOUT_S = 600
NODE_TIMEOUT_S = 240
# The checker reads all records twice before it reports.
CHECKER_TIMEOUT_S = 300
# The client tests expect a single broker, and connect to its advertised address.
SINGLE_BROKER = "single-broker-0.single-brokers.clients.svc:9092"
CLUSTER = """
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata: {name: NAME}
spec:
  replicas: COUNT
  config: {group.initial.rebalance.delay.ms: 0, num.partitions: 1}
"""

logs = Logs()
data = Namespace("clients")
image = None
# The client image is large, so it is loaded on only one node.
NODE = kubectl(
    "get",
    "nodes",
    "-l",
    "!node-role.kubernetes.io/control-plane",
    "-o",
    "jsonpath={.items[0].metadata.name}",
)


def create_cluster(name, count):
    wait_until(
        "the API server accepts a KafkaCluster",
        lambda: data.apply(CLUSTER.replace("NAME", name).replace("COUNT", str(count))),
    )
    data.await_ready("kafkacluster", name)


def in_sync():
    under_replicated = data.tool(
        "faulty-broker-0", "kafka-topics", "--describe", "--under-replicated-partitions"
    ).strip()
    return not under_replicated or f"not yet: {under_replicated}"


def await_recovery():
    data.await_ready("kafkacluster", "faulty", NODE_TIMEOUT_S)
    wait_until("all replicas are in sync", in_sync, 120)


@step("the client image is loaded on a node")
def _():
    global image
    image = subprocess.run(
        [os.path.join(HERE, "..", "clients.sh")], check=True, stdout=subprocess.PIPE, text=True
    ).stdout.strip()
    subprocess.run(
        [os.path.join(HERE, "..", "cluster.sh"), "load", "--nodes", NODE, image], check=True
    )


for name in CLIENTS:

    @step(f"the {name} client tests pass in a pod")
    def _():
        if name == CLIENTS[0]:
            install()
            create_cluster("single", 1)
        data.run(name, image, f"client-tests-{name}", SINGLE_BROKER, node=NODE)
        try:
            data.await_success(name, CLIENT_TIMEOUT_S)
        except AssertionError as error:
            failed = [
                line for line in data.kubectl("logs", name).splitlines() if line.startswith("FAIL")
            ]
            raise AssertionError("\n".join([str(error), *failed])) from error
        return f"{data.kubectl('logs', name).count('ok ')} checks"


@step("the chaos clients start")
def _():
    data.kubectl("delete", "kafkacluster", "single")
    create_cluster("faulty", 3)
    data.run(
        "checker",
        image,
        "chaos-external",
        "faulty-bootstrap:9092",
        "--results",
        "/tmp/results",
        "--seconds",
        1800,
        "--rate",
        20,
        node=NODE,
    )
    wait_until(
        "the clients are running", lambda: "clients work" in data.kubectl("logs", "checker"), 120
    )


@step("a broker is killed")
def _():
    before = data.uids(BROKERS)
    data.kubectl("delete", "pod", "faulty-broker-1", "--grace-period=0", "--force")
    wait_until(
        "the pod is replaced",
        lambda: (
            data.uids(BROKERS).get("faulty-broker-1", before["faulty-broker-1"])
            != before["faulty-broker-1"]
        ),
    )
    await_recovery()


@step("a config change rolls all brokers, and the operator is killed during the roll")
def _():
    before = data.uids(BROKERS)
    data.kubectl(
        "patch",
        "kafkacluster",
        "faulty",
        "--type=merge",
        "-p",
        '{"spec": {"config": {"socket.request.max.bytes": 50000000}}}',
    )
    wait_until("the first broker restarts", lambda: data.uids(BROKERS) != before)
    kubectl("delete", "pod", "--namespace", SYSTEM, "-l", OPERATOR, "--grace-period=0", "--force")
    wait_until(
        "all brokers have restarted",
        lambda: not set(before.values()) & set(data.uids(BROKERS).values()),
        180,
    )
    await_recovery()


@step("a broker loses its volume")
def _():
    data.kubectl("delete", "pvc", "data-faulty-broker-2", "--wait=false")
    data.kubectl("delete", "pod", "faulty-broker-2")
    await_recovery()


@step("a node stops and restarts")
def _():
    nodes = {pod["spec"]["nodeName"] for pod in data.get("pods", selector=BROKERS)} - {NODE}
    workers = set(
        kubectl(
            "get",
            "nodes",
            "-l",
            "!node-role.kubernetes.io/control-plane",
            "-o",
            "jsonpath={.items[*].metadata.name}",
        ).split()
    )
    (node,) = nodes & workers
    subprocess.run(["docker", "stop", node], check=True, capture_output=True)
    try:
        wait_until(
            "the cluster is reported as not ready",
            lambda: data.ready("kafkacluster", "faulty")["status"] == "False",
            NODE_TIMEOUT_S,
        )
    finally:
        subprocess.run(["docker", "start", node], check=True, capture_output=True)
    await_recovery()


@step("nothing was lost, duplicated, reordered or skipped")
def _():
    data.kubectl("exec", "checker", "--", "sh", "-c", ": >/tmp/results/enough")
    try:
        data.await_success("checker", CHECKER_TIMEOUT_S)
    finally:
        print(data.kubectl("logs", "checker"), flush=True)
    kubectl("delete", "namespace", data.name, "--wait=false")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
