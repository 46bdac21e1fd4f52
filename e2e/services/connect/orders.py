"""One order in each schema format. With `has_note`, a newer schema adds an optional field."""

from datetime import UTC, datetime
from decimal import Decimal

from harness.schemas import avro, json_schema, protobuf, record

PLACED = datetime(2023, 11, 14, 22, 13, 20, 123456, UTC)
ORDER = {"status": "PAID", "customer": {"name": "Ada"}, "tags": ["a", "b"], "counts": {"x": 1}}
JSON_ORDER = ORDER | {"placed": PLACED.isoformat(), "price": -12.5}


def avro_order(has_note):
    fields = {
        "id": "long",
        "status": {"type": "enum", "name": "Status", "symbols": ["NEW", "PAID"]},
        "customer": "shop.Customer",
        "tags": {"type": "array", "items": "string"},
        "counts": {"type": "map", "values": "int"},
        "placed": {"type": "long", "logicalType": "timestamp-micros"},
        "price": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    }
    if has_note:
        fields["note"] = (["null", "string"], {"default": None})
    references = {"shop.Customer": record("shop.Customer", name="string")}
    order = ORDER | {"placed": PLACED, "price": Decimal("-12.50")}
    return avro(record("shop.Order", **fields), references), order


def json_order(has_note):
    properties = {
        "id": {"type": "integer"},
        "status": {"enum": ["NEW", "PAID"]},
        "customer": {"$ref": "customer.json"},
        "tags": {"type": "array", "items": {"type": "string"}},
        "counts": {"type": "object", "additionalProperties": {"type": "integer"}},
        "placed": {"type": "string", "format": "date-time"},
        "price": {"type": "number"},
    }
    if has_note:
        properties["note"] = {"type": ["null", "string"]}
    schema = {"title": "Order", "properties": properties, "additionalProperties": False}
    references = {"customer.json": {"properties": {"name": {"type": "string"}}}}
    return json_schema(schema, references), JSON_ORDER


def protobuf_order(has_note):
    """Both versions have the field, so that the order without a note has an unset wrapper."""
    text = """
        import "customer.proto";
        import "google/protobuf/timestamp.proto";
        import "google/protobuf/wrappers.proto";
        message Unused {}
        message Order {
          enum Status { NEW = 0; PAID = 1; }
          int64 id = 1; Status status = 2; Customer customer = 3; repeated string tags = 4;
          map<string, int32> counts = 5; google.protobuf.Timestamp placed = 6; double price = 7;
          google.protobuf.StringValue note = 8;
        }"""
    references = {"customer.proto": "message Customer { string name = 1; }"}
    return protobuf("Order", text, references), JSON_ORDER


ORDER_OF_FORMAT = {"avro": avro_order, "protobuf": protobuf_order, "json": json_order}
