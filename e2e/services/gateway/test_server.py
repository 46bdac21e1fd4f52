"""The HTTP server: TLS, browser protections, read-only mode and settings."""

import http.client
import shutil
import socket
import ssl
import subprocess
from contextlib import closing
from urllib.parse import urlsplit

import pytest
from harness import wait_until
from harness.cluster import write_properties
from harness.gateway import BROKER_UNREACHABLE, Gateway
from harness.http_api import HttpApi
from harness.server import http as fetch
from harness.tools import run
from harness.topic_data import commit, committed, messages, write

from .rest_proxy import Instance, create_instance, post_records, post_values

pytestmark = pytest.mark.quick

CONSOLE = {"X-Millrace-Console": "1"}


def test_no_listener_serves_until_all_are_bound(cluster, tmp_path):
    gateway = Gateway(cluster, tmp_path)
    registry = urlsplit(gateway.registry_url)
    write_properties(tmp_path / "gateway.properties", gateway.settings)

    with closing(gateway.ports), socket.create_server((registry.hostname, registry.port)):
        result = subprocess.run(gateway.command, capture_output=True, text=True, timeout=60)

    output = result.stdout + result.stderr
    assert f"cannot listen on {gateway.registry_url}" in output
    assert "serving the" not in output


def test_https_serves_a_verified_certificate_and_reloads_it(start_gateway, cluster):
    gateway = start_gateway(cluster, tls=True)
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
        # Over plain HTTP, this is the only sign that an image on another site caused a GET.
        {"Referer": "http://attacker.example/page"},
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


def test_allowed_hosts_replace_the_default(start_gateway, cluster):
    rest = start_gateway(cluster, {"allowed.hosts": "127.0.0.1,kafka.example"}).rest
    rest.with_headers({"Host": "kafka.example"}).get("/brokers")
    rest.request("GET", "/brokers", headers={"Host": "other.example"}).assert_error(403)


def test_console_directory_cannot_be_left(start_gateway, cluster, tmp_path):
    (tmp_path / "console").mkdir()
    (tmp_path / "console" / "index.html").write_text("console")
    (tmp_path / "outside.txt").write_text("confidential")
    rest = start_gateway(cluster, {"console.directory": tmp_path / "console"}).rest
    assert rest.request("GET", "/ui/").content == b"console"
    for path in (
        "../outside.txt",
        "%2e%2e/outside.txt",
        "..%2foutside.txt",
        tmp_path / "outside.txt",
    ):
        assert b"confidential" not in rest.request("GET", f"/ui/{path}").content


@pytest.mark.parametrize("setting", ["read.only", "console.read.only"])
def test_read_only_mode_rejects_every_change(start_gateway, cluster, topic, setting):
    gateway = start_gateway(cluster, {setting: "true"}, registry=True)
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
        ("PUT", f"{v3}/groups/{topic}/configs/share.auto.offset.reset", {"value": "earliest"}),
        ("DELETE", f"/api/groups/{topic}"),
        ("POST", f"/api/groups/{topic}/saves/1/restore"),
        ("POST", f"/api/deleted-topics/{cluster.id}/undelete", {}),
        ("DELETE", f"/api/deleted-topics/{cluster.id}"),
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


@pytest.mark.expect_warnings(*BROKER_UNREACHABLE)
def test_gateway_reports_and_outlasts_an_outage_of_the_brokers(start_cluster, start_gateway):
    cluster = start_cluster()
    gateway = start_gateway(cluster, {"client.default.api.timeout.ms": 4000})
    gateway.rest.call("POST", f"/v3/clusters/{cluster.id}/topics", {"topic_name": "orders"})
    post_values(gateway.rest, "orders", [1])
    cluster.nodes[1].kill()
    gateway.rest.request("GET", "/api/topics/orders/records").assert_error(503)
    fetch(f"{gateway.metrics_url}/healthz")
    cluster.nodes[1].start()
    post_values(gateway.rest, "orders", [2])
    assert [message.value() for message in messages(cluster, "orders")] == [b"1", b"2"]


def test_sigterm_ends_streams_and_leaves_groups(start_gateway, cluster, rest, topic):
    gateway = start_gateway(cluster)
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


def test_listeners_without_a_host_accept_ipv4_and_ipv6(cluster, tmp_path):
    gateway = Gateway(cluster, tmp_path / "gateway", registry=False)
    for name in ("listeners", "metrics.listener"):
        gateway.settings[name] = gateway.settings[name].replace(gateway.host, "")
    with gateway:
        for url in (gateway.url, gateway.metrics_url):
            for host in ("127.0.0.1", "[::1]"):
                assert fetch(f"{url.replace(gateway.host, host)}/healthz") == b"ok\n"
