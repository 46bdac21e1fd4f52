"""Avro, Protobuf and JSON Schema records through v2, v3 and the stateless reads."""

import json
from typing import NamedTuple

import pytest
from harness.clients import create_topic
from harness.schemas import EXPLICIT_ENTRY, IMPLICIT_ENTRY, order_event, order_events
from harness.topic_data import messages, write

from .rest_proxy import Instance, assert_has, post_records

pytestmark = pytest.mark.quick

ORDER = {"id": 7, "item": "tea"}


class Format(NamedTuple):
    name: str
    schema_type: str
    schema: str
    # ORDER as the format's specification encodes it. For Protobuf, the message index comes first.
    encoded: bytes

    def framed(self, schema_id):
        return b"\0" + schema_id.to_bytes(4) + self.encoded


AVRO_FIELDS = [{"name": "id", "type": "int"}, {"name": "item", "type": "string"}]
AVRO = {"type": "record", "name": "Order", "fields": AVRO_FIELDS}
PROTOBUF = 'syntax = "proto3"; message Order { int32 id = 1; string item = 2; }'
JSON = {"type": "object", "properties": {"id": {"type": "integer"}, "item": {"type": "string"}}}
FORMATS = [
    Format("avro", "AVRO", json.dumps(AVRO), b"\x0e\x06tea"),
    Format("protobuf", "PROTOBUF", PROTOBUF, b"\0\x08\x07\x12\x03tea"),
    Format("jsonschema", "JSON", json.dumps(JSON), b'{"id":7,"item":"tea"}'),
]
each_format = pytest.mark.parametrize("form", FORMATS, ids=lambda form: form.name)


def register(gateway, subject, form):
    body = {"schema": form.schema, "schemaType": form.schema_type}
    return gateway.register_schema(subject, body)


@each_format
def test_v2_registers_encodes_and_decodes(rest, gateway, cluster, topic, form):
    records = [{"key": ORDER, "value": ORDER, "partition": 0}]
    schemas = {"key_schema": form.schema, "value_schema": form.schema}
    result = post_records(rest, topic, records, form.name, **schemas).json
    schema_id = gateway.registry.get(f"/subjects/{topic}-value/versions/1")["id"]
    assert_has(result, key_schema_id=schema_id, value_schema_id=schema_id)
    assert gateway.registry.get(f"/subjects/{topic}-key/versions") == [1]
    tombstone = [{"key": ORDER, "value": None, "partition": 0}]
    ids = {"key_schema_id": schema_id, "value_schema_id": schema_id}
    assert post_records(rest, topic, tombstone, form.name, **ids).status == 200

    framed = form.framed(schema_id)
    stored = [(message.key(), message.value()) for message in messages(cluster, topic)]
    assert stored == [(framed, framed), (framed, None)]
    consumed = Instance(rest, topic, data_format=form.name).assign(topic, 0).read(2)
    assert [(record["key"], record["value"]) for record in consumed] == [
        (ORDER, ORDER),
        (ORDER, None),
    ]


@each_format
def test_v2_rejects_missing_schemas_and_values_that_do_not_match(rest, cluster, topic, form):
    def post(record, **fields):
        records = [{"value": ORDER, "partition": 0}, record]
        return post_records(rest, topic, records, form.name, **fields)

    post({"key": ORDER, "value": ORDER}, value_schema=form.schema).assert_error(422, 42201)
    post({"value": ORDER}).assert_error(422, 42202)
    post({"value": ORDER}, value_schema="{ not a schema").assert_error(422, 42205)
    invalid = post({"value": ORDER | {"item": 5}}, value_schema=form.schema)
    invalid.assert_error(422, 42203, "records[1].value")
    assert "item" in invalid.json["message"]
    post({"value": ORDER}, value_schema_id=999_999).assert_error(422, 42207)
    assert messages(cluster, topic) == []


def test_avro_unions_and_bytes_use_avros_json_encoding(rest, cluster, topic):
    fields = [{"name": "note", "type": ["null", "string"]}, {"name": "raw", "type": "bytes"}]
    schema = json.dumps({"type": "record", "name": "Note", "fields": fields})
    values = [{"note": {"string": "a"}, "raw": "\xff"}, {"note": None, "raw": ""}]
    records = [{"value": value, "partition": 0} for value in values]
    assert post_records(rest, topic, records, "avro", value_schema=schema).status == 200
    assert [message.value()[5:] for message in messages(cluster, topic)] == [
        b"\2\2a\2\xff",
        b"\0\0",
    ]
    assert Instance(rest, topic, data_format="avro").assign(topic, 0).values(2) == values


def test_protobuf_consumer_gets_json_names(rest, topic):
    schema = 'syntax = "proto3"; message User { string user_name = 1; }'
    records = [{"value": {key: "ann"}, "partition": 0} for key in ("userName", "user_name")]
    assert post_records(rest, topic, records, "protobuf", value_schema=schema).status == 200
    consumer = Instance(rest, topic, data_format="protobuf").assign(topic, 0)
    assert consumer.values(2) == [{"userName": "ann"}] * 2


def test_protobuf_message_indexes_follow_the_stored_text(rest, gateway, cluster, topic):
    for tags in (EXPLICIT_ENTRY, IMPLICIT_ENTRY):
        schema_id = gateway.register_schema(f"{topic}-value", order_events(tags))
        write(cluster, topic, [order_event(schema_id, 1)])
    expected = [{"created": 7}, {"cancelled": 7}]
    assert Instance(rest, topic, data_format="protobuf").assign(topic, 0).values(2) == expected
    records = rest.get(f"/api/topics/{topic}/records")["records"]
    assert [json.loads(record["value"]["data"]) for record in records] == expected


@each_format
def test_v3_takes_a_schema_an_id_a_version_or_the_latest(v3, gateway, cluster, topic, form):
    def post(data=ORDER, **fields):
        record = {"partition_id": 0, "value": {"data": data} | fields}
        return v3.request("POST", f"/topics/{topic}/records", record).json

    first = post(type=form.name.upper(), schema=form.schema)
    subject = f"{topic}-value"
    schema_id = gateway.registry.get(f"/subjects/{subject}/versions/1")["id"]
    expected = {"subject": subject, "schema_id": schema_id, "schema_version": 1}
    for result in (first, post(schema_id=schema_id), post(schema_version=1), post()):
        assert result["error_code"] == 200, result
        assert_has(result["value"], type=form.name.upper(), **expected)
    register(gateway, f"{topic}-other", form)
    assert post(subject=f"{topic}-other")["value"]["subject"] == f"{topic}-other"

    invalid = post(ORDER | {"item": 5})
    assert invalid["error_code"] != 200 and "item" in invalid["message"]
    assert post(schema_version=2)["error_code"] != 200
    assert [message.value() for message in messages(cluster, topic)] == [form.framed(schema_id)] * 5


def post_v3(v3, topic, **fields):
    record = {"partition_id": 0, "value": {"data": ORDER} | fields}
    return v3.call("POST", f"/topics/{topic}/records", record)


def test_schema_id_must_be_a_version_of_the_subject(rest, v3, gateway, cluster, topic):
    subject, form = f"{topic}-value", FORMATS[0]
    schema_id = register(gateway, f"{topic}-other", form)

    def error_codes():
        records = [{"value": ORDER, "partition": 0}]
        v2 = post_records(rest, topic, records, "avro", value_schema_id=schema_id).json
        results = [v2, post_v3(v3, topic, schema_id=schema_id)]
        assert all(subject in result.get("message", subject) for result in results)
        return [result.get("error_code", 200) for result in results]

    assert error_codes() == [42207, 42207]
    entry = {"id": "a", "value": {"schema_id": schema_id, "data": ORDER}}
    batch = v3.call("POST", f"/topics/{topic}/records:batch", {"entries": [entry]})
    assert [failure["error_code"] for failure in batch["failures"]] == [42207]
    assert messages(cluster, topic) == []

    assert register(gateway, subject, form) == schema_id
    assert error_codes() == [200, 200]
    keys = post_records(rest, topic, [{"key": ORDER}], "avro", key_schema_id=schema_id)
    keys.assert_error(422, 42207, "key_schema_id")
    gateway.registry.call("DELETE", f"/subjects/{subject}")
    assert subject not in gateway.registry.get("/subjects")
    assert error_codes() == [42207, 42207]
    assert post_v3(v3, topic, schema_id=schema_id, subject=f"{topic}-other")["error_code"] == 200


@each_format
def test_v3_derives_the_subject_from_the_record_name(v3, gateway, topic, form):
    record_name = f"{topic}_Order"
    titled = json.dumps(JSON | {"title": "Order"}) if form.schema_type == "JSON" else form.schema
    form = form._replace(schema=titled.replace("Order", record_name))
    by_record = {"subject_name_strategy": "RECORD_NAME"}
    by_both = {"subject_name_strategy": "TOPIC_RECORD_NAME"}

    first = post_v3(v3, topic, type=form.name.upper(), schema=form.schema, **by_record)
    assert first["error_code"] == 200, first
    schema_id = gateway.registry.get(f"/subjects/{record_name}/versions/1")["id"]
    for result in (first, post_v3(v3, topic, schema_id=schema_id, **by_record)):
        assert_has(result["value"], subject=record_name, schema_id=schema_id, schema_version=1)

    assert post_v3(v3, topic, schema_id=schema_id, **by_both)["error_code"] == 42207
    register(gateway, f"{topic}-{record_name}", form)
    result = post_v3(v3, topic, schema_id=schema_id, **by_both)
    assert result["value"]["subject"] == f"{topic}-{record_name}"
    assert "subject_name_strategy" in post_v3(v3, topic, schema_version=1, **by_record)["message"]


@each_format
def test_reads_decode_and_search_by_field(rest, gateway, cluster, topic, form):
    schema_id = register(gateway, f"{topic}-value", form)
    framed = form.framed(schema_id)
    write(
        cluster, topic, [framed.replace(b"tea", b"pie"), framed, framed[:-2], form.framed(999_999)]
    )
    path = f"/api/topics/{topic}/records"

    _, valid, truncated, unknown = (record["value"] for record in rest.get(path)["records"])
    assert_has(valid, encoding=form.name, schema_id=schema_id, size_bytes=len(framed))
    assert json.loads(valid["data"]) == ORDER
    assert truncated["error"] and truncated["encoding"] in ("base64", "text")
    assert unknown["encoding"] in ("base64", "text")

    # A record that cannot be decoded might match, so it is returned with an error.
    found = rest.get(path, filter="value.item == 'tea'")["records"]
    has_error = {record["offset"]: bool(record.get("error")) for record in found}
    assert has_error == {1: False, 2: True, 3: True}


def test_producing_registers_no_schema_without_the_right_to_write(
    secured_gateway, secured_cluster, new_user, name
):
    create_topic(secured_cluster, name)
    reader = secured_gateway.rest.as_user(new_user(("TOPIC", name, "READ")))
    writer = secured_gateway.rest.as_user(new_user(("TOPIC", name, "WRITE")))
    schema = FORMATS[0].schema
    post_records(reader, name, [{"value": ORDER}], "avro", value_schema=schema).assert_error(403)
    value = {"type": "AVRO", "schema": schema, "subject": f"{name}-foreign", "data": ORDER}
    path = f"/v3/clusters/{secured_cluster.id}/topics/{name}/records"
    assert writer.request("POST", path, {"value": value}).json["error_code"] in (403, 40301)
    assert secured_gateway.registry.get("/subjects", subjectPrefix=name) == []
    assert post_records(writer, name, [{"value": ORDER}], "avro", value_schema=schema).status == 200
