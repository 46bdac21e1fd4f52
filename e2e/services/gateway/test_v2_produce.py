"""REST Proxy v2: metadata and producing."""

import json

import pytest
from harness.clients import create_topic
from harness.topic_data import messages, write

from .rest_proxy import V2, b64, media_type, post_records, post_values

pytestmark = pytest.mark.quick


def test_metadata_describes_topics_partitions_and_brokers(rest, cluster, topic):
    replicas = [{"broker": 1, "leader": True, "in_sync": True}]
    partitions = [{"partition": n, "leader": 1, "replicas": replicas} for n in range(2)]
    write(cluster, topic, [b"a", b"b", b"c"])

    response = rest.request("GET", "/topics", headers={"Accept": V2})
    assert response.headers.get_content_type() == V2
    assert topic in response.json
    described = rest.get(f"/topics/{topic}")
    assert (described["name"], described["partitions"]) == (topic, partitions)
    assert described["configs"]["cleanup.policy"] == "delete"
    assert rest.get(f"/topics/{topic}/partitions") == partitions
    assert rest.get(f"/topics/{topic}/partitions/1") == partitions[1]
    offsets = rest.get(f"/topics/{topic}/partitions/0/offsets")
    assert offsets == {"beginning_offset": 0, "end_offset": 3}
    assert rest.get("/brokers") == {"brokers": [1]}


def test_unknown_topic_and_partition_have_their_error_codes(rest, topic):
    for path in ("", "/partitions", "/partitions/0", "/partitions/0/offsets"):
        rest.request("GET", f"/topics/missing{path}").assert_error(404, 40401)
    for path in ("", "/offsets"):
        rest.request("GET", f"/topics/{topic}/partitions/2{path}").assert_error(404, 40402)
    post_records(rest, "missing", [{"value": 1}]).assert_error(404, 40401)
    post_records(rest, f"{topic}/partitions/2", [{"value": 1}]).assert_error(404, 40402)


@pytest.mark.parametrize("data_format", ["json", "binary"])
def test_placeholders_for_schemas_count_as_absent(rest, topic, data_format):
    unused = {"key_schema": "", "key_schema_id": 0, "value_schema": "", "value_schema_id": 0}
    response = post_records(rest, topic, [{"value": b64(b"a")}], data_format, **unused)
    assert response.status == 200, response.content
    assert response.json["offsets"][0]["offset"] == 0


def test_json_records_are_stored_as_json_and_acknowledged_in_order(rest, cluster, topic):
    records = [
        {"key": "a", "value": {"name": "Zoë", "tags": [1, None]}, "partition": 1},
        {"key": {"id": 7}, "value": 2**63 - 1, "partition": 0},
        {"value": "text", "partition": 1},
    ]
    response = post_records(rest, topic, records)

    assert response.headers.get_content_type() == V2
    assert response.json == {
        "key_schema_id": None,
        "value_schema_id": None,
        "offsets": [
            {"partition": partition, "offset": offset, "error_code": None, "error": None}
            for partition, offset in [(1, 0), (0, 0), (1, 1)]
        ],
    }
    stored = messages(cluster, topic, 0) + messages(cluster, topic, 1)
    assert [
        (message.key() and json.loads(message.key()), json.loads(message.value()))
        for message in stored
    ] == [(records[n].get("key"), records[n]["value"]) for n in (1, 0, 2)]


def test_binary_records_keep_their_bytes(rest, cluster, topic):
    records = [{"key": b64(b"\xff\0"), "value": b64(bytes(range(256)))}, {"value": ""}]
    assert post_records(rest, f"{topic}/partitions/1", records, "binary").status == 200
    stored = [(message.key(), message.value()) for message in messages(cluster, topic, 1)]
    assert stored == [(b"\xff\0", bytes(range(256))), (None, b"")]


@pytest.mark.parametrize("data_format", ["json", "binary"])
def test_null_value_is_a_tombstone(rest, cluster, topic, data_format):
    records = [{"key": "a2V5", "value": None, "partition": 0}]
    assert post_records(rest, topic, records, data_format).status == 200
    assert [message.value() for message in messages(cluster, topic)] == [None]


def test_keys_are_partitioned_like_the_java_client(rest, cluster, name):
    create_topic(cluster, name, partitions=7)
    keys = [b"key-%d" % n for n in range(50)]
    native = [{"key": key, "value": b"native", "partition": -1} for key in keys]
    write(cluster, name, native, {"partitioner": "murmur2_random"})
    expected = {message.key(): n for n in range(7) for message in messages(cluster, name, n)}

    response = post_records(rest, name, [{"key": b64(key), "value": ""} for key in keys], "binary")
    assert [result["partition"] for result in response.json["offsets"]] == [
        expected[key] for key in keys
    ]


def test_large_batch_keeps_its_order(rest, cluster, topic):
    values = [f"{n:0500}" for n in range(10_000)]
    post_values(rest, topic, values)
    assert [json.loads(message.value()) for message in messages(cluster, topic)] == values


def test_record_that_the_broker_rejects_has_its_own_error(rest, cluster, name):
    create_topic(cluster, name, partitions=2, config={"max.message.bytes": "1000"})
    records = [{"value": "small", "partition": 0}, {"value": "x" * 2000, "partition": 1}]
    small, large = post_records(rest, name, records).json["offsets"]
    assert (small["offset"], small["error_code"]) == (0, None)
    assert large["offset"] is None and large["error_code"] and large["error"]
    assert messages(cluster, name, 1) == []


@pytest.mark.parametrize(
    ("data_format", "body", "field"),
    [
        ("json", {}, "records"),
        ("json", {"records": []}, "records"),
        ("json", {"records": "text"}, "records"),
        (
            "json",
            {"records": [{"value": 1}, {"value": 2, "partition": "x"}]},
            "records[1].partition",
        ),
        ("binary", {"records": [{"value": "YQ=="}, {"value": "not base64!"}]}, "records[1].value"),
        ("binary", {"records": [{"key": 5, "value": "YQ=="}]}, "records[0].key"),
    ],
)
def test_invalid_body_names_the_field_and_writes_nothing(
    rest, cluster, topic, data_format, body, field
):
    headers = {"Content-Type": media_type(data_format)}
    rest.request("POST", f"/topics/{topic}", body, headers).assert_error(422, mentions=field)
    assert messages(cluster, topic, 0) + messages(cluster, topic, 1) == []


def test_malformed_json_and_unknown_content_type_are_rejected(rest, topic):
    def post(body, content_type):
        return rest.request("POST", f"/topics/{topic}", body, {"Content-Type": content_type})

    post(b'{"records": [', media_type("json")).assert_error(400)
    post({"records": [{"value": 1}]}, media_type("xml")).assert_error(415)
    post({"records": [{"value": 1}]}, "text/plain").assert_error(415)
    assert post({"records": [{"value": 1}]}, media_type("json") + "; charset=utf-8").status == 200
