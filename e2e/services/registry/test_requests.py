"""Each field and parameter that a client can send takes effect or is rejected by name."""

import pytest

from .subjects import avro, field, numbered, referring, register, submit

pytestmark = pytest.mark.quick

RULES = {"domainRules": [{"name": "pii", "kind": "TRANSFORM", "type": "ENCRYPT", "tags": ["PII"]}]}
METADATA = {"properties": {"owner": "billing"}}


def test_unsupported_setting_is_rejected_and_changes_nothing(registry, name):
    for key, value in {
        "alias": "other",
        "compatibilityGroup": "major",
        "compatibilityLevel": "FULL",
        "defaultMetadata": METADATA,
        "overrideMetadata": METADATA,
        "defaultRuleSet": RULES,
        "overrideRuleSet": RULES,
        "validateFields": True,
        "normalise": True,
    }.items():
        body = {"compatibility": "NONE", key: value}
        registry.request("PUT", f"/config/{name}", body).assert_error(422, mentions=key)
    registry.request("GET", f"/config/{name}").assert_error(404, 40408)
    body = {"mode": "IMPORT", "force": True}
    registry.request("PUT", f"/mode/{name}", body).assert_error(422, mentions="force")


def test_level_can_be_written_under_the_name_that_is_read(registry, name):
    config = {"compatibilityLevel": "FULL", "normalize": True}
    registry.call("PUT", f"/config/{name}", config)
    assert registry.get(f"/config/{name}") == config


def test_unsupported_field_of_a_schema_is_rejected(registry, name):
    register(registry, name, numbered(1))
    for key, value in {
        "metadata": METADATA,
        "ruleSet": RULES,
        "schemaTagsToAdd": [{"tags": ["PII"]}],
        "propagateSchemaTags": True,
        "subject": "other",
        "deleted": True,
    }.items():
        for path in (
            "/subjects/%s/versions",
            "/subjects/%s",
            "/compatibility/subjects/%s/versions",
        ):
            response = registry.request("POST", path % name, numbered(1) | {key: value})
            response.assert_error(422, mentions=key)


def test_unsupported_parameter_is_rejected(registry, name):
    by_id = f"/schemas/ids/{register(registry, name, numbered(1))}"
    for method, path, key, value in [
        ("GET", by_id, "findTags", "PII"),
        ("GET", by_id, "format", "ignore_extensions"),
        ("GET", "/schemas", "ruleType", "ENCRYPT"),
        ("GET", "/schemas", "format", "serialized"),
        ("GET", "/subjects", "page", 2),
        ("DELETE", f"/mode/{name}", "recursive", True),
    ]:
        registry.request(method, path, **{key: value}).assert_error(422, mentions=key)
    submit(registry, name, numbered(2), normalise=True).assert_error(422, mentions="normalise")


def test_selecting_parameter_is_rejected_where_it_is_not_read(registry, name):
    register(registry, name, numbered(1))
    config = registry.get("/config")
    response = registry.request("PUT", "/config", {"compatibility": "NONE"}, subject=name)
    response.assert_error(422, mentions="subject")
    assert registry.get("/config") == config
    for method, path, key in [
        ("GET", "/subjects", "subject"),
        ("GET", "/schemas", "contextPrefix"),
        ("GET", "/contexts", "subjectPrefix"),
        ("DELETE", f"/subjects/{name}", "subject"),
        ("DELETE", f"/subjects/{name}", "owner"),
    ]:
        registry.request(method, path, **{key: "other"}).assert_error(422, mentions=key)
    assert registry.get(f"/subjects/{name}/versions", subject=name, normalize=True) == [1]


def test_parameters_of_lookups_take_effect(registry, name):
    base = avro(name=name)
    base_id = register(registry, name, base)
    users = [referring(avro(field(label, name)), name, name) for label in "ab"]
    ids = [register(registry, f"{name}-{n}", body) for n, body in enumerate(users)]
    assert registry.get(f"/subjects/{name}/versions/1/referencedby", offset=1, limit=-1) == ids[1:]
    assert registry.get(f"/schemas/ids/{base_id}", fetchMaxId=True)["maxId"] >= ids[1]
    registry.request("POST", f"/subjects/{name}", base | {"version": 2}).assert_error(404, 40403)
    registry.call("DELETE", f"/subjects/{name}-0")
    # The Python client spells the parameter like this.
    assert registry.get("/subjects", subjectPrefix=name, deleted_only=True) == [f"{name}-0"]


def test_trailing_slash_is_ignored_in_every_api(registry, gateway, cluster, name):
    registry.call("POST", f"/subjects/{name}/versions/", numbered(1))
    assert registry.get("/subjects/", subjectPrefix=name) == [name]
    assert registry.get("/config/") == registry.get("/config")
    for path in ("/brokers", f"/v3/clusters/{cluster.id}", "/api/registry/schemas/types"):
        assert gateway.rest.get(f"{path}/") == gateway.rest.get(path)


def test_metadata_names_the_cluster_and_the_version(registry, gateway, cluster):
    assert registry.get("/v1/metadata/id")["scope"]["clusters"]["kafka-cluster"] == cluster.id
    version = gateway.rest.get("/openapi.json")["info"]["version"]
    assert registry.get("/v1/metadata/version")["version"] == version
