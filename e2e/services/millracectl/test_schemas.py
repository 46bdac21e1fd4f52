"""`schema`, and records that are exchanged with Confluent's serializers."""

import json

import pytest
from harness.schemas import avro, json_schema, protobuf, record
from harness.topic_data import messages, write

from .runner import row

JSON_FIELDS = {"id": {"type": "integer"}, "note": {"type": "string"}}
SCHEMAS = {
    "avro": avro(record("Order", id="int", note=["null", "string"])),
    "protobuf": protobuf("Order", "message Order { int32 id = 1; string note = 2; }"),
    "jsonschema": json_schema({"title": "Order", "type": "object", "properties": JSON_FIELDS}),
}
ORDER = {"id": 7, "note": "thé"}


@pytest.mark.parametrize("encoding", SCHEMAS)
def test_records_are_exchanged_with_confluent(ctl, cluster, serializers, topic, encoding):
    schema, key_schema = SCHEMAS[encoding], avro({"type": "long"})
    (key,) = serializers.serialize(topic, key_schema, [2**62 + 1], "key")
    (value,) = serializers.serialize(topic, schema, [ORDER])
    write(cluster, topic, [{"key": key, "value": value}])
    records = ctl.records(f"consume {topic} --until end")
    assert row(records, key=2**62 + 1, value=ORDER, value_encoding=encoding)

    ctl.run(f"produce {topic} --key 8", json.dumps(ORDER))
    assert "does not match schema" in ctl.error_of(f"produce {topic}", '{"id": "x", "note": ""}')
    _, written = messages(cluster, topic)
    assert serializers.deserialize(topic, key_schema, [written.key()], "key") == [8]
    assert serializers.deserialize(topic, schema, [written.value()]) == [ORDER]


def test_corrupt_record_is_shown_and_fails_the_command(ctl, cluster, serializers, topic):
    (value,) = serializers.serialize(topic, SCHEMAS["avro"], [ORDER])
    write(cluster, topic, [value[:-2], value])
    result = ctl.run(f"consume {topic} --until end", code=1)
    assert "base64:" in result.stdout and ORDER["note"] in result.stdout
    assert "offset 0" in result.stderr


def test_nothing_is_produced_while_the_registry_is_down(ctl, cluster, topic):
    ctl.run(f"context set admin --schema-registry-url http://127.0.0.1:{cluster.ports.take()}")
    assert "schema registry" in ctl.error_of(f"produce {topic}", "first")
    ctl.run(f"produce {topic} --value-schema none", "second")
    assert [message.value() for message in messages(cluster, topic)] == [b"second"]


def test_subject_evolves_and_is_deleted(ctl, registry, name, tmp_path):
    old, new = record("Item", id="int"), record("Item", id="string")
    (tmp_path / "old.avsc").write_text(json.dumps(old))
    (tmp_path / "new.avsc").write_text(json.dumps(new))
    versions = f"/subjects/{name}/versions"
    schema_id = ctl.json(f"schema register {name} -f old.avsc")["id"]
    assert registry.get(f"{versions}/1")["id"] == schema_id
    assert ctl.json(f"schema check {name} -f new.avsc", code=1)["reasons"]
    assert "409" in ctl.error_of(f"schema register {name} -f new.avsc")

    assert ctl.json(f"schema compatibility {name}")["compatibility"] == "BACKWARD"
    ctl.run(f"schema compatibility {name} --set none")
    assert registry.get(f"/config/{name}")["compatibilityLevel"] == "NONE"
    assert ctl.json(f"schema check {name} -f new.avsc")["compatible"]
    ctl.run(f"schema register {name} -f new.avsc")
    assert row(ctl.json("schema list"), subject=name, version=2, type="AVRO")
    assert [each["version"] for each in ctl.json(f"schema list {name}")] == [1, 2]
    for selection, schema in {
        name: new,
        f"{name} --version 1": old,
        f"--id {schema_id}": old,
    }.items():
        assert json.loads(ctl.run(f"schema get {selection}").stdout) == schema

    ctl.confirm(f"schema delete {name} --version 1")
    assert registry.get(versions) == [2]
    ctl.confirm(f"schema delete {name}")
    assert name not in registry.get("/subjects")
    ctl.confirm(f"schema delete {name} --permanent")
    assert name not in registry.get("/subjects", deleted=True)


def test_schema_with_a_reference_encodes_records(ctl, cluster, serializers, topic):
    ctl.run(f"schema register {topic} -f - --type avro", SCHEMAS["avro"]["text"])
    schema, reference = avro(record("Invoice", order="Order")), f"--reference Order={topic}:1"
    ctl.run(f"schema register {topic}-value -f - --type avro {reference}", schema["text"])
    assert row(ctl.json(f"schema get {topic}-value")["references"], subject=topic, version=1)
    ctl.run(f"produce {topic}", json.dumps({"order": ORDER}))
    (written,) = messages(cluster, topic)
    assert serializers.deserialize(topic, schema, [written.value()]) == [{"order": ORDER}]
