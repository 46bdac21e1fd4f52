"""A context has its own subjects, IDs and settings."""

import json

import pytest
from harness.clients import create_topic, produce

from .subjects import avro, field, purge, referring, register, set_level, submit

pytestmark = pytest.mark.quick

INT, STRING = {"schema": '"int"'}, {"schema": '"string"'}


@pytest.fixture
def registry(empty_gateway):
    return empty_gateway.registry


def test_context_has_its_own_subjects_and_ids(registry, empty_gateway):
    test = registry.below("/contexts/.test")
    assert register(registry, "orders", INT) == register(registry, ":.:orders", INT) == 1
    assert register(test, "orders", STRING) == register(registry, ":.test:users", STRING) == 1
    empty_gateway.restart()

    assert registry.get("/contexts") == [".", ".test"]
    assert registry.get("/subjects") == [":.test:orders", ":.test:users", "orders"]
    assert test.get("/subjects") == [":.test:orders", ":.test:users"]
    for prefix, subjects in {
        "o": ["orders"],
        ":.test:o": [":.test:orders"],
        ":*:o": [":.test:orders", "orders"],
    }.items():
        assert registry.get("/subjects", subjectPrefix=prefix) == subjects
    for subject, kind in {
        "": "int",
        "orders": "int",
        ":.test:": "string",
        "users": "string",
    }.items():
        assert registry.get("/schemas/ids/1/schema", subject=subject) == kind
    assert test.get("/schemas/ids/1/schema") == "string"
    assert test.get("/schemas/ids/1/subjects") == test.get("/subjects")
    registry.request("GET", "/contexts/other/schemas/ids/1").assert_error(404, 40403)
    for subject in (":.test:", ":.__GLOBAL:orders", ":.a b:orders"):
        submit(registry, subject, INT).assert_error(422, 42208)


def test_settings_come_from_the_subject_its_context_or_the_global_context(registry):
    def level(subject):
        return registry.get(f"/config/{subject}", defaultToGlobal=True)["compatibilityLevel"]

    registry.call("PUT", "/config", {"compatibility": "NONE"})
    set_level(registry, ":.__GLOBAL:", "FULL")
    registry.call("PUT", "/contexts/.a/config", {"compatibility": "FORWARD"})
    assert [level(subject) for subject in ("s", ":.a:s", ":.b:s")] == ["NONE", "FORWARD", "FULL"]

    register(registry, "orders", INT)
    registry.call("PUT", "/mode/:.a:", {"mode": "IMPORT"})
    assert register(registry, ":.a:orders", STRING | {"id": 1, "version": 4}) == 1
    assert register(registry, "users", STRING) == 2


def test_unqualified_reference_stays_in_its_context(registry):
    register(registry, "user", avro(name="Other"))
    register(registry, ":.a:user", avro(name="User"))
    register(
        registry, ":.a:login", referring(avro(field("a", "User"), name="Login"), "User", "user")
    )
    register(registry, "audit", referring(avro(field("a", "Login")), "Login", ":.a:login"))

    login = "/subjects/:.a:login/versions/1"
    assert registry.get(login)["references"][0]["subject"] == "user"
    assert (
        registry.get(login, referenceFormat="qualified")["references"][0]["subject"] == ":.a:user"
    )
    registry.request("DELETE", "/subjects/:.a:user").assert_error(422, 42206)
    purge(registry, "/subjects/user")


def test_only_an_empty_context_can_be_deleted(registry):
    register(registry, ":.a:orders", INT)
    registry.request("DELETE", "/contexts/.a").assert_error(422, 42211)
    purge(registry, "/subjects/:.a:orders")
    assert registry.request("DELETE", "/contexts/.a").status == 204
    assert registry.get("/contexts") == ["."]


def test_record_is_decoded_in_the_context_of_its_topic(registry, empty_gateway, cluster, name):
    register(registry, "other", INT)
    register(registry, f":.a:{name}-value", STRING)
    registry.get("/subjects")
    create_topic(cluster, name)
    produce(cluster, name, [(None, b"\0\0\0\0\1\4hi")])
    [record] = empty_gateway.rest.get(f"/api/topics/{name}/records")["records"]
    assert json.loads(record["value"]["data"]) == "hi"


def test_key_and_value_are_decoded_with_their_own_subjects(registry, empty_gateway, cluster, name):
    assert register(registry, f"{name}-key", INT) == 1
    assert register(registry, f":.a:{name}-value", STRING) == 1
    registry.get("/subjects")
    create_topic(cluster, name)
    produce(cluster, name, [(b"\0\0\0\0\1\4", b"\0\0\0\0\1\4hi")])
    [record] = empty_gateway.rest.get(f"/api/topics/{name}/records")["records"]
    assert [json.loads(record[part]["data"]) for part in ("key", "value")] == [2, "hi"]
