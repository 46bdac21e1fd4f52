"""Two operators: one works, the other waits. One that hangs past its lease changes nothing when it wakes up. Left alone, the one that works writes nothing."""

import json
import os
import re
import subprocess
import time
from collections import Counter
from datetime import datetime, timezone

from kubernetes import (
    BROKERS,
    OPERATOR,
    SYSTEM,
    Logs,
    Namespace,
    expect,
    install,
    kubectl,
    step,
    until,
)

# How long nothing may be asked of the API server.
QUIET_S = int(os.environ.get("QUIET_S", 60))

logs = Logs()
data = Namespace("led")


def operators():
    return {
        pod["metadata"]["name"]: pod
        for pod in json.loads(
            kubectl("get", "pods", "--namespace", SYSTEM, "-l", OPERATOR, "-o", "json")
        )["items"]
    }


def leader():
    return json.loads(kubectl("get", "lease", "millrace", "--namespace", SYSTEM, "-o", "json"))[
        "spec"
    ]["holderIdentity"]


def writes(pod):
    """How often an operator has asked the API server to change something, its lease left out."""
    metrics = kubectl("get", "--raw", f"/api/v1/namespaces/{SYSTEM}/pods/{pod}:8080/proxy/metrics")
    return sum(
        int(count)
        for count in re.findall(
            r"^millrace_operator_writes_total\{.*\} (\d+)$", metrics, re.MULTILINE
        )
    )


def requests(since):
    """What the API server says that operators have asked of it since then."""
    node = kubectl(
        "get",
        "nodes",
        "-l",
        "node-role.kubernetes.io/control-plane",
        "-o",
        "jsonpath={.items[0].metadata.name}",
    )
    lines = subprocess.run(
        ["docker", "exec", node, "cat", "/var/log/kubernetes/audit.log"],
        check=True,
        capture_output=True,
        text=True,
    ).stdout
    events = [
        event
        for event in map(json.loads, lines.splitlines())
        if event["requestReceivedTimestamp"] > since
    ]
    return Counter(
        f"{event['verb']} {event.get('objectRef', {}).get('resource', event['requestURI'])}"
        for event in events
    )


def signal(pod, name):
    """To the operator, from its node: there is no shell beside it."""
    status = pod["status"]["containerStatuses"][0]
    identity = status["containerID"].rpartition("/")[2]
    script = f"kill -{name} $(grep -l {identity} /proc/[0-9]*/cgroup 2>/dev/null | cut -d / -f 3)"
    subprocess.run(
        ["docker", "exec", pod["spec"]["nodeName"], "sh", "-c", script],
        check=True,
        capture_output=True,
    )


@step("of two operators one works")
def _():
    install("--set", "replicas=2")
    until(
        "two operators run",
        lambda: (
            len([pod for pod in operators().values() if pod["status"]["phase"] == "Running"]) == 2
        ),
    )
    until(
        "a KafkaCluster is taken",
        lambda: data.apply(
            "{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}}"
        ),
    )
    data.await_ready("kafkacluster", "events")
    until("one of those that are there leads", lambda: leader() in operators())
    expect("writes of the other", [0], [writes(name) for name in operators() if name != leader()])


@step("left alone it renews its lease, watches, and asks nothing else of the API server")
def _():
    there = lambda: {
        (item["kind"], item["metadata"]["name"]): item["metadata"]["resourceVersion"]
        for item in data.get(
            "kafkaclusters,statefulsets,services,configmaps,networkpolicies,poddisruptionbudgets,serviceaccounts"
        )
    }
    time.sleep(5)  # what the last change brought about
    versions, working, began = there(), leader(), datetime.now(timezone.utc).isoformat()
    time.sleep(QUIET_S)
    asked = requests(began)
    expect("who leads", working, leader())
    expect("objects", versions, there())
    assert asked["update leases"] + asked["patch leases"], (
        f"the audit log knows of no lease that was renewed: {dict(asked)}"
    )
    expect(
        "other requests",
        [],
        [what for what in asked if not what.startswith("watch ") and not what.endswith(" leases")],
    )
    return f"in {QUIET_S} s {dict(asked)}"


@step("one that hangs past its lease is replaced, and changes nothing when it wakes up")
def _():
    first, pods = leader(), data.uids(BROKERS)
    hanging = operators()[first]
    signal(hanging, "STOP")
    until("the other one leads", lambda: leader() != first, 60)
    # What the first one knows is old now.
    data.kubectl("scale", "kafkacluster/events", "--replicas=4")
    data.await_ready("kafkacluster", "events")
    signal(hanging, "CONT")
    until(
        "it has begun anew",
        lambda: operators()[first]["status"]["containerStatuses"][0]["restartCount"] > 0,
    )
    assert leader() != first, f"{first} took the lease back"
    data.await_ready("kafkacluster", "events")
    after = data.uids(BROKERS)
    expect("brokers", 4, len(after))
    expect("the first three", pods, {name: after.get(name) for name in pods})
    kubectl("delete", "namespace", data.name, "--wait=false")
    install("--set", "replicas=1")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.judge()
