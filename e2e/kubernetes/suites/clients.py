"""Java, Python and Go in pods: what they state of Kafka elsewhere, and, through faults, what the judge of e2e/chaos says of all that they saw."""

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
    until,
)

STATEMENTS = ("java", "librdkafka", "sarama")
# How long one of them may take.
CLIENT_S = 600
NODE_S = 240
# It reads all there is twice before it judges.
JUDGE_S = 300
# They are written for one broker, and where it is reached.
STATED = "stated-broker-0.stated-brokers.clients.svc:9092"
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
# The clients' image is large: one node has it.
NODE = kubectl(
    "get",
    "nodes",
    "-l",
    "!node-role.kubernetes.io/control-plane",
    "-o",
    "jsonpath={.items[0].metadata.name}",
)


def cluster(name, count):
    until(
        "a KafkaCluster is taken",
        lambda: data.apply(CLUSTER.replace("NAME", name).replace("COUNT", str(count))),
    )
    data.await_ready("kafkacluster", name)


def in_sync():
    behind = data.tool(
        "judged-broker-0", "kafka-topics", "--describe", "--under-replicated-partitions"
    ).strip()
    return not behind or f"not yet: {behind}"


def settle():
    data.await_ready("kafkacluster", "judged", NODE_S)
    until("all replicas are in sync", in_sync, 120)


@step("an image of the clients is on a node")
def _():
    global image
    image = subprocess.run(
        [os.path.join(HERE, "..", "clients.sh")], check=True, stdout=subprocess.PIPE, text=True
    ).stdout.strip()
    subprocess.run(
        [os.path.join(HERE, "..", "cluster.sh"), "load", "--nodes", NODE, image], check=True
    )


for name in STATEMENTS:

    @step(f"what {name} states of Kafka holds in a pod")
    def _():
        if name == STATEMENTS[0]:
            install()
            cluster("stated", 1)
        data.run(name, image, f"statements-{name}", STATED, node=NODE)
        try:
            data.await_end(name, CLIENT_S)
        except AssertionError as why:
            failed = [
                line for line in data.kubectl("logs", name).splitlines() if line.startswith("FAIL")
            ]
            raise AssertionError("\n".join([str(why), *failed])) from why
        return f"{data.kubectl('logs', name).count('ok ')} statements"


@step("the judge's clients work")
def _():
    data.kubectl("delete", "kafkacluster", "stated")
    cluster("judged", 3)
    data.run(
        "judge",
        image,
        "chaos-beside",
        "judged-bootstrap:9092",
        "--results",
        "/tmp/results",
        "--seconds",
        1800,
        "--rate",
        20,
        node=NODE,
    )
    until("they work", lambda: "clients work" in data.kubectl("logs", "judge"), 120)


@step("a broker is killed")
def _():
    before = data.uids(BROKERS)
    data.kubectl("delete", "pod", "judged-broker-1", "--grace-period=0", "--force")
    until(
        "another pod is in its place",
        lambda: (
            data.uids(BROKERS).get("judged-broker-1", before["judged-broker-1"])
            != before["judged-broker-1"]
        ),
    )
    settle()


@step("a setting restarts all brokers, and the operator is killed meanwhile")
def _():
    before = data.uids(BROKERS)
    data.kubectl(
        "patch",
        "kafkacluster",
        "judged",
        "--type=merge",
        "-p",
        '{"spec": {"config": {"socket.request.max.bytes": 50000000}}}',
    )
    until("the first broker restarts", lambda: data.uids(BROKERS) != before)
    kubectl("delete", "pod", "--namespace", SYSTEM, "-l", OPERATOR, "--grace-period=0", "--force")
    until(
        "all brokers have restarted",
        lambda: not set(before.values()) & set(data.uids(BROKERS).values()),
        180,
    )
    settle()


@step("a broker loses its volume")
def _():
    data.kubectl("delete", "pvc", "data-judged-broker-2", "--wait=false")
    data.kubectl("delete", "pod", "judged-broker-2")
    settle()


@step("a node is stopped, and comes back")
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
        until(
            "the status names who is away",
            lambda: data.ready("kafkacluster", "judged")["status"] == "False",
            NODE_S,
        )
    finally:
        subprocess.run(["docker", "start", node], check=True, capture_output=True)
    settle()


@step("nothing was lost, doubled, reordered or skipped")
def _():
    data.kubectl("exec", "judge", "--", "sh", "-c", ": >/tmp/results/enough")
    try:
        data.await_end("judge", JUDGE_S)
    finally:
        print(data.kubectl("logs", "judge"), flush=True)
    kubectl("delete", "namespace", data.name, "--wait=false")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.judge()
