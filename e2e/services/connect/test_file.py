"""The file source and the file sink."""

import re

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    OffsetSpec,
)
from harness.broker_proxy import DESCRIBE_CONFIGS, BrokerProxy
from harness.clients import TIMEOUT_S, create_topic
from harness.connect import STRING_CONVERTER

from .outages import OUTAGE_WARNINGS
from .records import read_messages, send, wait_for_commit
from .task_warnings import task_failed, task_reconnects


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS, "ends with a partial line")
@pytest.mark.quick
def test_no_line_is_lost_when_processes_are_killed(outages, tmp_path):
    outages.start_cluster("lines")
    original, copy = tmp_path / "original.txt", tmp_path / "copy.txt"
    original.touch()
    copy.touch()
    source = {
        "connector.class": "FileStreamSource",
        "topic": "lines",
        "batch.size": outages.batch_size,
    }
    sink = {"connector.class": "FileStreamSink", "topics": "lines"}
    converter = {"value.converter": STRING_CONVERTER}
    outages.start_worker(
        source | converter | {"name": "source", "file": original},
        sink | converter | {"name": "sink", "file": copy},
    )

    def feed(numbers):
        with original.open("a") as file:
            file.writelines(f"line {number}.\n" for number in numbers)

    def copied():
        # A kill may cut a line short. Such a line lacks the final dot.
        return set(map(int, re.findall(r"^line (\d+)\.$", copy.read_text(), re.M)))

    outages.run(feed, lambda: len(copied()))
    outages.assert_no_number_lost(copied())


@pytest.mark.expect_warnings("truncated or replaced")
def test_source_follows_truncation_and_rotation(start_cluster, connect_worker, tmp_path):
    cluster, path, expected = start_cluster(), tmp_path / "app.log", []
    path.touch()
    source = {"name": "source", "connector.class": "FileStreamSource", "topic": "lines"}
    worker = connect_worker(cluster, [source | {"file": path, "value.converter": STRING_CONVERTER}])

    def write(mode, count):
        lines = [f"line {len(expected) + number}" for number in range(count)]
        expected.extend(lines)
        with path.open(mode) as file:
            file.write("".join(f"{line}\r\n" for line in lines))

    def wait_for_end_of_file():
        def positions():
            offsets = worker.call("GET", "/connectors/source/offsets")["offsets"]
            return [entry["offset"]["position"] for entry in offsets]

        worker.wait_until("the end is stored", lambda: positions() == [path.stat().st_size], 20)

    def refill():
        write("w", len(expected))

    def rotate():
        write("a", 2)
        path.rename(tmp_path / f"app.log.{len(expected)}")
        write("w", len(expected))

    write("w", 10)
    wait_for_end_of_file()
    write("w", 0)
    wait_for_end_of_file()
    write("w", 5)
    for change in (refill, rotate):
        wait_for_end_of_file()
        change()
        wait_for_end_of_file()
        worker.call("PUT", "/connectors/source/stop")
        change()
        worker.call("PUT", "/connectors/source/resume")
    messages = read_messages(cluster, "lines", len(expected))
    assert [message.value().decode() for message in messages] == expected


@pytest.mark.expect_warnings(task_failed("not UTF-8"))
def test_source_stops_at_a_bad_line_that_a_position_can_skip(
    start_cluster, connect_worker, tmp_path
):
    cluster, path, secret = start_cluster(), tmp_path / "app.log", tmp_path / "app.log.1"
    path.write_bytes(b"a\nb\n\xff\nc\n")
    secret.write_text("a\nb\n#\nsecret\n")
    source = {"name": "source", "connector.class": "FileStreamSource", "topic": "lines"}
    worker = connect_worker(cluster, [source | {"file": path, "value.converter": STRING_CONVERTER}])
    assert "bad record at byte 4 of" in worker.wait_for_failure("source")
    body = worker.call("GET", "/connectors/source/offsets")
    offset = body["offsets"][0]["offset"]
    assert offset["position"] == 4

    offset.update(position=6, inode=secret.stat().st_ino)
    worker.call("PUT", "/connectors/source/stop")
    worker.call("PATCH", "/connectors/source/offsets", body)
    (stored,) = worker.call("GET", "/connectors/source/offsets")["offsets"]
    assert stored["offset"] == {"position": 6}
    worker.call("PUT", "/connectors/source/resume")
    assert [message.value() for message in read_messages(cluster, "lines", 3)] == [b"a", b"b", b"c"]


def test_source_keeps_the_order_in_a_topic_with_a_low_size_limit(
    start_cluster, connect_worker, tmp_path
):
    cluster, path = start_cluster(), tmp_path / "lines"
    lines = [b"%0100d" % number for number in range(1400)]
    path.write_bytes(b"\n".join(lines) + b"\n")
    source = {
        "name": "source",
        "connector.class": "FileStreamSource",
        "topic": "lines",
        "file": path,
        "value.converter": STRING_CONVERTER,
        "topic.creation.default.max.message.bytes": 100_000,
    }
    connect_worker(cluster, [source])
    assert [message.value() for message in read_messages(cluster, "lines", len(lines))] == lines


class LaggingBrokerProxy(BrokerProxy):
    """Answers the first DescribeConfigs request as a broker that does not know the topic yet."""

    # The position of the first result's error code in version 4, and UNKNOWN_TOPIC_OR_PARTITION.
    ERROR_AT, ERROR = 14, b"\0\3"
    has_lagged = False

    def filter(self, api_key, request, response):
        if api_key != DESCRIBE_CONFIGS or self.has_lagged:
            return response
        assert int.from_bytes(request[6:8]) == 4
        self.has_lagged = True
        return response[: self.ERROR_AT] + self.ERROR + response[self.ERROR_AT + 2 :]


def test_source_waits_for_its_new_topic_without_a_restart(start_cluster, connect_worker, tmp_path):
    """A restart of the task would lose the lines that it has read from standard input."""
    path = tmp_path / "lines"
    path.write_text("first\n")
    source = {"name": "source", "connector.class": "FileStreamSource", "topic": "lines"}
    with LaggingBrokerProxy() as proxy:
        cluster = start_cluster(node_settings=proxy.intercept)
        bootstrap = {"bootstrap.servers": "%s:%d" % proxy.server_address}
        worker = connect_worker(cluster, [source | {"file": path}], settings=bootstrap)
        worker.wait_until(
            "the line is written", lambda: worker.metric("records_written_total", "source")
        )
        assert proxy.has_lagged
        assert worker.metric("retries_total", "source") == 0
        assert worker.stop() == 0


# A batch that is in flight behind the rejected batch has a gap in its sequence numbers.
@pytest.mark.expect_warnings("sequence number does not follow")
def test_source_adapts_to_a_lowered_size_limit(start_cluster, connect_worker, tmp_path):
    cluster, path = start_cluster(), tmp_path / "lines"
    path.touch()
    source = {"name": "source", "connector.class": "FileStreamSource", "topic": "lines"}
    worker = connect_worker(cluster, [source | {"file": path, "value.converter": STRING_CONVERTER}])

    def append(letter, count):
        """Returns the new lines, once the source has stored its position."""
        lines = [letter + b"%0999d" % number for number in range(count)]
        with path.open("ab") as file:
            file.write(b"\n".join(lines) + b"\n")

        def has_finished():
            offsets = worker.call("GET", "/connectors/source/offsets")["offsets"]
            return [entry["offset"]["position"] for entry in offsets] == [path.stat().st_size]

        worker.wait_until("the source has written the lines", has_finished)
        return lines

    admin = AdminClient(cluster.client_config())
    append(b"a", 1)
    limit = ConfigEntry("max.message.bytes", "20000", incremental_operation=AlterConfigOpType.SET)
    topic = ConfigResource("topic", "lines", incremental_configs=[limit])
    admin.incremental_alter_configs([topic])[topic].result(TIMEOUT_S)
    # The broker rejects the first large batch, so these lines may be repeated.
    append(b"b", 140)
    (end,) = admin.list_offsets({TopicPartition("lines", 0): OffsetSpec.latest()}).values()
    start = end.result(TIMEOUT_S).offset
    lines = append(b"c", 140)
    messages = read_messages(cluster, "lines", start + len(lines))
    assert [message.value() for message in messages[start:]] == lines


def test_sink_follows_rotation_and_deletion(start_cluster, connect_worker, tmp_path):
    cluster, path = start_cluster(), tmp_path / "copy"
    create_topic(cluster, "a")
    sink = {"name": "sink", "connector.class": "FileStreamSink", "topics": "a", "file": path}
    worker = connect_worker(cluster, [sink])
    for number, remove in enumerate([lambda: path.rename(tmp_path / "old"), *[path.unlink] * 2]):
        send(cluster, "a", [str(number)])
        wait_for_commit(worker, "sink", number + 1)
        assert path.read_text() == f"{number}\n"
        remove()


@pytest.mark.expect_warnings(task_reconnects("cannot open"), task_failed("cannot open"))
def test_sink_tries_twice_to_open_a_rotated_file(start_cluster, connect_worker, tmp_path):
    cluster, path = start_cluster(), tmp_path / "copy"
    create_topic(cluster, "a")
    sink = {"name": "sink", "connector.class": "FileStreamSink", "topics": "a", "file": path}
    worker = connect_worker(cluster, [sink])
    send(cluster, "a", ["1"])
    wait_for_commit(worker, "sink", 1)
    retries = worker.metric("retries_total", "sink")
    path.unlink()
    path.mkdir()
    send(cluster, "a", ["2"])
    assert "cannot open" in worker.wait_for_failure("sink")
    assert worker.metric("retries_total", "sink") > retries
