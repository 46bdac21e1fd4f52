"""Records that the runtime cannot deliver: it stops, unless a setting accepts the loss."""

import threading

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness.clients import TIMEOUT_S, create_topic
from harness.connect import STRING_CONVERTER
from harness.postgres import PASSWORD, USER

from .records import change_offsets, read_messages, send, send_numbers, wait_for_commit
from .task_warnings import RECORD_SKIPPED, task_failed


def file_sink(path):
    return {"name": "sink", "connector.class": "FileStreamSink", "topics": "a", "file": path}


def delete_records(cluster, before, partition=0):
    admin = AdminClient(cluster.client_config())
    (deletion,) = admin.delete_records([TopicPartition("a", partition, before)]).values()
    deletion.result(TIMEOUT_S)


@pytest.mark.expect_warnings(task_failed("out.of.range"), r"offset \d+ does not exist in a-0")
def test_offset_out_of_range_stops_a_sink(start_cluster, connect_worker, tmp_path):
    cluster, copy = start_cluster(), tmp_path / "copy"
    create_topic(cluster, "a")
    send_numbers(cluster, "a", range(2))
    delete_records(cluster, 1)  # A new sink starts at the first record that exists.
    worker = connect_worker(cluster, [file_sink(copy)])
    wait_for_commit(worker, "sink", 2)

    change_offsets(worker, "sink", "a", 9)
    assert "offset 9 of a-0, which ends at 2" in worker.wait_for_failure("sink")

    send_numbers(cluster, "a", range(2, 6))
    delete_records(cluster, 5)
    change_offsets(worker, "sink", "a", 2)
    assert "a-0 at offsets 2 to 4 were deleted" in worker.wait_for_failure("sink")
    assert copy.read_text() == '{"id":1}\n'

    worker.call("PATCH", "/connectors/sink/config", {"behavior.on.offset.out.of.range": "reset"})
    wait_for_commit(worker, "sink", 6)
    assert copy.read_text() == '{"id":1}\n{"id":5}\n'


def test_deleted_transaction_marker_is_no_loss(start_cluster, connect_worker, postgres):
    """The PostgreSQL sink's own offset stays before the marker."""
    cluster = start_cluster()
    create_topic(cluster, "a")
    producer = Producer(cluster.client_config() | {"transactional.id": "writer"})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("a", '{"id": 0}')
    producer.commit_transaction(TIMEOUT_S)
    sink = {
        "name": "sink",
        "connector.class": "PostgresSink",
        "topics": "a",
        "connection.url": postgres.jdbc_url,
        "connection.user": USER,
        "connection.password": PASSWORD,
    }
    worker = connect_worker(cluster, [sink])
    wait_for_commit(worker, "sink", 2)
    delete_records(cluster, 2)
    worker.call("POST", "/connectors/sink/tasks/0/restart")
    send_numbers(cluster, "a", [1])
    wait_for_commit(worker, "sink", 3)


def test_busy_sink_commits_past_the_marker_of_a_quiet_partition(
    start_cluster, connect_worker, tmp_path
):
    """Otherwise, the deletion of the marker would look like a loss."""
    cluster = start_cluster()
    create_topic(cluster, "a")
    create_topic(cluster, "busy")
    producer = Producer(cluster.client_config() | {"transactional.id": "writer"})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("a", "1")
    producer.commit_transaction(TIMEOUT_S)
    busy, stop = Producer(cluster.client_config()), threading.Event()

    def trickle():
        while not stop.wait(0.01):
            busy.produce("busy", "1")
        busy.flush(TIMEOUT_S)

    def has_passed_marker():
        offsets = worker.call("GET", "/connectors/sink/offsets")["offsets"]
        partition = {"kafka_topic": "a", "kafka_partition": 0}
        return {"partition": partition, "offset": {"kafka_offset": 2}} in offsets

    thread = threading.Thread(target=trickle)
    thread.start()
    try:
        worker = connect_worker(cluster, [file_sink(tmp_path / "copy") | {"topics": "a,busy"}])
        worker.wait_until("the offset is past the marker", has_passed_marker, 20)
    finally:
        stop.set()
        thread.join()


@pytest.mark.expect_warnings(task_failed("bad record"))
def test_error_for_a_bad_record_says_what_skipping_costs(start_cluster, connect_worker, tmp_path):
    cluster = start_cluster()
    create_topic(cluster, "a")
    send(cluster, "a", ["no JSON"])
    trace = connect_worker(cluster, [file_sink(tmp_path / "copy")]).wait_for_failure("sink")
    assert trace.startswith("bad record in topic a, partition 0, offset 0: value.converter")
    assert "errors.deadletterqueue.topic.name" in trace and "missing from the target" in trace
    assert "records before it may not be written yet" in trace


@pytest.mark.expect_warnings(task_failed("max.message.bytes"), RECORD_SKIPPED)
def test_only_the_record_that_the_broker_finds_too_large_is_bad(
    start_cluster, connect_worker, tmp_path
):
    cluster, lines = start_cluster(), tmp_path / "lines"
    lines.write_text(f"a\n{'x' * 5000}\nb\n")
    source = {
        "connector.class": "FileStreamSource",
        "file": lines,
        "value.converter": STRING_CONVERTER,
        "topic.creation.default.max.message.bytes": 1000,
    }
    tolerant = source | {"name": "tolerant", "topic": "tolerant", "errors.tolerance": "all"}
    worker = connect_worker(cluster, [tolerant, source | {"name": "strict", "topic": "strict"}])
    trace = worker.wait_for_failure("strict")
    assert "bad record at byte 2 of" in trace and "errors.tolerance" not in trace
    (stored,) = worker.call("GET", "/connectors/strict/offsets")["offsets"]
    assert stored["offset"]["position"] == 2
    assert [message.value() for message in read_messages(cluster, "strict", 1)] == [b"a"]
    assert [message.value() for message in read_messages(cluster, "tolerant", 2)] == [b"a", b"b"]
    assert worker.metric("records_rejected_total", "tolerant") == 1
