"""Bodies, instances and scans are bounded, and small inputs cannot claim much memory."""

import json
from contextlib import ExitStack

import pytest
from harness import wait_until
from harness.topic_data import messages, write

from .rest_proxy import (
    Instance,
    create_instance,
    media_type,
    post_records,
    post_values,
    text_record,
)

pytestmark = pytest.mark.quick

MIB = 2**20
# These limits are constants of the gateway.
MAX_BATCH_RECORDS = 100_000
MAX_RESPONSE_BYTES = 16 * MIB


def avro_record(field):
    return {"type": "record", "name": "Inflated", "fields": [field]}


def test_body_is_bounded(start_gateway, cluster, topic):
    rest = start_gateway(cluster, {"request.max.bytes": 10_000}).rest
    post_values(rest, topic, ["x" * 9000])
    post_records(rest, topic, [{"value": "x" * 11_000}]).assert_error(
        413, None, "request.max.bytes"
    )
    chunks = [b'{"records":[{"value":"' + b"x" * 11_000 + b'"}]}']
    headers = {"Content-Type": media_type("json")}
    rest.request("POST", f"/topics/{topic}", iter(chunks), headers).assert_error(413)
    record = {"partition_id": 0, "value": {"type": "STRING", "data": "x" * 11_000}}
    result = rest.request("POST", f"/v3/clusters/{cluster.id}/topics/{topic}/records", record)
    assert str(result.json["error_code"]).startswith("413")
    assert len(messages(cluster, topic, 0) + messages(cluster, topic, 1)) == 1


def test_deeply_nested_json_does_not_stop_the_gateway(rest, cluster, topic):
    nested = b"[" * 200_000 + b"]" * 200_000
    body = b'{"records":[{"value":%s}]}' % nested
    response = rest.request("POST", f"/topics/{topic}", body, {"Content-Type": media_type("json")})
    assert response.status < 500
    write(cluster, topic, [nested])
    assert rest.get(f"/api/topics/{topic}/records", filter="value[0][0][0].a == 1")["records"] == []
    assert rest.get(f"/api/topics/{topic}/records")["records"]


def test_instances_are_bounded(start_gateway, cluster, name):
    rest = start_gateway(cluster, {"consumer.instances.max": 2}).rest
    first, _ = Instance(rest, name, "first"), Instance(rest, name, "second")
    create_instance(rest, name).assert_error(429, mentions="consumer.instances.max")
    first.delete()
    assert create_instance(rest, name).status == 200


def test_idle_instance_leaves_its_group(start_gateway, cluster, topic):
    rest = start_gateway(cluster, {"consumer.instance.timeout.ms": 3000}).rest
    post_values(rest, topic, [1])
    instance = Instance(rest, topic).subscribe(topic)
    instance.read(1)
    wait_until("the group is empty", lambda: not rest.get(f"/api/groups/{topic}")["members"], 30)
    instance.request_records().assert_error(404, 40403)


def test_scans_are_bounded_and_closing_the_connection_cancels_one(start_gateway, cluster, topic):
    api = start_gateway(cluster, {"scans.max": 2}).rest.below(f"/api/topics/{topic}")
    with ExitStack() as tails:
        for _ in range(2):
            next(tails.enter_context(api.events("/tail")))
        api.request("GET", "/search").assert_error(429, mentions="scans.max")
    wait_until("a scan is admitted", lambda: api.request("GET", "/search").status == 200, 30, 0.2)


def test_scan_stops_at_the_byte_limit_and_continues_from_the_cursor(start_gateway, cluster, topic):
    api = start_gateway(cluster, {"scan.max.bytes": 1_000_000}).rest.below(f"/api/topics/{topic}")
    write(cluster, topic, [b"x" * 10_000] * 3000 + [b"needle"])
    pages = [api.get("/records", value="needle")]
    assert (pages[0]["reason"], pages[0]["records"]) == ("bytes", [])
    while pages[-1]["reason"] == "bytes" and len(pages) < 100:
        pages.append(api.get("/records", value="needle", cursor=pages[-1]["cursor"]))
    assert [record["offset"] for page in pages for record in page["records"]] == [3000]
    assert sum(page["scanned_records"] for page in pages) == 3001


def test_login_body_has_a_small_limit(secured_gateway):
    login = {"username": "admin", "password": "x" * 20_000}
    secured_gateway.rest.anonymous().request("POST", "/api/session", login).assert_error(413)


def test_number_of_records_in_a_batch_is_bounded(rest, topic):
    response = post_records(rest, topic, [{}] * (MAX_BATCH_RECORDS + 1))
    response.assert_error(422, mentions=str(MAX_BATCH_RECORDS))


def test_default_values_cannot_inflate_a_batch(rest, cluster, topic):
    schema = json.dumps(avro_record({"name": "text", "type": "string", "default": "x" * 100_000}))
    records = [{"value": {}, "partition": 0}] * 200
    response = post_records(rest, topic, records, "avro", value_schema=schema)
    response.assert_error(413, mentions="once encoded")
    assert messages(cluster, topic) == []


@pytest.fixture
def inflating_records(gateway, cluster, topic):
    """Writes records of 8 bytes whose JSON has 0.5 MB each, and returns their number."""
    schema = {"type": "array", "items": avro_record({"name": "x" * 1000, "type": "null"})}
    body = {"schema": json.dumps(schema)}
    schema_id = gateway.registry.call("POST", f"/subjects/{topic}-value/versions", body)["id"]
    # The lookup waits until the gateway has read the schema back from its topic.
    gateway.registry.get(f"/schemas/ids/{schema_id}")
    # The array has one block of 500 items, which take no space.
    records = [b"\0" + schema_id.to_bytes(4) + b"\xe8\x07\0"] * 50
    write(cluster, topic, records, {"linger.ms": 1000})
    return len(records)


def test_decoding_cannot_inflate_the_response_to_a_poll(rest, topic, inflating_records):
    instance = Instance(rest, topic, data_format="avro").assign(topic, 0)
    response = instance.request_records(timeout=20_000)
    assert len(response.content) < MAX_RESPONSE_BYTES + MIB
    records = response.json + instance.read(inflating_records - len(response.json))
    assert [record["offset"] for record in records] == list(range(inflating_records))


def test_decoding_cannot_inflate_the_response_to_a_read(rest, topic, inflating_records):
    response = rest.request("GET", f"/api/topics/{topic}/records")
    assert len(response.content) < MAX_RESPONSE_BYTES + MIB
    assert response.json["reason"] == "bytes"


def test_error_in_a_stream_does_not_hold_a_copy_of_its_record(v3, topic):
    # The error for an unknown field quotes its name, and thousands of results can be pending.
    body = json.dumps(text_record("valid")) + json.dumps({"x" * 100_000: 1})
    response = v3.request("POST", f"/topics/{topic}/records", body.encode())
    valid, invalid = map(json.loads, response.content.splitlines())
    assert (valid["error_code"], invalid["error_code"]) == (200, 422)
    assert len(invalid["message"]) < 1000
