"""Confluent's serializers, which need their own environment. See test_schemas.py.

Usage: serdes.py URL FORMAT write, which prints two orders in hex. The second has a newer schema.
       serdes.py URL FORMAT read RECORD..., which prints lines that a source has written.
"""

import importlib
import json
import sys
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from tempfile import TemporaryDirectory

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format
from grpc_tools import protoc

url, data_format, command, *records = sys.argv[1:]
client = SchemaRegistryClient({"url": url})
context = SerializationContext("orders", MessageField.VALUE)
PLACED = datetime(2023, 11, 14, 22, 13, 20, 123456, UTC)
ORDER = {"status": "PAID", "customer": {"name": "Ada"}, "tags": ["a", "b"], "counts": {"x": 1}}
ORDERS = [ORDER | {"id": 1}, ORDER | {"id": 2, "note": "by noon"}]


def with_customer(schema, customer, name):
    kind = data_format.upper()
    client.register_schema("customer", Schema(json.dumps(customer), kind))
    return Schema(json.dumps(schema), kind, [SchemaReference(name, "customer", 1)])


def write_avro(order):
    def record(name, types):
        fields = [{"name": field, "type": kind} for field, kind in types.items()]
        return {"type": "record", "name": name, "fields": fields}

    types = {
        "id": "long",
        "status": {"type": "enum", "name": "Status", "symbols": ["NEW", "PAID"]},
        "customer": "shop.Customer",
        "tags": {"type": "array", "items": "string"},
        "counts": {"type": "map", "values": "int"},
        "placed": {"type": "long", "logicalType": "timestamp-micros"},
        "price": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    }
    schema = record("shop.Order", types)
    if "note" in order:
        schema["fields"].append({"name": "note", "type": ["null", "string"], "default": None})
    schema = with_customer(schema, record("shop.Customer", {"name": "string"}), "shop.Customer")
    order = order | {"placed": PLACED, "price": Decimal("-12.50")}
    return AvroSerializer(client, schema)(order, context)


def write_json(order):
    properties = {
        "id": {"type": "integer"},
        "status": {"enum": ["NEW", "PAID"]},
        "customer": {"$ref": "customer.json"},
        "tags": {"type": "array", "items": {"type": "string"}},
        "counts": {"type": "object", "additionalProperties": {"type": "integer"}},
        "placed": {"type": "string", "format": "date-time"},
        "price": {"type": "number"},
    }
    if "note" in order:
        properties["note"] = {"type": ["null", "string"]}
    schema = {"title": "Order", "properties": properties, "additionalProperties": False}
    schema = with_customer(schema, {"properties": {"name": {"type": "string"}}}, "customer.json")
    order = order | {"placed": PLACED.isoformat(), "price": -12.5}
    return JSONSerializer(schema, client)(order, context)


def compile_proto(name, text):
    with TemporaryDirectory() as directory:
        Path(directory, f"{name}.proto").write_text(text)
        Path(directory, "customer.proto").write_text(
            'syntax = "proto3"; message Customer { string name = 1; }'
        )
        includes = [f"-I{directory}", f"-I{Path(protoc.__file__).with_name('_proto')}"]
        files = [f"{name}.proto", "customer.proto"]
        assert protoc.main(["protoc", *includes, f"--python_out={directory}", *files]) == 0
        sys.path.append(directory)
        return importlib.import_module(f"{name}_pb2")


def write_protobuf(order):
    """One process cannot load two versions of a message, so both orders use the newer one."""
    text = """
        syntax = "proto3";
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
    order = order | {"placed": PLACED.isoformat(), "price": -12.5}
    message = json_format.ParseDict(order, compile_proto("order", text).Order())
    return ProtobufSerializer(type(message), client)(message, context)


def read(record):
    if data_format == "protobuf":
        text = client.get_latest_version("lines-value").schema.schema_str
        deserializer = ProtobufDeserializer(compile_proto("lines", text).ConnectDefault1)
        return json_format.MessageToDict(deserializer(record, context))
    if data_format == "avro":
        return AvroDeserializer(client)(record, context)
    return JSONDeserializer(None, schema_registry_client=client)(record, context)


if command == "write":
    write = {"avro": write_avro, "protobuf": write_protobuf, "json": write_json}[data_format]
    print(json.dumps([write(order).hex() for order in ORDERS]))
else:
    print(json.dumps([read(bytes.fromhex(record)) for record in records]))
