"""Measures the time and operator memory needed to create and delete many KafkaTopics.

TOPICS sets their number (default 1,000). This suite does not run by default.
"""

import os
import re
import time

from kubernetes import OPERATOR, SYSTEM, Logs, Namespace, expect, install, kubectl, step, wait_until

COUNT = int(os.environ.get("TOPICS", 1000))
TIMEOUT_S = COUNT

logs = Logs()
data = Namespace("many")


def operator_memory_mib():
    """Returns the operator's resident memory from its metrics."""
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


def ready_statuses():
    path = "{range .items[*]}{.status.conditions[?(@.type=='Ready')].status}{'\\n'}{end}"
    return data.kubectl("get", "kafkatopics", "-o", f"jsonpath={path}").splitlines()


@step(f"{COUNT} topics are created")
def _():
    install()
    wait_until(
        "the API server accepts a KafkaCluster",
        lambda: data.apply(
            "{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}}"
        ),
    )
    data.await_ready("kafkacluster", "events")
    idle, started = operator_memory_mib(), time.monotonic()
    data.kubectl(
        "create",
        "-f",
        "-",
        stdin="\n---\n".join(
            f"{{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {{name: topic-{n}}}, "
            f"spec: {{clusterRef: {{name: events}}, partitions: 1, deletionPolicy: Delete}}}}"
            for n in range(COUNT)
        ),
    )
    sent = time.monotonic()
    wait_until(
        "all topics are ready",
        lambda: (
            ready_statuses().count("True") == COUNT or f"not yet: {ready_statuses().count('True')}"
        ),
        TIMEOUT_S,
        interval_s=1,
    )
    ready = time.monotonic()
    return f"sent in {sent - started:.0f} s, ready {ready - sent:.0f} s later; operator {idle} MiB before, {operator_memory_mib()} MiB after"


@step("all topics are deleted")
def _():
    started = time.monotonic()
    data.kubectl("delete", "kafkatopics", "--all", "--wait=false")
    wait_until(
        "all topics are gone",
        lambda: not ready_statuses() or f"not yet: {len(ready_statuses())}",
        TIMEOUT_S,
        interval_s=1,
    )
    elapsed = time.monotonic() - started
    expect("topics", "", data.tool("events-broker-0", "kafka-topics", "--list").strip())
    kubectl("delete", "namespace", data.name, "--wait=false")
    return f"in {elapsed:.0f} s; operator {operator_memory_mib()} MiB"


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
