"""Registering, looking up and deleting schemas."""

import base64
import json

import pytest

from .subjects import (
    avro,
    field,
    json_schema,
    numbered,
    protobuf,
    purge,
    referring,
    register,
    set_level,
    submit,
)

pytestmark = pytest.mark.quick

MEDIA_TYPE = "application/vnd.schemaregistry.v1+json"


def test_versions_are_registered_and_found(registry, name):
    bodies = [avro(field("a"), name=name), avro(field("a"), field("b", default=0), name=name)]
    ids = [register(registry, name, body) for body in bodies]
    subject = registry.below(f"/subjects/{name}")

    assert ids[0] < ids[1]
    assert name in registry.get("/subjects")
    assert subject.get("/versions") == [1, 2]
    second = subject.get("/versions/2")
    assert second.items() >= {"subject": name, "version": 2, "id": ids[1]}.items()
    assert second.get("schemaType", "AVRO") == "AVRO"
    assert second == subject.get("/versions/latest") == subject.get("/versions/-1")
    assert second == subject.call("POST", "", bodies[1])
    assert (
        json.loads(bodies[1]["schema"])
        == json.loads(second["schema"])
        == json.loads(registry.get(f"/schemas/ids/{ids[1]}")["schema"])
        == registry.get(f"/schemas/ids/{ids[1]}/schema")
        == subject.get("/versions/2/schema")
    )
    listed = registry.get("/schemas", subjectPrefix=name)
    assert [(entry["version"], entry["id"]) for entry in listed] == [(1, ids[0]), (2, ids[1])]
    assert registry.get("/schemas", subjectPrefix=name, latestOnly=True) == listed[1:]
    assert sorted(registry.get("/schemas/types")) == ["AVRO", "JSON", "PROTOBUF"]


def test_equal_schema_keeps_its_id_and_version(registry, name):
    body = avro(field("a"), name=name)
    first = register(registry, name, body)
    register(registry, name, avro(name=name))
    indented = {"schema": json.dumps(json.loads(body["schema"]), indent=4), "schemaType": "AVRO"}
    assert register(registry, name, indented) == register(registry, f"{name}2", body) == first
    assert registry.get(f"/subjects/{name}/versions") == [1, 2]
    assert registry.get(f"/schemas/ids/{first}/subjects") == [name, f"{name}2"]
    usages = [{"subject": subject, "version": 1} for subject in (name, f"{name}2")]
    assert registry.get(f"/schemas/ids/{first}/versions") == usages


def test_attributes_that_avros_canonical_form_drops_are_kept(registry, name):
    fields = [
        field("a", "long"),
        field("a", "long", default=1),
        field("a", "long", doc="The amount."),
        field("a", {"type": "long", "logicalType": "timestamp-millis"}),
        field("a", {"type": "long", "connect.name": "amount"}),
    ]
    for number, each in enumerate(fields, 1):
        register(registry, name, avro(each), normalize=True)
        assert registry.get(f"/subjects/{name}/versions/{number}/schema")["fields"] == [each]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (avro(field("a", x=1, y=2)), avro(field("a", {"type": "int"}, y=2, x=1))),
        (
            protobuf("message M { int32 a = 1; N b = 2; } message N {}"),
            protobuf("message M {\n.N b = 2; // A comment.\nint32 a = 1; } message N {}"),
        ),
        (
            json_schema({"type": "object", "properties": {"a": {}, "b": {}}}),
            json_schema({"properties": {"b": {}, "a": {}}, "type": "object"}),
        ),
    ],
    ids=["avro", "protobuf", "json"],
)
def test_normalisation_unifies_equivalent_schemas(registry, name, first, second):
    schema_id = register(registry, name, first, normalize=True)
    assert register(registry, name, second, normalize=True) == schema_id
    assert registry.call("POST", f"/subjects/{name}", second, normalize=True)["id"] == schema_id
    registry.call("PUT", f"/config/{name}", {"normalize": True})
    assert register(registry, name, second) == schema_id


def test_errors_have_the_codes_that_clients_read(registry, name):
    register(registry, name, numbered(1))
    for request, status, code in [
        (("GET", "/subjects/missing/versions"), 404, 40401),
        (("GET", "/subjects/missing/versions/1"), 404, 40401),
        (("GET", "/subjects/missing/versions/latest"), 404, 40401),
        (("POST", "/subjects/missing", numbered(1)), 404, 40401),
        (("DELETE", "/subjects/missing"), 404, 40401),
        (("GET", f"/subjects/{name}/versions/2"), 404, 40402),
        (("DELETE", f"/subjects/{name}/versions/2"), 404, 40402),
        (("POST", f"/compatibility/subjects/{name}/versions/2", numbered(1)), 404, 40402),
        (("POST", f"/subjects/{name}", numbered(2)), 404, 40403),
        (("GET", "/schemas/ids/999999"), 404, 40403),
        (("GET", f"/config/{name}"), 404, 40408),
        (("GET", f"/mode/{name}"), 404, 40409),
        (("POST", f"/subjects/{name}/versions", {"schema": "{"}), 422, 42201),
        (("GET", f"/subjects/{name}/versions/0"), 422, 42202),
        (("GET", f"/subjects/{name}/versions/first"), 422, 42202),
        (("PUT", f"/config/{name}", {"compatibility": "SIDEWAYS"}), 422, 42203),
        (("PUT", f"/mode/{name}", {"mode": "OTHER"}), 422, 42204),
        (("POST", f"/subjects/{name}/versions", avro(field("a"))), 409, 409),
        (("GET", "/no/such/path"), 404, None),
    ]:
        print(request)
        registry.request(*request).assert_error(status, code)


def test_unused_fields_and_all_media_types_are_accepted(registry, name):
    extras = {"metadata": None, "ruleSet": {"domainRules": []}, "references": None, "future": {}}
    for media_type in (MEDIA_TYPE, "application/vnd.schemaregistry+json", "application/json"):
        api = registry.with_headers({"Content-Type": media_type, "Accept": MEDIA_TYPE})
        response = submit(api, name, numbered(1) | extras, future="")
        assert (response.status, response.headers.get_content_type()) == (200, MEDIA_TYPE)
    registry.call("PUT", f"/config/{name}", {"compatibility": "FULL", "alias": "", "future": False})
    # Python's HTTP clients write booleans with a capital letter.
    assert name in registry.get("/subjects", deleted="False")


def test_subject_may_contain_any_printable_character(registry, name):
    subject = f"{name}/dir/ü +?#%.proto"
    register(registry, subject, numbered(1))
    assert registry.get("/subjects", subjectPrefix=name) == [subject]


def test_console_prefix_serves_the_same_registry(registry, gateway, name):
    schema_id = register(gateway.rest.below("/api/registry"), name, numbered(1))
    assert registry.get(f"/subjects/{name}/versions/1")["id"] == schema_id


def test_version_is_deleted_softly_and_then_permanently(registry, name):
    bodies = [avro(field(label, default=0), name=name) for label in "ab"]
    ids = [register(registry, name, body) for body in bodies]
    versions = registry.below(f"/subjects/{name}/versions")
    versions.request("DELETE", "/2", permanent=True).assert_error(404, 40407)

    assert versions.call("DELETE", "/latest") == 2
    versions.request("DELETE", "/2").assert_error(404, 40406)
    assert (versions.get(""), versions.get("", deleted=True)) == ([1], [1, 2])
    assert versions.get("/latest")["version"] == 1
    versions.request("GET", "/2").assert_error(404, 40402)
    assert versions.get("/2", deleted=True)["id"] == ids[1]
    registry.request("POST", f"/subjects/{name}", bodies[1]).assert_error(404, 40403)
    assert registry.call("POST", f"/subjects/{name}", bodies[1], deleted=True)["version"] == 2
    # Records that use the schema must remain readable.
    registry.get(f"/schemas/ids/{ids[1]}")

    assert versions.call("DELETE", "/2", permanent=True) == 2
    assert versions.get("", deleted=True) == [1]
    registry.request("GET", f"/schemas/ids/{ids[1]}").assert_error(404, 40403)


def test_subject_is_deleted_softly_and_then_permanently(registry, name):
    ids = [register(registry, name, numbered(n)) for n in (1, 2)]
    register(registry, f"other-{name}", numbered(1))
    subject = registry.below(f"/subjects/{name}")
    subject.request("DELETE", "", permanent=True).assert_error(404, 40405)

    assert subject.call("DELETE", "") == [1, 2]
    subject.request("DELETE", "").assert_error(404, 40404)
    subject.request("GET", "/versions").assert_error(404, 40401)
    assert registry.get("/subjects", subjectPrefix=name) == []
    assert registry.get("/subjects", subjectPrefix=name, deleted=True) == [name]

    assert subject.call("DELETE", "", permanent=True) == [1, 2]
    assert registry.get("/subjects", subjectPrefix=name, deleted=True) == []
    # Another subject still has this schema.
    registry.get(f"/schemas/ids/{ids[0]}")


def test_soft_deleted_schema_returns_with_its_id_and_a_new_version(registry, name):
    schema_id = register(registry, name, avro(name=name))
    registry.call("DELETE", f"/subjects/{name}")
    assert register(registry, name, avro(name=name)) == schema_id
    assert registry.get(f"/subjects/{name}/versions") == [2]


def test_referenced_version_cannot_be_deleted(registry, name):
    register(registry, name, avro(field("a"), name="Customer"))
    order = avro(field("customer", "Customer"), name=name)
    submit(registry, f"{name}-order", order).assert_error(422, 42201, "Customer")
    submit(registry, f"{name}-order", referring(order, "Customer", name, 2)).assert_error(
        422, 42201
    )
    order = referring(order, "Customer", name)
    order_id = register(registry, f"{name}-order", order)

    assert registry.get(f"/schemas/ids/{order_id}")["references"] == order["references"]
    assert registry.get(f"/subjects/{name}/versions/1/referencedby") == [order_id]
    for path in (f"/subjects/{name}", f"/subjects/{name}/versions/1"):
        registry.request("DELETE", path).assert_error(422, 42206)
    purge(registry, f"/subjects/{name}-order")
    purge(registry, f"/subjects/{name}")


def test_references_are_part_of_the_identity_and_of_the_compatibility_check(registry, name):
    set_level(registry, name, "NONE")
    for kind in ("int", "long", "string"):
        register(registry, name, avro(field("a", kind), name="Customer"))
    order = avro(field("customer", "Customer"))
    first, second, third = (referring(order, "Customer", name, n) for n in (1, 2, 3))
    assert register(registry, f"{name}-o", first) != register(registry, f"{name}-o", second)
    submit(registry, f"{name}-o", third).assert_error(409)


def test_avro_schema_with_references_is_found_by_its_inlined_form(registry, name):
    customer = avro(field("a"), name="Customer")
    register(registry, name, customer)
    order = referring(
        avro(field("buyer", "Customer"), field("payer", "Customer")), "Customer", name
    )
    subject = f"{name}-order"
    schema_id = register(registry, subject, order)

    def inlined(body):
        return avro(field("buyer", json.loads(body["schema"])), field("payer", "Customer"))

    for normalize in (False, True):
        found = registry.call(
            "POST", f"/subjects/{subject}", inlined(customer), normalize=normalize
        )
        assert (found["id"], found["references"]) == (schema_id, order["references"])
    assert register(registry, subject, inlined(customer)) == schema_id
    resolved = registry.get(f"/schemas/ids/{schema_id}/schema", format="resolved")
    assert resolved == json.loads(inlined(customer)["schema"])
    other = inlined(avro(field("b"), name="Customer"))
    registry.request("POST", f"/subjects/{subject}", other).assert_error(404, 40403)


def test_latest_reference_is_stored_as_its_version(registry, name):
    register(registry, name, avro(name="Customer"))
    order = referring(avro(field("customer", "Customer")), "Customer", name, -1)
    schema_id = register(registry, f"{name}-order", order)
    assert registry.get(f"/schemas/ids/{schema_id}")["references"][0]["version"] == 1


def test_protobuf_is_text_or_a_descriptor_and_has_built_in_imports(registry, name):
    imports = {
        "google/protobuf/timestamp.proto": "google.protobuf.Timestamp",
        "google/type/date.proto": "google.type.Date",
        "confluent/type/decimal.proto": "confluent.type.Decimal",
    }
    text = "".join(f'import "{path}";\n' for path in imports) + "message Payment {\n"
    text += (
        "".join(f"  {kind} field{n} = {n};\n" for n, kind in enumerate(imports.values(), 1)) + "}"
    )
    schema_id = register(registry, name, protobuf(text))
    stored = registry.get(f"/schemas/ids/{schema_id}")
    assert stored["schemaType"] == "PROTOBUF" and "message Payment" in stored["schema"]

    serialized = registry.get(f"/schemas/ids/{schema_id}", format="serialized")
    assert b"\x0a\x07Payment" in base64.b64decode(serialized["schema"], validate=True)
    latest = registry.get(f"/subjects/{name}/versions/latest", format="serialized")
    assert latest["schema"] == serialized["schema"]
    assert registry.call("POST", f"/subjects/{name}", serialized, normalize=True)["id"] == schema_id
