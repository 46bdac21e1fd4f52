"""The HTTP server: TLS, browser protections, bounds, read-only mode and settings."""

import http.client
import shutil
import ssl
from contextlib import ExitStack, closing
from urllib.parse import urlsplit

import pytest
from harness import wait_until
from harness.http_api import HttpApi
from harness.server import http as fetch
from harness.tools import run

from .rest_proxy import (
    Instance,
    commit,
    committed,
    create_instance,
    media_type,
    messages,
    post_records,
    post_values,
    write,
)

CONSOLE = {"X-Millrace-Console": "1"}


def test_https_serves_a_verified_certificate_and_reloads_it(start_gateway):
    gateway = start_gateway(tls=True)
    assert gateway.rest.get("/brokers") == {"brokers": [1]}
    with pytest.raises(ssl.SSLCertVerificationError):
        HttpApi(gateway.url, ssl.create_default_context()).get("/brokers")
    with pytest.raises((OSError, http.client.HTTPException)):
        HttpApi(gateway.url.replace("https", "http")).get("/brokers")

    def served_certificate():
        with closing(gateway.rest.connect()) as connection:
            connection.connect()
            return connection.sock.getpeercert(binary_form=True)

    renewed = gateway.ca.issue("renewed", "server")
    shutil.move(renewed.pem, gateway.settings["ssl.keystore.location"])
    wait_until(
        "the new certificate is served", lambda: served_certificate() == renewed.der(), 60, 0.5
    )


@pytest.mark.parametrize(
    "headers",
    [
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"},
        {"Origin": "https://attacker.example"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "null"},
        {"Host": "attacker.example"},
        {"Host": "localhost.attacker.example", "Origin": "http://localhost.attacker.example"},
    ],
    ids=str,
)
def test_request_from_another_site_is_rejected(gateway, cluster, topic, headers):
    api = gateway.rest.with_headers(headers)
    post_records(api, topic, [{"value": 1, "partition": 0}]).assert_error(403)
    response = api.request("GET", f"/api/topics/{topic}/records")
    response.assert_error(403)
    assert "Access-Control-Allow-Origin" not in response.headers
    gateway.registry.request("GET", "/subjects", headers=headers).assert_error(403)
    assert messages(cluster, topic) == []


def test_same_origin_requests_and_links_to_the_console_are_accepted(rest, topic):
    post_values(
        rest.with_headers({"Origin": rest.url, "Sec-Fetch-Site": "same-origin"}), topic, [1]
    )
    rest.with_headers({"Host": f"localhost:{urlsplit(rest.url).port}"}).get("/topics")
    link = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
    page = rest.request("GET", "/ui/topics", headers=link | {"Sec-Fetch-Dest": "document"})
    assert page.status == 200
    for response in (page, rest.request("GET", "/topics")):
        policy = response.headers["Content-Security-Policy"]
        assert "default-src 'self'" in policy and "frame-ancestors 'none'" in policy
        assert "unsafe" not in policy
        assert response.headers["X-Content-Type-Options"] == "nosniff"


def test_allowed_hosts_replace_the_default(start_gateway):
    rest = start_gateway({"allowed.hosts": "127.0.0.1,kafka.example"}).rest
    rest.with_headers({"Host": "kafka.example"}).get("/brokers")
    rest.request("GET", "/brokers", headers={"Host": "other.example"}).assert_error(403)


def test_console_directory_cannot_be_left(start_gateway, tmp_path):
    (tmp_path / "console").mkdir()
    (tmp_path / "console" / "index.html").write_text("console")
    (tmp_path / "outside.txt").write_text("confidential")
    rest = start_gateway({"console.directory": tmp_path / "console"}).rest
    assert rest.request("GET", "/ui/").content == b"console"
    for path in (
        "../outside.txt",
        "%2e%2e/outside.txt",
        "..%2foutside.txt",
        tmp_path / "outside.txt",
    ):
        assert b"confidential" not in rest.request("GET", f"/ui/{path}").content


def test_body_is_bounded(start_gateway, cluster, topic):
    rest = start_gateway({"request.max.bytes": 10_000}).rest
    post_values(rest, topic, ["x" * 9000])
    post_records(rest, topic, [{"value": "x" * 11_000}]).assert_error(
        413, None, "request.max.bytes"
    )
    chunks = [b'{"records":[{"value":"' + b"x" * 11_000 + b'"}]}']
    headers = {"Content-Type": media_type("json")}
    rest.request("POST", f"/topics/{topic}", iter(chunks), headers).assert_error(413)
    record = {"partition_id": 0, "value": {"type": "STRING", "data": "x" * 11_000}}
    result = rest.request("POST", f"/v3/clusters/{cluster.id}/topics/{topic}/records", record)
    assert str(result.json["error_code"]).startswith("413")
    assert len(messages(cluster, topic, 0) + messages(cluster, topic, 1)) == 1


def test_deeply_nested_json_does_not_stop_the_gateway(rest, cluster, topic):
    nested = b"[" * 200_000 + b"]" * 200_000
    body = b'{"records":[{"value":%s}]}' % nested
    response = rest.request("POST", f"/topics/{topic}", body, {"Content-Type": media_type("json")})
    assert response.status < 500
    write(cluster, topic, [nested])
    assert rest.get(f"/api/topics/{topic}/records", field="0.0.0.a=1")["records"] == []
    assert rest.get(f"/api/topics/{topic}/records")["records"]


def test_instances_are_bounded(start_gateway, name):
    rest = start_gateway({"consumer.instances.max": 2}).rest
    first, _ = Instance(rest, name, "first"), Instance(rest, name, "second")
    create_instance(rest, name).assert_error(429, mentions="consumer.instances.max")
    first.delete()
    assert create_instance(rest, name).status == 200


def test_idle_instance_leaves_its_group(start_gateway, topic):
    rest = start_gateway({"consumer.instance.timeout.ms": 3000}).rest
    post_values(rest, topic, [1])
    instance = Instance(rest, topic).subscribe(topic)
    instance.read(1)
    wait_until("the group is empty", lambda: not rest.get(f"/api/groups/{topic}")["members"], 30)
    instance.request_records().assert_error(404, 40403)


def test_scans_are_bounded_and_closing_the_connection_cancels_one(start_gateway, topic):
    api = start_gateway({"scans.max": 2}).rest.below(f"/api/topics/{topic}")
    with ExitStack() as tails:
        for _ in range(2):
            next(tails.enter_context(api.events("/tail")))
        api.request("GET", "/search").assert_error(429, mentions="scans.max")
    wait_until("a scan is admitted", lambda: api.request("GET", "/search").status == 200, 30, 0.2)


def test_scan_stops_at_the_byte_limit_and_continues_from_the_cursor(start_gateway, cluster, topic):
    api = start_gateway({"scan.max.bytes": 1_000_000}).rest.below(f"/api/topics/{topic}")
    write(cluster, topic, [b"x" * 10_000] * 3000 + [b"needle"])
    pages = [api.get("/records", value="needle")]
    assert (pages[0]["reason"], pages[0]["records"]) == ("bytes", [])
    while pages[-1]["reason"] == "bytes" and len(pages) < 100:
        pages.append(api.get("/records", value="needle", cursor=pages[-1]["cursor"]))
    assert [it["offset"] for page in pages for it in page["records"]] == [3000]
    assert sum(page["scanned_records"] for page in pages) == 3001


@pytest.mark.parametrize("setting", ["read.only", "console.read.only"])
def test_read_only_mode_rejects_every_change(start_gateway, cluster, topic, setting):
    gateway = start_gateway({setting: "true"}, registry=True)
    rest = gateway.rest.with_headers(CONSOLE) if "console" in setting else gateway.rest
    write(cluster, topic, [b"1"])
    commit(cluster, topic, topic, 1)
    v3, reset = f"/v3/clusters/{cluster.id}", {"to": "earliest", "preview": False}
    for request in [
        ("POST", f"{v3}/topics", {"topic_name": f"{topic}-new"}),
        ("POST", f"{v3}/topics/{topic}/records", {"partition_id": 0}),
        ("PUT", f"{v3}/topics/{topic}/configs/retention.ms", {"value": "1"}),
        ("DELETE", f"{v3}/topics/{topic}"),
        ("POST", f"/api/groups/{topic}/reset", reset),
        ("DELETE", f"/api/groups/{topic}"),
        ("PUT", "/api/users/alice", {"password": "password"}),
        ("POST", f"/api/registry/subjects/{topic}/versions", {"schema": '"int"'}),
        ("PUT", "/api/registry/config", {"compatibility": "NONE"}),
    ]:
        print(request)
        rest.request(*request).assert_error(403)
    post_records(rest, topic, [{"value": 2, "partition": 0}]).assert_error(403)
    create_instance(rest, topic).assert_error(403)

    assert rest.get("/api/session")["read_only"]
    assert len(rest.get(f"/api/topics/{topic}/records")["records"]) == 1
    preview = rest.call("POST", f"/api/groups/{topic}/reset", reset | {"preview": True})
    assert preview[0]["target"] == 0 and committed(cluster, topic, topic) == 1
    registration = gateway.registry.request(
        "POST", f"/subjects/{topic}/versions", {"schema": '"int"'}
    )
    produced = post_records(gateway.rest, topic, [{"value": 3}])
    assert {registration.status, produced.status} == {200 if "console" in setting else 403}


def test_gateway_reports_and_outlasts_an_outage_of_the_brokers(start_cluster, start_gateway):
    cluster = start_cluster()
    gateway = start_gateway(cluster=cluster)
    gateway.rest.call("POST", f"/v3/clusters/{cluster.id}/topics", {"topic_name": "orders"})
    post_values(gateway.rest, "orders", [1])
    cluster.nodes[1].kill()
    gateway.rest.request("GET", "/api/topics/orders/records").assert_error(503)
    fetch(f"{gateway.metrics_url}/healthz")
    cluster.nodes[1].start()
    post_values(gateway.rest, "orders", [2])
    assert [it.value() for it in messages(cluster, "orders")] == [b"1", b"2"]


def test_sigterm_ends_streams_and_leaves_groups(start_gateway, rest, topic):
    gateway = start_gateway()
    post_values(rest, topic, [1])
    Instance(gateway.rest, topic).subscribe(topic).read(1)
    with gateway.rest.events(f"/api/topics/{topic}/tail") as events:
        next(events)
        assert gateway.stop() == 0
    assert rest.get(f"/api/groups/{topic}")["members"] == []


@pytest.mark.parametrize(
    "setting",
    [
        "client.sasl.jaas.config=module required;",
        "client.ssl.keystore.location=client.pem",
        "session.secret=short",
        "scans.max=many",
        "listeners=ftp://localhost:1",
    ],
)
def test_invalid_setting_is_named_at_the_start(gateway, setting):
    result = run([*gateway.command, "--override", setting], check=False)
    assert result.returncode != 0 and setting.split("=")[0] in result.stderr, result.stderr
