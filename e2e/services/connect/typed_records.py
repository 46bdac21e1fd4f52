"""Records with the values of extremes.py for three converters, and the JSON that sinks must write.

Each record has one extreme value, in a field that is named after its type. The field holds the
value four times: alone, in an array, in a map and in a struct. The fields of the other types are
null, so that all records have one schema.
"""

import json
import re
from base64 import b64encode
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal

from harness.clients import create_topic
from harness.schemas import TypedClient, avro, record

from . import extremes
from .records import send

WITH_SCHEMAS = {"value.converter.schemas.enable": True}
EPOCH = datetime(1970, 1, 1)
DISTANT_DATES = dict(
    zip(extremes.DAYS_BEYOND_FOUR_DIGITS, ["-0043-03-15", "+10000-01-01"], strict=True)
)


def unchanged(value):
    return value


@dataclass
class Type:
    """`payload` encodes a value as JsonConverter does, and `written` as the sinks must."""

    schema: dict
    avro: str | dict
    values: list
    payload: Callable = unchanged
    written: Callable = unchanged


def to_base64(data):
    return b64encode(data).decode()


def float_json(number):
    text = json.dumps(number)
    return text if text in ("NaN", "Infinity", "-Infinity") else number


def unscaled_base64(number):
    unscaled = int(f"{number:f}".replace(".", ""))
    return to_base64(unscaled.to_bytes(unscaled.bit_length() // 8 + 1, signed=True))


def date_text(days):
    return DISTANT_DATES.get(days) or (EPOCH + timedelta(days)).date().isoformat()


def timestamp_text(microseconds):
    text = (EPOCH + timedelta(microseconds=microseconds)).isoformat(timespec="microseconds")
    return text.rstrip("0").rstrip(".") + "Z"


def temporal(name, avro_name, values, written):
    is_int = avro_name in ("date", "time-millis")
    package = "io.debezium.time" if name.startswith("Micro") else "org.apache.kafka.connect.data"
    schema = {"type": "int32" if is_int else "int64", "name": f"{package}.{name}"}
    avro_type = {"type": "int" if is_int else "long", "logicalType": avro_name}
    return Type(schema, avro_type, values, written=written)


def floating(name, values):
    return Type({"type": name}, name, values + extremes.NOT_FINITE, float_json, float_json)


TYPES = {
    "boolean": Type({"type": "boolean"}, "boolean", extremes.BOOLEANS),
    "int8": Type({"type": "int8"}, "int", extremes.INT8),
    "int16": Type({"type": "int16"}, "int", extremes.INT16),
    "int32": Type({"type": "int32"}, "int", extremes.INT32),
    "int64": Type({"type": "int64"}, "long", extremes.INT64),
    "float": floating("float", extremes.FLOATS),
    "double": floating("double", extremes.DOUBLES),
    "string": Type({"type": "string"}, "string", extremes.STRINGS),
    "bytes": Type({"type": "bytes"}, "bytes", extremes.BYTES, to_base64, to_base64),
    "decimal": Type(
        {
            "type": "bytes",
            "name": "org.apache.kafka.connect.data.Decimal",
            "parameters": {"scale": str(extremes.DECIMAL_SCALE)},
        },
        {
            "type": "bytes",
            "logicalType": "decimal",
            "precision": extremes.DECIMAL_PRECISION,
            "scale": extremes.DECIMAL_SCALE,
        },
        extremes.DECIMALS,
        unscaled_base64,
        "{:f}".format,
    ),
    "date": temporal("Date", "date", [*extremes.DAYS, *DISTANT_DATES], date_text),
    "time_ms": temporal(
        "Time", "time-millis", extremes.TIMES_MS, lambda ms: timestamp_text(ms * 1000)[11:-1]
    ),
    "time_us": temporal(
        "MicroTime", "time-micros", extremes.TIMES_US, lambda us: timestamp_text(us)[11:-1]
    ),
    "timestamp_ms": temporal(
        "Timestamp",
        "timestamp-millis",
        extremes.TIMESTAMPS_MS,
        lambda ms: timestamp_text(ms * 1000),
    ),
    "timestamp_us": temporal(
        "MicroTimestamp", "timestamp-micros", extremes.TIMESTAMPS_US, timestamp_text
    ),
}
CASES = [(name, value) for name, type_ in TYPES.items() for value in type_.values]


def dumps(value):
    """Writes a `Decimal` as a JSON number with all its digits."""
    return re.sub('"@(.*?)@"', r"\1", json.dumps(value, default="@{:f}@".format))


def loads(text):
    """Keeps all digits of a number, and tells -0.0 from 0.0."""
    return json.loads(text, parse_float=lambda number: (Decimal(number), number[0] == "-"))


def enveloped(type_name, value):
    """Returns the record of JsonConverter with schemas whose whole value has one of the TYPES."""
    return dumps({"schema": TYPES[type_name].schema, "payload": TYPES[type_name].payload(value)})


def struct(**fields):
    fields = [schema | {"field": name, "optional": True} for name, schema in fields.items()]
    return {"type": "struct", "fields": fields}


def nest(name, value):
    nested = {"alone": value, "array": [value], "map": {"key": value}, "struct": {"field": value}}
    return dict.fromkeys(TYPES) | {name: nested}


def nest_schema(schema):
    return struct(
        alone=schema,
        array={"type": "array", "items": schema},
        map={"type": "map", "keys": {"type": "string"}, "values": schema},
        struct=struct(field=schema),
    )


def nest_avro(name, avro_type):
    nested = record(
        f"Nested_{name}",
        alone=avro_type,
        array={"type": "array", "items": avro_type},
        map={"type": "map", "values": avro_type},
        struct=record(f"Struct_{name}", field=avro_type),
    )
    return ["null", nested]


@dataclass
class Topic:
    """A topic with a record for each of the CASES, and what `loads` must return for each."""

    name: str
    converter: dict
    expected: list


def fill_topics(cluster, gateway):
    """Creates one topic for each converter."""
    payloads = [nest(name, TYPES[name].payload(value)) for name, value in CASES]
    written = [loads(dumps(nest(name, TYPES[name].written(value)))) for name, value in CASES]

    schema = struct(**{name: nest_schema(type_.schema) for name, type_ in TYPES.items()})
    create_topic(cluster, "enveloped")
    send(cluster, "enveloped", [{"schema": schema, "payload": payload} for payload in payloads])

    # Without a schema, a decimal is a number, and every value must stay as it is.
    plain = [
        dumps(nest(name, value if name == "decimal" else TYPES[name].payload(value)))
        for name, value in CASES
    ]
    create_topic(cluster, "plain")
    send(cluster, "plain", plain)

    fields = {name: nest_avro(name, type_.avro) for name, type_ in TYPES.items()}
    values = [nest(name, value) for name, value in CASES]
    TypedClient(cluster, gateway).create("avro", avro(record("Extremes", **fields)), values)
    avro_converter = {
        "value.converter": "io.confluent.connect.avro.AvroConverter",
        "value.converter.schema.registry.url": gateway.registry_url,
    }
    return [
        Topic("enveloped", WITH_SCHEMAS, written),
        Topic("plain", {}, list(map(loads, plain))),
        Topic("avro", avro_converter, written),
    ]
