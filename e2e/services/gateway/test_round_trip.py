"""Whatever a read returns can be produced again, and gives the same bytes."""

import base64
import json
import random

import pytest
from harness.topic_data import messages, write

pytestmark = pytest.mark.quick

CENTS = {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}
PROTOBUF = """syntax = "proto3"; package shop;
    message Created { string id = 1; }
    message Order { message Cancelled { string id = 1; } }"""
PIECES = [b"", b"a", b" ", b"\r\n", b"null", b'{"a": 1.10}', b"=", b"\xff", b"\1", "é".encode()]


def register(gateway, subject, schema, kind="AVRO"):
    """Returns the prefix of the schema's records."""
    body = {"schema": schema if kind == "PROTOBUF" else json.dumps(schema), "schemaType": kind}
    return b"\0" + gateway.register_schema(subject, body).to_bytes(4)


def as_input(payload):
    outputs = ("size_bytes", "raw_base64")
    return payload and {name: value for name, value in payload.items() if name not in outputs}


def assert_copies_are_equal(rest, cluster, topic, records):
    """Writes records to partition 0, and copies what a read shows to partition 1. Returns that."""
    write(cluster, topic, records)
    path = f"/api/topics/{topic}/records"
    shown = rest.get(path, limit=len(records))["records"]
    for record in shown:
        headers = [header | {"value": as_input(header["value"])} for header in record["headers"]]
        parts = {part: as_input(record[part]) for part in ("key", "value")}
        rest.call("POST", path, parts | {"partition": 1, "headers": headers})
    originals, copies = (
        [(each.key(), each.value(), each.headers()) for each in messages(cluster, topic, partition)]
        for partition in (0, 1)
    )
    assert copies == originals
    return shown


def test_keys_values_and_headers_without_a_schema(rest, cluster, topic):
    generator = random.Random(1)

    def part():
        pieces = generator.choices(PIECES, k=generator.randrange(3))
        return None if generator.random() < 0.2 else b"".join(pieces)

    records = [
        {"key": part(), "value": part(), "headers": [("a=b", part()), ("a=b", part())]}
        for _ in range(100)
    ]
    assert_copies_are_equal(rest, cluster, topic, records)


@pytest.mark.parametrize(
    ("kind", "schema", "payloads"),
    [
        (
            "AVRO",
            ["null", "int", "long", CENTS],
            {b"\0": "null", b"\2\2": "1", b"\4\2": '{"long":1}', b"\6\4\x0e\x0f": "35.99"},
        ),
        ("PROTOBUF", PROTOBUF, {b"\0\x0a\1a": '{"id":"a"}', b"\4\2\0\x0a\1a": '{"id":"a"}'}),
        ("JSON", {}, {b"null": "null", b"[9007199254740993,1.10]": "[9007199254740993,1.10]"}),
    ],
    ids=["avro", "protobuf", "json"],
)
def test_keys_and_values_with_a_schema(rest, gateway, cluster, topic, kind, schema, payloads):
    key, value = (register(gateway, f"{topic}-{part}", schema, kind) for part in ("key", "value"))
    records = [{"key": key + payload, "value": value + payload} for payload in payloads]
    shown = assert_copies_are_equal(rest, cluster, topic, records)
    assert [record["value"]["data"] for record in shown] == list(payloads.values())


def test_key_with_a_schema_is_also_returned_as_bytes(rest, gateway, cluster, topic):
    key = register(gateway, f"{topic}-key", {}, "JSON") + b'{"id": 1}'
    write(cluster, topic, [{"key": key, "value": key}])
    (record,) = rest.get(f"/api/topics/{topic}/records")["records"]
    assert base64.b64decode(record["key"]["raw_base64"]) == key
    assert "raw_base64" not in record["value"]


def named_record(topic):
    """Returns a name that no other test uses, and a schema with that name."""
    name = f"shop.R{topic.encode().hex()}"
    return name, {"type": "record", "name": name, "fields": [{"name": "id", "type": "int"}]}


def assert_copy_is_rejected(rest, topic, prefix):
    value = {"encoding": "avro", "data": '{"id":1}', "schema_id": int.from_bytes(prefix)}
    response = rest.request("POST", f"/api/topics/{topic}/records", {"value": value})
    response.assert_error(422, 42207, mentions="Base64")


@pytest.mark.parametrize("subject", ["{name}", "{topic}-{name}"])
def test_subject_may_be_named_after_the_record(rest, gateway, cluster, topic, subject):
    name, schema = named_record(topic)
    prefix = register(gateway, subject.format(topic=topic, name=name), schema)
    assert_copies_are_equal(rest, cluster, topic, [prefix + b"\2"])


def test_shared_subject_does_not_bypass_the_topics_own(rest, gateway, topic):
    prefix = register(gateway, *named_record(topic))
    register(gateway, f"{topic}-value", "string")
    assert_copy_is_rejected(rest, topic, prefix)


def test_id_of_a_context_is_not_encoded_with_the_default_context(rest, gateway, topic):
    prefix = register(gateway, *named_record(topic))
    subject = f":.{topic}:{topic}-value"
    gateway.registry.call("PUT", f"/mode/{subject}", {"mode": "IMPORT"})
    body = {"schema": '"string"', "id": int.from_bytes(prefix), "version": 1}
    gateway.registry.call("POST", f"/subjects/{subject}/versions", body)
    assert_copy_is_rejected(rest, topic, prefix)


def test_decimal_is_a_number_here_and_bytes_in_the_rest_proxy(rest, v3, gateway, cluster, topic):
    prefix = register(gateway, f"{topic}-value", CENTS)

    def post(data):
        record = {"partition": 0, "value": {"encoding": "avro", "data": data}}
        return rest.request("POST", f"/api/topics/{topic}/records", record)

    def post_v3(data):
        record = {"partition_id": 0, "value": {"data": data}}
        return v3.request("POST", f"/topics/{topic}/records", record).json

    assert "2199355538.49" in post_v3("35.99").get("message", "")
    assert post_v3("\x0e\x0f")["error_code"] == 200
    assert [post(data).status for data in ("35.99", '"35.99"')] == [200, 200]
    for data in ("35.999", "100000000"):
        post(data).assert_error(422, mentions="at most 8 digits before the point and 2 after it")
    assert [message.value() for message in messages(cluster, topic)] == [prefix + b"\x0e\x0f"] * 3


@pytest.mark.parametrize(
    ("record", "field"),
    [
        ({"key": {"encoding": "base64", "data": "!"}}, "key"),
        ({"value": {"encoding": "json", "data": "{"}}, "value"),
        ({"value": {"encoding": "text", "data": "", "schema_id": 1}}, "schema_id"),
        ({"headers": [{"name": "a", "value": {"encoding": "avro", "data": "1"}}]}, "headers[0]"),
        ({"timestamp_ms": 1}, "timestamp_ms"),
    ],
)
def test_field_without_effect_is_rejected(rest, topic, record, field):
    rest.request("POST", f"/api/topics/{topic}/records", record).assert_error(422, mentions=field)
