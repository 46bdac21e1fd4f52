"""Tables that take their columns from a schema, checked with Confluent's serializers."""

import json
from decimal import Decimal

import pytest
from harness.clients import create_topic, produce
from harness.schemas import (
    EXPLICIT_ENTRY,
    IMPLICIT_ENTRY,
    avro,
    json_schema,
    order_event,
    order_events,
    protobuf,
    record,
)

from .orders import (
    AVRO,
    AVRO_COLUMNS,
    AVRO_ORDER,
    CITY,
    JSON,
    JSON_COLUMNS,
    JSON_ORDER,
    PROTOBUF,
    PROTOBUF_COLUMNS,
    PROTOBUF_ORDER,
    TIME,
    json_object,
)


def output(job):
    return [line.split("\t") for line in job.output_path.read_text().splitlines()]


@pytest.mark.parametrize(
    "schema, order, columns",
    [
        pytest.param(AVRO, AVRO_ORDER, AVRO_COLUMNS, id="avro"),
        pytest.param(PROTOBUF, PROTOBUF_ORDER, PROTOBUF_COLUMNS, id="protobuf"),
        pytest.param(JSON, JSON_ORDER, JSON_COLUMNS, id="json"),
    ],
)
def test_every_type_is_read_and_written(sql, client, start, schema, order, columns):
    client.create("orders", schema, [order])
    client.create("copies", schema, [order])

    job = start(
        """
        DESCRIBE orders;
        INSERT INTO copies SELECT * FROM orders;
        CREATE TABLE plain AS
        SELECT id, o.address.city, state, CAST(ts AS TIMESTAMP(6)), tags[2], o.tree.`next`
        FROM orders o;
        """,
        "--bounded",
    )
    job.finish()

    assert {row[0]: row[1] for row in output(job)[1:-1]} == columns
    assert output(job)[-1][0] == "record_time"
    assert client.values(sql.reader("copies"), schema) == [order, order]
    # A topic without a subject holds JSON.
    [(*cells, tree)] = sql.reader("plain").rows()
    assert cells == [2**53 + 1, "Oslo", "PAID", TIME.replace(tzinfo=None), "b"]
    assert tree.startswith('{"label":"b"')


EVENTS = avro(
    ["shop.Opened", "shop.Closed"],
    {name: record(name, at="long") for name in ("shop.Opened", "shop.Closed")},
)
NESTED = protobuf(
    "Event",
    """
    import "google/protobuf/struct.proto";
    message Event { google.protobuf.Struct data = 1; optional int32 n = 2; }
    """,
)
DRAFT_2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
COMPOSED = json_schema(
    DRAFT_2020 | {"allOf": [{"$ref": "https://example.com/base.json"}], "required": ["n"]},
    {"https://example.com/base.json": DRAFT_2020 | json_object(n={"type": ["integer", "null"]})},
)


def test_schemas_other_than_plain_records_are_copied(sql, client, start):
    topics = {
        "events": (EVENTS, [("shop.Closed", {"at": 1}), ("shop.Opened", {"at": 2})]),
        "blobs": (avro({"type": "bytes"}), [b"\x01\x02"]),
        "structs": (NESTED, [{"data": {"a": [1.5, {"b": True}, None], "c": "x"}, "n": 0}, {}]),
        "composed": (COMPOSED, [{"n": None}, {"n": 1}]),
        "free": (json_schema({"type": "object"}), [{"a": [1]}]),
    }
    script = ""
    for topic, (schema, values) in topics.items():
        client.create(topic, schema, values)
        client.create(f"{topic}_copy", schema, values)
        script += f"INSERT INTO `{topic}_copy` SELECT * FROM `{topic}`;"

    job = start(script + "SELECT Closed.`at` FROM events;", "--bounded")
    job.finish()

    assert output(job) == [["at"], ["1"], ["NULL"]]
    for topic, (schema, _) in topics.items():
        values = client.values(sql.reader(topic), schema)
        assert client.values(sql.reader(f"{topic}_copy"), schema) == values * 2


def avro_versions():
    def state(*symbols):
        return {"type": "enum", "name": "State", "symbols": symbols}

    old = record("Item", dropped="string", n="int", title="string", state=state("A"))
    name, unit = ("string", {"aliases": ["title"]}), ("string", {"default": "kg"})
    current = record("Item", n="long", name=name, unit=unit, state=state("A"))
    label = ("string", {"aliases": ["name"]})
    new = record(
        "Item", state=state("B", "A"), label=label, n="long", added=("int", {"default": 0})
    )
    return [
        (avro(old), {"dropped": "x", "n": 1, "title": "old", "state": "A"}),
        (avro(current), {"n": 2, "name": "current", "unit": "g", "state": "A"}),
        (avro(new), {"n": 3, "label": "new", "added": 5, "state": "B"}),
    ], "kg"


def protobuf_versions():
    def item(symbols, fields, before=""):
        return protobuf("Item", f"enum State {{ {symbols} }} {before} message Item {{ {fields} }}")

    old = item("A = 0;", "int32 n = 1; string title = 2; State state = 3; string dropped = 9;")
    current = item("A = 0;", "int64 n = 1; string name = 2; State state = 3; string unit = 4;")
    fields = "int64 n = 1; string label = 2; State state = 3; int32 added = 5;"
    new = item("A = 0; B = 1;", fields, "message Other {}")
    return [
        (old, {"dropped": "x", "n": 1, "title": "old"}),
        (current, {"n": 2, "name": "current", "unit": "g"}),
        (new, {"n": 3, "label": "new", "added": 5, "state": "B"}),
    ], ""


def json_versions():
    shared = {"n": "integer", "name": "string", "state": "string"}
    old, current = json_object(**shared), json_object(**shared, unit="string")
    new = json_object(**shared, unit="string", added="integer")
    return [
        (json_schema(old), {"n": 1, "name": "old", "state": "A"}),
        (json_schema(current), {"n": 2, "name": "current", "unit": "g", "state": "A"}),
        (json_schema(new), {"n": 3, "name": "new", "added": 5, "state": "B"}),
    ], None


@pytest.mark.parametrize(
    "versions",
    [avro_versions, protobuf_versions, pytest.param(json_versions, marks=pytest.mark.long)],
)
def test_running_job_reads_older_and_newer_versions(cluster, sql, client, start, versions):
    (old, current, new), default_unit = versions()
    create_topic(cluster, "items")
    for schema, value in (old, current):
        client.send("items", schema, [value])
    job = start("CREATE TABLE copies AS SELECT n, name, unit, state FROM items;")
    copies = sql.reader("copies")
    copies.wait_for(2)

    client.send("items", new[0], [new[1]])
    copies.wait_for(3)

    assert copies.rows() == [
        (1, "old", default_unit, "A"),
        (2, "current", "g", "A"),
        (3, "new", default_unit, "B"),
    ]
    assert job.stop().restarts == 0


def test_protobuf_message_is_found_across_spellings_and_packages(cluster, sql, gateway, start):
    def register(topic, *arguments):
        path = f"/subjects/{topic}-value/versions"
        return gateway.registry.call("POST", path, order_events(*arguments))["id"]

    for topic in ("events", "copies"):
        create_topic(cluster, topic)
    # All three records are an Order.Cancelled.
    events = [order_event(register("events", IMPLICIT_ENTRY), 1)]
    events += [order_event(register("events", EXPLICIT_ENTRY, "store"), 2)]
    produce(cluster, "events", [(None, event) for event in events])
    copy = order_event(register("copies", IMPLICIT_ENTRY), 1)
    produce(cluster, "copies", [(None, copy)])

    start("INSERT INTO copies (cancelled) SELECT cancelled FROM events;", "--bounded").finish()

    assert sql.reader("copies").read_to_the_end()[None] == [copy] * 3


def test_id_is_resolved_in_the_context_of_the_topics_subject(cluster, gateway, start):
    def register(subject, schema, *referenced):
        references = [{"name": name, "subject": name, "version": 1} for name in referenced]
        body = {"schema": json.dumps(schema), "references": references}
        return gateway.registry.call("POST", f"/subjects/{subject}/versions", body)["id"]

    register(":.other:Count", record("Count", n="int"))
    register(":.other:Line", record("Line", amount="Count"), "Count")
    schema_id = register(":.other:moved-value", record("Moved", line="Line"), "Line")
    for number in range(schema_id):
        register(f"unrelated{number}", record(f"Unrelated{number}", text="string"))
    create_topic(cluster, "moved")
    produce(cluster, "moved", [(None, b"\0" + schema_id.to_bytes(4) + bytes([2 * 7]))])

    script = """
        CREATE TABLE moved (line ROW<amount ROW<n INT>>) WITH ('format' = 'registry');
        SELECT moved.line.amount.n FROM moved;
    """
    query = start(script, "--bounded")
    query.succeed()

    assert output(query)[-1][-1] == "7"


def test_keys_with_a_schema_become_columns(cluster, sql, client, start):
    value = avro(record("User", id="int", age="int"))
    keys = {
        "scalar": (avro({"type": "string"}), "ann"),
        "separate": (avro(record("Key", id="int", region="string")), {"id": 9, "region": "eu"}),
        "repeated": (avro(record("Key", id="int")), {"id": 1}),
    }
    script, records = "", {}
    for topic, (schema, key) in keys.items():
        for name in (f"{topic}_copy", topic):
            create_topic(cluster, name)
            [key_data] = client.serialize(name, schema, [key], "key")
            [value_data] = client.serialize(name, value, [{"id": 1, "age": 30}])
        produce(cluster, topic, [(key_data, value_data), (key_data, None)])
        records[topic] = {key_data: [value_data]}
        script += f"DESCRIBE {topic}; INSERT INTO {topic}_copy SELECT * FROM {topic};"
    produce(cluster, "scalar", [(None, value_data)])
    records["scalar"][None] = [value_data]

    job = start(script, "--bounded")
    job.finish()

    names = " ".join(row[0] for row in output(job) if row[0] != "record_time")
    assert names == "name record_key id age name key_id key_region id age name id age"
    # Equal schemas have the same ID in every subject.
    assert {topic: sql.reader(f"{topic}_copy").read_to_the_end() for topic in keys} == records


def test_avro_schema_is_registered_from_the_columns(cluster, sql, gateway, client, start):
    client.create("orders", AVRO, [AVRO_ORDER, AVRO_ORDER])
    script = """
        CREATE TABLE totals (city STRING PRIMARY KEY NOT ENFORCED, total {})
        WITH ('format' = 'avro-confluent');
        INSERT INTO totals SELECT o.address.city, SUM(price) FROM orders o GROUP BY o.address.city;
        CREATE TABLE copies WITH ('format' = 'avro-confluent') AS
        SELECT id, address, ts, due, price, tags, counts, ARRAY[ts] AS times FROM orders;
    """
    start(script.format("DECIMAL(12, 2)"), "--bounded", "--validate").succeed()
    assert "totals-value" not in gateway.registry.get("/subjects")

    start(script.format("DECIMAL(12, 2)"), "--bounded").finish()

    names = ("id", "address", "ts", "due", "price", "tags", "counts")
    copy = {name: AVRO_ORDER[name] for name in names} | {"times": [TIME]}
    assert client.values(sql.reader("copies"), AVRO) == [copy, copy]
    [(key, values)] = sql.reader("totals").read_to_the_end().items()
    assert client.deserialize("totals", AVRO, [key], "key") == [CITY]
    assert client.deserialize("totals", AVRO, values[-1:]) == [CITY | {"total": Decimal("39.98")}]

    # The key's subject also applies to a table with a primary key, where a tombstone deletes.
    produce(cluster, "totals", [(key, None)])
    keyed = """
        CREATE TABLE totals LIKE totals (EXCLUDING ALL);
        ALTER TABLE totals ADD PRIMARY KEY (city) NOT ENFORCED;
        SELECT * FROM totals;
    """
    query = start(keyed, "--bounded")
    query.succeed()
    assert output(query)[-1] == ["-D", "Oslo", "39.98"]

    messages = start(script.format("DOUBLE"), "--bounded").fail()
    assert "subject totals-value rejects the table's columns" in messages
    assert gateway.registry.get("/subjects/totals-value/versions") == [1]


NULL_ID = "INSERT INTO orders (id) VALUES (CAST(NULL AS BIGINT))"


@pytest.mark.parametrize(
    "schema, order, script, message",
    [
        pytest.param(
            AVRO,
            AVRO_ORDER,
            "INSERT INTO orders (id) VALUES (1)",
            "field `address`: it is NULL",
            marks=pytest.mark.long,
        ),
        pytest.param(
            PROTOBUF,
            PROTOBUF_ORDER,
            "INSERT INTO orders (state) VALUES ('LOST')",
            "[NEW, PAID]",
            marks=pytest.mark.long,
        ),
        (PROTOBUF, PROTOBUF_ORDER, NULL_ID, "'write-null-as-default' = 'true'"),
        (JSON, JSON_ORDER, "INSERT INTO orders (id) VALUES (0)", "minimum value of 1"),
        (AVRO, AVRO_ORDER, "CREATE TABLE orders AS SELECT 1 AS other", "has no fields [other]"),
    ],
    ids=["required field", "enum symbol", "NULL as zero", "constraint", "unknown column"],
)
def test_row_that_breaks_the_schema_is_not_written(
    sql, client, start, schema, order, script, message
):
    client.create("orders", schema, [order])

    messages = start(script).fail()

    assert "subject orders-value" in messages
    assert message in messages
    assert "is restarting" not in messages
    assert client.values(sql.reader("orders"), schema) == [order]
