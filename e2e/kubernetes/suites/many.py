"""Measures the time and operator memory needed to create and delete many KafkaTopics.

The baseline is a loop that creates as many KafkaTopics and patches their status, while no operator
runs. TOPICS sets their number (default 2,000). This suite does not run by default.
"""

import base64
import http.client
import json
import os
import re
import ssl
import tempfile
import time
from contextlib import closing
from urllib.parse import urlsplit

from kubernetes import (
    OPERATOR,
    SYSTEM,
    Logs,
    Namespace,
    expect,
    install,
    kubectl,
    operator_metrics,
    step,
    wait_until,
)

COUNT = int(os.environ.get("TOPICS", 2000))
TIMEOUT_S = max(COUNT, 60)
NAMES = [f"topic-{n}" for n in range(COUNT)]
# Resembles the status that the operator writes.
READY_STATUS = {
    "observedGeneration": 1,
    "partitions": 1,
    "replicas": 3,
    "conditions": [
        {
            "type": "Ready",
            "status": "True",
            "reason": "Ready",
            "message": "the topic matches its spec",
            "observedGeneration": 1,
            "lastTransitionTime": "2020-01-01T00:00:00Z",
        }
    ],
}

logs = Logs()
data = Namespace("many")
baseline_s = None


class TopicApi:
    """Sends sequential requests for KafkaTopics over one keep-alive connection."""

    PATH = f"/apis/millrace.dev/v1/namespaces/{data.name}/kafkatopics"

    def __init__(self):
        config = json.loads(kubectl("config", "view", "--raw", "--minify", "-o", "json"))
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        trusted = base64.b64decode(cluster["certificate-authority-data"]).decode()
        context = ssl.create_default_context(cadata=trusted)
        with tempfile.NamedTemporaryFile(buffering=0) as identity:
            for key in ("client-certificate-data", "client-key-data"):
                identity.write(base64.b64decode(user[key]))
            context.load_cert_chain(identity.name)
        address = urlsplit(cluster["server"]).netloc
        self._connection = http.client.HTTPSConnection(address, context=context, timeout=120)

    def close(self):
        self._connection.close()

    def create(self, name):
        spec = {"clusterRef": {"name": "events"}, "partitions": 1, "deletionPolicy": "Delete"}
        topic = {"apiVersion": "millrace.dev/v1", "kind": "KafkaTopic", "metadata": {"name": name}}
        self._send("POST", "", topic | {"spec": spec}).read()

    def mark_ready(self, name):
        self._send("PATCH", f"/{name}/status", {"status": READY_STATUS}).read()

    def delete(self, name):
        self._send("DELETE", f"/{name}").read()

    def await_all(self, description, is_done):
        """Waits until every topic satisfies `is_done` or is deleted.

        It watches, because repeated lists would take CPU time from the operator.
        """
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            listed = json.load(self._send("GET", ""))
            pending = {topic["metadata"]["name"] for topic in listed["items"] if not is_done(topic)}
            if not pending:
                return
            remaining_s = int(deadline - time.monotonic())
            assert remaining_s > 0, f"{len(pending)} topics not {description} after {TIMEOUT_S} s"
            version = listed["metadata"]["resourceVersion"]
            query = f"?watch=true&resourceVersion={version}&timeoutSeconds={min(remaining_s, 100)}"
            for event in map(json.loads, self._send("GET", query)):
                if event["type"] == "ERROR":
                    continue
                if event["type"] == "DELETED" or is_done(event["object"]):
                    pending.discard(event["object"]["metadata"]["name"])
                if not pending:
                    # The rest of the response is unread, so the next request must reconnect.
                    self.close()
                    return

    def _send(self, method, path, body=None):
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        content = json.dumps(body).encode() if body else None
        self._connection.request(method, self.PATH + path, content, {"Content-Type": content_type})
        response = self._connection.getresponse()
        assert response.status < 300, f"{method} {path}: {response.status} {response.read()}"
        return response


def is_ready(topic):
    conditions = topic.get("status", {}).get("conditions", [])
    return any(it["type"] == "Ready" and it["status"] == "True" for it in conditions)


def delete_all():
    with closing(TopicApi()) as api:
        for name in NAMES:
            api.delete(name)
        api.await_all("deleted", lambda _: False)


def operator_memory_mib():
    pattern = r"^millrace_operator_resident_memory_bytes (\d+)$"
    return int(re.search(pattern, operator_metrics(), re.MULTILINE)[1]) >> 20


def kafka_topics():
    return data.tool("events-broker-0", "kafka-topics", "--list").split()


@step("the cluster is ready")
def _():
    install()
    wait_until(
        "the API server accepts a KafkaCluster",
        lambda: data.apply_resource("KafkaCluster", "events", {}),
    )
    data.await_ready("kafkacluster", "events")


@step(f"a bare loop creates {COUNT} KafkaTopics and patches their status")
def _():
    global baseline_s
    install("--set", "replicas=0", "--wait")
    try:
        wait_until(
            "the operator has stopped",
            lambda: not kubectl("get", "pods", "--namespace", SYSTEM, "-l", OPERATOR, "-o", "name"),
        )
        with closing(TopicApi()) as api:
            started = time.monotonic()
            for name in NAMES:
                api.create(name)
                api.mark_ready(name)
            baseline_s = time.monotonic() - started
        delete_all()
    finally:
        install("--set", "replicas=1", "--wait")
    return f"in {baseline_s:.1f} s"


@step(f"{COUNT} topics become ready")
def _():
    # The measurement must not include the operator's start.
    spec = {"clusterRef": {"name": "events"}, "deletionPolicy": "Delete"}
    data.apply_resource("KafkaTopic", "first", spec)
    data.await_ready("kafkatopic", "first")
    data.kubectl("delete", "kafkatopic", "first")
    idle_mib = operator_memory_mib()
    with closing(TopicApi()) as api:
        started = time.monotonic()
        for name in NAMES:
            api.create(name)
        sent_s = time.monotonic() - started
        api.await_all("ready", is_ready)
        ready_s = time.monotonic() - started
    memory_mib = operator_memory_mib()
    wait_until("Kafka has every topic", lambda: set(kafka_topics()) == set(NAMES), interval_s=2)
    return (
        f"sent in {sent_s:.1f} s, ready in {ready_s:.1f} s, {ready_s / baseline_s:.2f} times the "
        f"baseline (goal 2); operator {idle_mib} MiB before, {memory_mib} MiB after (goal 64)"
    )


@step("all topics are deleted")
def _():
    started = time.monotonic()
    delete_all()
    elapsed_s = time.monotonic() - started
    expect("topics", [], kafka_topics())
    kubectl("delete", "namespace", data.name, "--wait=false")
    return f"in {elapsed_s:.0f} s; operator {operator_memory_mib()} MiB"


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
