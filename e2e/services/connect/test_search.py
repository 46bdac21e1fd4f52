"""The sink for OpenSearch and Elasticsearch, and a log pipeline that ends in it."""

import time

import pytest
from confluent_kafka import Producer
from harness.clients import TIMEOUT_S, create_topic
from harness.opensearch import ElasticsearchServer

from .outages import OUTAGE_WARNINGS, PARTITIONS
from .records import (
    TOLERANT,
    change_offsets,
    read_dead_letters,
    read_messages,
    send,
    send_numbers,
    wait_for_commit,
)
from .rsyslog import Rsyslog
from .task_warnings import RECORD_SKIPPED, task_failed
from .test_gaps import delete_records

# The hook in conftest.py cannot see the fixtures that `server` requests at run time.
pytestmark = pytest.mark.xdist_group("opensearch")


@pytest.fixture(scope="module")
def elasticsearch(tmp_path_factory):
    with ElasticsearchServer(tmp_path_factory.mktemp("elasticsearch")) as server:
        yield server


@pytest.fixture(params=["opensearch", pytest.param("elasticsearch", marks=pytest.mark.long)])
def server(request):
    return request.getfixturevalue(request.param)


def sink(server, topic, settings=None):
    return {
        "name": "sink",
        "connector.class": "ElasticsearchSink",
        "topics": topic,
        "connection.url": server.url,
    } | (settings or {})


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
def test_each_record_is_indexed_when_processes_are_killed(outages, opensearch):
    """The IDs come from the offsets, so a repeated record must not add a document."""
    cluster = outages.start_cluster("events")
    settings = {"key.ignore": True, "batch.size": 2 * outages.batch_size}
    outages.start_worker(sink(opensearch, "events", settings))

    def feed(numbers):
        send_numbers(cluster, "events", numbers)

    outages.run(feed, lambda: opensearch.count("events"), opensearch)
    documents = opensearch.documents("events").values()
    outages.assert_each_number_once([document["id"] for document in documents])


def test_last_record_of_a_key_wins_and_a_tombstone_deletes(start_cluster, connect_worker, server):
    cluster = start_cluster()
    create_topic(cluster, "products")
    send(cluster, "products", [{"price": 1}, {"price": 2}, {"price": 3}], ["a", "b", "a"])
    worker = connect_worker(cluster, [sink(server, "products")])
    wait_for_commit(worker, "sink", 3)
    assert server.documents("products") == {"a": {"price": 3}, "b": {"price": 2}}
    send(cluster, "products", [None, None], ["b", "unknown"])
    wait_for_commit(worker, "sink", 5)
    assert server.documents("products") == {"a": {"price": 3}}


def test_records_of_a_recreated_topic_are_applied(start_cluster, connect_worker, server):
    def index(values, keys):
        # In each new cluster, the topic has another ID.
        cluster = start_cluster()
        create_topic(cluster, "reborn")
        send(cluster, "reborn", values, keys)
        worker = connect_worker(cluster, [sink(server, "reborn")])
        wait_for_commit(worker, "sink", len(values))
        documents = server.documents("reborn")
        change_offsets(worker, "sink")
        wait_for_commit(worker, "sink", len(values))
        assert server.documents("reborn") == documents, "a replay changes nothing"
        return documents

    index([{"v": 1}] * 4, [None, "kept", "updated", "deleted"])
    documents = index([{"v": 2}, {"v": 2}, None], [None, "updated", "deleted"])
    (added,) = [name for name in documents if name.startswith("reborn+0+0+")]
    old, new = {"v": 1}, {"v": 2}
    assert documents == {"reborn+0+0": old, added: new, "kept": old, "updated": new}


@pytest.mark.expect_warnings(task_failed("behavior.on.version.conflict"))
def test_key_may_move_between_partitions_and_topics(start_cluster, connect_worker, server):
    cluster = start_cluster()
    create_topic(cluster, "east", 2)
    create_topic(cluster, "west")
    routing = {
        "transforms": "route",
        "transforms.route.type": "RegexRouter",
        "transforms.route.regex": ".*",
        "transforms.route.replacement": "moved",
    }
    worker = connect_worker(cluster, [sink(server, "east,west", routing)])
    places = [("east", 0), ("east", 1), ("west", 0)] * 2 + [("east", 1), ("east", 0), ("east", 1)]
    for number, (topic, partition) in enumerate(places, 1):
        value = None if number == 8 else {"v": number}
        send(cluster, topic, [value], ["key"], partition=partition)
        wait_for_commit(worker, "sink", number)
        assert server.documents("moved") == ({"key": value} if value else {})

    # A replay of the key's earlier partition must not restore an old value.
    change_offsets(worker, "sink", "east", 0)
    assert "the document is from east-1" in worker.wait_for_failure("sink")
    worker.call("PATCH", "/connectors/sink/config", {"behavior.on.version.conflict": "ignore"})
    wait_for_commit(worker, "sink", len(places))
    assert server.documents("moved") == {"key": {"v": len(places)}}


def test_only_the_documents_own_record_decides_its_age(start_cluster, connect_worker, opensearch):
    cluster = start_cluster()
    create_topic(cluster, "skewed", 2)
    now_ms = int(time.time() * 1000)
    send(cluster, "skewed", [{"v": 0}], ["other"], partition=1, timestamp=now_ms + 60_000)
    send(cluster, "skewed", [{"v": 1}], ["key"], partition=1, timestamp=now_ms - 1)
    worker = connect_worker(cluster, [sink(opensearch, "skewed")])
    wait_for_commit(worker, "sink", 2)
    send(cluster, "skewed", [{"v": 2}], ["key"], partition=0, timestamp=now_ms)
    wait_for_commit(worker, "sink", 3)
    assert opensearch.documents("skewed") == {"other": {"v": 0}, "key": {"v": 2}}


@pytest.mark.expect_warnings("offset 0 does not exist in a-1")
def test_newer_record_replaces_a_document_whose_record_was_deleted(
    start_cluster, connect_worker, opensearch
):
    cluster = start_cluster()
    create_topic(cluster, "a", 2)
    now_ms = int(time.time() * 1000)
    # Only a record of a lower partition causes a version conflict.
    send(cluster, "a", [{"v": 0}], ["key"], partition=1, timestamp=now_ms - 1)
    send(cluster, "a", [{"v": 1}], ["other"], partition=1, timestamp=now_ms + 60_000)
    worker = connect_worker(cluster, [sink(opensearch, "a")])
    wait_for_commit(worker, "sink", 2)
    delete_records(cluster, 1, partition=1)
    send(cluster, "a", [{"v": 2}], ["key"], partition=0, timestamp=now_ms)
    wait_for_commit(worker, "sink", 3)
    assert opensearch.documents("a") == {"other": {"v": 1}, "key": {"v": 2}}


def test_newer_record_replaces_a_document_whose_record_was_compacted(
    start_cluster, connect_worker, opensearch
):
    """A read at the compacted offset returns the next record, whose timestamp must not count."""
    cluster = start_cluster(settings={"log.cleaner.backoff.ms": 20})
    create_topic(cluster, "gap", 2, {"cleanup.policy": "compact", "max.compaction.lag.ms": "1"})
    now_ms = int(time.time() * 1000)
    # The records share a batch, so that one fetch returns the record after the gap.
    producer = Producer(cluster.client_config() | {"linger.ms": 1000})
    for key, age_ms in [("first", 60_000), ("key", 60_000), ("other", 0)]:
        producer.produce("gap", "{}", key, partition=1, timestamp=now_ms - age_ms)
    assert producer.flush(TIMEOUT_S) == 0
    settings = {"behavior.on.null.values": "ignore"}
    worker = connect_worker(cluster, [sink(opensearch, "gap", settings)])
    wait_for_commit(worker, "sink", 3)
    send(cluster, "gap", [None], ["key"], partition=1)
    wait_for_commit(worker, "sink", 4)
    worker.wait_until(
        "the document's record is compacted",
        lambda: read_messages(cluster, "gap", 2, partitions=2)[1].key() == b"other",
    )
    send(cluster, "gap", [{"v": 2}], ["key"], partition=0, timestamp=now_ms - 30_000)
    wait_for_commit(worker, "sink", 5)
    assert opensearch.documents("gap")["key"] == {"v": 2}


def test_upsert_writes_nulls_and_keeps_absent_fields(start_cluster, connect_worker, server):
    cluster = start_cluster()
    create_topic(cluster, "merged")
    values = [{"a": 1, "b": 1, "c": {"d": 1}}, {"a": None, "c": {"e": 2}}, {"a": 1}, None]
    send(cluster, "merged", values, ["kept", "kept", "deleted", "deleted"])
    worker = connect_worker(cluster, [sink(server, "merged", {"write.method": "upsert"})])
    wait_for_commit(worker, "sink", 4)
    assert server.documents("merged") == {"kept": {"a": None, "b": 1, "c": {"d": 1, "e": 2}}}


@pytest.mark.expect_warnings(RECORD_SKIPPED)
def test_mapping_error_goes_to_the_dead_letter_topic(start_cluster, connect_worker, server):
    cluster = start_cluster()
    create_topic(cluster, "stock")
    server.call("PUT", "/stock", {"mappings": {"properties": {"units": {"type": "long"}}}})
    send(cluster, "stock", [{"units": 1}, {"units": "many"}, {"units": 3}])
    worker = connect_worker(cluster, [sink(server, "stock", TOLERANT)])
    wait_for_commit(worker, "sink", 3)
    assert server.documents("stock") == {"stock+0+0": {"units": 1}, "stock+0+2": {"units": 3}}
    [(value, headers)] = read_dead_letters(cluster, 1)
    assert value == b'{"units": "many"}'
    assert "failed to parse field [units]" in headers["exception.message"]


def test_logs_from_rsyslog_are_found_by_a_query(
    start_cluster, connect_worker, opensearch, tmp_path
):
    cluster = start_cluster()
    create_topic(cluster, "logs", PARTITIONS)
    worker = connect_worker(cluster, [sink(opensearch, "logs")])
    with Rsyslog(tmp_path / "rsyslog", cluster, "logs") as rsyslog:
        routine = [("info", "web", f"request {number} served") for number in range(998)]
        errors = [("err", "db", 'disk "sda" is full'), ("err", "web", "upstream timed out")]
        rsyslog.send(routine + errors)
        wait_for_commit(worker, "sink", 1000)
    assert opensearch.count("logs") == 1000
    terms = [{"match": {"severity": "err"}}, {"match": {"message": "disk"}}]
    found = opensearch.documents("logs", {"bool": {"must": terms}})
    expected = {"severity": "err", "program": "db", "message": 'disk "sda" is full'}
    assert list(found.values()) == [expected]
