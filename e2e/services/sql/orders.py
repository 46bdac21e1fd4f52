"""For each format: a schema with every type, an order, and the columns that the schema maps to."""

from datetime import UTC, date, datetime
from decimal import Decimal

from harness.schemas import avro, json_schema, protobuf, record

TIME = datetime(2026, 1, 2, 3, 4, 5, 678901, UTC)
CITY = {"city": "Oslo"}
TREE = {"label": "a", "next": {"label": "b"}}

AVRO = avro(
    record(
        "shop.Order",
        id="long",
        address="shop.Address",
        state={"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]},
        ts={"type": "long", "logicalType": "timestamp-micros"},
        due={"type": "int", "logicalType": "date"},
        price={"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
        tags={"type": "array", "items": "string"},
        counts={"type": "map", "values": "int"},
        digest={"type": "fixed", "name": "Digest", "size": 2},
        code=["null", "int", "string"],
        tree=record("Tree", label="string", next=["null", "Tree"]),
    ),
    {"shop.Address": record("shop.Address", city="string")},
)
AVRO_ORDER = {
    "id": 2**53 + 1,
    "address": CITY,
    "state": "PAID",
    "ts": TIME,
    "due": date(2026, 2, 3),
    "price": Decimal("19.99"),
    "tags": ["a", "b"],
    "counts": {"x": 1},
    "digest": b"\x00\xff",
    "code": "7",
    "tree": {"label": "a", "next": {"label": "b", "next": None}},
}
AVRO_COLUMNS = {
    "id": "BIGINT",
    "address": "ROW<`city` STRING>",
    "state": "STRING",
    "ts": "TIMESTAMP_LTZ(6)",
    "due": "DATE",
    "price": "DECIMAL(9, 2)",
    "tags": "ARRAY<STRING>",
    "counts": "MAP<STRING, INT>",
    "digest": "BYTES",
    "code": "ROW<`int` INT, `string` STRING>",
    "tree": "ROW<`label` STRING, `next` STRING>",
}

# Order is not the first message, so its records name it by an index.
PROTOBUF = protobuf(
    "Order",
    """
    import "address.proto";
    import "google/protobuf/timestamp.proto";
    import "google/protobuf/wrappers.proto";
    import "google/type/date.proto";
    message Tree { string label = 1; Tree next = 2; }
    message Order {
      enum State { NEW = 0; PAID = 1; }
      int64 id = 1; Address address = 2; State state = 3; google.protobuf.Timestamp ts = 4;
      repeated string tags = 5; map<int32, string> names = 6; uint64 big = 7; bytes digest = 8;
      oneof code { int32 number = 9; string text = 10; }
      google.protobuf.Int32Value rank = 11; Tree tree = 12; google.type.Date due = 13;
    }
    """,
    {"address.proto": "message Address { string city = 1; }"},
)
PROTOBUF_ORDER = {
    "id": str(2**53 + 1),
    "address": CITY,
    "state": "PAID",
    "ts": "2026-01-02T03:04:05.678901Z",
    "tags": ["a", "b"],
    "names": {"1": "x"},
    "big": str(2**64 - 1),
    "digest": "AP8=",
    "number": 0,
    "rank": 0,
    "tree": TREE,
    "due": {"year": 2026, "month": 2, "day": 3},
}
PROTOBUF_COLUMNS = {
    "id": "BIGINT",
    "address": "ROW<`city` STRING>",
    "state": "STRING",
    "ts": "TIMESTAMP_LTZ(9)",
    "tags": "ARRAY<STRING>",
    "names": "MAP<INT, STRING>",
    "big": "DECIMAL(20, 0)",
    "digest": "BYTES",
    "number": "INT",
    "text": "STRING",
    "rank": "INT",
    "tree": "ROW<`label` STRING, `next` STRING>",
    "due": "BYTES",
}


def json_object(**properties):
    schemas = {
        name: {"type": schema} if isinstance(schema, str) else schema
        for name, schema in properties.items()
    }
    return {"type": "object", "properties": schemas, "additionalProperties": False}


JSON = json_schema(
    json_object(
        id={"type": "integer", "minimum": 1},
        address={"$ref": "address.json"},
        state={"enum": ["NEW", "PAID"]},
        ts={"type": "string", "format": "date-time"},
        price={"oneOf": [{"type": "null"}, {"type": "number"}]},
        tags={"type": "array", "items": {"type": "string"}},
        counts={"type": "object", "additionalProperties": {"type": "integer"}},
        note="string",
        extra={},
        tree={"$ref": "#/definitions/tree"},
    )
    | {"definitions": {"tree": json_object(label="string", next={"$ref": "#/definitions/tree"})}},
    {"address.json": json_object(city="string")},
)
JSON_ORDER = {
    "id": 2**53 + 1,
    "address": CITY,
    "state": "PAID",
    "ts": "2026-01-02T03:04:05.678901Z",
    "price": 19.99,
    "tags": ["a", "b"],
    "counts": {"x": 1},
    "extra": [1, {"a": None}],
    "tree": TREE,
}
JSON_COLUMNS = {
    "id": "BIGINT",
    "address": "ROW<`city` STRING>",
    "state": "STRING",
    "ts": "TIMESTAMP_LTZ(6)",
    "price": "DOUBLE",
    "tags": "ARRAY<STRING>",
    "counts": "MAP<STRING, BIGINT>",
    "note": "STRING",
    "extra": "STRING",
    "tree": "ROW<`label` STRING, `next` STRING>",
}
