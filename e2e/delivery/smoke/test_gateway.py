"""The basic paths through the gateway.

The thorough tests are in ../../services/gateway and ../../services/registry.
"""

import json
import re

import pytest
from harness import wait_until
from harness.clients import create_topic, produce, read_from_start
from harness.gateway import Gateway

pytestmark = pytest.mark.quick

JSON_V2 = "application/vnd.kafka.json.v2+json"


def order_schema(*fields):
    fields = [{"name": "id", "type": "int"}, *fields]
    return {"schema": json.dumps({"type": "record", "name": "Order", "fields": fields})}


def test_rest_api_produces_and_consumes_and_the_console_is_served(start_cluster, tmp_path):
    cluster = start_cluster()
    with Gateway(cluster, tmp_path / "gateway", registry=False) as gateway:
        rest = gateway.rest
        rest.call("POST", f"/v3/clusters/{cluster.id}/topics", {"topic_name": "orders"})
        rest.call("POST", "/topics/orders", {"records": [{"value": 7}]}, {"Content-Type": JSON_V2})
        assert read_from_start(cluster, "orders", 1, 1) == [(None, b"7")]

        settings = {"name": "first", "format": "json", "auto.offset.reset": "earliest"}
        rest.call("POST", "/consumers/billing", settings)
        instance = rest.below("/consumers/billing/instances/first")
        instance.call("POST", "/subscription", {"topics": ["orders"]})
        instance = instance.with_headers({"Accept": JSON_V2})
        records = wait_until("a record arrives", lambda: instance.get("/records", timeout=200))
        assert [it["value"] for it in records] == [7]

        page = rest.request("GET", "/ui/topics/orders")
        assert "default-src 'self'" in page.headers["Content-Security-Policy"]
        script = re.search(r'<script[^>]* src="([^"]+)"', page.content.decode())
        assert script, "the gateway was built without the console"
        assert "javascript" in rest.request("GET", script[1]).headers["Content-Type"]
        assert gateway.stop() == 0


def test_registry_checks_compatibility_survives_a_restart_and_decodes(start_cluster, tmp_path):
    cluster = start_cluster()
    create_topic(cluster, "orders")
    with Gateway(cluster, tmp_path / "gateway") as gateway:
        versions = gateway.registry.below("/subjects/orders-value/versions")
        item = {"name": "item", "type": "string"}
        assert versions.call("POST", "", order_schema())["id"] == 1
        versions.request("POST", "", order_schema(item)).assert_error(409, mentions="item")
        gateway.restart()
        assert versions.call("POST", "", order_schema(item | {"default": ""}))["id"] == 2

        produce(cluster, "orders", [(None, b"\0\0\0\0\2" + b"\x0e\x06tea")])
        [record] = gateway.rest.get("/api/topics/orders/records")["records"]
        assert json.loads(record["value"]["data"]) == {"id": 7, "item": "tea"}
