"""Many topics (TOPICS, 1,000): how long until all are ready, and until all are gone, and what memory the operator takes. Not one of those that run by default."""

import os
import re
import time

from kubernetes import OPERATOR, SYSTEM, Logs, Namespace, expect, install, kubectl, step, until

COUNT = int(os.environ.get("TOPICS", 1000))
PATIENCE_S = COUNT

logs = Logs()
data = Namespace("many")


def memory():
    """Of the operator, as it says itself, in MiB."""
    pod = kubectl(
        "get",
        "pods",
        "--namespace",
        SYSTEM,
        "-l",
        OPERATOR,
        "-o",
        "jsonpath={.items[0].metadata.name}",
    )
    metrics = kubectl("get", "--raw", f"/api/v1/namespaces/{SYSTEM}/pods/{pod}:8080/proxy/metrics")
    return (
        int(re.search(r"^millrace_operator_resident_memory_bytes (\d+)$", metrics, re.MULTILINE)[1])
        >> 20
    )


def states():
    path = "{range .items[*]}{.status.conditions[?(@.type=='Ready')].status}{'\\n'}{end}"
    return data.kubectl("get", "kafkatopics", "-o", f"jsonpath={path}").splitlines()


@step(f"{COUNT} topics are made")
def _():
    install()
    until(
        "a KafkaCluster is taken",
        lambda: data.apply(
            "{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}}"
        ),
    )
    data.await_ready("kafkacluster", "events")
    idle, began = memory(), time.monotonic()
    data.kubectl(
        "create",
        "-f",
        "-",
        given="\n---\n".join(
            f"{{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {{name: topic-{n}}}, spec: {{clusterRef: {{name: events}}, partitions: 1, deletionPolicy: Delete}}}}"
            for n in range(COUNT)
        ),
    )
    sent = time.monotonic()
    until(
        "all are ready",
        lambda: states().count("True") == COUNT or f"not yet: {states().count('True')}",
        PATIENCE_S,
        every_s=1,
    )
    ready = time.monotonic()
    return f"sent in {sent - began:.0f} s, ready {ready - sent:.0f} s later; operator {idle} MiB before, {memory()} MiB after"


@step("all are deleted")
def _():
    began = time.monotonic()
    data.kubectl("delete", "kafkatopics", "--all", "--wait=false")
    until(
        "all are gone", lambda: not states() or f"not yet: {len(states())}", PATIENCE_S, every_s=1
    )
    took = time.monotonic() - began
    expect("topics", "", data.tool("events-broker-0", "kafka-topics", "--list").strip())
    kubectl("delete", "namespace", data.name, "--wait=false")
    return f"in {took:.0f} s; operator {memory()} MiB"


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.judge()
