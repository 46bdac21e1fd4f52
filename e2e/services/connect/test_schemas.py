"""The Avro, Protobuf and JSON Schema converters, with the gateway's schema registry."""

import json

import pytest
from harness.clients import create_topic, produce
from harness.gateway import Gateway
from harness.postgres import PASSWORD, USER
from harness.schemas import (
    EXPLICIT_ENTRY,
    IMPLICIT_ENTRY,
    TypedClient,
    avro,
    order_event,
    order_events,
    protobuf,
    record,
)
from harness.security import SecuredCluster, password

from .orders import ORDER, ORDER_OF_FORMAT
from .records import TOLERANT, read_dead_letters, read_messages, send, wait_for_commit
from .task_warnings import RECORD_SKIPPED, task_failed, task_reconnects

CONVERTERS = {
    "avro": "io.confluent.connect.avro.AvroConverter",
    "protobuf": "io.confluent.connect.protobuf.ProtobufConverter",
    "json": "io.confluent.connect.json.JsonSchemaConverter",
}
COLUMNS = {
    "id": "bigint",
    "status": "text",
    "customer": "jsonb",
    "tags": "ARRAY",
    "counts": "jsonb",
    "placed": "timestamp without time zone",
    "price": "double precision",
    "note": "text",
}
COLUMNS_OF_FORMAT = {
    "avro": {"price": "numeric"},
    "protobuf": {},
    "json": {"placed": "timestamp with time zone"},
}


@pytest.fixture
def cluster(start_cluster):
    cluster = start_cluster()
    create_topic(cluster, "orders")
    create_topic(cluster, "lines")
    return cluster


@pytest.fixture
def gateway(cluster, tmp_path):
    with Gateway(cluster, tmp_path / "gateway") as gateway:
        yield gateway


@pytest.fixture
def client(cluster, gateway):
    return TypedClient(cluster, gateway)


def converter(gateway, data_format, settings=None, part="value"):
    settings = {"schema.registry.url": gateway.registry_url} | (settings or {})
    prefixed = {f"{part}.converter.{name}": value for name, value in settings.items()}
    return {f"{part}.converter": CONVERTERS[data_format]} | prefixed


def file_sink(path, name="sink"):
    return {"name": name, "connector.class": "FileStreamSink", "topics": "orders", "file": path}


def file_source(path):
    return {"name": "source", "connector.class": "FileStreamSource", "topic": "lines", "file": path}


def framed(schema_id, payload):
    return b"\0" + schema_id.to_bytes(4) + payload


def avro_text(gateway, subject, text):
    """Registers the schema of a string, and returns a record with a short one."""
    body = gateway.registry.call("POST", f"/subjects/{subject}/versions", {"schema": '"string"'})
    return framed(body["id"], bytes([2 * len(text)]) + text.encode())


@pytest.mark.parametrize("data_format", CONVERTERS)
def test_serialized_orders_become_typed_rows(
    cluster, gateway, client, connect_worker, postgres, data_format
):
    for fields in ({"id": 1}, {"id": 2, "note": "by noon"}):
        schema, order = ORDER_OF_FORMAT[data_format](has_note="note" in fields)
        client.send("orders", schema, [order | fields])
    sink = converter(gateway, data_format) | {
        "name": "sink",
        "connector.class": "PostgresSink",
        "topics": "orders",
        "connection.url": postgres.jdbc_url,
        "connection.user": USER,
        "connection.password": PASSWORD,
    }
    wait_for_commit(connect_worker(cluster, [sink]), "sink", 2)
    columns = postgres.rows("SELECT * FROM information_schema.columns WHERE table_name='orders'")
    types = {column["column_name"]: column["data_type"] for column in columns}
    assert types == COLUMNS | COLUMNS_OF_FORMAT[data_format]
    others = ", ".join(name for name in COLUMNS if name != "placed")
    rows = postgres.rows(f"SELECT extract(epoch FROM placed), {others} FROM orders ORDER BY id")
    order = ORDER | {"extract": 1700000000.123456, "price": -12.5}
    assert rows == [order | {"id": 1, "note": None}, order | {"id": 2, "note": "by noon"}]


@pytest.mark.parametrize("data_format", ["avro", "protobuf"])
def test_existing_rows_get_the_default_of_a_new_field(
    cluster, gateway, client, connect_worker, postgres, data_format
):
    if data_format == "avro":
        added = {
            "note": ("string", {"default": ""}),
            "tags": ({"type": "array", "items": "long"}, {"default": []}),
        }
        schemas = [avro(record("Order", id="long", **fields)) for fields in ({}, added)]
    else:
        added = "string note = 2; repeated int64 tags = 3;"
        texts = [f"message Order {{ int64 id = 1; {fields} }}" for fields in ("", added)]
        schemas = [protobuf("Order", text) for text in texts]
    sink = converter(gateway, data_format) | {
        "name": "sink",
        "connector.class": "PostgresSink",
        "topics": "orders",
        "connection.url": postgres.jdbc_url,
        "connection.user": USER,
        "connection.password": PASSWORD,
    }
    second = {"id": 2, "note": "by noon", "tags": [7]}
    for schema, order in zip(schemas, [{"id": 1}, second], strict=True):
        client.send("orders", schema, [order])
    wait_for_commit(connect_worker(cluster, [sink]), "sink", 2)
    rows = postgres.rows("SELECT * FROM orders ORDER BY id")
    assert rows == [{"id": 1, "note": "", "tags": []}, second]


def test_protobuf_message_indexes_follow_the_stored_text(
    cluster, gateway, connect_worker, tmp_path
):
    for tags in (EXPLICIT_ENTRY, IMPLICIT_ENTRY):
        body = gateway.registry.call("POST", "/subjects/orders-value/versions", order_events(tags))
        produce(cluster, "orders", [(None, order_event(body["id"], 1))])
    sink = file_sink(tmp_path / "output") | converter(gateway, "protobuf")
    wait_for_commit(connect_worker(cluster, [sink]), "sink", 2)
    assert (tmp_path / "output").read_text().split() == ['{"created":7}', '{"cancelled":7}']


@pytest.mark.parametrize("data_format", CONVERTERS)
def test_deserializers_read_what_a_source_registers_and_writes(
    cluster, gateway, client, connect_worker, tmp_path, data_format
):
    (tmp_path / "input").write_text("één\ntwo\n")
    transforms = {
        "transforms": "hoist,insert,key",
        "transforms.hoist.type": "HoistField$Value",
        "transforms.hoist.field": "line",
        "transforms.insert.type": "InsertField$Value",
        "transforms.insert.topic.field": "topic",
        "transforms.key.type": "ValueToKey",
        "transforms.key.fields": "line",
    }
    converters = converter(gateway, data_format) | converter(gateway, "avro", part="key")
    connect_worker(cluster, [file_source(tmp_path / "input") | transforms | converters])
    messages = read_messages(cluster, "lines", 2)
    text = gateway.registry.get("/subjects/lines-value/versions/latest")["schema"]
    schema = {
        "type": data_format.upper(),
        "text": text,
        "references": {},
        "message": "ConnectDefault1",
    }
    values = client.deserialize("lines", schema, [message.value() for message in messages])
    assert values == [{"line": "één", "topic": "lines"}, {"line": "two", "topic": "lines"}]
    keys = client.deserialize("lines", {"type": "AVRO"}, [messages[1].key()], "key")
    assert keys == [{"line": "two"}]
    assert gateway.registry.get("/subjects") == ["lines-key", "lines-value"]


def test_json_schema_row_has_all_digits_and_defaults(cluster, gateway, connect_worker, postgres):
    properties = {"price": {"type": "number"}, "status": {"type": "string", "default": "open"}}
    schema = {"schemaType": "JSON", "schema": json.dumps({"properties": properties})}
    schema_id = gateway.registry.call("POST", "/subjects/orders-value/versions", schema)["id"]
    send(cluster, "orders", [framed(schema_id, b'{"price": 1234.123456789012345678}')])
    postgres.execute("CREATE TABLE orders (price numeric, status text)")
    sink = converter(gateway, "json") | {
        "name": "sink",
        "connector.class": "PostgresSink",
        "topics": "orders",
        "connection.url": postgres.jdbc_url,
        "connection.user": USER,
        "connection.password": PASSWORD,
    }
    wait_for_commit(connect_worker(cluster, [sink]), "sink", 1)
    assert postgres.execute("SELECT price, status FROM orders") == "1234.123456789012345678|open"


@pytest.mark.quick
@pytest.mark.expect_warnings(task_failed("lines-value"))
def test_source_writes_with_the_latest_version(cluster, gateway, connect_worker, tmp_path):
    (tmp_path / "input").write_text("a\n")
    settings = {"auto.register.schemas": False, "use.latest.version": True}
    source = file_source(tmp_path / "input") | converter(gateway, "avro", settings)
    worker = connect_worker(cluster, [source | {"errors.tolerance": "all"}])
    assert "lines-value" in worker.wait_for_failure("source")
    schema = {"schema": '["null", "string"]'}
    schema_id = gateway.registry.call("POST", "/subjects/lines-value/versions", schema)["id"]
    worker.call("POST", "/connectors/source/tasks/0/restart")
    assert read_messages(cluster, "lines", 1)[0].value() == framed(schema_id, b"\x02\x02a")


@pytest.mark.expect_warnings(task_failed("a Connect decimal"))
def test_source_does_not_write_text_as_a_big_decimal(cluster, gateway, connect_worker, tmp_path):
    (tmp_path / "input").write_text("35.99\n")
    schema = {"schema": '{"type": "bytes", "logicalType": "big-decimal"}'}
    gateway.registry.call("POST", "/subjects/lines-value/versions", schema)
    settings = {"auto.register.schemas": False, "use.latest.version": True}
    source = file_source(tmp_path / "input") | converter(gateway, "avro", settings)
    worker = connect_worker(cluster, [source])
    assert "a Connect decimal" in worker.wait_for_failure("source")


@pytest.mark.quick
@pytest.mark.expect_warnings(task_reconnects("schema registry"), RECORD_SKIPPED)
def test_registry_outage_skips_no_record(cluster, gateway, connect_worker, tmp_path):
    unknown = framed(999, b"\x02x")
    send(cluster, "orders", [avro_text(gateway, "orders-value", "a"), unknown, b"plain"])
    (tmp_path / "input").write_text("b\n")
    gateway.kill()
    avro = converter(gateway, "avro")
    sink = file_sink(tmp_path / "output") | avro | TOLERANT
    source = file_source(tmp_path / "input") | avro | {"errors.tolerance": "all"}
    worker = connect_worker(cluster, [sink, source])
    for name in ("sink", "source"):
        worker.wait_until(f"{name} retries", lambda: worker.metric("retries_total", name) >= 2)
        assert "schema registry" in worker.tasks(name)[0]["trace"]
        assert worker.metric("records_rejected_total", name) == 0

    gateway.start()
    wait_for_commit(worker, "sink", 3)
    assert (tmp_path / "output").read_text() == "a\n"
    assert [value for value, _ in read_dead_letters(cluster, 2)] == [unknown, b"plain"]
    assert read_messages(cluster, "lines", 1)[0].value() == avro_text(gateway, "lines-value", "b")
    assert worker.metric("records_read_total", "source") == 1, "the source keeps what it has read"


@pytest.mark.quick
@pytest.mark.expect_warnings(task_failed("401"))
def test_secured_registry_needs_the_right_password(start_cluster, connect_worker, tmp_path):
    cluster = start_cluster(SecuredCluster)
    create_topic(cluster, "orders")
    with Gateway(cluster, tmp_path / "gateway", tls=True) as gateway:

        def sink(name, secret):
            settings = {
                "basic.auth.credentials.source": "USER_INFO",
                "basic.auth.user.info": f"admin:{secret}",
                "schema.registry.ssl.truststore.type": "PEM",
                "schema.registry.ssl.truststore.location": gateway.ca.certificate,
            }
            return (
                file_sink(tmp_path / name, name) | converter(gateway, "avro", settings) | TOLERANT
            )

        send(cluster, "orders", [avro_text(gateway, "orders-value", "a")])
        worker = connect_worker(cluster, [sink("right", password("admin"))])
        wait_for_commit(worker, "right", 1)
        assert (tmp_path / "right").read_text() == "a\n"

        settings = {name: str(value) for name, value in sink("wrong", "a-wrong-secret").items()}
        worker.call("PUT", "/connectors/wrong/config", settings)
        assert "401" in worker.wait_for_failure("wrong")
        assert "a-wrong-secret" not in worker.log()
