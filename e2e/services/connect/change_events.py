"""Builds Debezium's change events for JsonConverter, and runs PostgreSQL sinks on them."""

from harness.clients import create_topic
from harness.connect import JSON_CONVERTER
from harness.postgres import PASSWORD, USER

from .records import send

PLACEHOLDER = "__debezium_unavailable_value"
SCHEMALESS = {"value.converter.schemas.enable": False}


def field(name, /, kind="string", optional=True, logical=None, **more):
    schema = {"field": name, "type": kind, "optional": optional} | more
    return schema | ({"name": f"io.debezium.{logical}"} if logical else {})


def source_type(name):
    """Returns the options of a field for Debezium's `column.propagate.source.type`."""
    return {"parameters": {"__debezium.source.column.type": name}}


def struct(fields, **more):
    return {"type": "struct", "optional": True, "fields": fields} | more


class Table:
    """One version of a source table with the primary key `id`. Methods return (key, value)."""

    def __init__(self, *fields):
        self.fields = [field("id", "int32", optional=False), *fields]

    def event(self, op, after=None, before=None):
        rows = [struct(self.fields, field=name) for name in ("before", "after")]
        source = struct([field("connector")], field="source", optional=False)
        schema = struct([*rows, source, field("op"), field("ts_ms", "int64")], optional=False)
        payload = {"before": before, "after": after, "source": {"connector": "postgresql"}}
        row = after or before
        return row and str(row["id"]), {
            "schema": schema,
            "payload": payload | {"op": op, "ts_ms": 1},
        }

    def create(self, id, **values):
        return self.event("c", {"id": id} | values)

    def update(self, id, before=None, **values):
        return self.event("u", {"id": id} | values, before and {"id": id} | before)

    def delete(self, id):
        return self.event("d", before={"id": id})

    def truncate(self):
        return self.event("t")

    def flat(self, id, **values):
        """Returns a row without an envelope, as ExtractNewRecordState leaves it."""
        return str(id), {"schema": struct(self.fields), "payload": {"id": id} | values}


class Sinks:
    """The sinks of one worker. Each has the name of its topic and its table."""

    def __init__(self, cluster, connect_worker, postgres):
        self.cluster, self.postgres = cluster, postgres
        self.worker = connect_worker(cluster, [])

    def add(self, name, records, settings=None, partitions=1):
        """Starts a sink that upserts and tolerates bad records. None removes a setting."""
        create_topic(self.cluster, name, partitions)
        self.send(name, records)
        config = {
            "connector.class": "PostgresSink",
            "topics": name,
            "connection.url": self.postgres.jdbc_url,
            "connection.user": USER,
            "connection.password": PASSWORD,
            "value.converter": JSON_CONVERTER,
            "value.converter.schemas.enable": True,
            "value.converter.replace.null.with.default": False,
            "insert.mode": "upsert",
            "pk.mode": "record_key",
            "pk.fields": "id",
            "errors.tolerance": "all",
        } | (settings or {})
        config = {name: value for name, value in config.items() if value is not None}
        self.worker.call("PUT", f"/connectors/{name}/config", config)

    def send(self, topic, records, partition=0):
        keys, values = [key for key, _ in records], [value for _, value in records]
        send(self.cluster, topic, values, keys, partition=partition)

    def column(self, table, name):
        """Returns the values of a column by the row's ID."""
        rows = self.postgres.rows(f"SELECT id::integer, {name} AS value FROM {table}")
        return {row["id"]: row["value"] for row in rows}
