"""A table with the extreme values of every type, and Python's own encoding of it as text.

Dates and times are counts since 1970, as in `services.connect.extremes`.
"""

import base64
import csv
import json
import math
import re
import struct
from collections.abc import Callable
from datetime import date, timedelta
from decimal import Decimal
from itertools import zip_longest
from typing import NamedTuple

from services.connect import extremes

# The calendar repeats every 400 years, which brings any date into Python's range.
DAYS_IN_400_YEARS = 146_097
DAY_US = extremes.DAY_MS * 1000
EPOCH = date(1970, 1, 1)


def format_date(days):
    cycles, rest = divmod(days, DAYS_IN_400_YEARS)
    day = EPOCH + timedelta(rest)
    year = day.year + 400 * cycles
    return (f"{year:04}" if 0 <= year <= 9999 else f"{year:+05}") + f"-{day:%m-%d}"


def parse_date(text):
    year, month, day = map(int, text.rsplit("-", 2))
    cycles, rest = divmod(year - EPOCH.year, 400)
    return (date(EPOCH.year + rest, month, day) - EPOCH).days + cycles * DAYS_IN_400_YEARS


def format_time(micros):
    seconds, fraction = divmod(micros, 10**6)
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{fraction:06}"


def parse_time(text):
    hours, minutes, seconds = map(Decimal, text.split(":"))
    return int((hours * 3600 + minutes * 60 + seconds) * 10**6)


def format_timestamp(micros):
    return f"{format_date(micros // DAY_US)}T{format_time(micros % DAY_US)}"


def parse_timestamp(text):
    day, time = re.split("[T ]", text.removesuffix("Z"))
    return parse_date(day) * DAY_US + parse_time(time)


def float32(value):
    return struct.unpack("f", struct.pack("f", float(value)))[0]


def parse_decimal(text):
    assert "e" not in text.lower(), f"{text} has an exponent"
    return Decimal(text)


class Column(NamedTuple):
    sql: str
    avro: str | dict
    values: list
    # Conversions between a field's text and its value.
    parse: Callable
    format: Callable = json.dumps


def logical(base, name, **attributes):
    return {"type": base, "logicalType": name, **attributes}


PRECISION, SCALE = extremes.DECIMAL_PRECISION, extremes.DECIMAL_SCALE
ALL_DAYS = extremes.DAYS + extremes.DAYS_BEYOND_FOUR_DIGITS
COLUMNS = {
    "flag": Column("BOOLEAN", "boolean", extremes.BOOLEANS, json.loads),
    "i8": Column("TINYINT", "int", extremes.INT8, int),
    "i16": Column("SMALLINT", "int", extremes.INT16, int),
    "i32": Column("INT", "int", extremes.INT32, int),
    "i64": Column("BIGINT", "long", extremes.INT64, int),
    "f32": Column("FLOAT", "float", [*map(float32, extremes.FLOATS), math.nan], float32),
    "f64": Column("DOUBLE", "double", extremes.DOUBLES + extremes.NOT_FINITE, float),
    "amount": Column(
        f"DECIMAL({PRECISION}, {SCALE})",
        logical("bytes", "decimal", precision=PRECISION, scale=SCALE),
        extremes.DECIMALS,
        parse_decimal,
        str,
    ),
    "chars": Column("STRING", "string", extremes.STRINGS, str, str),
    "octets": Column(
        "BYTES",
        "bytes",
        extremes.BYTES,
        base64.b64decode,
        lambda data: base64.b64encode(data).decode(),
    ),
    "due": Column("DATE", logical("int", "date"), ALL_DAYS, parse_date, format_date),
    "clock": Column(
        "TIME(3)",
        logical("int", "time-millis"),
        extremes.TIMES_MS,
        lambda text: parse_time(text) // 1000,
        lambda millis: format_time(millis * 1000),
    ),
    "local_ts": Column(
        "TIMESTAMP(6)",
        logical("long", "local-timestamp-micros"),
        extremes.TIMESTAMPS_US + [days * DAY_US for days in ALL_DAYS[-2:]],
        parse_timestamp,
        format_timestamp,
    ),
    "ts": Column(
        "TIMESTAMP_LTZ(3)",
        logical("long", "timestamp-millis"),
        extremes.TIMESTAMPS_MS,
        lambda text: parse_timestamp(text) // 1000,
        lambda millis: format_timestamp(millis * 1000) + "Z",
    ),
}
UNQUOTED_TYPES = ("BOOLEAN", "TINYINT", "SMALLINT", "INT", "BIGINT", "FLOAT", "DOUBLE", "DECIMAL")
DEFINITION = ", ".join(f"{name} {column.sql}" for name, column in COLUMNS.items())
# Each column ends with NULLs.
ROWS = [
    dict(zip(COLUMNS, values, strict=True))
    for values in zip_longest(*([*column.values, None] for column in COLUMNS.values()))
]


def to_texts(row):
    return [None if value is None else COLUMNS[name].format(value) for name, value in row.items()]


def from_texts(texts):
    pairs = zip(COLUMNS.items(), texts, strict=True)
    return {name: None if text is None else column.parse(text) for (name, column), text in pairs}


def to_json(row):
    def literal(name, text):
        value = row[name]
        is_unquoted = COLUMNS[name].sql.startswith(UNQUOTED_TYPES) and value is not None
        return text if is_unquoted and math.isfinite(value) else json.dumps(text)

    fields = zip(COLUMNS, to_texts(row), strict=True)
    return "{" + ",".join(f'"{name}":{literal(name, text)}' for name, text in fields) + "}"


def parse_json(data):
    """Leaves numbers as their text."""
    return json.loads(data, parse_int=str, parse_float=str)


def from_json(fields):
    values = (fields.get(name) for name in COLUMNS)
    return from_texts(json.dumps(value) if isinstance(value, bool) else value for value in values)


def to_csv(row):
    texts = to_texts(row)
    return ",".join("" if text is None else '"' + text.replace('"', '""') + '"' for text in texts)


def from_csv(data):
    """An empty field is null, unless it is quoted."""
    (fields,) = csv.reader([data.decode()], quoting=csv.QUOTE_NOTNULL, strict=True)
    return from_texts(fields)
