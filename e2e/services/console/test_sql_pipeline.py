"""Avro records go from a producer through a SQL job into PostgreSQL, and appear in the console."""

from datetime import UTC, datetime
from decimal import Decimal

import pytest
from harness.postgres import PASSWORD, USER, PostgresServer
from harness.schemas import TypedClient, avro, record
from playwright.sync_api import expect

AVRO_CONVERTER = "io.confluent.connect.avro.AvroConverter"
FIELDS = {
    "id": "long",
    "customer": "shop.Customer",
    "price": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    "ts": {"type": "long", "logicalType": "timestamp-millis"},
}
REFERENCES = {"shop.Customer": record("shop.Customer", city="string")}
ORDER = avro(record("shop.Order", **FIELDS), REFERENCES)
NEWER_ORDER = avro(record("shop.Order", note=("string", {"default": ""}), **FIELDS), REFERENCES)
JOB = """
    CREATE TABLE large_orders WITH ('format' = 'avro-confluent') AS
    SELECT id, UPPER(o.customer.city) AS city, price, ts FROM orders o WHERE price > 100;
"""
TIME = datetime(2026, 1, 2, 3, 4, 5, 678000, UTC)


def order(number, city, price):
    return {"id": number, "customer": {"city": city}, "price": Decimal(price), "ts": TIME}


@pytest.fixture
def postgres(tmp_path):
    with PostgresServer(tmp_path / "postgres") as postgres:
        yield postgres


def test_avro_records_reach_postgresql_and_the_console(
    postgres, start_cluster, start_gateway, sql_runner, connect_worker, open_console
):
    cluster = start_cluster()
    gateway = start_gateway(cluster, registry=True)
    producer = TypedClient(cluster, gateway)
    producer.create("orders", ORDER, [order(1, "Oslo", "250.10"), order(2, "Rome", "19.99")])
    sql = sql_runner(cluster)
    job = sql.start(JOB, "--schema-registry-url", gateway.registry_url)
    sql.reader("large_orders").wait_for(1)
    sink = {
        "name": "sink",
        "connector.class": "PostgresSink",
        "topics": "large_orders",
        "value.converter": AVRO_CONVERTER,
        "value.converter.schema.registry.url": gateway.registry_url,
        "connection.url": postgres.jdbc_url,
        "connection.user": USER,
        "connection.password": PASSWORD,
    }
    worker = connect_worker(cluster, [sink])

    producer.send("orders", NEWER_ORDER, [order(3, "Lima", "100.01") | {"note": "gift"}])

    worker.wait_until("both rows have arrived", lambda: postgres.count("large_orders") == 2)
    assert job.stop().restarts == 0
    # The arithmetic needs a numeric column, and the extraction a timestamp.
    query = "SELECT id, city, price * 2, extract(epoch FROM ts) FROM large_orders ORDER BY id"
    rows = [line.split("|") for line in postgres.execute(query).splitlines()]
    assert [(*row[:3], float(row[3])) for row in rows] == [
        ("1", "OSLO", "500.20", TIME.timestamp()),
        ("3", "LIMA", "200.02", TIME.timestamp()),
    ]

    console = open_console(gateway, user=None)
    console.open("/topics/orders")
    console.open_record(2)
    expect(console.code("Value")).to_contain_text('"customer": { "city": "Lima" }')
    console.open("/topics/large_orders")
    expect(console.rows("records")).to_have_count(2)
    expect(console.rows("records", "LIMA")).to_contain_text("100.01")
    console.open_record(0)
    expect(console.code("Value")).to_contain_text('"city": "OSLO"')
