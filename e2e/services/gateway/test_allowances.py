"""One caller cannot fill the gateway's pools. All callers have one address, as behind a proxy."""

import json
import re
import resource
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from urllib.parse import urlsplit

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.gateway import create_user, gateway_replicas
from harness.server import http
from harness.topic_data import committed, write

from .rest_proxy import Instance, create_instance, media_type, paused, post_values, text_record

MIB = 2**20
TENANT_ALLOWANCE = 7 / 16


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def held(gateway, pool, user="ANONYMOUS"):
    series = f'millrace_gateway_pool_held{{pool="{pool}",principal="User:{user}"}} (.*)'
    return sum(map(int, re.findall(series, http(f"{gateway.metrics_url}/metrics").decode())))


def start_upload(stack, api, topic, sent_bytes):
    """Announces a body of the largest size, and sends only a part of it."""
    upload = stack.enter_context(closing(api.connect()))
    headers = {"Content-Type": media_type("json"), "Content-Length": 8 * MIB}
    upload.request("POST", f"/topics/{topic}", b" " * sent_bytes, api.headers | headers)


def test_pools_and_jobs_of_one_tenant_fit_into_320_mib(gateway):
    series = r'millrace_gateway_pool_capacity{pool="(.*)"} (.*)'
    capacities = dict(re.findall(series, http(f"{gateway.metrics_url}/metrics").decode()))
    pool_bytes = [size for size in map(int, capacities.values()) if size >= MIB]
    job_bytes, idle_bytes = int(capacities["work"]) // 2 * 100 * MIB, 27 * MIB
    assert len(pool_bytes) == 10
    assert sum(pool_bytes) * TENANT_ALLOWANCE + job_bytes + idle_bytes < 320 * MIB


def test_silent_connections_close_neither_the_listener_nor_a_tail(
    start_gateway, cluster, topic, stack
):
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    rest = start_gateway(cluster).rest
    rest.timeout_s, url = 30, urlsplit(rest.url)
    events = stack.enter_context(rest.events(f"/api/topics/{topic}/tail"))
    silent = [
        stack.enter_context(socket.create_connection((url.hostname, url.port), 20))
        for _ in range(4200)
    ]
    assert silent[0].recv(1) == b""
    post_values(rest, topic, [1])
    assert any(event.name == "record" for event in events)


def test_unsent_bodies_hold_no_memory(start_gateway, cluster, topic, stack):
    gateway = start_gateway(cluster)
    for _ in range(64):
        start_upload(stack, gateway.rest, topic, 20_000)
    post_values(gateway.rest, topic, ["x" * 40_000])
    assert 0 < held(gateway, "request_bodies") < MIB


def test_full_body_memory_rejects_a_stream_and_queues_other_bodies(
    start_gateway, cluster, topic, stack
):
    gateway = start_gateway(cluster)
    rest, path = gateway.rest, f"/v3/clusters/{cluster.id}/topics/{topic}/records"
    for _ in range(8):
        start_upload(stack, rest, topic, 8 * MIB - 16 * 1024)
    wait_until("the bodies have arrived", lambda: held(gateway, "request_bodies") > 63.7 * MIB)
    for _ in range(3):
        start_upload(stack, rest, topic, 300_000)
    wait_until("the queue is full", lambda: held(gateway, "queued_bodies") > 15 * MIB)
    rest.request("POST", path, b"{".ljust(100_000)).assert_error(429)
    assert rest.call("POST", path, text_record("small"))["error_code"] == 200
    with ThreadPoolExecutor(8) as writers:
        list(writers.map(lambda _: post_values(rest, topic, ["x" * 900_000] * 6), range(8)))


def test_unread_responses_make_way_for_others(start_gateway, cluster, topic, stack):
    gateway, path = start_gateway(cluster), f"/api/topics/{topic}/records"
    write(cluster, topic, [b"x" * 200_000] * 70)
    for _ in range(6):
        connection = stack.enter_context(closing(gateway.rest.connect()))
        connection.request("GET", path)
        assert stack.enter_context(connection.getresponse()).status == 200
        assert 0 < held(gateway, "responses") <= 32 * MIB
    assert len(gateway.rest.get(path)["records"]) == 70


def test_slow_consumers_lose_no_records_while_others_wait(start_gateway, cluster, topic, stack):
    gateway = start_gateway(cluster)
    compressed = {"compression.type": "zstd", "message.max.bytes": 10 * MIB}
    write(cluster, topic, [bytes(6 * MIB)], compressed)
    connections, accept = [], {"Accept": media_type("binary")}
    for number in range(5):
        instance = Instance(gateway.rest, topic, str(number), "binary").assign(topic, 0)
        connection = stack.enter_context(closing(gateway.rest.connect()))
        connection.request("GET", f"{instance.path}/records?timeout=30000", headers=accept)
        connections.append(connection)
    wait_until("a response waits", lambda: held(gateway, "queued_responses"))
    # Any other response of this size would lose its connection after seven seconds.
    time.sleep(8)
    with ThreadPoolExecutor(len(connections)) as readers:
        for records in readers.map(lambda sent: json.load(sent.getresponse()), connections):
            assert [record["offset"] for record in records] == [0]


def test_response_outwaits_the_unread_responses_of_consumers(start_gateway, cluster, topic, stack):
    gateway = start_gateway(cluster)
    compressed = {"compression.type": "zstd", "message.max.bytes": 10 * MIB}
    write(cluster, topic, [bytes(6 * MIB - 100)], compressed)
    for number in range(4):
        stalled = Instance(gateway.rest, topic, str(number), "binary").assign(topic, 0)
        connection = stack.enter_context(closing(gateway.rest.connect()))
        connection.request("GET", f"{stalled.path}/records?timeout=30000")
    wait_until("the pool is full", lambda: held(gateway, "responses") > 31 * MIB)
    assert len(gateway.rest.get(f"/api/topics/{topic}/records")["records"]) == 1


def test_stalled_search_releases_its_records_and_loses_none(start_gateway, cluster, topic):
    gateway = start_gateway(cluster)
    batching = {"compression.type": "zstd", "batch.size": 50 * MIB, "linger.ms": 1000}
    write(cluster, topic, [b"x" * 200_000] * 100, {"message.max.bytes": 50 * MIB} | batching)
    with gateway.rest.events(f"/api/topics/{topic}/search") as events:
        records = (event.data["offset"] for event in events if event.name == "record")
        assert next(records) == 0
        wait_until("the records are released", lambda: not held(gateway, "fetched_records"), 20)
        assert list(records) == list(range(1, 100))


@pytest.mark.parametrize("is_subscribed", [False, True])
@pytest.mark.parametrize("next_request", ["fetch", "commit", "delete"])
def test_records_of_an_interrupted_response_are_not_skipped(
    rest, cluster, topic, is_subscribed, next_request
):
    compressed = {"compression.type": "zstd", "message.max.bytes": 10 * MIB}
    write(cluster, topic, [bytes(9 * MIB)], compressed)
    instance = Instance(rest, topic, "first", "binary", {"auto.commit.enable": True})
    instance = instance.subscribe(topic) if is_subscribed else instance.assign(topic, 0)
    with closing(rest.connect()) as connection:
        connection.request("GET", f"{instance.path}/records?timeout=30000")
        with connection.getresponse() as response:
            assert response.length > 9 * MIB
    if next_request == "commit":
        instance.commit()
    if next_request != "fetch":
        instance.delete()
        instance = Instance(rest, topic, "second", "binary").assign(topic, 0)
    assert [record["offset"] for record in instance.poll(timeout=10_000)] == [0]
    assert instance.poll() == []
    instance.delete()


@pytest.mark.parametrize("is_subscribed", [False, True])
def test_commit_excludes_a_response_that_is_being_sent(rest, cluster, topic, is_subscribed):
    compressed = {"compression.type": "zstd", "message.max.bytes": 10 * MIB}
    write(cluster, topic, [b"small"])
    instance = Instance(rest, topic, data_format="binary")
    instance = instance.subscribe(topic) if is_subscribed else instance.assign(topic, 0)
    instance.read(1)
    write(cluster, topic, [bytes(9 * MIB)], compressed)
    with closing(rest.connect()) as connection:
        connection.request("GET", f"{instance.path}/records?timeout=30000")
        with connection.getresponse() as response:
            instance.commit()
            assert committed(cluster, topic, topic) == 1
            assert [record["offset"] for record in json.load(response)] == [1]
    instance.commit()
    assert committed(cluster, topic, topic) == 2
    instance.delete()


def test_cancelled_deletion_of_an_instance_still_commits(start_cluster, start_gateway, name):
    cluster = start_cluster(nodes=1)
    gateway = start_gateway(cluster)
    create_topic(cluster, name)
    write(cluster, name, [b"1"])
    instance = Instance(gateway.rest, name, settings={"auto.commit.enable": True}).assign(name, 0)
    instance.read(1)
    with paused(cluster), closing(gateway.rest.connect()) as connection:
        connection.request("DELETE", instance.path)
        wait_until("the deletion has begun", lambda: not held(gateway, "consumer_instances"))
        connection.sock.shutdown(socket.SHUT_WR)
        assert connection.sock.recv(1) == b""
    wait_until("the record is committed", lambda: committed(cluster, name, name) == 1, 20)


def test_replica_without_free_memory_forwards_consumed_records(cluster, tmp_path, topic, stack):
    owner, proxy = stack.enter_context(gateway_replicas(cluster, tmp_path, registry=False))
    compressed = {"compression.type": "zstd", "message.max.bytes": 10 * MIB}
    write(cluster, topic, [bytes(6 * MIB - 100)], compressed)
    for number in range(5):
        stalled = Instance(proxy.rest, topic, str(number), "binary").assign(topic, 0)
        connection = stack.enter_context(closing(proxy.rest.connect()))
        connection.request("GET", f"{stalled.path}/records?timeout=30000")
    wait_until("a response waits", lambda: held(proxy, "queued_responses"))
    instance = Instance(owner.rest, topic, "remote", "binary").assign(topic, 0).use(proxy.rest)
    assert [record["offset"] for record in instance.read(1)] == [0]


def test_subscriptions_and_parsed_bodies_are_bounded(rest, name):
    instance = Instance(rest, name)
    for body, status in [
        ({"topics": ["a"] * 200_000}, 413),
        ({"topics": [f"{number:0200}" for number in range(30_000)]}, 429),
        ({"topic_pattern": "(?i)" + r"[\s\S]{0}" * 400}, 422),
        ({"topic_pattern": r"orders-\w{100}"}, 204),
    ]:
        assert instance.api.request("POST", "/subscription", body).status == status
    instance.delete()


def test_tenant_gets_an_allowance_which_an_administrator_can_release(
    secured_cluster, tmp_path, name, stack
):
    settings = {"consumer.instances.max": 8, "scans.max": 8}
    gateway, peer = stack.enter_context(
        gateway_replicas(secured_cluster, tmp_path, settings=settings, registry=False)
    )
    create_topic(secured_cluster, name)
    users = [
        create_user(gateway, f"{name}-{number}", ("TOPIC", name, "ALL")) for number in range(4)
    ]
    tenants = [gateway.rest.as_user(user) for user in users]
    created = [
        sum(create_instance(api, name, str(number)).status == 200 for number in range(8))
        for api in [*tenants, gateway.rest]
    ]
    assert created == [4, 2, 1, 0, 1]

    offender, other = tenants[:2]
    offender.call("POST", f"/consumers/{name}/instances/0/subscription", {"topics": [name]})
    start_upload(stack, offender, name, MIB)
    for _ in range(4):
        next(stack.enter_context(offender.events(f"/api/topics/{name}/tail")))
    offender.request("GET", f"/api/topics/{name}/records").assert_error(429)
    other.get(f"/api/topics/{name}/records")

    def holdings():
        pools = "connections sessions scans consumer_instances subscriptions request_bodies"
        return [held(gateway, pool, users[0]) for pool in pools.split()]

    other.request("DELETE", f"/api/holders/User:{users[0]}").assert_error(403)
    assert all(holdings())
    peer.rest.call("DELETE", f"/api/holders/User:{users[0]}")
    wait_until("the offender holds nothing", lambda: not any(holdings()), 20)
    assert held(gateway, "consumer_instances", users[1]) == 2
    peer.rest.call("DELETE", "/api/holders/User:admin")


def test_unread_results_of_a_stream_are_charged(start_gateway, cluster, topic, stack):
    gateway = start_gateway(cluster)
    stream = stack.enter_context(closing(gateway.rest.connect()))
    body = json.dumps(text_record("a")) + '{"a":1}' * 60_000
    path = f"/v3/clusters/{cluster.id}/topics/{topic}/records"
    stream.request("POST", path, body, {"Content-Type": "application/json"})
    wait_until("results are pending", lambda: held(gateway, "stream_results") > MIB)
    assert len(stream.getresponse().read().splitlines()) == 60_001
    assert held(gateway, "stream_results") == 0


def test_batch_is_charged_for_its_records_and_not_their_brackets(
    start_cluster, start_gateway, name
):
    cluster = start_cluster(nodes=1)
    gateway = start_gateway(cluster)
    create_topic(cluster, name)
    gateway.rest.get("/topics")
    with ThreadPoolExecutor(1) as writers, paused(cluster):
        written = writers.submit(post_values, gateway.rest, name, [[{}] * 50_000])
        wait_until("one record is charged", lambda: 0 < held(gateway, "converted_data") < 1024, 8)
    written.result()


def test_tenants_allowance_fits_the_most_pending_results_and_json_values(
    secured_cluster, start_gateway, name, stack
):
    gateway = start_gateway(secured_cluster)
    create_topic(secured_cluster, name)
    user = create_user(gateway, name, ("TOPIC", name, "ALL"), ("GROUP", name, "ALL"))
    tenant = gateway.rest.as_user(user)
    stream = stack.enter_context(closing(tenant.connect()))
    # The responses to the invalid records are large enough to fill the sockets' buffers.
    body = json.dumps(text_record("a")) + '{"a":1}' * 64_000
    path = f"/v3/clusters/{secured_cluster.id}/topics/{name}/records"
    stream.request("POST", path, body, tenant.headers | {"Content-Type": "application/json"})
    wait_until("the results are pending", lambda: held(gateway, "stream_results", user) > 12 * MIB)
    assert len(stream.getresponse().read().splitlines()) == 64_001

    instance = Instance(tenant, name).assign(name, 0)
    partitions = [{"topic": name, "partition": 0}] * 33_000
    # The body is parsed, and then rejected for its duplicates and not for its size.
    response = tenant.request("POST", f"{instance.path}/positions/end", {"partitions": partitions})
    response.assert_error(400)
