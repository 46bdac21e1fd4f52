"""Invalid, deep, huge and cyclic schemas, and references to other hosts."""

import socket

import pytest

from .subjects import avro, field, json_schema, numbered, protobuf, referring, register, submit

pytestmark = pytest.mark.quick

DEPTH = 20_000


@pytest.fixture
def registry(registry):
    """Fails a request that takes long, since a hostile schema must not occupy the registry."""
    registry = registry.below("")
    registry.timeout_s = 20
    return registry


INVALID = {
    "avro type": (avro(field("amount", "money")), "money"),
    "avro duplicate": (avro(field("amount"), field("amount")), "amount"),
    "avro default": (avro(field("amount", default="text")), "amount"),
    "protobuf type": (protobuf("message M { Money amount = 1; }"), "Money"),
    "protobuf number": (protobuf("message M { int32 a = 77; int32 b = 77; }"), "77"),
    "protobuf import": (protobuf('import "missing.proto";'), "missing.proto"),
    "json type": (json_schema({"properties": {"amount": {"type": "money"}}}), "amount"),
    "json pointer": (json_schema({"$ref": "#/definitions/missing"}), "missing"),
    "schema type": ({"schemaType": "XML", "schema": "<a/>"}, "schemaType"),
    "no schema": ({}, "schema"),
}


@pytest.mark.parametrize("case", INVALID)
def test_invalid_schema_is_rejected_with_the_cause(registry, name, case):
    body, cause = INVALID[case]
    submit(registry, name, body).assert_error(422, mentions=cause)
    registry.request("GET", f"/subjects/{name}/versions").assert_error(404)


OVERSIZED = {
    "deep avro": {"schema": '{"type":"array","items":' * DEPTH + '"int"' + "}" * DEPTH},
    "deep protobuf": protobuf("message M {" * DEPTH + "}" * DEPTH),
    "deep protobuf option": protobuf("option (a) = " + "{a:" * DEPTH + "1" + "}" * DEPTH + ";"),
    "deep json": {"schemaType": "JSON", "schema": '{"not":' * DEPTH + "{}" + "}" * DEPTH},
    "huge": avro(field("a", doc="x" * 6_000_000)),
}


@pytest.mark.parametrize("case", OVERSIZED)
def test_deep_or_huge_schema_is_rejected(registry, name, case):
    assert submit(registry, name, OVERSIZED[case]).status in (413, 422)
    register(registry, name, numbered(1))


def doubling(depth, leaf):
    """Returns a JSON schema whose expansion has 2^depth leaves."""
    levels = {f"d{n}": {"allOf": [{"$ref": f"#/$defs/d{n + 1}"}] * 2} for n in range(depth)}
    return json_schema({"$ref": "#/$defs/d0", "$defs": levels | {f"d{depth}": {"type": leaf}}})


def chain(length, leaf):
    """Returns a JSON schema whose text is flat, but whose references nest deeply."""
    links = {f"d{n}": {"$ref": f"#/$defs/d{n + 1}"} for n in range(length)}
    return json_schema({"$ref": "#/$defs/d0", "$defs": links | {f"d{length}": {"type": leaf}}})


EXPENSIVE = {
    "exponential": lambda leaf: doubling(60, leaf),
    "chain": lambda leaf: chain(5000, leaf),
    "loop": lambda leaf: json_schema({"allOf": [{"$ref": "#"}], "type": leaf}),
}


@pytest.mark.parametrize("case", EXPENSIVE)
def test_expensive_references_end_in_time(registry, gateway, cluster, name, case):
    topics = gateway.rest.below(f"/v3/clusters/{cluster.id}/topics")
    topics.timeout_s = registry.timeout_s
    topics.call("POST", "", {"topic_name": name})
    for leaf in ("integer", "number"):
        assert submit(registry, f"{name}-value", EXPENSIVE[case](leaf)).status in (200, 409, 422)
    value = {"type": "JSONSCHEMA", "schema": EXPENSIVE[case]("integer")["schema"], "data": 1}
    code = topics.request("POST", f"/{name}/records", {"value": value}).json["error_code"]
    assert str(code)[0] in "24"


RECURSIVE = {
    "avro": lambda kind: avro(field("next", ["null", "Order"]), field("a", kind)),
    "protobuf": lambda kind: protobuf(f"message M {{ M next = 1; {kind} a = 2; }}"),
    "json": lambda kind: json_schema({"properties": {"next": {"$ref": "#"}, "a": {"type": kind}}}),
}


@pytest.mark.parametrize(
    ("case", "kinds"),
    [("avro", ("int", "long")), ("protobuf", ("int32", "int64")), ("json", ("integer", "number"))],
)
def test_recursive_schema_evolves(registry, name, case, kinds):
    for kind in kinds:
        register(registry, name, RECURSIVE[case](kind))
    submit(registry, name, RECURSIVE[case]("string")).assert_error(409)


def test_schema_cannot_refer_to_itself(registry, name):
    submit(registry, name, referring(numbered(1), "Self", name)).assert_error(422)


def test_shared_references_are_resolved_once(registry, name):
    """Each schema refers twice to the one before it, so there are 2^n paths."""
    register(registry, f"{name}-0", json_schema({}))
    for number in range(1, 41):
        body = json_schema({"title": str(number)})
        for alias in "ab":
            body = referring(body, f"{alias}{number}.json", f"{name}-{number - 1}")
        response = submit(registry, f"{name}-{number}", body)
        if response.status != 200:
            response.assert_error(422)
            assert number > 10
            break


def test_no_reference_is_fetched(registry, name, tmp_path):
    (tmp_path / "local.json").write_text("{}")
    (tmp_path / "local.proto").write_text('syntax = "proto3";')
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}/schema"
        for body in (
            json_schema({"$ref": url}),
            json_schema({"$id": url, "properties": {"a": {"$ref": "other.json"}}}),
            json_schema({"$ref": (tmp_path / "local.json").as_uri()}),
            protobuf(f'import "{url}";'),
            protobuf(f'import "{tmp_path}/local.proto";'),
            # The gateway's working directory has this file.
            protobuf('import "gateway.properties";'),
        ):
            response = submit(registry, name, body)
            response.assert_error(422, 42201)
            assert b"bootstrap" not in response.content
        assert submit(registry, name, json_schema({"$schema": url})).status in (200, 422)
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()
