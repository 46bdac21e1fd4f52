"""The converters for JSON and strings deliver a value exactly, or reject its record."""

import json

import pytest
from harness.clients import create_topic
from harness.connect import STRING_CONVERTER

from . import extremes
from .records import DEAD_LETTERS, TOLERANT, read_dead_letters, send, wait_for_commit
from .task_warnings import RECORD_SKIPPED

SCHEMA = {
    "type": "struct",
    "fields": [
        {"field": "count", "type": "int32"},
        {"field": "state", "type": "string", "optional": True, "default": "open"},
    ],
}


def envelope(**payload):
    return json.dumps({"schema": SCHEMA, "payload": payload}).encode()


@pytest.mark.expect_warnings(RECORD_SKIPPED)
def test_values_arrive_exactly_or_become_dead_letters(start_cluster, connect_worker, tmp_path):
    cluster = start_cluster()
    numbers = [str(number) for number in (*extremes.DECIMALS[:3], *extremes.INT64, 2**64, -(2**70))]
    documents = [f'{{"number":{number}}}' for number in numbers]
    # For each topic: the converter's settings, the good records, their lines, and the bad records.
    cases = {
        "plain": ({}, documents, documents, [b'{"a":1,"a":2}']),
        "typed": (
            {"value.converter.schemas.enable": True},
            [envelope(count=1), envelope(state=None, count=2)],
            ['{"count":1,"state":"open"}', '{"count":2,"state":null}'],
            [envelope(count=19.99), envelope(count=2**31), envelope(), envelope(count=1, other=1)],
        ),
        "text": ({"value.converter": STRING_CONVERTER}, ["é"], ["é"], [b"\xe9"]),
    }
    sinks = []
    create_topic(cluster, DEAD_LETTERS)
    for topic, (settings, good, _, bad) in cases.items():
        create_topic(cluster, topic)
        send(cluster, topic, good + bad)
        sink = {"name": topic, "connector.class": "FileStreamSink", "topics": topic}
        sinks.append(sink | {"file": tmp_path / topic} | settings | TOLERANT)
    worker = connect_worker(cluster, sinks)

    for topic, (_, good, lines, bad) in cases.items():
        wait_for_commit(worker, topic, len(good + bad))
        assert (tmp_path / topic).read_text().splitlines() == lines
    rejected = [record for *_, bad in cases.values() for record in bad]
    letters = read_dead_letters(cluster, len(rejected))
    assert sorted(value for value, _ in letters) == sorted(rejected)
