"""A bucket that is damaged, slow, absent or forbidden."""

import json
import re
import shutil
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from harness import assert_stays, wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.faults import BROKER_DOWN, BUCKET_UNAVAILABLE
from harness.metrics import metric
from harness.s3 import S3Server

from .support import (
    EARLIEST,
    EARLIEST_LOCAL,
    KAFKA_STORAGE_ERROR,
    DirectoryBucket,
    Partition,
    alter_topic,
    cluster_options,
    health,
    problems,
    topic_keys,
    values,
    wait_for_backup,
)

pytestmark = pytest.mark.millrace_only("the tests depend on Millrace's objects and status")
REQUEST_TIMED_OUT = 7


@pytest.fixture
def s3(tmp_path):
    with S3Server(tmp_path / "s3", "records") as server:
        yield server


def flip_a_bit(path, position):
    data = bytearray(path.read_bytes())
    data[position] ^= 1
    path.write_bytes(data)


DAMAGE = {
    "missing": lambda path: path.unlink(),
    "block": lambda path: flip_a_bit(path, 70),
    "footer": lambda path: flip_a_bit(path, -20),
    "truncated": lambda path: path.write_bytes(path.read_bytes()[:30]),
}


@pytest.mark.expect_warnings("tiered storage: cannot read offsets")
@pytest.mark.parametrize("damage", DAMAGE)
def test_damaged_object_is_an_error_that_names_it(start_tiered, bucket, damage):
    cluster = start_tiered()
    partition, node = Partition.create(cluster), cluster.nodes[1]
    written = partition.write_objects(3)
    key = bucket.keys(partition.directory(bucket))[1]
    original = (bucket.directory / key).read_bytes()
    DAMAGE[damage](bucket.directory / key)

    assert partition.fetch(3)["ErrorCode"] == KAFKA_STORAGE_ERROR
    assert key in node.log()
    wait_until("the status names the object", lambda: key in problems(node))
    reason = "missing" if damage == "missing" else "corrupt"
    assert metric(node, f'millrace_remote_errors_total{{operation="download",reason="{reason}"}}')
    assert partition.offset(EARLIEST) == 0
    assert partition.read_values(start=6) == written[6:]

    (bucket.directory / key).write_bytes(original)
    assert partition.read_values() == written


@pytest.mark.expect_warnings("tiered storage: cannot read offsets")
def test_lost_index_object_leaves_the_objects_that_it_lists_readable(start_tiered, bucket):
    cluster = start_tiered()
    partition, node = Partition.create(cluster), cluster.nodes[1]
    written = partition.write_objects(33, records_each=1)
    key = bucket.keys(partition.directory(bucket))[31]
    # The restart empties the cache of footers.
    node.stop()
    (bucket.directory / key).unlink()
    node.start()

    partition.wait_for(EARLIEST, 0)
    for offset in [*range(31), 32]:
        fetched = partition.fetch(offset, max_wait_ms=10_000)
        assert fetched["ErrorCode"] == 0
        assert written[offset] in fetched["Records"]
    assert partition.fetch(31, max_wait_ms=10_000)["ErrorCode"] == KAFKA_STORAGE_ERROR
    wait_until("the status names the object", lambda: key in problems(node))
    assert "offsets 31 to 31" in problems(node)


@pytest.mark.expect_warnings(*BUCKET_UNAVAILABLE, *BROKER_DOWN)
def test_hanging_store_delays_only_uploads_and_remote_reads(start_cluster, s3):
    cluster = start_cluster(**cluster_options(s3))
    partition, node = Partition.create(cluster), cluster.nodes[1]
    written = partition.write_objects(2)
    create_topic(cluster, "local")
    Partition(cluster, "local").write([b"local"])

    with s3.hanging():
        node.kill()
        node.start()
        recent = values(3000)
        partition.write(recent)
        assert partition.read_values(start=6) == recent
        # A minute is longer than the client's timeout, so a response that waited would fail.
        remote, local = partition.fetch(0, max_wait_ms=60_000, others=[("local", 0)])
        assert (remote["ErrorCode"], local["ErrorCode"]) == (0, 0)
        assert not remote["Records"] and local["Records"]
        assert partition.lookup(0, timeout_ms=300)["ErrorCode"] == REQUEST_TIMED_OUT
        wait_until("the outage is reported", lambda: "not usable" in problems(node))
        assert metric(node, "millrace_remote_storage_up") == 0
        assert metric(node, "millrace_remote_upload_delay_seconds") > 0
        assert metric(node, "millrace_remote_upload_lag_bytes") > 3_000_000
        assert_stays("no record is dropped", lambda: partition.offset(EARLIEST_LOCAL) == 6, 1)

    partition.wait_until_remote()
    assert partition.read_values() == written + recent
    wait_until("the lag is gone", lambda: metric(node, "millrace_remote_upload_delay_seconds") == 0)


@pytest.mark.expect_warnings(*BUCKET_UNAVAILABLE)
def test_pending_download_does_not_hold_local_records_beyond_max_wait(start_cluster, s3):
    # A minute is longer than the client's timeout, so a response that waited would fail.
    cluster = start_cluster(**cluster_options(s3, {"remote.fetch.max.wait.ms": 60_000}))
    partition = Partition.create(cluster)
    partition.write_objects(1)
    create_topic(cluster, "local")
    Partition(cluster, "local").write([b"local"])
    with s3.hanging():
        remote, local = partition.fetch(0, max_wait_ms=100, min_bytes=1000, others=[("local", 0)])
    assert (remote["ErrorCode"], local["ErrorCode"]) == (0, 0)
    assert not remote["Records"] and local["Records"]


@pytest.mark.expect_warnings(*BUCKET_UNAVAILABLE)
def test_wrong_credentials_are_reported_without_any_tiered_topic(start_cluster, s3):
    secret = "wrong-secret-key"
    defaults = {"remote.log.manager.task.interval.ms": None}
    cluster = start_cluster(**cluster_options(s3, defaults, {"AWS_SECRET_ACCESS_KEY": secret}))
    node = cluster.nodes[1]
    # This is shorter than the interval of the checks.
    wait_until("the status has the reason", lambda: "(denied)" in problems(node), timeout_s=20)
    assert health(node)["healthy"] == []
    assert "(denied)" in node.log() and secret not in node.log()


def test_newline_after_a_key_is_ignored(start_cluster, s3):
    environment = {name: f"{value}\n" for name, value in s3.environment.items()}
    cluster = start_cluster(**cluster_options(s3, environment=environment))
    wait_until("the bucket works", lambda: health(cluster.nodes[1])["healthy"] == [1])
    cluster.close()


@pytest.mark.expect_warnings(*BUCKET_UNAVAILABLE)
@pytest.mark.parametrize(
    ("scheme", "name", "value"),
    [
        ("s3", "AWS_SESSION_TOKEN", "top\nSECRET"),
        ("s3", "AWS_ENDPOINT", "http://SECRET host"),
        ("az", "AZURE_STORAGE_ACCOUNT_KEY", "SECRET-is-not-base64"),
        ("gs", "GOOGLE_SERVICE_ACCOUNT_KEY", json.dumps(json.dumps({"private_key": "SECRET"}))),
    ],
)
def test_malformed_credentials_are_reported_and_other_topics_work(
    start_tiered, scheme, name, value
):
    environment = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
    environment |= {"AZURE_STORAGE_ACCOUNT_NAME": "account", name: value}
    cluster = start_tiered({"millrace.remote.storage.url": f"{scheme}://records"}, environment)
    node = cluster.nodes[1]
    wait_until("the status has the reason", lambda: "(denied)" in problems(node))
    assert name.split("_")[0] in problems(node) and "SECRET" not in node.log()
    create_topic(cluster, "local")
    Partition(cluster, "local").write([b"local"])


@pytest.mark.expect_warnings(*BUCKET_UNAVAILABLE)
def test_malformed_token_file_is_reported_and_other_topics_work(start_tiered, tmp_path):
    # The client makes a header from this file, which cannot contain the newline.
    (tmp_path / "token").write_text("SECRET\n")
    environment = {
        "AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1:1/credentials",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(tmp_path / "token"),
    }
    cluster = start_tiered({"millrace.remote.storage.url": "s3://records"}, environment)
    node = cluster.nodes[1]
    wait_until("the status has the reason", lambda: "Invalid Header Value" in problems(node))
    assert "SECRET" not in node.log()
    create_topic(cluster, "local")
    Partition(cluster, "local").write([b"local"])


class InterruptingStore(BaseHTTPRequestHandler):
    """A fake S3 server that ends each download after its first byte.

    It also issues credentials that have expired, so the client reads the token file again before
    it resumes the download. The server has made that file malformed by then.
    """

    def do_GET(self):
        if self.path == "/credentials":
            keys = {"AccessKeyId": "a", "SecretAccessKey": "b", "Token": "c"}
            self.respond(200, {}, json.dumps(keys | {"Expiration": "2000-01-01T00:00:00Z"}))
        elif requested := self.headers["Range"]:
            self.server.token_file.write_text("token\n")
            start = int(requested.removeprefix("bytes=").partition("-")[0])
            headers = {"ETag": '"1"', "Last-Modified": self.date_time_string(), "Content-Length": 2}
            headers["Content-Range"] = f"bytes {start}-{start + 1}/{start + 2}"
            self.respond(206, headers, "x")
        else:
            self.send_error(503)

    def respond(self, status, headers, body):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())


@pytest.fixture
def interrupting_store(tmp_path):
    with ThreadingHTTPServer(("127.0.0.1", 0), InterruptingStore) as server:
        server.token_file = tmp_path / "token"
        server.token_file.write_text("token")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.mark.expect_warnings(*BUCKET_UNAVAILABLE)
def test_error_in_the_middle_of_a_download_fails_only_that_fetch(start_tiered, interrupting_store):
    cluster = start_tiered()
    partition, node = Partition.create(cluster), cluster.nodes[1]
    partition.write_objects(1)
    endpoint = f"http://127.0.0.1:{interrupting_store.server_port}"
    node.stop()
    node.settings["millrace.remote.storage.url"] = "s3://records"
    node.settings["millrace.remote.storage.endpoint"] = endpoint
    node.environment = {
        "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{endpoint}/credentials",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(interrupting_store.token_file),
    }
    node.start()
    wait_until("the fetch fails", lambda: partition.fetch(0)["ErrorCode"] == KAFKA_STORAGE_ERROR)
    assert re.search("cannot read offsets.*Invalid Header Value", node.log())
    partition.write([b"local"])
    assert partition.read_values(start=3) == [b"local"]


def test_lag_grows_during_a_slow_upload(start_tiered):
    cluster = start_tiered({"remote.log.manager.copy.max.bytes.per.second": 1000})
    partition, node = Partition.create(cluster), cluster.nodes[1]
    # The rate limit does not delay the first transfer. This one delays the next for 200 seconds.
    partition.write(values(1, size=200_000))
    wait_until("the first record is uploaded", lambda: partition.offset(EARLIEST_LOCAL) == 1)
    for total in (3_000_000, 6_000_000):
        partition.write(values(3000))
        wait_until(
            f"the lag exceeds {total}",
            lambda total=total: metric(node, "millrace_remote_upload_lag_bytes") > total,
        )


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_broker_that_cannot_see_the_controllers_backups_uploads_nothing(start_cluster):
    def own_directory(node):
        return {"millrace.remote.storage.url": f"file://{node.directory / 'bucket'}"}

    settings = {"remote.log.storage.system.enable": "true"}
    settings |= {"remote.log.manager.task.interval.ms": 100, "log.retention.check.interval.ms": 100}
    cluster = start_cluster(controllers=1, settings=settings, node_settings=own_directory)
    partition = Partition.create(cluster)
    partition.write(values(3000))
    assert_stays("no record is dropped", lambda: partition.offset(EARLIEST_LOCAL) == 0, 3)
    assert 1 not in health(cluster.nodes[1])["healthy"]


def restart_with(node, store):
    node.stop()
    node.settings |= store.broker_settings
    node.start()


@pytest.mark.expect_warnings("has none of the objects")
@pytest.mark.parametrize("remedy", ["revert", "disable"])
@pytest.mark.parametrize("was_used", [False, True])
def test_records_are_not_split_between_two_stores(start_tiered, bucket, tmp_path, remedy, was_used):
    cluster, other = start_tiered(), DirectoryBucket(tmp_path / "other")
    partition, node = Partition.create(cluster), cluster.nodes[1]
    if was_used:
        wait_for_backup(bucket, b"events", "/metadata/")
        node.stop()
        shutil.copytree(bucket.directory, other.directory)
        node.start()
    uploaded, later = partition.write_objects(2), values(3)
    restart_with(node, other)
    partition.write(later)
    wait_until("the mistake is reported", lambda: "none of the objects" in problems(node))
    assert_stays("nothing is uploaded", lambda: not topic_keys(other), 2)
    if remedy == "revert":
        restart_with(node, bucket)
    else:
        disable = "remote.storage.enable=false,remote.log.delete.on.disable=true"
        alter_topic(cluster, "events", disable)
        partition.wait_for(EARLIEST, len(uploaded))
        wait_until("the problem has gone", lambda: health(node)["healthy"])
        alter_topic(cluster, "events", "remote.storage.enable=true")
    partition.wait_until_remote()
    assert partition.read_values() == (uploaded + later if remedy == "revert" else later)


@pytest.mark.expect_warnings("has none of the objects")
def test_topic_deleted_while_the_url_is_wrong_is_purged_afterwards(start_tiered, bucket, tmp_path):
    cluster = start_tiered()
    Partition.create(cluster, "kept").write_objects(1)
    kept, node = topic_keys(bucket), cluster.nodes[1]
    Partition.create(cluster, "deleted").write_objects(1)
    restart_with(node, DirectoryBucket(tmp_path / "other"))
    Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "deleted")
    assert_stays("nothing is purged", lambda: "a deleted topic's objects" not in node.log(), 2)
    restart_with(node, bucket)
    wait_until("the objects are deleted", lambda: topic_keys(bucket) == kept)


def test_lost_backups_of_the_metadata_are_replaced(start_tiered, bucket, tmp_path):
    cluster = start_tiered()
    partition = Partition.create(cluster)
    written = partition.write_objects(1)
    create_topic(cluster, "last-change")
    wait_for_backup(bucket, b"last-change", "/metadata/")
    (backups,) = bucket.directory.glob("*/metadata")
    backups.rename(tmp_path / "lost")
    wait_for_backup(bucket, b"last-change", "/metadata/")
    written += partition.write_objects(1, seed=1)
    assert partition.read_values() == written


def test_broker_without_tiered_storage_refuses_to_start_with_a_tiered_topic(start_tiered, bucket):
    cluster = start_tiered()
    Partition.create(cluster).write_objects(1)
    node = cluster.nodes[1]
    node.stop()
    node.settings |= dict.fromkeys(bucket.broker_settings)
    node.checked_log.expected.append("topic events has remote.storage.enable=true")
    with pytest.raises(RuntimeError, match=r"topic events has remote\.storage\.enable=true"):
        node.start()
