"""The S3 sink, against SeaweedFS."""

import gzip
import json
import re
from compression import zstd

import pytest
from harness.clients import create_topic
from harness.connect import BYTES_CONVERTER
from harness.s3 import CREDENTIALS
from harness.server import http

from .outages import OUTAGE_WARNINGS
from .records import change_offsets, send, send_numbers, wait_for_commit
from .task_warnings import task_failed, task_reconnects


def sink(s3, topic, settings):
    return {
        "name": "sink",
        "connector.class": "S3Sink",
        "topics": topic,
        "store.url": s3.endpoint,
        "s3.bucket.name": s3.bucket,
        "aws.access.key.id": CREDENTIALS["AWS_ACCESS_KEY_ID"],
        "aws.secret.access.key": CREDENTIALS["AWS_SECRET_ACCESS_KEY"],
    } | settings


def objects(s3, topic):
    """Returns the content of a topic's objects by their keys below the topic's directory."""
    prefix = f"topics/{topic}/"
    return {key.removeprefix(prefix): s3.read(key) for key in s3.keys(prefix)}


@pytest.fixture
def upload(start_cluster, connect_worker, s3):
    """Returns a function that uploads some values as one range, and returns the objects."""

    def run(topic, values, settings, **options):
        cluster = start_cluster()
        create_topic(cluster, topic)
        send(cluster, topic, values, **options)
        worker = connect_worker(cluster, [sink(s3, topic, settings | {"flush.size": len(values)})])
        wait_for_commit(worker, "sink", len(values))
        return objects(s3, topic)

    return run


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
def test_each_record_is_stored_once_when_processes_are_killed(outages, s3):
    cluster = outages.start_cluster("events")
    settings = {
        "tasks.max": 2,
        "s3.compression.type": "gzip",
        "flush.size": 2 * outages.batch_size,
        # Time ends some of the ranges, so their bounds do not follow from the offsets.
        "rotate.schedule.interval.ms": 300,
    }
    worker = outages.start_worker(sink(s3, "events", settings))

    def feed(numbers):
        send_numbers(cluster, "events", numbers)

    def lines():
        return b"".join(map(gzip.decompress, objects(s3, "events").values())).splitlines()

    outages.run(feed, lambda: len(lines()), s3)
    wait_for_commit(worker, "sink", outages.records)
    outages.assert_each_number_once([json.loads(line)["id"] for line in lines()])


@pytest.mark.expect_warnings(task_reconnects("(?i:rebalanc|generation)"))
def test_buffered_records_survive_a_rebalance(start_cluster, connect_worker, s3):
    cluster = start_cluster()
    create_topic(cluster, "buffered", 2)
    connector = sink(s3, "buffered", {"flush.size": 2, "rotate.schedule.interval.ms": -1})
    first = connect_worker(cluster, [connector])
    for partition in (0, 1):
        send(cluster, "buffered", [{"id": 0}], partition=partition)
    first.wait_until("2 records are read", lambda: first.metric("records_read_total", "sink") == 2)
    second = connect_worker(cluster, [connector])
    second.wait_until("a partition has moved", lambda: second.metric("records_read_total", "sink"))
    for partition in (0, 1):
        send(cluster, "buffered", [{"id": 1}], partition=partition)
    wait_for_commit(first, "sink", 4)
    assert list(objects(s3, "buffered").values()) == [b'{"id":0}\n{"id":1}\n'] * 2


@pytest.mark.expect_warnings(task_failed("behavior.on.overlap"))
def test_replay_needs_an_option_and_replaces_no_object(start_cluster, connect_worker, s3):
    cluster = start_cluster()
    create_topic(cluster, "replayed")
    send_numbers(cluster, "replayed", range(4))
    connector = sink(s3, "replayed", {"flush.size": "2"})
    worker = connect_worker(cluster, [connector])
    wait_for_commit(worker, "sink", 4)
    original = objects(s3, "replayed")

    # The first replay has the bounds of an earlier range, and the second has a key that is free.
    for offset in (0, 1):
        change_offsets(worker, "sink", "replayed", offset)
        assert "Set the offset to 2 " in worker.wait_for_failure("sink")
        worker.call("POST", "/connectors/sink/tasks/0/restart")
        assert "Set the offset to 2 " in worker.wait_for_failure("sink")
    worker.call("PUT", "/connectors/other/config", connector | {"name": "other"})
    assert "same topics.dir" in worker.wait_for_failure("other")
    worker.call("DELETE", "/connectors/other")
    assert objects(s3, "replayed") == original

    worker.call("PUT", "/connectors/sink/stop")
    settings = {"behavior.on.overlap": "duplicate", "flush.size": "4"}
    worker.call("PATCH", "/connectors/sink/config", settings)
    change_offsets(worker, "sink")
    wait_for_commit(worker, "sink", 4)
    stored = objects(s3, "replayed")
    assert {key: stored.pop(key) for key in original} == original
    assert list(stored.values()) == [b"".join(original.values())]


@pytest.mark.expect_warnings(task_failed("behavior.on.overlap"))
def test_last_upload_is_finished_after_the_offsets_are_lost(start_cluster, connect_worker, s3):
    cluster = start_cluster()
    create_topic(cluster, "lost")
    send_numbers(cluster, "lost", range(4))
    settings = {"partitioner.class": "FieldPartitioner", "partition.field.name": "id"}
    worker = connect_worker(cluster, [sink(s3, "lost", settings | {"flush.size": 2})])
    wait_for_commit(worker, "sink", 4)
    complete = objects(s3, "lost")
    # This leaves the bucket as an interrupted upload does.
    http(f"{s3._filer}/buckets/{s3.bucket}/topics/lost/id=3/lost+0+0000000002.json", "DELETE")
    assert len(objects(s3, "lost")) == 3

    change_offsets(worker, "sink")
    assert "Set the offset to 2 " in worker.wait_for_failure("sink")
    change_offsets(worker, "sink", "lost", 2)
    wait_for_commit(worker, "sink", 4)
    assert objects(s3, "lost") == complete


@pytest.mark.expect_warnings(task_failed("behavior.on.overlap"))
def test_sink_can_continue_after_the_objects_of_another_program(start_cluster, connect_worker, s3):
    cluster = start_cluster()
    create_topic(cluster, "taken")
    send_numbers(cluster, "taken", range(6))
    bucket = f"{s3._filer}/buckets/{s3.bucket}"
    first = b'{"id":0}\n{"id":1}\n'
    url = f"{bucket}/topics/taken/partition=0/taken+0+0000000000.json"
    http(url, "PUT", first, {"Content-Type": "application/json"})
    worker = connect_worker(cluster, [sink(s3, "taken", {"flush.size": 4})])

    # The marker already has the failed range, and would reject any offset within it.
    marker = re.search(r"Delete (\S+)", worker.wait_for_failure("sink"))[1]
    http(f"{bucket}/{marker}", "DELETE")
    change_offsets(worker, "sink", "taken", 2)
    wait_for_commit(worker, "sink", 6)
    lines = b"".join(objects(s3, "taken").values()).splitlines()
    assert [json.loads(line)["id"] for line in lines] == list(range(6))


def test_encoded_value_is_decoded_only_for_its_directory(upload):
    day = {"field": "day", "type": "int32", "name": "io.debezium.time.Date"}
    unscaled = {"field": "price", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal"}
    fields = [{"field": "sold", "type": "struct", "fields": [day]}, unscaled]
    payload = {"sold": {"day": 19000}, "price": "MDk="}
    settings = {
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": "true",
        "json.logical.types": "encoded",
        "partitioner.class": "FieldPartitioner",
        "partition.field.name": "sold.day",
    }
    value = {"schema": {"type": "struct", "fields": fields}, "payload": payload}
    assert upload("coded", [value], settings) == {
        "sold.day=2022-01-08/coded+0+0000000000.json": b'{"sold":{"day":19000},"price":"MDk="}\n'
    }


def test_field_partitioner_makes_one_directory_for_each_value(upload):
    values = [{"region": "eu", "id": 0}, {"region": "../us", "id": 1}, {"region": "eu", "id": 2}]
    settings = {"partitioner.class": "FieldPartitioner", "partition.field.name": "region"}
    assert upload("sales", values, settings) == {
        "region=eu/sales+0+0000000000.json": b'{"region":"eu","id":0}\n{"region":"eu","id":2}\n',
        "region=..%2Fus/sales+0+0000000000.json": b'{"region":"../us","id":1}\n',
    }


def test_time_partitioner_uses_the_timestamp_of_the_record(upload):
    # The timestamp is 2023-11-14T22:13:20Z.
    settings = {"partitioner.class": "HourlyPartitioner"}
    assert upload("clicks", [{"id": 0}], settings, timestamp=1_700_000_000_000) == {
        "year=2023/month=11/day=14/hour=22/clicks+0+0000000000.json": b'{"id":0}\n'
    }


def test_time_partitioner_can_use_a_field(upload):
    settings = {"partitioner.class": "DailyPartitioner", "timestamp.extractor": "RecordField"}
    values = [{"timestamp": "2024-02-29T23:59:59Z"}, {"timestamp": "2024-03-01T00:00:00Z"}]
    assert list(upload("visits", values, settings)) == [
        "year=2024/month=02/day=29/visits+0+0000000000.json",
        "year=2024/month=03/day=01/visits+0+0000000000.json",
    ]


def test_raw_bytes_are_stored_unchanged(upload):
    settings = {"format.class": "ByteArrayFormat", "value.converter": BYTES_CONVERTER}
    assert upload("blobs", [b"\xff\x00", b"\x80"], settings) == {
        "partition=0/blobs+0+0000000000.bin": b"\xff\x00\n\x80\n"
    }


@pytest.mark.parametrize("topic, separator", [("tab", "\t"), ("escaped", r"\t")])
def test_separator_may_be_a_tab(upload, topic, separator):
    settings = {"format.class": "ByteArrayFormat", "value.converter": BYTES_CONVERTER}
    stored = upload(topic, [b"a", b"b"], settings | {"format.bytearray.separator": separator})
    assert list(stored.values()) == [b"a\tb\t"]


def test_zstd_object_is_readable_by_libzstd(upload):
    stored = upload("packed", [{"id": 0}, {"id": 1}], {"s3.compression.type": "zstd"})
    content = stored["partition=0/packed+0+0000000000.json.zst"]
    assert zstd.decompress(content) == b'{"id":0}\n{"id":1}\n'


def test_recreated_topic_overwrites_no_object(upload):
    upload("reborn", [{"id": 0}], {})
    # Each call starts a new cluster, in which the topic has another ID.
    assert sorted(upload("reborn", [{"id": 1}], {}).values()) == [b'{"id":0}\n', b'{"id":1}\n']
