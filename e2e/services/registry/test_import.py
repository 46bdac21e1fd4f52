"""`millracectl mirror schemas` copies a registry with its IDs."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from harness.cluster import write_properties
from harness.security import password
from harness.tools import run

from .subjects import (
    avro,
    field,
    import_command,
    json_schema,
    numbered,
    protobuf,
    purge,
    referring,
    register,
    set_level,
    snapshot,
    submit,
)

pytestmark = pytest.mark.quick


def login_file(directory, user, settings=None):
    login = {"schema.registry.basic.auth.user.info": f"{user}:{password(user)}"}
    return write_properties(directory / "login.properties", login | (settings or {}))


def fill(registry):
    registry.call("PUT", "/config", {"compatibility": "FULL"})
    for number in range(4):
        register(registry, "orders-value", numbered(number))
    purge(registry, "/subjects/orders-value/versions/1")
    registry.call("DELETE", "/subjects/orders-value/versions/3")
    register(registry, "copy", numbered(1))
    set_level(registry, "incompatible", "NONE")
    for kind in ("object", "string"):
        register(registry, "incompatible", json_schema({"type": kind}))
    # The referenced subjects sort after those that refer to them.
    register(registry, "z/money.proto", protobuf("message Money {}"))
    payment = protobuf('import "z/money.proto"; message Payment { Money amount = 1; }')
    register(registry, "payments", referring(payment, "z/money.proto", "z/money.proto"))
    register(registry, "user", avro(name="User"))
    register(registry, "login", referring(avro(field("user", "User")), "User", "user"))
    register(registry, ":.test:user", avro(field("id"), name="User"))
    register(registry, ":.test:login", referring(avro(field("user", "User")), "User", "user"))
    for subject in ("login", "user"):
        registry.call("DELETE", f"/subjects/{subject}")


def test_import_copies_everything_and_can_be_repeated(
    empty_gateway, start_registry, secured_cluster, tmp_path
):
    source = empty_gateway.registry
    fill(source)
    target = start_registry(secured_cluster, tls=True)
    trust = {"schema.registry.ssl.truststore.location": target.ca.certificate}
    login = ["--command-config", login_file(tmp_path, "admin", trust)]
    command = import_command(source.url, target.registry_url, *login)
    assert run(command).stdout == "Imported 12 versions of 9 subjects.\n"
    assert snapshot(target.registry) == snapshot(source)

    last_id = register(source, "orders-value", numbered(5))
    assert "42205" in run(command, check=False).stderr
    run([*command, "--force"])
    assert snapshot(target.registry) == snapshot(source)
    assert register(target.registry, "orders-value", numbered(6)) > last_id


@contextmanager
def altered(registry, alter):
    """Yields the URL of a proxy that calls `alter(path, body)` before each successful response.

    Like other registries, it lacks `/all-subjects` and the global context.
    """

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            if self.path == "/all-subjects" or "__GLOBAL" in self.path:
                self.send_error(404)
                return
            response = registry.request("GET", self.path)
            body = response.json
            if response.status == 200:
                alter(self.path, body)
            self.send_response(response.status)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.fixture
def target(start_cluster, start_gateway):
    return start_gateway(start_cluster(), registry=True).registry


def test_import_does_not_free_a_permanently_deleted_id(empty_gateway, target):
    source, subjects = empty_gateway.registry, ["orders", ":.test:orders"]
    for subject in subjects:
        assert [register(source, subject, numbered(number)) for number in (1, 2)] == [1, 2]
        purge(source, f"/subjects/{subject}/versions/2")
    run(import_command(source.url, target.url))
    assert snapshot(target) == snapshot(source)
    assert [register(target, subject, numbered(3)) for subject in subjects] == [3, 3]


def test_import_stops_at_an_alias_or_an_unknown_setting(empty_gateway, target):
    def alter(path, body):
        if path == "/config":
            body |= {"futureSetting": "on", "validateFields": False}
        elif "aliases=true" in path and body:
            body[0]["aliases"] = ["purchases"]

    register(empty_gateway.registry, "orders", numbered(1))
    with altered(empty_gateway.registry, alter) as url:
        command = import_command(url, target.url)
        for name in ("futureSetting", "alias"):
            assert f"has {name}," in run(command, check=False).stderr
            assert target.get("/subjects") == []
            command += ["--drop", name]
        run(command)
    assert target.get("/subjects") == ["orders"]


def test_import_stops_if_the_login_sees_only_some_subjects(
    start_registry, secured_cluster, new_user, target, tmp_path
):
    source, user = start_registry(secured_cluster), new_user()
    for number, subject in enumerate(("public", "hidden-value")):
        register(source.registry, subject, numbered(number))
    login = ["--source-command-config", login_file(tmp_path, user)]
    assert " 403 " in failure(source.registry_url, target, *login)
    with altered(source.registry.as_user(user), lambda *_: None) as url:
        assert "has the schema 2" in run(import_command(url, target.url), check=False).stderr
        assert target.get("/subjects") == []
        run(import_command(url, target.url, "--assume-complete"))
    assert target.get("/subjects") == ["public"]


def test_import_copies_a_reference_to_a_soft_deleted_version(empty_gateway, target):
    source, login = empty_gateway.registry, referring(avro(field("a", "User")), "User", "user")
    register(source, "user", avro(name="User"))
    register(source, "login", login)
    source.call("PUT", "/mode", {"mode": "IMPORT"}, force=True)
    source.call("DELETE", "/subjects/user")
    run(import_command(source.url, target.url))
    assert target.get("/subjects") == ["login"]
    assert target.call("POST", "/subjects/login", login)["id"] == 2


def test_import_stops_at_a_dangling_reference_unless_it_is_skipped(empty_gateway, target):
    def alter(path, body):
        if path.startswith("/subjects/orders/versions/2"):
            body["references"] = [{"name": "Gone", "subject": "gone", "version": 1}]

    for number in (1, 2):
        register(empty_gateway.registry, "orders", numbered(number))
    with altered(empty_gateway.registry, alter) as url:
        assert "--skip orders:2" in run(import_command(url, target.url), check=False).stderr
        assert target.get("/subjects") == []
        run(import_command(url, target.url, "--skip", "orders:2"))
    assert target.get("/subjects/orders/versions") == [1]
    assert register(target, "orders", numbered(3)) == 3


def test_import_keeps_the_level_that_a_context_inherits(empty_gateway, target):
    source = empty_gateway.registry
    set_level(source, ":.__GLOBAL:", "FULL")
    for subject in ("orders", ":.test:orders"):
        register(source, subject, numbered(1))
    with altered(source, lambda *_: None) as url:
        run(import_command(url, target.url))
    assert target.get("/contexts/.test/config")["compatibilityLevel"] == "FULL"


def test_import_fails_if_the_source_changes(empty_gateway, target):
    def alter(path, _):
        if "aliases=true" in path:
            register(source, ":.late:orders", numbered(1))

    source = empty_gateway.registry
    register(source, "orders", numbered(1))
    with altered(source, alter) as url:
        assert "the source changed" in run(import_command(url, target.url), check=False).stderr
    assert target.get("/mode") == {"mode": "IMPORT"}
    run(import_command(source.url, target.url))
    assert snapshot(target) == snapshot(source)


def failure(source, target, *options):
    result = run(import_command(source, target.url, *options), check=False)
    assert result.returncode == 1
    return result.stderr


def test_forced_import_finds_conflicts_before_it_writes(empty_gateway, target):
    source = empty_gateway.registry
    for number, subject in enumerate(("z", "a", "b")):
        register(source, subject, numbered(number))
    register(target, "live", numbered(7))
    before = snapshot(target)
    assert "--skip z:1" in failure(source.url, target, "--force")
    assert snapshot(target) == before
    run(import_command(source.url, target.url, "--force", "--skip", "z:1"))

    register(source, "live", numbered(7))
    assert "has the id 4, but 1" in failure(source.url, target, "--force", "--skip", "z")
    assert target.get("/mode") == {"mode": "READWRITE"}


@pytest.mark.parametrize(
    ("path", "setting"),
    [
        ("/config", {"compatibility": "FULL"}),
        ("/config", {"normalize": True}),
        ("/config/:.__GLOBAL:", {"compatibility": "FULL"}),
        ("/mode", {"mode": "READONLY"}),
    ],
)
def test_forced_import_keeps_the_settings_of_other_subjects(empty_gateway, target, path, setting):
    register(empty_gateway.registry, ":.test:orders", numbered(1))
    register(target, "live", numbered(2))
    target.call("PUT", path, setting)
    before = snapshot(target)
    assert "in the target" in failure(empty_gateway.registry.url, target, "--force")
    assert snapshot(target) == before


def test_import_stops_before_writing_if_only_the_target_normalizes(empty_gateway, target):
    register(empty_gateway.registry, "orders", numbered(1))
    target.call("PUT", "/config", {"normalize": True})
    before = snapshot(target)
    assert "normalize" in failure(empty_gateway.registry.url, target)
    assert snapshot(target) == before
    target.call("PUT", "/config", {"normalize": False})
    run(import_command(empty_gateway.registry.url, target.url))


def test_second_import_names_what_the_source_no_longer_has(empty_gateway, target):
    source = empty_gateway.registry
    for number, subject in enumerate(("orders", "orders", "skipped", "gone")):
        register(source, subject, numbered(number))
    set_level(source, "orders", "NONE")
    run(import_command(source.url, target.url))
    purge(source, "/subjects/orders/versions/2")
    purge(source, "/subjects/gone")
    source.call("DELETE", "/config/orders")
    message = failure(source.url, target, "--force", "--skip", "skipped")
    for name in ("version 2 of orders", "version 1 of skipped", "/config/orders", "gone"):
        assert name in message


@pytest.mark.parametrize("changed", ["source", "target"])
def test_import_compares_both_registries_at_its_end(empty_gateway, target, changed):
    def alter(path, _):
        if path != "/subjects?deleted=true" or not target.get("/subjects"):
            return
        if changed == "source":
            set_level(source, "orders", "NONE")
        else:
            register(target, "orders", numbered(2) | {"id": 9, "version": 2})

    source = empty_gateway.registry
    register(source, "orders", numbered(1))
    with altered(source, alter) as url:
        message = failure(url, target)
    assert ("source changed" if changed == "source" else "version 2 of orders") in message


def test_import_reports_all_rejected_schemas_and_the_mode(empty_gateway, target):
    def alter(path, body):
        if path.startswith(("/subjects/b/versions/1", "/subjects/c/versions/1")):
            body |= protobuf("message M {} enum A { X = 1; }")

    source = empty_gateway.registry
    for number, subject in enumerate("aabc"):
        register(source, subject, numbered(number))
    source.call("DELETE", "/subjects/a/versions/2")
    with altered(source, alter) as url:
        message = failure(url, target)
        assert target.get("/subjects/a/versions") == [1]
        assert "--skip b:1 --skip c:1" in message
        assert 'PUT /mode {"mode": "READWRITE"}' in message
        run(import_command(url, target.url, "--skip", "b:1", "--skip", "c:1"))
    assert target.get("/subjects") == ["a"]


def test_import_keeps_the_text_and_accepts_an_invalid_avro_default(empty_gateway):
    registry = empty_gateway.registry
    invalid = avro(field("note", "string", default=None))
    text = json.dumps(json.loads(invalid["schema"]), indent=2)
    submit(registry, "orders", invalid).assert_error(422, 42201, "note")
    registry.call("PUT", "/mode", {"mode": "IMPORT"})
    assert register(registry, "orders", {"schema": text, "id": 7, "version": 1}) == 7
    registry.call("PUT", "/mode", {"mode": "READWRITE"})
    empty_gateway.restart()

    assert registry.get("/schemas/ids/7")["schema"] == text
    assert register(registry, "orders", invalid) == 7
    assert registry.call("POST", "/subjects/orders", invalid)["id"] == 7
    submit(registry, "new", invalid).assert_error(422, 42201, "note")
    register(registry, "orders", avro(field("note", "string", default="")))
    register(registry, "list", referring(avro(field("a", "Order"), name="L"), "Order", "orders"))
