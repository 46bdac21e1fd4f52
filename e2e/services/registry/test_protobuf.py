"""The stored text of Protobuf schemas, which decides what a record's message indexes mean."""

import base64
import re

import pytest
from harness.schemas import EXPLICIT_ENTRY, IMPLICIT_ENTRY, order_events

from .subjects import protobuf, register, submit

pytestmark = pytest.mark.quick

EXPLICIT, IMPLICIT = order_events(EXPLICIT_ENTRY), order_events(IMPLICIT_ENTRY)


def text(registry, schema_id, **query):
    return registry.get(f"/schemas/ids/{schema_id}", **query)["schema"]


def declared(registry, schema_id):
    """Returns the nested messages that the stored text declares, in the order of their indexes."""
    return re.findall(r"message (\w+)", text(registry, schema_id))[1:]


def test_spellings_of_a_map_are_stored_as_sent_under_different_ids(registry, name):
    ids = [register(registry, name, body) for body in (EXPLICIT, IMPLICIT)]
    assert [text(registry, each) for each in ids] == [EXPLICIT["schema"], IMPLICIT["schema"]]
    commented = EXPLICIT | {"schema": "// The orders.\n" + EXPLICIT["schema"]}
    assert register(registry, name, commented) == ids[0]


def test_lookup_finds_the_other_spelling_only_if_no_index_differs(registry, name):
    explicit, implicit = (
        protobuf(f"message Order {{ message Created {{}} {tags} }}")
        for tags in (EXPLICIT_ENTRY, IMPLICIT_ENTRY)
    )
    implicit_id = register(registry, name, implicit)
    assert registry.call("POST", f"/subjects/{name}", explicit)["id"] == implicit_id
    explicit_id = register(registry, name, explicit)
    assert explicit_id != implicit_id
    assert registry.call("POST", f"/subjects/{name}", implicit)["id"] == implicit_id

    register(registry, f"{name}-shifted", IMPLICIT)
    registry.request("POST", f"/subjects/{name}-shifted", EXPLICIT).assert_error(404, 40403)


@pytest.mark.parametrize(
    ("body", "positions"),
    [
        (EXPLICIT, ["TagsEntry", "Created", "Cancelled"]),
        (IMPLICIT, ["Created", "Cancelled", "TagsEntry"]),
    ],
    ids=["explicit", "implicit"],
)
def test_descriptor_has_the_indexes_of_the_text(registry, name, body, positions):
    schema_id = register(registry, name, body)
    descriptor = body | {"schema": text(registry, schema_id, format="serialized")}
    # The name of a message is a field with the number 1.
    names = re.findall(rb"\x0a.(TagsEntry|C[a-z]+ed)", base64.b64decode(descriptor["schema"]), re.S)
    assert [each.decode() for each in names] == positions
    assert register(registry, name, descriptor) == schema_id
    copy_id = register(registry, f"{name}-copy", descriptor)
    assert declared(registry, copy_id) == declared(registry, schema_id)


def test_only_a_request_to_normalize_changes_the_indexes(registry, name):
    registry.call("PUT", f"/config/{name}", {"normalize": True})
    counted = register(registry, name, EXPLICIT)
    assert declared(registry, counted) == ["TagsEntry", "Created", "Cancelled"]
    normalized = register(registry, name, EXPLICIT, normalize=True)
    assert declared(registry, normalized) == ["Created", "Cancelled"]
    assert register(registry, name, IMPLICIT, normalize=True) == normalized


def counting_descriptor(registry, name):
    """Returns what Python's serializer sends: a descriptor whose first nested type is the entry."""
    schema_id = register(registry, f"{name}-source", EXPLICIT)
    return EXPLICIT | {"schema": text(registry, schema_id, format="serialized")}


def test_normalized_descriptor_keeps_its_indexes(registry, name):
    descriptor = counting_descriptor(registry, name)
    register(registry, name, IMPLICIT, normalize=True)
    schema_id = register(registry, name, descriptor, normalize=True)
    assert declared(registry, schema_id) == ["TagsEntry", "Created", "Cancelled"]
    found = registry.call("POST", f"/subjects/{name}", descriptor, normalize="true")
    assert found["id"] == schema_id


@pytest.mark.parametrize("normalize", ["false", "true"])
def test_failed_lookup_names_the_version_with_other_indexes(registry, name, normalize):
    register(registry, name, IMPLICIT)
    path, hint = f"/subjects/{name}", "version 1 has the other spelling of its maps"
    descriptor = counting_descriptor(registry, name)
    shifted = registry.request("POST", path, descriptor, normalize=normalize)
    shifted.assert_error(404, 40403, mentions=hint)
    unrelated = registry.request("POST", path, protobuf("message Other {}"), normalize=normalize)
    assert hint not in unrelated.json["message"]


@pytest.mark.parametrize("mode", ["READWRITE", "IMPORT"])
def test_option_without_a_definition_is_accepted_and_kept(empty_gateway, mode):
    registry = empty_gateway.registry
    registry.call("PUT", "/mode", {"mode": mode})
    body = protobuf('message User { string name = 1 [(confluent.field_meta) = { tags: "PII" }]; }')
    schema_id = register(registry, "users", body | ({"id": 70} if mode == "IMPORT" else {}))
    assert text(registry, schema_id) == body["schema"]
    assert b"User" in base64.b64decode(text(registry, schema_id, format="serialized"))


@pytest.mark.parametrize(
    ("old", "new", "status"),
    [
        ("package a; message M {}", "package b; message M {}", 200),
        ("message M { int32 a = 1; }", "message M { repeated int32 a = 1; }", 200),
        (
            "message M { oneof old { int32 a = 1; int32 b = 2; } }",
            "message M { oneof new { int32 a = 1; } }",
            409,
        ),
    ],
    ids=["package", "repeated", "oneof"],
)
def test_change_gets_its_verdict(registry, name, old, new, status):
    register(registry, name, protobuf(old))
    assert submit(registry, name, protobuf(new)).status == status
