"""`INSERT ... SELECT *` copies the extreme values of every type exactly, in each format.

Each function `*_copies` fills topics, and yields a `Copy` for each. One job copies them all.
"""

import json
import struct
from collections.abc import Callable
from typing import NamedTuple

from harness.clients import create_topic, produce
from harness.schemas import avro, json_schema, protobuf, record
from services.connect import extremes

from . import all_types
from .all_types import COLUMNS, DEFINITION, ROWS, from_json, parse_json, to_json
from .orders import json_object

HEADER_BYTES = 5


class Copy(NamedTuple):
    """The topic NAME with its records, and what the topic NAME_copy must then hold."""

    name: str
    # The rest of CREATE TABLE for both tables, or None if they are undeclared.
    definition: str | None
    records: list
    parse: Callable
    expected: list


def with_format(name, columns=DEFINITION):
    return f"({columns}) WITH ('format' = '{name}')"


def text_copies():
    events = {
        "json": ("%s", lambda event: event),
        "debezium-json": ('{"op":"c","after":%s}', lambda event: event["after"]),
        "canal-json": ('{"type":"INSERT","data":[%s]}', lambda event: event["data"][0]),
        "maxwell-json": ('{"type":"insert","data":%s}', lambda event: event["data"]),
    }
    for name, (template, image) in events.items():
        records = [template % to_json(row) for row in ROWS]

        def parse(data, image=image):
            return from_json(image(parse_json(data)))

        yield Copy(name.replace("-", "_"), with_format(name), records, parse, ROWS)
    yield Copy("csv", with_format("csv"), [*map(all_types.to_csv, ROWS)], all_types.from_csv, ROWS)


def raw_copies():
    columns = {
        "STRING": [text.encode() for text in extremes.STRINGS],
        "BYTES": extremes.BYTES,
        "BIGINT": [struct.pack(">q", number) for number in extremes.INT64],
        "DOUBLE": [struct.pack(">d", number) for number in COLUMNS["f64"].values],
    }
    for sql, records in columns.items():
        yield Copy(f"raw_{sql.lower()}", with_format("raw", f"v {sql}"), records, bytes, records)


def avro_copies(client):
    def schema(types):
        return avro(record("Row", **{name: ["null", type_] for name, type_ in types.items()}))

    types = {name: column.avro for name, column in COLUMNS.items()}
    # Python's dates have a smaller range, so the copies are read with plain counts.
    counts = {name: types[name]["type"] for name in ("due", "clock", "local_ts", "ts")}
    plain = schema(types | counts)
    header = client.serialize("plain", plain, ROWS[:1])[0][:HEADER_BYTES]

    def parse(data):
        return client.deserialize("plain", plain, [header + data[HEADER_BYTES:]])[0]

    client.serialize("avro_copy", schema(types), ROWS[:1])
    for name, definition in {"avro": None, "derived": with_format("avro-confluent")}.items():
        yield Copy(name, definition, client.serialize(name, schema(types), ROWS), parse, ROWS)

    # Flink's TIME holds only milliseconds.
    times = schema({"clock": all_types.logical("long", "time-micros")})
    rows = [{"clock": micros} for micros in extremes.TIMES_US]
    client.serialize("micros_copy", times, rows)
    records = client.serialize("micros", times, rows)
    yield Copy("micros", "(clock STRING)", records, bytes, records)


def protobuf_copies(client):
    types = {"flag": "bool", "i32": "int32", "i64": "sint64", "f32": "float", "f64": "double"}
    types |= {"chars": "string", "octets": "bytes", "ts": "google.protobuf.Timestamp"}
    fields = [f"optional {types[name]} {name} = {n};" for n, name in enumerate(types, 1)]
    text = f'import "google/protobuf/timestamp.proto"; message Row {{ {" ".join(fields)} }}'
    schema = protobuf("Row", text)
    rows = [{name: row[name] for name in types} for row in map(json.loads, map(to_json, ROWS))]
    client.serialize("proto_copy", schema, rows)
    records = client.serialize("proto", schema, rows)

    def parse(data):
        return client.deserialize("proto", schema, [data])[0]

    yield Copy("proto", None, records, parse, [*map(parse, records)])


def json_schema_copies(client):
    types = dict.fromkeys(COLUMNS, "string") | dict.fromkeys(("i8", "i16", "i32", "i64"), "integer")
    floats = {"type": ["number", "string"]}
    types |= {"flag": "boolean", "f32": floats, "f64": floats, "amount": "number"}
    types["ts"] = {"type": "string", "format": "date-time"}
    schema = json_schema(json_object(**types))
    client.serialize("typed_json_copy", schema, [{}])
    header = client.serialize("typed_json", schema, [{}])[0][:HEADER_BYTES]
    records = [header + to_json(row).encode() for row in ROWS]

    def parse(data):
        return from_json(parse_json(data[HEADER_BYTES:]))

    yield Copy("typed_json", f"({DEFINITION})", records, parse, ROWS)


def test_extreme_values_are_copied_exactly(cluster, sql, gateway, client, start):
    copies = [*text_copies(), *raw_copies(), *avro_copies(client)]
    copies += [*protobuf_copies(client), *json_schema_copies(client)]
    script = ""
    for name, definition, records, _, _ in copies:
        create_topic(cluster, name)
        produce(cluster, name, [(None, data) for data in records])
        if definition:
            script += f"CREATE TABLE `{name}` {definition}; CREATE TABLE {name}_copy {definition};"
        script += f"INSERT INTO {name}_copy SELECT * FROM `{name}`;"

    start(script, "--bounded").finish()

    for name, _, _, parse, expected in copies:
        records = sql.reader(f"{name}_copy").read_to_the_end()[None]
        # Unlike ==, repr tells -0.0 from 0.0 and 1.0 from 1.00, and finds NaN equal to itself.
        assert [repr(parse(data)) for data in records] == [*map(repr, expected)], name
    derived = gateway.registry.get("/subjects/derived_copy-value/versions/latest")["schema"]
    types = [field["type"][1] for field in json.loads(derived)["fields"]]
    assert types == [column.avro for column in COLUMNS.values()]
