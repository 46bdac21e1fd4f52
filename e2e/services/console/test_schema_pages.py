"""Browsing, comparing, registering and deleting schemas, and records that use them."""

import json
import re

import pytest
from harness import wait_until
from harness.security import acl, create_acls
from harness.topic_data import write
from playwright.sync_api import expect

from .kafka_data import avro_long, avro_record, avro_string, framed, read_record, register

LARGE = 2**53 + 1
ID = {"name": "id", "type": "long"}
CITY = {"name": "city", "type": "string"}


def test_incompatible_version_is_explained_and_rejected(console, gateway, name):
    console.open("/schemas")
    fields = {"Subject": name, "Schema": avro_record("Order", ID)}
    console.change("Register schema", "Register", fields)
    expect(console.heading()).to_have_text(name)

    console.attempt(
        "New version", "Check compatibility", {"Schema": avro_record("Order", ID, CITY)}
    )
    console.expect_error("not compatible.*city")
    console.button("Register").click()
    expect(console.dialog.get_by_text("The schema is not compatible:")).to_have_count(0)
    console.expect_error("city")

    console.fill({"Schema": avro_record("Order", ID, CITY | {"default": ""})}, console.dialog)
    console.button("Check compatibility").click()
    expect(console.dialog).to_contain_text("The schema is compatible.")
    assert gateway.registry.get(f"/subjects/{name}/versions") == [1]
    console.button("Register").click()
    expect(console.tile("Shown version")).to_have_text("2")


def test_diff_shows_the_changed_lines(console, gateway, name):
    for kind in ("int", "long", "double"):
        register(gateway, name, avro_record("Reading", {"name": "amount", "type": kind}))
    console.open("/schemas")
    console.link(name).click()
    console.link("Changes").click()
    expect(console.page.get_by_role("deletion")).to_have_text([re.compile('"type": "long"')])
    expect(console.page.get_by_role("insertion")).to_have_text([re.compile('"type": "double"')])

    console.fill({"Compare with": ["1"]})
    console.page.reload()
    expect(console.page.get_by_role("deletion")).to_have_text([re.compile('"type": "int"')])


def test_references_link_both_ways(console, gateway, name):
    money = 'syntax = "proto3";\nmessage Money { int64 cents = 1; }'
    register(gateway, f"{name}-money", money, schemaType="PROTOBUF")
    console.open("/schemas")
    console.button("Register schema").click()
    console.button("Add reference").click()
    invoice = 'syntax = "proto3";\nimport "money.proto";\nmessage Invoice { Money total = 1; }'
    fields = {"Subject": name, "Format": ["Protobuf"], "Schema": invoice}
    fields |= {"Type name or import path": "money.proto", "Referenced subject": f"{name}-money"}
    console.fill(fields, console.dialog)
    console.button("Register").click()
    console.wait_until_closed()

    console.link("References").click()
    console.link(f"{name}-money").click()
    expect(console.code("Schema text")).to_contain_text("int64 cents = 1;")
    console.attempt("Delete", "Delete")
    console.expect_error("refer")
    console.button("Cancel").click()
    console.link("References").click()
    console.rows("referencing schemas").get_by_role("link").click()
    expect(console.code("Schema text")).to_contain_text("message Invoice")


def test_compatibility_level_is_set_and_inherited_again(console, gateway, name):
    register(gateway, name, avro_record("Order", ID))
    console.open(f"/schemas/{name}")
    console.change("Compatibility: Backward", "Save", {"Level": ["Full transitive"]})
    assert gateway.registry.get(f"/config/{name}")["compatibilityLevel"] == "FULL_TRANSITIVE"
    console.change("Compatibility: Full transitive", "Save", {"Level": ["Global level (Backward)"]})
    expect(console.button("Compatibility: Backward")).to_be_visible()
    assert gateway.registry.request("GET", f"/config/{name}").status == 404


def test_version_and_subject_are_deleted(console, gateway, name):
    for kind in ("int", "long"):
        register(gateway, name, avro_record("Deleted", {"name": "amount", "type": kind}))
    console.open(f"/schemas/{name}")
    console.change("Delete", "Delete", {"Versions": ["Version 2"]})
    expect(console.tile("Shown version")).to_have_text("1")
    assert gateway.registry.get(f"/subjects/{name}/versions", deleted=True) == [1, 2]

    console.change("Delete", "Delete", {"Versions": ["All versions"], "Delete permanently": True})
    expect(console.heading()).to_have_text("Schemas")
    assert name not in gateway.registry.get("/subjects", deleted=True)


def test_avro_record_is_decoded_and_links_to_its_schema(console, gateway, cluster, topic):
    schema_id = register(gateway, f"{topic}-value", avro_record("Visit", ID, CITY))
    value = framed(schema_id, avro_long(LARGE) + avro_string("Oslo"))
    write(cluster, topic, [{"value": value}, {"value": value[:-2]}])
    console.open(f"/topics/{topic}")
    console.open_record(1)
    expect(console.main).to_contain_text("Could not decode")

    console.open_record(0)
    expect(console.code("Value")).to_have_text(f'{{ "id": {LARGE}, "city": "Oslo" }}')
    console.link(f"Schema {schema_id}").click()
    console.link(f"{topic}-value").click()
    expect(console.code("Schema text")).to_contain_text('"name": "Visit"')


JSON_SCHEMA = json.dumps({"type": "object", "properties": {"id": {"type": "integer"}}})


@pytest.mark.parametrize(
    "kind, schema, payload",
    [
        ("AVRO", avro_record("Typed", ID), avro_long(LARGE)),
        (
            "PROTOBUF",
            'syntax = "proto3"; message Typed { int64 id = 1; }',
            b"\0\x08\x81" + b"\x80" * 6 + b"\x10",
        ),
        ("JSON", JSON_SCHEMA, b'{"id":%d}' % LARGE),
    ],
    ids=["avro", "protobuf", "json"],
)
def test_record_is_produced_with_the_topic_schema(
    console, gateway, cluster, topic, kind, schema, payload
):
    schema_id = register(gateway, f"{topic}-value", schema, schemaType=kind)
    console.open(f"/topics/{topic}")
    console.attempt("Produce record", "Produce", {"Value": '{"id":"text"}'})
    console.expect_error(r"\bid\b")
    console.fill({"Value": f'{{"id":{LARGE}}}'}, console.dialog)
    console.button("Produce").click()
    console.wait_until_closed()

    assert read_record(cluster, topic, 0).value() == framed(schema_id, payload)
    expect(console.rows("records")).to_contain_text(str(LARGE))


def test_subject_follows_the_acls_of_its_topic(open_console, gateway, cluster, topic):
    register(gateway, f"{topic}-value", avro_record("Order", ID))
    console = open_console(gateway, "reader")
    console.open(f"/schemas/{topic}-value")
    expect(console.main.get_by_role("alert")).to_contain_text("Access denied")

    create_acls(cluster, acl("reader", "TOPIC", topic, "READ"))

    def is_readable():
        console.page.reload()
        expect(console.tile("Format").or_(console.main.get_by_role("alert"))).to_be_visible()
        return console.tile("Format").is_visible()

    wait_until("the subject is readable", is_readable, interval_s=1)
    console.attempt("Delete", "Delete")
    console.expect_error("Access denied")
