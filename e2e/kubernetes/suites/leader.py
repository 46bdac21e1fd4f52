"""Tests leader election between two operator replicas.

Only the leader writes, an idle leader only renews its lease, and a leader that was suspended past
its lease changes nothing when it resumes.
"""

import json
import os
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
    operator_writes,
    signal,
    step,
    wait_until,
)

# How long the idle operator is observed for unexpected API requests.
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


def requests(since):
    """Counts the operators' requests in the audit log after `since`, by verb and resource."""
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


@step("only one of two operators is active")
def _():
    install("--set", "replicas=2")
    wait_until(
        "two operators run",
        lambda: (
            len([pod for pod in operators().values() if pod["status"]["phase"] == "Running"]) == 2
        ),
    )
    wait_until(
        "the API server accepts a KafkaCluster",
        lambda: data.apply(
            "{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}}"
        ),
    )
    data.await_ready("kafkacluster", "events")
    wait_until("a running operator holds the lease", lambda: leader() in operators())
    expect(
        "writes by the standby operator",
        [0],
        [operator_writes(name) for name in operators() if name != leader()],
    )


@step("an idle operator only watches and renews its lease")
def _():
    def resource_versions():
        return {
            (item["kind"], item["metadata"]["name"]): item["metadata"]["resourceVersion"]
            for item in data.get(
                "kafkaclusters,statefulsets,services,configmaps,networkpolicies,"
                "poddisruptionbudgets,serviceaccounts,secrets"
            )
        }

    time.sleep(5)  # Let the effects of the last change finish.
    versions, first_leader, started = (
        resource_versions(),
        leader(),
        datetime.now(timezone.utc).isoformat(),
    )
    time.sleep(QUIET_S)
    counts = requests(started)
    expect("the leader", first_leader, leader())
    expect("objects", versions, resource_versions())
    assert counts["update leases"] + counts["patch leases"], (
        f"the audit log has no lease renewal: {dict(counts)}"
    )
    expect(
        "other requests",
        [],
        [
            request
            for request in counts
            if not request.startswith("watch ") and not request.endswith(" leases")
        ],
    )
    return f"in {QUIET_S} s {dict(counts)}"


@step("an operator suspended past its lease is replaced, and changes nothing when it resumes")
def _():
    first, pods = leader(), data.uids(BROKERS)
    suspended = operators()[first]
    signal(suspended, "STOP")
    wait_until("the other operator holds the lease", lambda: leader() != first, 60)
    # Make the suspended operator's view of the cluster stale.
    data.kubectl("scale", "kafkacluster/events", "--replicas=4")
    data.await_ready("kafkacluster", "events")
    signal(suspended, "CONT")
    wait_until(
        "the old leader has restarted",
        lambda: operators()[first]["status"]["containerStatuses"][0]["restartCount"] > 0,
    )
    assert leader() != first, f"{first} took the lease back"
    data.await_ready("kafkacluster", "events")
    after = data.uids(BROKERS)
    expect("brokers", 4, len(after))
    expect("the first three pods", pods, {name: after.get(name) for name in pods})
    kubectl("delete", "namespace", data.name, "--wait=false")
    install("--set", "replicas=1")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
