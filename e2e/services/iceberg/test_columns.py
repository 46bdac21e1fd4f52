"""The columns of a table, their changes, and records that do not fit them."""

import json
from datetime import UTC, datetime

import pytest
from harness.schemas import avro, json_schema, protobuf, record
from harness.topic_data import write
from services.connect.records import TOLERANT, read_dead_letters
from services.connect.task_warnings import RECORD_SKIPPED

from . import generated
from .lake import (
    CONNECTOR,
    INTERVAL,
    converter,
    numbered,
    topic_paused,
    topic_stopped,
    wait_for_problem,
)

DAY_MS = 86_400_000
SCHEMALESS = {"value.converter.schemas.enable": False}


def select(rows, *columns):
    return [tuple(row[column] for column in columns) for row in rows]


@pytest.mark.parametrize("data_format", generated.COLUMNS)
def test_generated_values_of_every_type_are_read_back(lake, gateway, client, data_format):
    sent, stored = generated.records(data_format)
    lake.create_topic("values")
    client.send("values", generated.schema(data_format), sent)
    lake.start_sink(converter(gateway, data_format))
    lake.wait_for_commit("values")

    for rows in lake.read("values"):
        for row, expected in zip(rows, stored, strict=True):
            found = {name: row[name] for name in expected}
            assert generated.comparable(found) == generated.comparable(expected)


def test_row_has_the_key_headers_position_and_timestamp_of_its_record(lake):
    lake.create_topic("events")
    headers = [("trace", b"\xff"), ("trace", None)]
    first = {"key": "a", "value": numbered(7), "headers": headers, "timestamp": 1_700_000_000_123}
    write(lake.cluster, "events", [first, {"key": "a", "value": None}])
    lake.start_sink()
    lake.wait_for_commit("events")

    for row, tombstone in lake.read("events"):
        assert row == {
            "id": 7,
            "_kafka_key": "a",
            "_kafka_headers": [{"key": key, "value": value} for key, value in headers],
            "_kafka_partition": 0,
            "_kafka_offset": 0,
            "_kafka_timestamp": datetime(2023, 11, 14, 22, 13, 20, 123_000, UTC),
            "_kafka_tombstone": False,
        }
        assert select([tombstone], "id", "_kafka_key", "_kafka_tombstone") == [(None, "a", True)]


def test_table_can_be_partitioned_by_a_column_whose_name_is_invalid_in_avro(lake):
    table = lake.table("events")
    lake.engines.call("create", table, {"id": "int64", "event-type": "string"})
    lake.engines.call("partition_by", table, "event-type")
    lake.create_topic("events")
    write(lake.cluster, "events", ['{"id": 1, "event-type": "a"}', '{"id": 2, "event-type": "b"}'])
    lake.start_sink(SCHEMALESS)

    lake.assert_arrives("events", [1, 2])
    query = f"""SELECT id FROM lake.{table} WHERE "event-type" = 'b'"""
    assert lake.engines.call("query", query) == [{"id": 2}]


def test_each_day_of_a_batch_gets_its_own_partition(lake):
    lake.create_topic("events")
    records = [{"value": numbered(day), "timestamp": day * DAY_MS + 1} for day in range(100)]
    write(lake.cluster, "events", records)
    lake.start_sink()

    lake.assert_arrives("events", range(100))
    assert lake.engines.call("count_files", lake.table("events"))["data"] == 100


def test_avro_changes_add_and_widen_columns(lake, gateway, client):
    optional = (["null", "string"], {"default": None})
    old = record("Order", id="int", price="float", gone="string", to=record("To", city="string"))
    address = record("To", city="string", street=optional)
    new = record("Order", id="long", price="double", to=address, note=optional)
    old_order = {"id": 1, "price": 0.5, "gone": "x", "to": {"city": "a"}}
    new_order = {"id": 2**40, "price": 0.1, "to": {"city": "b", "street": "c"}, "note": "d"}
    lake.create_topic("orders")
    lake.start_sink(converter(gateway, "avro"))

    # A producer with the old schema keeps writing after the table has changed.
    for schema, order in ((old, old_order), (new, new_order), (old, old_order)):
        client.send("orders", avro(schema), [order])
        lake.wait_for_commit("orders")

    types = lake.engines.call("column_types", lake.table("orders"))
    assert (types["id"], types["price"]) == ("long", "double")
    old_row = (1, 0.5, "x", {"city": "a", "street": None}, None)
    new_row = (2**40, 0.1, None, new_order["to"], "d")
    for rows in lake.read("orders"):
        assert select(rows, "id", "price", "gone", "to", "note") == [old_row, new_row, old_row]


@pytest.mark.parametrize("data_format", ["protobuf", "json"])
def test_new_field_within_one_commit_becomes_a_column(lake, gateway, client, data_format):
    if data_format == "protobuf":
        texts = ["int64 id = 1;", "int64 id = 1; string note = 2;"]
        old, new = (protobuf("Order", f"message Order {{ {text} }}") for text in texts)
    else:
        closed = {"title": "Order", "type": "object", "additionalProperties": False}
        fields = {"id": {"type": "integer"}}
        old = json_schema(closed | {"properties": fields})
        new = json_schema(closed | {"properties": fields | {"note": {"type": "string"}}})
    lake.create_topic("orders")
    client.send("orders", old, [{"id": 1}])
    client.send("orders", new, [{"id": 2, "note": "a"}])
    lake.start_sink(converter(gateway, data_format))
    lake.wait_for_commit("orders")

    for rows in lake.read("orders"):
        assert select(rows, "id", "note") == [(1, None), (2, "a")]


def test_unions_become_structs_and_recursion_becomes_json(lake, gateway, client):
    schema = record("Node", choice=["int", "string"], next=["null", "Node"])
    lake.create_topic("nodes")
    client.send("nodes", avro(schema), [{"choice": 1, "next": {"choice": "a", "next": None}}])
    lake.start_sink(converter(gateway, "avro"))
    lake.wait_for_commit("nodes")

    inner = '{"choice":{"string":"a"},"next":null}'
    for rows in lake.read("nodes"):
        assert select(rows, "choice", "next") == [({"int": 1, "string": None}, inner)]


def test_each_branch_of_a_union_has_its_own_field(lake, gateway, client):
    # The type and a value of each branch, by the name of its field.
    branches = {
        "boolean": ("boolean", False),
        "long": ("long", 2**63 - 1),
        "double": ("double", 0.1),
        "string": ("string", ""),
        "bytes": ("bytes", b"\xff"),
        "array": ({"type": "array", "items": "long"}, [1, 2]),
        "map": ({"type": "map", "values": "long"}, {"a": 1}),
        "Card": (record("Card", number="string"), {"number": "4111"}),
        "Voucher": (record("Voucher", code="string"), {"code": "x"}),
    }
    union = ["null", *(avro_type for avro_type, _ in branches.values())]
    schema = record("Payment", choice=union, items={"type": "array", "items": ["long", "Card"]})
    choices = [None, *(value for _, value in branches.values())]
    payments = [{"choice": choice, "items": [7, {"number": "5"}]} for choice in choices]
    lake.create_topic("payments")
    client.send("payments", avro(schema), payments)
    lake.start_sink(converter(gateway, "avro"))
    lake.wait_for_commit("payments")

    structs = [dict.fromkeys(branches) | {name: value} for name, (_, value) in branches.items()]
    items = [{"long": 7, "Card": None}, {"long": None, "Card": {"number": "5"}}]
    for rows in lake.read("payments"):
        assert select(rows, "choice", "items") == [(struct, items) for struct in [None, *structs]]


def test_recursive_type_keeps_all_its_levels_as_json(lake, gateway, client):
    def node(name, *children, link=None):
        return {"name": name, "children": list(children), "link": link}

    # A node contains nodes directly, and also through another record.
    link = record("Link", weight="long", target="Node")
    children = {"type": "array", "items": "Node"}
    schema = record("Node", name="string", children=children, link=["null", link])
    subtrees = [node("a", node("b", node('"é"'))), node("c")]
    target = node("d", link={"weight": 2**63 - 1, "target": node("e")})
    trees = [node("root", *subtrees, link={"weight": 1, "target": target}), node("leaf")]
    lake.create_topic("trees")
    client.send("trees", avro(schema), trees)
    lake.start_sink(converter(gateway, "avro"))
    lake.wait_for_commit("trees")

    for root, leaf in lake.read("trees"):
        assert [json.loads(child) for child in root["children"]] == subtrees
        assert (root["link"]["weight"], json.loads(root["link"]["target"])) == (1, target)
        assert select([leaf], "name", "children", "link") == [("leaf", [], None)]


def test_existing_table_keeps_its_columns_and_may_change_its_partitioning(lake):
    table = lake.table("events")
    lake.engines.call("create", table, {"id": "int64"})
    lake.create_topic("events", range(10))
    switches = ("auto-create-enabled", "evolve-schema-enabled")
    lake.start_sink({f"iceberg.tables.{switch}": False for switch in switches})
    lake.wait_for_commit("events")

    # The sink sees the new partitioning when it commits the first of these two batches.
    field = {"source-id": 1, "field-id": 1000, "name": "tens", "transform": "truncate[10]"}
    add_spec = {"action": "add-spec", "spec": {"spec-id": 1, "fields": [field]}}
    lake.catalog.update(table, add_spec, {"action": "set-default-spec", "spec-id": -1})
    for numbers in (range(10, 20), range(20, 40)):
        lake.send("events", numbers)
        lake.wait_for_commit("events")

    lake.assert_table_has("events", range(40))
    assert lake.engines.call("column_types", table) == {"id": "long"}
    query = f"SELECT count(*) AS count FROM lake.{table} WHERE id BETWEEN 15 AND 34"
    assert lake.engines.call("query", query) == [{"count": 20}]


def test_json_without_a_schema_is_text_unless_the_table_has_columns(lake):
    lake.engines.call("create", lake.table("typed"), {"id": "int64"})
    for topic in ("text", "typed"):
        lake.create_topic(topic)
        write(lake.cluster, topic, ['{"id":1}'])
    lake.start_sink(SCHEMALESS)

    lake.assert_arrives("typed", [1])
    lake.wait_for_commit("text")
    for rows in lake.read("text"):
        assert select(rows, "_kafka_value") == [('{"id":1}',)]


@pytest.mark.expect_warnings(RECORD_SKIPPED)
def test_record_that_does_not_fit_becomes_a_dead_letter(lake):
    misfits = [numbered("seven", "string"), numbered(0.5, "double")]
    lake.create_topic("events")
    write(lake.cluster, "events", [numbered(0), *misfits, numbered(1)])
    lake.start_sink(TOLERANT)

    lake.assert_arrives("events", range(2))
    letters = read_dead_letters(lake.cluster, len(misfits))
    assert [value.decode() for value, _ in letters] == misfits
    assert all("field id: " in headers["exception.message"] for _, headers in letters)


@pytest.mark.expect_warnings(topic_stopped("bad record in topic"), RECORD_SKIPPED)
def test_record_that_does_not_fit_stops_only_its_topic(lake):
    lake.create_topic("events", [0])
    lake.create_topic("other")
    worker = lake.start_sink()
    lake.wait_for_commit("events")

    write(lake.cluster, "events", [numbered(1), numbered("seven", "string"), numbered(2)])
    wait_for_problem(worker, "events", "stopped", "bad record in topic")
    lake.send("other", range(3))
    lake.assert_arrives("other", range(3))
    lake.assert_table_has("events", range(2))

    worker.call("PATCH", f"/connectors/{CONNECTOR}/config", TOLERANT)
    lake.assert_arrives("events", range(3))


@pytest.mark.expect_warnings(topic_paused("refuses this request"))
def test_topic_stays_paused_while_the_catalog_refuses_a_new_column(lake):
    """Each retry commits some of the earlier records, which is no recovery yet."""
    count = 10_000
    lake.create_topic("events", [0])
    worker = lake.start_sink({INTERVAL: 5000})
    lake.wait_for_commit("events")

    fields = [{"field": name, "type": "int64"} for name in ("id", "added")]
    wider = {"schema": {"type": "struct", "fields": fields}, "payload": {"id": count, "added": 1}}
    lake.proxy.refusal = lambda _, body: 403 if b"add-schema" in body else None
    write(lake.cluster, "events", [*map(numbered, range(1, count)), json.dumps(wider)])
    worker.wait_until("the second retry", lambda: worker.metric("retries_total", CONNECTOR) > 2)
    assert "the topic has recovered" not in worker.log()

    lake.proxy.refusal = None
    lake.assert_arrives("events", range(count + 1))
    worker.wait_until("the topic has recovered", lambda: "the topic has recovered" in worker.log())
