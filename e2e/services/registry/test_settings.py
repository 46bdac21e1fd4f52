"""Compatibility levels and modes."""

import pytest

from .subjects import avro, field, json_schema, numbered, protobuf, register, set_level, submit

pytestmark = pytest.mark.quick

BACKWARD = {"BACKWARD", "BACKWARD_TRANSITIVE"}
FORWARD = {"FORWARD", "FORWARD_TRANSITIVE"}
LEVELS = {"NONE", *BACKWARD, *FORWARD, "FULL", "FULL_TRANSITIVE"}
EMPTY, OPTIONAL, REQUIRED = avro(), avro(field("amount", default=0)), avro(field("amount"))


def amount(kind, **attributes):
    return json_schema({"type": "object", "properties": {"amount": {"type": kind}}} | attributes)


# The earlier versions, the new schema, and the levels other than NONE that accept it.
CHANGES = {
    "add optional": ([EMPTY], OPTIONAL, LEVELS),
    "add required": ([EMPTY], REQUIRED, FORWARD),
    "remove required": ([REQUIRED], EMPTY, BACKWARD),
    "change type": ([REQUIRED], avro(field("amount", "string")), set()),
    "add in two steps": ([EMPTY, OPTIONAL], REQUIRED, FORWARD | {"BACKWARD", "FULL"}),
    "remove in two steps": ([REQUIRED, OPTIONAL], EMPTY, BACKWARD | {"FORWARD", "FULL"}),
    "protobuf add": (
        [protobuf("message M {}")],
        protobuf("message M { int32 amount = 1; }"),
        LEVELS,
    ),
    "protobuf change type": (
        [protobuf("message M { int32 amount = 1; }")],
        protobuf("message M { string amount = 1; }"),
        set(),
    ),
    "json widen": ([amount("integer")], amount("number"), BACKWARD),
    "json require": ([amount("integer")], amount("integer", required=["amount"]), FORWARD),
}


@pytest.mark.parametrize("change", CHANGES)
def test_each_level_accepts_only_its_changes(registry, name, change):
    history, candidate, expected = CHANGES[change]
    accepted = set()
    for level in LEVELS:
        subject = f"{name}-{level}"
        set_level(registry, subject, "NONE")
        for body in history:
            register(registry, subject, body)
        set_level(registry, subject, level)
        path = f"/compatibility/subjects/{subject}/versions"
        verdict = registry.call("POST", path, candidate, verbose=True)
        response = submit(registry, subject, candidate)
        assert verdict["is_compatible"] == (response.status == 200), level
        if response.status == 200:
            accepted.add(level)
        else:
            response.assert_error(409, mentions="amount")
            assert "amount" in " ".join(verdict["messages"])
    assert accepted == expected | {"NONE"}


def test_check_against_one_version_registers_nothing(registry, name):
    for body in (EMPTY, OPTIONAL):
        register(registry, name, body)
    path = f"/compatibility/subjects/{name}/versions"
    verdicts = [
        registry.call("POST", f"{path}/{version}", REQUIRED) for version in (1, 2, "latest")
    ]
    assert [verdict["is_compatible"] for verdict in verdicts] == [False, True, True]
    assert registry.get(f"/subjects/{name}/versions") == [1, 2]


def test_deleted_versions_are_not_checked(registry, name):
    for body in (EMPTY, OPTIONAL):
        register(registry, name, body)
    set_level(registry, name, "BACKWARD_TRANSITIVE")
    submit(registry, name, REQUIRED).assert_error(409)
    registry.call("DELETE", f"/subjects/{name}/versions/1")
    register(registry, name, REQUIRED)


def test_change_of_the_format_is_incompatible(registry, name):
    register(registry, name, EMPTY)
    submit(registry, name, protobuf("message Order {}")).assert_error(409)


def test_subject_level_overrides_the_global_level(empty_gateway):
    registry = empty_gateway.registry

    def level(path, **query):
        return registry.get(path, **query)["compatibilityLevel"]

    assert level("/config") == "BACKWARD"
    registry.call("PUT", "/config", {"compatibility": "FORWARD"})
    assert level("/config") == level("/config/orders", defaultToGlobal=True) == "FORWARD"
    register(registry, "orders", REQUIRED)
    submit(registry, "orders", EMPTY).assert_error(409)
    set_level(registry, "orders", "BACKWARD")
    register(registry, "orders", EMPTY)
    assert (level("/config"), level("/config/orders")) == ("FORWARD", "BACKWARD")

    registry.call("DELETE", "/config/orders")
    assert level("/config/orders", defaultToGlobal=True) == "FORWARD"
    registry.call("DELETE", "/config")
    assert level("/config") == "BACKWARD"


def test_setting_gives_the_default_level(start_registry, cluster, name):
    gateway = start_registry(cluster, {"schema.compatibility.level": "FULL"})
    register(gateway.registry, name, REQUIRED)
    submit(gateway.registry, name, EMPTY).assert_error(409)


def test_read_only_mode_blocks_changes_unless_the_subject_overrides_it(empty_gateway):
    registry = empty_gateway.registry
    register(registry, "orders", numbered(1))
    assert registry.get("/mode") == {"mode": "READWRITE"}
    assert registry.call("PUT", "/mode", {"mode": "READONLY"}) == {"mode": "READONLY"}
    assert registry.get("/mode/orders", defaultToGlobal=True) == {"mode": "READONLY"}
    submit(registry, "orders", numbered(2)).assert_error(422, 42205)
    registry.request("DELETE", "/subjects/orders").assert_error(422, 42205)
    registry.request("PUT", "/config/orders", {"compatibility": "NONE"}).assert_error(422, 42205)
    # Serialisers register their schema at every start.
    assert register(registry, "orders", numbered(1)) == 1

    registry.call("PUT", "/mode/orders", {"mode": "READWRITE"})
    register(registry, "orders", numbered(2))
    registry.call("DELETE", "/mode/orders")
    submit(registry, "orders", numbered(3)).assert_error(422, 42205)


def test_import_keeps_ids_and_versions_and_skips_the_check(empty_gateway):
    registry = empty_gateway.registry
    first = EMPTY | {"id": 500, "version": 3}
    submit(registry, "orders", first).assert_error(422, 42205)
    registry.call("PUT", "/mode", {"mode": "IMPORT"})

    assert register(registry, "orders", first) == register(registry, "orders", first) == 500
    assert register(registry, "orders", REQUIRED | {"id": 20, "version": 7}) == 20
    assert register(registry, "copy", EMPTY | {"id": 500, "version": 1}) == 500
    # Some registries have several ids for one schema, and records may carry any of them.
    assert register(registry, "duplicate", EMPTY | {"id": 21, "version": 1}) == 21
    assert registry.get("/schemas/ids/21")["schema"] == registry.get("/schemas/ids/500")["schema"]
    submit(registry, "other", OPTIONAL | {"id": 500, "version": 1}).assert_error(422)
    submit(registry, "orders", OPTIONAL | {"id": 22, "version": 3}).assert_error(422)
    submit(registry, "other", OPTIONAL).assert_error(422, 42205)

    registry.call("PUT", "/mode", {"mode": "READWRITE"})
    assert register(registry, "orders", OPTIONAL) > 500
    assert registry.get("/subjects/orders/versions") == [3, 7, 8]
    assert registry.get("/subjects/orders/versions/3")["id"] == 500


def test_import_mode_needs_force_if_schemas_exist(empty_gateway):
    registry = empty_gateway.registry
    register(registry, "orders", EMPTY)
    for path in ("/mode", "/mode/orders"):
        registry.request("PUT", path, {"mode": "IMPORT"}).assert_error(422, 42205)
    registry.call("PUT", "/mode/new", {"mode": "IMPORT"})
    registry.call("PUT", "/mode", {"mode": "IMPORT"}, force=True)


def test_ids_do_not_wrap_around(empty_gateway):
    registry = empty_gateway.registry
    registry.call("PUT", "/mode/last", {"mode": "IMPORT"})
    register(registry, "last", EMPTY | {"id": 2**31 - 1, "version": 1})
    submit(registry, "next", OPTIONAL).assert_error(422)
