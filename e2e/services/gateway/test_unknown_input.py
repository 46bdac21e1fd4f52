"""A field or parameter of a request either takes effect, or is rejected by its name."""

import re

import pytest
from harness.topic_data import commit, messages

from .rest_proxy import Instance, create_instance, partitions, post_records, text_record

pytestmark = pytest.mark.quick


def operations(rest, cluster):
    """Yields the method and a path of each operation outside the registry."""
    for template, methods in rest.get("/openapi.json")["paths"].items():
        if not template.startswith("/api/registry"):
            path = re.sub(r"\{\w+\}", "7", template.replace("{cluster_id}", cluster.id))
            yield from ((method.upper(), path) for method in methods)


@pytest.mark.parametrize("place", ["query", "body"])
def test_every_operation_names_unknown_input(rest, cluster, place):
    checked = 0
    for method, path in operations(rest, cluster):
        print(method, path)
        if place == "query":
            response = rest.request(method, path, simulate=True)
        else:
            response = rest.request(method, path, {"simulate": True})
        response.assert_error(422, mentions="simulate")
        checked += 1
    assert checked > 80


def test_misspelled_filter_deletes_no_acl(secured_gateway, secured_cluster, new_user, name):
    user = new_user(("TOPIC", name, "READ"))
    v3 = secured_gateway.rest.below(f"/v3/clusters/{secured_cluster.id}")
    wide = dict.fromkeys(["resource_type", "pattern_type", "operation", "permission"], "ANY")
    response = v3.request("DELETE", "/acls", resource_name=name, principle="User:other", **wide)
    response.assert_error(422, mentions="principle")
    assert len(v3.get("/acls", principal=f"User:{user}")["data"]) == 1


def test_request_without_a_body_accepts_an_empty_object(rest, topic):
    assert Instance(rest, topic).api.request("DELETE", "", {}).status == 204


def test_instance_is_named_by_name_or_id(rest, name):
    assert create_instance(rest, name, "a", settings={"id": None}).json["instance_id"] == "a"
    assert create_instance(rest, name, None, settings={"id": "b"}).json["instance_id"] == "b"
    create_instance(rest, name, "c", settings={"id": "d"}).assert_error(422, mentions="id:")


def test_v2_fields_without_an_effect_are_rejected(rest, cluster, topic):
    records = [{"value": 1, "partition": 0}]
    for data_format, fields, mention in [
        ("json", {"value_schema": '"int"'}, "value_schema:"),
        ("binary", {"key_schema_id": 1}, "key_schema_id:"),
        ("avro", {"value_schema": '"int"', "value_schema_id": 1}, "only one of value_schema"),
    ]:
        post_records(rest, topic, records, data_format, **fields).assert_error(422, None, mention)
    response = post_records(rest, f"{topic}/partitions/1", records)
    response.assert_error(422, mentions="records[0].partition")
    assert messages(cluster, topic, 0) + messages(cluster, topic, 1) == []


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"type": "JSON", "schema_id": 1}, "schema_id"),
        ({"type": "STRING", "subject": "a"}, "subject"),
        ({"schema_id": 1, "schema_version": 1}, "schema_version"),
        ({"schema_version": 1, "schema": '"string"'}, "schema"),
        ({"subject": "a", "subject_name_strategy": "TOPIC_NAME"}, "subject_name_strategy"),
    ],
)
def test_v3_record_with_conflicting_fields_is_rejected(v3, cluster, topic, fields, field):
    record = text_record("", value={"data": "text"} | fields)
    result = v3.call("POST", f"/topics/{topic}/records", record)
    assert result["error_code"] == 422 and result["message"].startswith(f"value.{field}:"), result
    assert messages(cluster, topic) == []


def test_nested_and_conflicting_fields_are_rejected(rest, cluster, topic):
    commit(cluster, topic, topic, 0)
    instance = Instance(rest, topic).assign(topic, 0).path
    v3 = f"/v3/clusters/{cluster.id}/topics"
    alter, retention = f"{v3}/{topic}/configs:alter", {"name": "retention.ms"}
    assigned = {"topic_name": f"{topic}2", "replicas_assignments": {"0": [1]}}
    position = partitions(topic, 0)["partitions"][0] | {"offset": 0}
    reset = {"to": "earliest", "value": 5, "preview": True}
    for method, path, body, field in [
        ("POST", v3, assigned | {"partitions_count": 2}, "partitions_count"),
        ("POST", v3, assigned | {"replication_factor": 2}, "replication_factor"),
        ("POST", alter, {"data": [retention | {"value": "1", "append": True}]}, "append"),
        ("POST", alter, {"data": [retention | {"operation": "SET"}]}, "data[0].value"),
        ("POST", alter, {"data": [retention | {"operation": "DELETE", "value": "1"}]}, "value"),
        ("PUT", f"{v3}/{topic}/configs/retention.ms", {}, "value"),
        ("POST", f"{v3}/{topic}/records", {"headers": [{"name": "a", "data": ""}]}, "data"),
        ("POST", f"{instance}/assignments", {"partitions": [position]}, "offset"),
        ("POST", f"{instance}/positions", {"offsets": [position | {"metadata": "a"}]}, "metadata"),
        ("POST", f"/api/groups/{topic}/reset", reset, "value"),
        ("GET", f"/api/topics/{topic}/tail?limit=1", None, "limit"),
        ("GET", f"/api/topics/{topic}/tail?from=newest", None, "from"),
    ]:
        print(method, path, body)
        rest.request(method, path, body).assert_error(422, mentions=field)
