"""PostgreSQL's common types with their extreme values, as far as Debezium delivers them.

The section "Types" of docs/guides/connectors.md lists the types and the values that are left out.
"""

import random
from dataclasses import dataclass, replace

from . import extremes

DEFINITIONS = """
    CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION ltree;
    CREATE TYPE mood AS ENUM ('sad', 'so, so');
    CREATE TYPE pair AS (number integer, word text);
    CREATE DOMAIN positive AS integer CHECK (VALUE > 0);
    CREATE DOMAIN document AS jsonb;
    CREATE DOMAIN object AS jsonb CHECK (jsonb_typeof(VALUE) = 'object');
"""
# PostgreSQL cannot compress these digits, and so stores them out of line (TOAST).
LARGE = str(random.Random(0).getrandbits(14_000))

TEXTS = [text for text in extremes.STRINGS if "\0" not in text]
NOT_FINITE = ["NaN", "Infinity", "-Infinity"]
# The earliest date, the leap day of a year BC, and both sides of the missing year 0.
DATES = ["4714-11-24 BC", "0005-02-29 BC", "0001-12-31 BC", "0001-01-01", "1582-10-10"]
DATES += ["1969-12-31", "9999-12-31", "10000-01-01", "infinity", "-infinity"]
TIMESTAMPS = [*DATES, "0044-03-15 12:00:00.5 BC", "1969-12-31 23:59:59.999999"]
TIMESTAMPS += ["9999-12-31 23:59:59.999999", "294246-12-31 23:59:59.999999"]
TIMES = ["00:00", "00:00:00.001", "23:59:59.999999", "24:00"]
INTERVALS = ["0", "1 year 2 mons 3 days 04:05:06.789012", "-1 mons +3 days -00:00:00.000001"]
INTERVALS += ["10000 years", "1000000 days", "2000000:00:54.775807"]
DOCUMENTS = ["null", '"null"', '""', r'"\"a\\"', "true", "1.10", "[]", "[null]", '{"a": null}']
DOCUMENTS += ["1234567890123456789012345678901234567890.1", '{"é": [[1], "😀"]}', f'["{LARGE}"]']
# Only `json` keeps these.
VERBATIM_DOCUMENTS = [' {"b": 1,  "a":2, "a":3}\n', r'["\u0000"]', r'"\u00e9\/"', "-0", "1e400"]
# Debezium reports no default for these, or for arrays.
TYPES_WITHOUT_DEFAULTS = {"money", "citext", "bytea", "timetz", "inet", "cidr", "macaddr", "point"}
TYPES_WITHOUT_DEFAULTS |= {"int4range", "numrange", "daterange", "tstzrange", "hstore", "ltree"}
TYPES_WITHOUT_DEFAULTS |= {"pair", "positive", "document", "object"}
# Debezium loses or misreads these defaults, or they look like those that it misreads.
LOST_DATES = ["0005-02-29 BC", "infinity", "-infinity"]
ROUNDED_TIMESTAMPS = [value for value in TIMESTAMPS if value.endswith(".999999")]
EXCLUDED_DEFAULTS = {
    "numeric": NOT_FINITE,
    "date": [*LOST_DATES, "5874897-12-31"],
    "time": ["00:00", "23:59:59.999999", "24:00"],
    "timestamp": LOST_DATES,
    "timestamp(0)": [*ROUNDED_TIMESTAMPS, "0044-03-15 12:00:00.5 BC"],
    "timestamp(3)": ROUNDED_TIMESTAMPS,
    "timestamptz": LOST_DATES,
    "uuid": ["0" * 32],
}
AS_TEXT = """CASE pg_typeof({0}) WHEN 'bytea'::regtype THEN convert_from({0}::text::bytea, 'UTF8')
    ELSE {0}::text END"""


@dataclass(frozen=True)
class ColumnType:
    """`values` are converted to SQL literals.

    `common_form` is needed if the sink creates a column of another type, whose text differs. It
    converts both columns.
    """

    name: str
    values: list
    common_form: str = "{0}"
    has_array: bool = True

    @property
    def defaults(self):
        """The values that the sink can learn from Debezium as the default of a new column."""
        base = self.name.partition("(")[0]
        if self.name.endswith("[]") or base in TYPES_WITHOUT_DEFAULTS:
            return []
        excluded = [*EXCLUDED_DEFAULTS.get(base, []), *EXCLUDED_DEFAULTS.get(self.name, [])]
        # Many large defaults would not fit in one row or event.
        return [value for value in self.values if value not in excluded and LARGE not in str(value)]


def literal(value):
    return "NULL" if value is None else "'" + str(value).replace("'", "''") + "'"


def _array_of(element):
    def array(values):
        quoted = (
            '"' + str(value).replace("\\", "\\\\").replace('"', '\\"') + '"' for value in values
        )
        return "{" + ",".join(quoted) + "}"

    # Debezium stops at a numeric array with NaN or an infinity.
    excluded = NOT_FINITE if element.name.startswith("numeric") else []
    values = [value for value in element.values if value not in excluded]
    arrays = ["{}", array(values), array(values[:1] * 600)]
    # It also stops at a NULL among the elements of an enum.
    if element.name != "mood":
        arrays += ["{NULL}", array(values[-1:]).replace("{", "{NULL,", 1)]
    return replace(element, name=f"{element.name}[]", values=arrays)


SCALARS = [
    ColumnType("boolean", extremes.BOOLEANS),
    ColumnType("smallint", extremes.INT16),
    ColumnType("integer", extremes.INT32),
    ColumnType("bigint", extremes.INT64),
    ColumnType("real", extremes.FLOATS + NOT_FINITE),
    ColumnType("double precision", extremes.DOUBLES + NOT_FINITE),
    ColumnType("numeric", ["0.000", "1.500", "1e-3000", f"-{LARGE}.5", *NOT_FINITE]),
    ColumnType("numeric(38, 18)", [*extremes.DECIMALS, "NaN"]),
    ColumnType("numeric(5, -2)", [0, 9999900], "trim_scale({0})", has_array=False),
    ColumnType(
        "money",
        ["-92233720368547758.08", "92233720368547758.07", "-0.01"],
        common_form="{0}::numeric",
        has_array=False,
    ),
    ColumnType("char(5)", ["", " a", "é😀"]),
    ColumnType("varchar(20)", TEXTS),
    ColumnType("text", [*TEXTS, LARGE]),
    ColumnType("citext", ["Ab"]),
    ColumnType("bytea", [f"\\x{value.hex()}" for value in [*extremes.BYTES, LARGE.encode()]]),
    ColumnType("date", [*DATES, "5874897-12-31"]),
    ColumnType("time", TIMES),
    ColumnType("time(3)", TIMES),
    ColumnType("timetz", [f"{time}+00" for time in TIMES]),
    ColumnType("timestamp(0)", TIMESTAMPS),
    ColumnType("timestamp(3)", [*TIMESTAMPS, "294276-12-31 23:59:59.999"]),
    ColumnType("timestamp", TIMESTAMPS),
    ColumnType(
        "timestamptz",
        [*TIMESTAMPS, "294276-12-31 23:59:59.999999+00", "2026-03-29 02:30+05:45"],
    ),
    ColumnType("interval", INTERVALS, has_array=False),
    ColumnType("uuid", ["0" * 32, "f" * 32]),
    ColumnType("json", DOCUMENTS + VERBATIM_DOCUMENTS),
    ColumnType("jsonb", DOCUMENTS),
    ColumnType("xml", ["<a b='c'>&amp;</a>", "text"], has_array=False),
    ColumnType("inet", ["::1", "10.0.0.1/8"]),
    ColumnType("cidr", ["::/0", "10.0.0.0/8"]),
    ColumnType("macaddr", ["08:00:2b:01:02:03"]),
    ColumnType("bit(1)", "01", common_form="{0}::integer", has_array=False),
    ColumnType("bit(10)", ["0" * 10, "0000000010", "1100000000"], has_array=False),
    ColumnType("bit(72)", ["1" * 72, "0" * 71 + "1"], has_array=False),
    ColumnType("int4range", ["empty", "[-2147483648,2147483647)"]),
    ColumnType("numrange", ["(,1.50]"]),
    ColumnType("daterange", ["[0044-03-15 BC,infinity)"]),
    ColumnType("tstzrange", ["[2026-01-02 03:04:05.678901+02,)"]),
    ColumnType("point", ["(0.30000000000000004,-0)", "(NaN,Infinity)"], has_array=False),
    ColumnType("hstore", ["", r'a=>NULL, "b\""=>"NULL", "\\"=>""'], common_form="to_jsonb({0})"),
    ColumnType("ltree", ["a.b", ""]),
    ColumnType("mood", ["sad", "so, so"]),
    ColumnType("pair", ['(1,"é, b")', "(,)"], common_form=AS_TEXT, has_array=False),
    ColumnType("positive", [1], has_array=False),
    ColumnType("document", DOCUMENTS, has_array=False),
    ColumnType("object", ['{"a": null}'], has_array=False),
]
TYPES = SCALARS + [_array_of(scalar) for scalar in SCALARS if scalar.has_array]
