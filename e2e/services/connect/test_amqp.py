"""The AMQP source and sink, against ActiveMQ Artemis with a JMS client on the other side."""

import json
import re

import pytest
from harness.artemis import PASSWORD, USER
from harness.clients import create_topic
from harness.connect import BYTES_CONVERTER, STRING_CONVERTER

from .outages import OUTAGE_WARNINGS, PARTITIONS
from .records import open_reader, poll, read_messages, send
from .task_warnings import task_failed


@pytest.fixture
def receive(artemis, tmp_path):
    """Returns a function that starts a JMS consumer. Its result returns the output so far."""
    programs = []

    def start(queue):
        program = artemis.start_receiver(f"queue:{queue}", tmp_path / queue)
        programs.append(program)

        def output():
            program.assert_no_failure()
            return program.output_path.read_text()

        return output

    yield start
    for program in programs:
        program.kill()


def connector(artemis, kind, name, settings=None):
    """Connects the topic `name` with the JMS destination of the same name."""
    return {
        "name": name,
        "connector.class": f"Amqp{kind}",
        "topics" if kind == "Sink" else "kafka.topic": name,
        "amqp.url": artemis.url,
        "amqp.username": USER,
        "amqp.password": PASSWORD,
        "jms.destination.name": name,
        "value.converter": STRING_CONVERTER,
    } | (settings or {})


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
def test_sink_loses_no_record_when_processes_are_killed(outages, artemis, receive):
    cluster = outages.start_cluster("outbound")
    output = receive("outbound")
    outages.start_worker(connector(artemis, "Sink", "outbound"))

    def feed(numbers):
        texts = list(map(str, numbers))
        send(cluster, "outbound", texts, texts)

    def received():
        return set(map(int, re.findall(r"^text (\d+) ", output(), re.M)))

    outages.run(feed, lambda: len(received()), artemis)
    outages.assert_no_number_lost(received())


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
def test_source_loses_no_message_when_processes_are_killed(outages, artemis):
    cluster = outages.start_cluster("inbound")
    source = connector(artemis, "Source", "inbound", {"batch.size": outages.batch_size})
    outages.start_worker(source)
    received = set()

    def feed(numbers):
        artemis.send("queue:inbound", [f"text {number}" for number in numbers])

    with open_reader(cluster, "inbound", PARTITIONS) as consumer:

        def count():
            received.update(int(message.value()) for message in poll(consumer))
            return len(received)

        outages.run(feed, count, artemis, feeds_system=True)
    outages.assert_no_number_lost(received)


@pytest.mark.parametrize(
    ("converter", "kind", "body"),
    [(STRING_CONVERTER, "text", "hi"), (BYTES_CONVERTER, "bytes", "6869")],
    ids=["text", "bytes"],
)
def test_sink_sends_the_key_as_correlation_id_and_headers_as_properties(
    start_cluster, connect_worker, artemis, receive, converter, kind, body
):
    cluster = start_cluster()
    create_topic(cluster, kind)
    send(cluster, kind, ["hi"], ["k1"], headers={"region": "eu"})
    sink = connector(artemis, "Sink", kind, {"value.converter": converter})
    worker = connect_worker(cluster, [sink])
    output = receive(kind)
    worker.wait_until("the JMS client has a message", lambda: "\n" in output())
    assert output() == f"{kind} {body} JMSCorrelationID=k1 region=eu\n"


def test_source_converts_each_kind_of_message_with_its_properties(
    start_cluster, connect_worker, artemis
):
    cluster = start_cluster()
    create_topic(cluster, "kinds")
    lines = ["text hi JMSCorrelationID=k1 region=eu", "bytes ff00", "map a=1,b=2"]
    artemis.send("queue:kinds", lines)
    source = connector(artemis, "Source", "kinds", {"value.converter": BYTES_CONVERTER})
    connect_worker(cluster, [source])
    text, binary, mapping = read_messages(cluster, "kinds", 3)
    assert (text.key(), text.value()) == (b"k1", b"hi")
    headers = dict(text.headers())
    assert headers.pop("JMSMessageID").startswith(b"ID:")
    assert headers == {"region": b"eu"}
    assert (binary.key(), binary.value()) == (None, b"\xff\x00")
    assert json.loads(mapping.value()) == {"a": 1, "b": 2}


def test_topic_subscription_keeps_messages_while_the_worker_is_stopped(
    start_cluster, connect_worker, artemis
):
    cluster = start_cluster()
    create_topic(cluster, "prices")
    source = connector(artemis, "Source", "prices", {"jms.destination.type": "topic"})
    worker = connect_worker(cluster, [source])

    def is_subscribed():
        artemis.send("topic:prices", ["text before"])
        return worker.metric("records_written_total", "prices")

    worker.wait_until("the source has subscribed", is_subscribed)
    assert worker.stop() == 0
    artemis.send("topic:prices", ["text meanwhile"])
    worker.start()
    with open_reader(cluster, "prices") as consumer:
        worker.wait_until(
            "the message from the downtime arrives",
            lambda: b"meanwhile" in [message.value() for message in poll(consumer)],
            timeout_s=30,
        )


@pytest.mark.expect_warnings(task_failed("max.message.bytes"))
def test_only_the_messages_before_a_failure_leave_the_queue(start_cluster, connect_worker, artemis):
    cluster, large = start_cluster(), "x" * 5000
    create_topic(cluster, "narrow", config={"max.message.bytes": "1000"})
    create_topic(cluster, "wide")
    artemis.send("queue:narrow", ["text before", f"text {large}", "text after"])
    worker = connect_worker(cluster, [connector(artemis, "Source", "narrow")])
    worker.wait_for_failure("narrow")
    worker.call("PATCH", "/connectors/narrow/config", {"kafka.topic": "wide"})
    remaining = [message.value().decode() for message in read_messages(cluster, "wide", 2)]
    assert remaining == [large, "after"]
    assert read_messages(cluster, "narrow", 1)[0].value() == b"before"


@pytest.mark.expect_warnings(task_failed("amqp.password"))
def test_wrong_password_fails_the_task(start_cluster, connect_worker, artemis):
    source = connector(artemis, "Source", "denied", {"amqp.password": "wrong"})
    worker = connect_worker(start_cluster(), [source])
    assert "amqp.password" in worker.wait_for_failure("denied")
