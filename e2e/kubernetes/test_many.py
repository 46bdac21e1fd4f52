"""Creates and deletes many KafkaTopics: 200, or 2,000 with LONG=1, or as many as TOPICS says.

The test prints the time, and the operator's memory, reconciles and writes, which `-rP` shows. The
baseline for the time is a loop that creates as many KafkaTopics and patches their status while no
operator runs. To measure release builds, run `make build`, and then:

    PROGRAMS=$PWD/target/release LONG=1 e2e/pytest.sh kubernetes/test_many.py -rP
"""

import json
import os
import time
from contextlib import closing

import pytest

from .support.kafka import KafkaCluster
from .support.namespace import is_ready, manifest
from .support.wait import wait_for_value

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


class TopicApi:
    """Sends sequential requests for KafkaTopics over one keep-alive connection."""

    def __init__(self, namespace, count):
        self.names = [f"topic-{n}" for n in range(count)]
        self._connection, self._path = namespace.kind.api.connect(), namespace.path("kafkatopics")

    def close(self):
        self._connection.close()

    def create(self, name):
        spec = {"clusterRef": {"name": "events"}, "partitions": 1, "deletionPolicy": "Delete"}
        self._send("POST", "", manifest("KafkaTopic", name, spec=spec)).read()

    def mark_ready(self, name):
        self._send("PATCH", f"/{name}/status", json.dumps({"status": READY_STATUS})).read()

    def delete_all(self):
        for name in self.names:
            self._send("DELETE", f"/{name}").read()
        self.wait_for_all(lambda _: False)

    def wait_for_all(self, is_done):
        """Waits until every topic satisfies `is_done` or is deleted."""
        timeout_s = max(len(self.names), 60)
        wait_for_value("pending topics", lambda: self._watch(is_done), set(), timeout_s=timeout_s)

    def _watch(self, is_done):
        """Returns the topics that remain after one watch. Polling would slow the operator down."""
        with closing(self._connection):
            listed = json.load(self._send("GET", ""))
            pending = {topic["metadata"]["name"] for topic in listed["items"] if not is_done(topic)}
            version = listed["metadata"]["resourceVersion"]
            lines = self._send("GET", f"?watch=true&resourceVersion={version}&timeoutSeconds=60")
            while pending and (line := lines.readline()):
                event = json.loads(line)
                if event["type"] == "ERROR":
                    break
                if event["type"] == "DELETED" or is_done(event["object"]):
                    pending.discard(event["object"]["metadata"]["name"])
            return pending

    def _send(self, method, path, body=""):
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Content-Type": content_type}
        self._connection.request(method, self._path + path, body.encode(), headers)
        response = self._connection.getresponse()
        assert response.status < 300, f"{method} {path}: {response.read()}"
        return response


@pytest.fixture
def topics(namespace, is_long):
    count = int(os.environ.get("TOPICS", 2000 if is_long else 200))
    with closing(TopicApi(namespace, count)) as api:
        yield api


@pytest.fixture
def baseline_s(operator, topics):
    with operator.configured(replicas=0):
        started = time.monotonic()
        for name in topics.names:
            topics.create(name)
            topics.mark_ready(name)
        elapsed_s = time.monotonic() - started
        topics.delete_all()
    return elapsed_s


@pytest.mark.timeout(3600)
def test_many_topics_are_created_and_deleted(operator, namespace, topics, baseline_s):
    def report(event):
        elapsed_s = time.monotonic() - started
        memory_mib = operator.metric("resident_memory_bytes") >> 20
        print(
            f"{event} after {elapsed_s:.1f} s; the operator uses {memory_mib} MiB, and has made "
            f"{operator.metric('reconciles_total')} reconciles and {operator.writes()} writes"
        )

    kafka = KafkaCluster(namespace, "events").create()
    # The measurement must not include the operator's first connection to the brokers.
    kafka.add("KafkaTopic", "first", deletionPolicy="Delete")
    namespace.kubectl("delete", "kafkatopic", "first")

    print(f"the baseline is {baseline_s:.1f} s; the goal for 2,000 topics is 40 s, with 64 MiB")
    started = time.monotonic()
    report("idle")
    started = time.monotonic()
    for name in topics.names:
        topics.create(name)
    report("sent")
    topics.wait_for_all(is_ready)
    report("ready")
    wait_for_value("Kafka's topics", kafka.topics, set(topics.names), interval_s=2)

    started = time.monotonic()
    topics.delete_all()
    report("deleted")
    assert kafka.topics() == set()
