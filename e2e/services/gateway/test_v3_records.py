"""REST Proxy v3: producing."""

import json
from contextlib import closing
from datetime import datetime

import pytest
from harness.topic_data import messages

from .rest_proxy import RecordStream, assert_has, b64, text_record

pytestmark = pytest.mark.quick


def parse_all(content):
    """Parses concatenated JSON values."""
    text, values = content.decode().strip(), []
    while text:
        value, end = json.JSONDecoder().raw_decode(text)
        values.append(value)
        text = text[end:].lstrip()
    return values


def test_record_has_a_key_headers_and_a_timestamp(v3, cluster, topic):
    record = {
        "partition_id": 1,
        "headers": [{"name": "trace", "value": b64(b"\xff")}, {"name": "empty", "value": None}],
        "key": {"type": "BINARY", "data": b64(b"\0key")},
        "value": {"type": "JSON", "data": {"n": 2**63 - 1}},
        "timestamp": "2021-02-05T20:14:42.123+01:00",
    }
    result = v3.call("POST", f"/topics/{topic}/records", record)

    [stored] = messages(cluster, topic, 1)
    assert (stored.key(), json.loads(stored.value())) == (b"\0key", {"n": 2**63 - 1})
    assert stored.headers() == [("trace", b"\xff"), ("empty", None)]
    assert stored.timestamp()[1] == 1_612_552_482_123
    assert_has(result, error_code=200, cluster_id=cluster.id, topic_name=topic)
    assert_has(result, partition_id=1, offset=0)
    assert_has(result["key"], type="BINARY", size=4)
    assert_has(result["value"], type="JSON", size=len(stored.value()))
    assert datetime.fromisoformat(result["timestamp"]) == datetime.fromisoformat(
        record["timestamp"]
    )


def test_string_has_no_quotes_and_a_missing_value_is_a_tombstone(v3, cluster, topic):
    v3.call("POST", f"/topics/{topic}/records", text_record("Zoë"))
    key = {"type": "STRING", "data": "k"}
    v3.call("POST", f"/topics/{topic}/records", {"partition_id": 0, "key": key})
    stored = [(message.key(), message.value()) for message in messages(cluster, topic)]
    assert stored == [(None, "Zoë".encode()), (b"k", None)]


def test_stream_has_one_result_for_each_record_in_order(v3, cluster, topic):
    records = [text_record(str(n)) for n in range(500)]
    records[7] = {"value": {"type": "BINARY", "data": "not base64!"}}
    records[9] = text_record("no such partition", partition_id=5)
    body = "".join(map(json.dumps, records)).encode()
    # The chunks end within records.
    chunks = (body[start : start + 1000] for start in range(0, len(body), 1000))
    response = v3.request("POST", f"/topics/{topic}/records", chunks)

    assert response.status == 200
    results = parse_all(response.content)
    failed = {n: result for n, result in enumerate(results) if result["error_code"] != 200}
    assert list(failed) == [7, 9] and "value" in failed[7]["message"]
    assert [result["offset"] for result in results if result["error_code"] == 200] == list(
        range(498)
    )
    expected = [b"%d" % n for n in range(500) if n not in failed]
    assert [message.value() for message in messages(cluster, topic)] == expected


def test_stream_acknowledges_a_record_before_the_request_ends(v3, topic):
    with closing(RecordStream(v3, topic)) as stream:
        assert [stream.send("text")["offset"] for _ in range(3)] == [0, 1, 2]


def test_unknown_topic_is_reported(v3):
    result = v3.request("POST", "/topics/missing/records", text_record("text")).json
    assert str(result["error_code"]).startswith("404") and "missing" in result["message"]


def test_batch_lists_each_id_as_a_success_or_a_failure(v3, cluster, topic):
    entries = [
        text_record("a", id="first", headers=[{"name": "trace", "value": b64(b"\xff")}]),
        text_record("b", id="no-partition", partition_id=5),
        text_record("c", id="bad_header", headers=[{"name": "trace", "value": "!"}]),
        text_record("d", id="last", timestamp="2021-02-05T19:14:42Z"),
    ]
    response = v3.request("POST", f"/topics/{topic}/records:batch", {"entries": entries})

    assert response.status == 207, response.content
    first, last = response.json["successes"]
    assert_has(first, id="first", cluster_id=cluster.id, topic_name=topic, partition_id=0, offset=0)
    assert_has(last, id="last", offset=1, timestamp="2021-02-05T19:14:42Z")
    assert last["value"] == {"type": "STRING", "size": 1}
    failures = [(failure["id"], failure["error_code"]) for failure in response.json["failures"]]
    assert failures == [("no-partition", 40402), ("bad_header", 422)]
    stored = [(message.value(), message.headers()) for message in messages(cluster, topic)]
    assert stored == [(b"a", [("trace", b"\xff")]), (b"d", None)]


def test_invalid_batch_writes_nothing(v3, cluster, topic):
    def post(ids, destination=topic):
        body = {"entries": [text_record("text", id=entry_id) for entry_id in ids]}
        return v3.request("POST", f"/topics/{destination}/records:batch", body)

    for ids in ([], map(str, range(1001))):
        post(ids).assert_error(422, mentions="entries")
    for second in ("a", "", "a b", "x" * 81, 7):
        post(["a", second]).assert_error(422, mentions="entries[1].id")
    post(["a"], "missing").assert_error(404, 40403)
    assert messages(cluster, topic) == []
