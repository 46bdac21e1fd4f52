"""The data of a small online shop, which fills every page of the console."""

import json
import math
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from confluent_kafka import Producer
from harness.clients import TIMEOUT_S, create_topic
from harness.security import acl, create_acls
from harness.topic_data import commit, write

from .kafka_data import avro_long, avro_record, avro_string, framed, member, register

PARTITIONS = {
    "orders": 6,
    "payments": 3,
    "page-views": 6,
    "shipments": 3,
    "inventory": 3,
    "customers": 2,
    "emails.outbound": 1,
    "orders.dead-letter": 1,
}
CITIES = ["Lisbon", "Oslo", "Kyoto", "Denver", "Nairobi", "Lyon", "Porto Alegre"]
ORDER_FIELDS = [
    {"name": "id", "type": "long"},
    {"name": "status", "type": "string", "doc": "placed, paid or shipped"},
    {"name": "total_cents", "type": "long"},
    {"name": "city", "type": "string", "default": ""},
]
SHIPMENT = """syntax = "proto3";
package shop;

message Shipment {
  int64 order_id = 1;
  repeated string items = 2;
}
"""


def populate(cluster, gateway):
    for topic, partitions in PARTITIONS.items():
        create_topic(cluster, topic, partitions)
    register(gateway, "orders-value", avro_record("Order", *ORDER_FIELDS[:3], namespace="shop"))
    schema_id = register(
        gateway, "orders-value", avro_record("Order", *ORDER_FIELDS, namespace="shop")
    )
    register(gateway, "shipments-value", SHIPMENT, schemaType="PROTOBUF")
    register(gateway, "customers-value", json.dumps({"type": "object"}), schemaType="JSON")
    write(cluster, "orders", _orders(schema_id, 3000))
    commit(cluster, "billing", "orders", 410, 388, 402, 395, 420, 371)
    commit(cluster, "fraud-detection", "orders", *[120] * 6)
    create_acls(
        cluster,
        acl("billing", "TOPIC", "orders", "READ"),
        acl("billing", "GROUP", "billing", "READ"),
        acl("checkout", "TOPIC", "orders", "WRITE", pattern="PREFIXED"),
        acl("checkout", "TRANSACTIONAL_ID", "checkout-", "WRITE", pattern="PREFIXED"),
        acl("checkout", "TOPIC", "customers", "READ", "DENY"),
    )
    limits = {"producer_byte_rate": 10 * 2**20, "request_percentage": 50}
    for entity in ({"user": "checkout"}, {"user": "billing", "client-id": None}):
        gateway.rest.call("PUT", "/api/quotas", {"entity": entity, "values": limits})


def _orders(schema_id, count):
    choices, now_ms = random.Random(1), int(time.time() * 1000)
    for number in range(count):
        payload = avro_long(80_000 + number)
        payload += avro_string(choices.choice(["placed", "paid", "shipped"]))
        payload += avro_long(choices.randrange(500, 40_000)) + avro_string(choices.choice(CITIES))
        yield {
            "key": f"customer-{choices.randrange(1000, 9999)}",
            "value": framed(schema_id, payload),
            "partition": number % PARTITIONS["orders"],
            "headers": {"source": "checkout", "trace-id": choices.randbytes(8).hex()},
            "timestamp": now_ms - (count - number) * 1700 + choices.randrange(1000),
        }


@contextmanager
def traffic(cluster):
    """Writes page views at a varying rate, which the group "analytics" consumes."""
    stopping = threading.Event()

    def run():
        producer = Producer(cluster.client_config())
        view = json.dumps({"path": "/products/teapot", "agent": "Mozilla/5.0 " * 40})
        with member(cluster, "analytics", "page-views", "analytics-1") as consumer:
            while not stopping.wait(0.05):
                now = time.monotonic()
                for _ in range(int(120 + 45 * math.sin(now / 7) + 20 * math.sin(now / 2.3))):
                    producer.produce("page-views", view)
                producer.poll(0)
                if consumer.consume(130, timeout=0):
                    consumer.commit()
        producer.flush(TIMEOUT_S)

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(run)
        try:
            yield
        finally:
            stopping.set()
    running.result()
