"""Records and schemas that expand are delivered or reported, within the gateway's memory."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.clients import create_topic
from harness.topic_data import write

from .rest_proxy import Instance, post_records, text_record

MIB = 2**20
COMPRESSED = {"compression.type": "gzip", "message.max.bytes": 100 * MIB}
# Encoding `{}` visits 50,000 values and writes four bytes.
NULLS = {"name": "f", "type": {"type": "array", "items": "null"}, "default": [None] * 50_000}
COSTLY_DEFAULT = {"type": "record", "name": "R", "fields": [NULLS]}


def register(gateway, topic, schema):
    body = {"schema": json.dumps(schema)}
    schema_id = gateway.registry.call("POST", f"/subjects/{topic}-value/versions", body)["id"]
    gateway.registry.get(f"/schemas/ids/{schema_id}")
    return schema_id


def peak_bytes(gateway):
    status = Path(f"/proc/{gateway.process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) * 1024


def test_record_with_too_many_headers_is_shown_with_an_error(rest, cluster, topic):
    write(cluster, topic, [{"value": b"a", "headers": [("", None)] * 50_000}, b"b"], COMPRESSED)
    first, second = rest.get(f"/api/topics/{topic}/records")["records"]
    assert (first["value"]["data"], len(first["headers"])) == ("a", 0)
    assert "50000 headers" in first["error"] and "error" not in second


def test_expanding_avro_is_reported_and_never_skipped(gateway, rest, cluster, topic):
    item = {"type": "enum", "name": "E", "symbols": ["x" * 100]}
    header = b"\0" + register(gateway, topic, {"type": "array", "items": item}).to_bytes(4)
    # One block of 2^18 items.
    write(cluster, topic, [header + b"\x80\x80\x20" + bytes(2**18 + 1), header + b"\0"], COMPRESSED)
    first, second = rest.get(f"/api/topics/{topic}/records")["records"]
    assert first["value"]["encoding"] == "base64" and "too much work" in first["value"]["error"]
    assert second["value"]["data"] == "[]"
    (found,) = rest.get(f"/api/topics/{topic}/records", value="needle")["records"]
    assert "too expensive to search" in found["error"]
    instance = Instance(rest, topic, data_format="avro").assign(topic, 0)
    for _ in range(2):
        instance.request_records(timeout=20_000).assert_error(422, mentions="offset 0")


def test_concurrent_searches_of_compressed_records_share_the_memory(start_gateway, cluster, topic):
    gateway = start_gateway(cluster)
    write(cluster, topic, [bytes(15 * MIB)] * 40, COMPRESSED | {"compression.type": "zstd"})

    def scanned_records(_):
        path = f"/api/topics/{topic}/records"
        pages = [gateway.rest.get(path, key="needle")]
        while pages[-1]["reason"] == "time" and len(pages) < 10:
            pages.append(gateway.rest.get(path, key="needle", cursor=pages[-1]["cursor"]))
        return sum(page["scanned_records"] for page in pages)

    with ThreadPoolExecutor(6) as clients:
        assert set(clients.map(scanned_records, range(6))) == {40}
    assert peak_bytes(gateway) < 384 * MIB


def test_idle_instances_release_their_buffers_and_lose_nothing(start_gateway, cluster, topic):
    gateway = start_gateway(cluster)
    batching = {"compression.type": "zstd", "batch.size": 50 * MIB, "linger.ms": 1000}
    write(cluster, topic, [b"1", b"2", bytes(30 * MIB)], COMPRESSED | batching)
    # Two instances that keep this batch leave no memory for the third.
    instances = [Instance(gateway.rest, topic, name).assign(topic, 0) for name in "abc"]
    for offset in (0, 1):
        for instance in instances:
            (record,) = instance.poll(timeout=20_000, max_bytes=1)
            assert record["offset"] == offset


def test_slow_instances_do_not_starve_another(start_gateway, cluster, topic):
    gateway = start_gateway(cluster)
    batching = {"compression.type": "zstd", "batch.size": 50 * MIB, "linger.ms": 1000}
    write(cluster, topic, [b"1"] * 100 + [bytes(30 * MIB)], COMPRESSED | batching)
    *slow, last = (Instance(gateway.rest, topic, name).assign(topic, 0) for name in "abc")
    for offset in range(40):
        for instance in slow:
            (record,) = instance.poll(timeout=20_000, max_bytes=1)
            assert record["offset"] == offset
        if last.poll(timeout=500, max_bytes=1):
            return
    pytest.fail("the third instance got no record while the others kept polling")


def test_batch_has_one_budget(gateway, rest, topic):
    schema_id = register(gateway, topic, COSTLY_DEFAULT)
    response = post_records(rest, topic, [{"value": {}}] * 300, "avro", value_schema_id=schema_id)
    response.assert_error(422, mentions="too much work")


def test_stream_has_one_budget(gateway, v3, topic):
    record = {"value": {"schema_id": register(gateway, topic, COSTLY_DEFAULT), "data": {}}}
    body = json.dumps(record) * 300 + json.dumps(text_record("cheap"))
    response = v3.request("POST", f"/topics/{topic}/records", body.encode())
    codes = [json.loads(line)["error_code"] for line in response.content.splitlines()]
    assert (len(codes), codes[0], codes[-2:]) == (301, 200, [422, 200])


def test_registry_allowance_survives_a_restart(start_gateway, secured_cluster, new_user, name):
    settings = {"schema.registry.max.bytes": 100_000, "kafkastore.topic": f"{name}-schemas"}
    gateway = start_gateway(secured_cluster, settings, registry=True)
    create_topic(secured_cluster, name)
    greedy, modest = (new_user(("TOPIC", name, "WRITE")) for _ in range(2))

    def submit(user, part, size):
        body = {"schema": json.dumps({"type": "int", "note": "x" * size})}
        path = f"/subjects/{name}-{part}/versions"
        return gateway.registry.as_user(user).request("POST", path, body)

    assert submit(greedy, "value", 40_000).status == 200
    gateway.restart()
    submit(greedy, "value", 10_000).assert_error(422, 42205, "schema.registry.max.bytes")
    assert submit(modest, "key", 10_000).status == 200
    assert gateway.registry.get("/subjects", owner=f"User:{greedy}") == [f"{name}-value"]
    for query in ("", "?permanent=true"):
        gateway.registry.call("DELETE", f"/subjects/{name}-value{query}")
    assert submit(greedy, "value", 10_000).status == 200


def test_schema_is_rejected_if_its_stored_form_exceeds_the_limits(gateway, name):
    # The normalized form repeats the package in the type of each field.
    fields = "".join(f"M f{number} = {number};" for number in range(1, 3601))
    source = f'syntax = "proto3"; package {".".join("a" * 62)}; message M {{ {fields} }}'
    body = {"schema": source, "schemaType": "PROTOBUF"}
    response = gateway.registry.request("POST", f"/subjects/{name}/versions", body, normalize=True)
    response.assert_error(422, mentions="too much work")


def test_json_records_of_a_stored_schema_beyond_the_limits_are_readable(
    start_gateway, cluster, topic
):
    store = f"{topic}-schemas"
    create_topic(cluster, store, config={"cleanup.policy": "compact"})
    key = {"keytype": "SCHEMA", "subject": topic, "version": 1, "magic": 1}
    value = {"subject": topic, "version": 1, "id": 1, "schemaType": "JSON", "deleted": False}
    value["schema"] = json.dumps({"pattern": r"(\p{L}|-){1,5000}"})
    write(cluster, store, [{"key": json.dumps(key), "value": json.dumps(value)}])
    write(cluster, topic, [b'\0\0\0\0\1"a"'])
    rest = start_gateway(cluster, {"kafkastore.topic": store}, registry=True).rest
    (record,) = rest.get(f"/api/topics/{topic}/records")["records"]
    assert record["value"]["data"] == '"a"'
    assert Instance(rest, topic, data_format="jsonschema").assign(topic, 0).values(1) == ["a"]
