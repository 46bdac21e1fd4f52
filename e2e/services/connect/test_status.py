"""The status and the lag of native connectors that cannot do their work."""

import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from harness import assert_stays
from harness.clients import create_topic, partition_leader
from harness.server import http

from .outages import OUTAGE_WARNINGS
from .records import send, send_numbers, wait_for_commit
from .task_warnings import RECORD_SKIPPED, connector_retries, task_failed, task_reconnects

pytestmark = pytest.mark.quick

SINKS = {
    "PostgresSink": {"connection.url": "postgres://app@{}/shop"},
    "OpenSearchSink": {"connection.url": "http://{}"},
    "AmqpSink": {"amqp.url": "amqp://{}", "jms.destination.name": "orders"},
    "S3Sink": {
        "store.url": "http://{}",
        "s3.bucket.name": "archive",
        "aws.access.key.id": "key",
        "aws.secret.access.key": "secret",
    },
}


@pytest.fixture
def cluster(start_cluster):
    cluster = start_cluster()
    create_topic(cluster, "orders")
    return cluster


def sinks_for(address):
    return [
        {"name": name, "connector.class": name, "topics": "orders"}
        | {setting: value.format(address) for setting, value in settings.items()}
        for name, settings in SINKS.items()
    ]


def file_sink(tmp_path, name, settings):
    return {"name": name, "connector.class": "FileStreamSink", "file": tmp_path / name} | settings


def wait_for_lag(worker, connector, lag):
    worker.wait_until(f"the lag of {connector} is {lag}", lambda: worker.lag(connector) == lag)


@pytest.mark.expect_warnings(task_reconnects(".*"))
def test_sink_that_has_never_reached_its_system_is_retrying(cluster, connect_worker):
    worker = connect_worker(cluster, sinks_for(f"127.0.0.1:{cluster.ports.take()}"))
    for name in SINKS:
        assert "refused" in worker.wait_for_retry(name)
        assert worker.metric("task_retrying", name) == 1
    send_numbers(cluster, "orders", range(3))
    for name in SINKS:
        wait_for_lag(worker, name, 3)
        assert worker.metric("sink_lag_records", name) == 3
    assert worker.call("GET", "/connectors?expand=lag")["S3Sink"] == {"lag": {"records": 3}}


@pytest.mark.expect_warnings(task_reconnects("no response"))
def test_sink_is_not_running_while_its_system_does_not_respond(cluster, connect_worker):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        worker = connect_worker(cluster, sinks_for(f"127.0.0.1:{silent.getsockname()[1]}"))

        def is_starting():
            return all(worker.tasks(name)[0]["state"] == "UNASSIGNED" for name in SINKS)

        assert_stays("no task is running", is_starting, 1)
        assert worker.stop() == 0


class StatusFromPath(BaseHTTPRequestHandler):
    """Answers a request for /404/ with the status 404."""

    def do_GET(self):
        self.send_error(int(self.path.strip("/")))


@pytest.mark.expect_warnings(task_failed("status 40[04]"))
def test_search_sink_fails_at_a_wrong_url_but_may_be_denied_the_root(cluster, connect_worker):
    with ThreadingHTTPServer(("127.0.0.1", 0), StatusFromPath) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        sink = {"connector.class": "OpenSearchSink", "topics": "orders"}
        sinks = [
            sink | {"name": code, "connection.url": f"{url}/{code}"}
            for code in ("400", "403", "404")
        ]
        worker = connect_worker(cluster, sinks)
        for code in ("400", "404"):
            assert f"status {code}" in worker.wait_for_failure(code)
        worker.wait_for_tasks("403")
        assert worker.stop() == 0
        server.shutdown()


@pytest.mark.expect_warnings(RECORD_SKIPPED)
def test_every_skipped_record_is_logged_on_request(cluster, connect_worker, tmp_path):
    send(cluster, "orders", ["not JSON"] * 101)
    settings = {"topics": "orders", "errors.tolerance": "all", "errors.log.enable": True}
    worker = connect_worker(cluster, [file_sink(tmp_path, "sink", settings)])
    wait_for_commit(worker, "sink", 101)
    worker.wait_until("all are logged", lambda: worker.log().count(RECORD_SKIPPED) >= 101)


# A check may also find the new topic before its partition has a leader.
@pytest.mark.expect_warnings(connector_retries("topic ordres|partition ordres-0|no topic matches"))
def test_sink_is_retrying_until_its_topic_exists(cluster, connect_worker, tmp_path):
    named = file_sink(tmp_path, "named", {"topics": "orders,ordres"})
    matching = file_sink(tmp_path, "matching", {"topics.regex": "ordre.*"})
    worker = connect_worker(cluster, [named, matching])
    assert worker.wait_for_retry("named") == "topic ordres does not exist"
    assert worker.wait_for_retry("matching") == "no topic matches topics.regex"
    assert worker.metric("task_retrying", "named") == 1
    assert worker.lag("named") is None
    assert "sink_lag_records{" not in http(f"{worker.url}/metrics").decode()
    worker.wait_until("the cause is logged", lambda: "topic ordres does not exist" in worker.log())

    create_topic(cluster, "ordres")
    for name in ("named", "matching"):
        wait_for_lag(worker, name, 0)
        assert "trace" not in worker.wait_for_tasks(name)[0]


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
def test_lag_grows_while_paused_and_is_unknown_without_kafka(cluster, connect_worker, tmp_path):
    worker = connect_worker(cluster, [file_sink(tmp_path, "sink", {"topics": "orders"})])
    worker.call("PUT", "/connectors/sink/pause")
    send_numbers(cluster, "orders", range(2))
    wait_for_lag(worker, "sink", 2)
    worker.call("PUT", "/connectors/sink/resume")
    wait_for_lag(worker, "sink", 0)
    cluster.nodes[1].kill()
    assert "Kafka" in worker.wait_for_retry("sink")
    wait_for_lag(worker, "sink", None)


@pytest.fixture
def sink_without_coordinator(start_cluster, connect_worker, tmp_path):
    """Returns a cluster and a worker whose sink was idle when its only coordinator was killed."""
    names = ("offsets.topic.replication.factor", "offsets.topic.num.partitions")
    cluster = start_cluster(nodes=3, settings=dict.fromkeys((*names, "min.insync.replicas"), 1))
    create_topic(cluster, "orders", replication_factor=3)
    send_numbers(cluster, "orders", [0])
    worker = connect_worker(cluster, [file_sink(tmp_path, "sink", {"topics": "orders"})])
    # In an empty topic, the lag would be 0 even before the task's first commit.
    wait_for_commit(worker, "sink", 1)
    wait_for_lag(worker, "sink", 0)
    worker.wait_until("the task works", lambda: "trace" not in worker.tasks("sink")[0])
    partition_leader(cluster, "__consumer_offsets", 0).kill()
    return cluster, worker


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
def test_sink_is_retrying_without_a_group_coordinator(sink_without_coordinator):
    _, worker = sink_without_coordinator
    worker.wait_until(
        "the missing coordinator is reported",
        lambda: "coordinator" in worker.tasks("sink")[0].get("trace", "").lower(),
    )
    assert worker.lag("sink") is None


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
def test_lag_is_unknown_as_soon_as_a_commit_fails(sink_without_coordinator):
    cluster, worker = sink_without_coordinator
    send_numbers(cluster, "orders", [1])
    worker.wait_for_retry("sink")
    assert worker.lag("sink") is None
