"""Confluent's Python client. ../../test_registry_clients.py describes the arguments."""

import json
import sys
from pathlib import Path

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

url, data_format, directory, command, *arguments = sys.argv[1:]
client = SchemaRegistryClient({"url": url})
context = SerializationContext("orders", MessageField.VALUE)


def order_class(version):
    files = Path(directory, f"order-{version}.desc").read_bytes()
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(files).file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def order_schema(version, extension, reference):
    kind = data_format.upper()
    customer = Schema(Path(directory, f"shop/customer.{extension}").read_text(), kind)
    client.register_schema("customer", customer)
    found = client.lookup_schema("customer", customer)
    references = [SchemaReference(reference, "customer", found.version)]
    return Schema(Path(directory, f"order-{version}.{extension}").read_text(), kind, references)


def serialise(version, order):
    """Each serialiser registers its schema. That of Protobuf also registers the imports."""
    if data_format == "protobuf":
        message = json_format.ParseDict(order, order_class(version)())
        return ProtobufSerializer(type(message), client)(message, context)
    if data_format == "avro":
        return AvroSerializer(client, order_schema(version, "avsc", "shop.Customer"))(
            order, context
        )
    return JSONSerializer(order_schema(version, "json", "customer.json"), client)(order, context)


def deserialise(record):
    if data_format == "protobuf":
        deserializer = ProtobufDeserializer(order_class(2), schema_registry_client=client)
        return json_format.MessageToDict(deserializer(record, context))
    if data_format == "avro":
        return AvroDeserializer(client)(record, context)
    return JSONDeserializer(None, schema_registry_client=client)(record, context)


def write(orders):
    records = [serialise(version, order).hex() for version, order in enumerate(orders, 1)]
    try:
        serialise(3, orders[0] | {"id": "text"})
    except SchemaRegistryError as error:
        return {"records": records, "rejected": error.http_status_code}
    return {"records": records, "rejected": None}


if command == "write":
    print(json.dumps(write([json.loads(it) for it in arguments])))
else:
    print(json.dumps([deserialise(bytes.fromhex(it)) for it in arguments]))
