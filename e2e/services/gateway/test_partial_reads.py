"""Reads of topics whose records are partly offline, hidden by a transaction or far apart."""

import time

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.faults import BROKER_DOWN
from harness.gateway import BROKER_UNREACHABLE
from harness.topic_data import write

from .rest_proxy import Instance

# The gateway waits two seconds for a leader. Its Kafka client would wait for half a minute.
RESPONSE_TIMEOUT_S = 10


def values(records):
    return sorted(record["value"]["data"] for record in records)


def transactional_producer(cluster, transactional_id):
    producer = Producer(cluster.client_config() | {"transactional.id": transactional_id})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    return producer


@pytest.mark.expect_warnings(*BROKER_DOWN, *BROKER_UNREACHABLE)
@pytest.mark.parametrize("fault", ["killed", "frozen"])
def test_offline_partition_is_named_and_the_others_are_read(start_cluster, start_gateway, fault):
    cluster = start_cluster(nodes=3)
    create_topic(cluster, "orders", partitions=2, replica_assignment=[[1], [3]])
    old = {"value": "old", "partition": 1, "timestamp": 1}
    write(cluster, "orders", ["first", old, {"value": "second", "partition": 1}])
    gateway = start_gateway(cluster, {"bootstrap.servers": cluster.nodes[1].address})
    api = gateway.rest.below("/api/topics/orders")
    api.timeout_s = RESPONSE_TIMEOUT_S
    broker = cluster.nodes[3]
    if fault == "killed":
        broker.kill()
    else:
        broker.suspend()

    for start in ({}, {"from_": "newest"}, {"timestamp": 2}):
        page = api.get("/records", **start)
        assert values(page["records"]) == ["first"]
        assert (page["reason"], page["unavailable_partitions"]) == ("unavailable", [1])
        assert (page["cursor"] == "") == ("from_" in start)

    with gateway.rest.events("/api/topics/orders/tail", cursor=page["cursor"]) as events:
        assert next(events).data["unavailable_partitions"] == [1]
        broker.kill()
        broker.start()
        assert values([next(event.data for event in events if event.name == "record")]) == [
            "second"
        ]
    page = api.get("/records", cursor=page["cursor"])
    assert (values(page["records"]), page["reason"]) == (["second"], "end")


@pytest.mark.expect_warnings(*BROKER_DOWN, *BROKER_UNREACHABLE)
@pytest.mark.parametrize("route", ["records", "tail"])
def test_frozen_bootstrap_broker_hides_only_its_partitions(start_cluster, start_gateway, route):
    cluster = start_cluster(nodes=3)
    create_topic(cluster, "orders", partitions=2, replica_assignment=[[1], [3]])
    write(cluster, "orders", ["first"])
    broker = cluster.nodes[3]
    gateway = start_gateway(cluster, {"bootstrap.servers": broker.address})
    api = gateway.rest.below("/api/topics/orders")
    api.timeout_s = 2 * RESPONSE_TIMEOUT_S
    assert api.get("/records")["reason"] == "end"
    if route == "records":
        broker.suspend()
        page = api.get("/records")
        assert (values(page["records"]), page["unavailable_partitions"]) == (["first"], [1])
    else:
        with api.events("/tail") as events:
            next(events)
            broker.suspend()
            assert next(filter(None, (e.data["unavailable_partitions"] for e in events))) == [1]
    broker.kill()
    broker.start()


@pytest.mark.quick
def test_newest_reports_its_size_limit_and_cannot_be_continued(rest, cluster, topic):
    write(cluster, topic, ["x" * 900_000] * 20)
    path = f"/api/topics/{topic}/records"
    page = rest.get(path, from_="newest")
    assert [record["offset"] for record in page["records"]] == list(range(2, 20))
    assert (page["reason"], page["cursor"]) == ("bytes", "")
    rest.request("GET", f"{path}?from=newest&cursor=").assert_error(422, mentions="from=newest")


@pytest.mark.quick
def test_newest_includes_replayed_records_with_old_timestamps(rest, cluster, topic):
    write(cluster, topic, ["a1", "a2", {"value": "a3", "timestamp": 1}])
    for filters in ({}, {"value": "a"}):
        page = rest.get(f"/api/topics/{topic}/records", from_="newest", limit=2, **filters)
        assert values(page["records"]) == ["a2", "a3"]


@pytest.mark.quick
def test_newest_is_not_misled_by_a_future_timestamp(rest, cluster, name):
    create_topic(cluster, name, partitions=2)
    now_ms = int(time.time() * 1000)
    future = {"value": "ev-future", "timestamp": now_ms + 1_800_000}
    old = {"value": "ev-old", "timestamp": now_ms - 600_000}
    new = {"value": "ev-new", "timestamp": now_ms, "partition": 1}
    write(cluster, name, [future] + [old] * 300 + [new] * 5)
    for query in ({"limit": 5, "value": "ev"}, {"limit": 200}):
        records = rest.get(f"/api/topics/{name}/records", from_="newest", **query)["records"]
        assert len(records) == query["limit"]
        assert values(records[-5:]) == ["ev-new"] * 5


@pytest.mark.quick
def test_open_transaction_is_reported_while_it_hides_records(rest, cluster, topic):
    api = rest.below(f"/api/topics/{topic}")
    write(cluster, topic, ["visible"])
    hint = [{"partition": 0, "first_offset": 1, "hidden_records": 2}]
    with api.events("/tail") as events:
        assert next(events).data["open_transactions"] == []
        producer = transactional_producer(cluster, topic)
        producer.produce(topic, "uncommitted", partition=0)
        producer.flush(TIMEOUT_S)
        write(cluster, topic, ["behind the transaction"])
        assert any(event.data["open_transactions"] == hint for event in events)

    page = api.get("/records", from_="newest")
    assert (values(page["records"]), page["open_transactions"]) == (["visible"], hint)
    assert api.get("/records", offset=2)["cursor"].split(",")[0] == "0:2"
    assert api.get("/records", isolation="read_uncommitted")["open_transactions"] == []
    producer.abort_transaction(TIMEOUT_S)


@pytest.mark.quick
def test_newest_looks_past_offsets_without_records(rest, cluster, topic):
    # Aborted records leave the same gaps as compaction, and need no wait for the cleaner.
    write(cluster, topic, ["a", "b", "c"])
    producer = transactional_producer(cluster, topic)
    for _ in range(200):
        producer.produce(topic, "aborted", partition=0)
    producer.flush(TIMEOUT_S)
    producer.abort_transaction(TIMEOUT_S)
    write(cluster, topic, ["d"])
    api = rest.below(f"/api/topics/{topic}")
    wait_until("the transaction has ended", lambda: len(api.get("/records")["records"]) == 4)

    page = api.get("/records", from_="newest", limit=3)
    assert (values(page["records"]), page["reason"]) == (["b", "c", "d"], "end")
    assert api.get("/records", cursor=page["cursor"])["records"] == []
    assert len(api.get("/records", from_="newest", limit=10)["records"]) == 4


def test_seek_finds_a_time_behind_an_open_transaction(rest, cluster, topic):
    producer = transactional_producer(cluster, topic)
    producer.produce(topic, b'"earlier"', partition=0, timestamp=1)
    assert producer.flush(TIMEOUT_S) == 0
    write(cluster, topic, ['"later"'])
    target = {"topic": topic, "partition": 0, "timestamp": "2020-01-01T00:00:00Z"}
    instance = Instance(rest, topic, settings={"isolation.level": "read_committed"})
    instance.assign(topic, 0).post("/positions", {"timestamps": [target]})
    producer.commit_transaction(TIMEOUT_S)
    assert instance.values(1) == ["later"]


def test_cursor_before_the_log_start_is_an_error(rest, cluster, topic):
    write(cluster, topic, list("abc"))
    path = f"/api/topics/{topic}"
    cursor = rest.get(f"{path}/records", limit=1)["cursor"]
    admin = AdminClient(cluster.client_config())
    (deletion,) = admin.delete_records([TopicPartition(topic, 0, 2)]).values()
    deletion.result(TIMEOUT_S)

    problem = f"offset 1 does not exist in {topic}-0"
    rest.request("GET", f"{path}/records?cursor={cursor}").assert_error(400, mentions=problem)
    with rest.events(f"{path}/tail", cursor=cursor) as events:
        assert problem in next(each for each in events if each.name != "progress").data["message"]

    for start in ({}, {"offset": 1}, {"cursor": "0:-1"}):
        assert values(rest.get(f"{path}/records", **start)["records"]) == ["c"]
    assert rest.get(f"{path}/records", cursor=cursor, before=cursor)["reason"] == "end"


def test_cursor_past_the_end_is_an_error(rest, cluster, topic):
    write(cluster, topic, list("abc"))
    for endpoint in ("records", "tail"):
        response = rest.request("GET", f"/api/topics/{topic}/{endpoint}?cursor=0:4")
        response.assert_error(400, 40002, "ends at 3")


def recreate(cluster, topic):
    admin = AdminClient(cluster.client_config())
    admin.delete_topics([topic])[topic].result(TIMEOUT_S)
    create_topic(cluster, topic, partitions=2)


def test_cursor_of_a_recreated_topic_is_an_error(rest, cluster, topic):
    write(cluster, topic, list("abc"))
    path = f"/api/topics/{topic}"
    page = rest.get(f"{path}/records", from_="newest", limit=1)
    recreate(cluster, topic)
    write(cluster, topic, list("vwxyz"))

    for query in (
        f"records?cursor={page['cursor']}",
        f"records?from=newest&before={page['page_start']}",
        f"tail?cursor={page['page_end']}",
    ):
        rest.request("GET", f"{path}/{query}").assert_error(400, 40002, "created again")
    assert values(rest.get(f"{path}/records", cursor="0:3")["records"]) == ["y", "z"]


def test_tail_fails_if_its_topic_is_recreated(rest, cluster, topic):
    # The tail stays at offset 0, which is in range in the new topic too.
    with rest.events(f"/api/topics/{topic}/tail") as events:
        recreate(cluster, topic)
        deadline = time.monotonic() + 2 * RESPONSE_TIMEOUT_S
        last = next(each for each in events if each.name == "error" or time.monotonic() > deadline)
    assert last.name == "error" and "created again" in last.data["message"]


def test_filter_returns_an_undecodable_record_with_an_error(rest, cluster, topic):
    write(cluster, topic, ['{"n":2}', b"\0\x7f\0\0\0\x02"])
    [found] = rest.get(f"/api/topics/{topic}/records", filter="value.n == 1")["records"]
    assert found["offset"] == 1 and "cannot decode" in found["error"]


def test_tail_follows_new_partitions(rest, cluster, topic):
    admin = AdminClient(cluster.client_config())
    with rest.events(f"/api/topics/{topic}/tail") as events:
        admin.create_partitions([NewPartitions(topic, 3)])[topic].result(TIMEOUT_S)
        write(cluster, topic, [{"value": "new", "partition": 2}])
        assert values([next(each.data for each in events if each.name == "record")]) == ["new"]
