"""Runs Confluent's serializers for ../schemas.py, until standard input is closed.

Each request is a pickle of the arguments of `handle`. Each response is a pickle of a result and a
traceback, one of which is None.
"""

import pickle
import sys
import tempfile
import traceback
from pathlib import Path

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.json_format import MessageToDict, ParseDict
from google.protobuf.message_factory import GetMessageClass
from grpc_tools import protoc

SITE_PACKAGES = Path(protoc.__file__).parents[1]
INCLUDES = (SITE_PACKAGES / "grpc_tools" / "_proto", SITE_PACKAGES)


def compile_message(schema):
    """Returns a Protobuf class from a new pool, because a pool holds one version of each file."""
    with tempfile.TemporaryDirectory() as directory:
        for name, text in (schema["references"] | {"root.proto": schema["text"]}).items():
            Path(directory, name).write_text(text)
        output = Path(directory, "descriptors")
        options = [f"-I{path}" for path in (directory, *INCLUDES)]
        options += ["--include_imports", f"--descriptor_set_out={output}"]
        assert protoc.main(["protoc", *options, "root.proto"]) == 0
        files = FileDescriptorSet.FromString(output.read_bytes()).file
    pool = DescriptorPool()
    for file in files:
        clear_json_names(file.message_type)
        pool.Add(file)
    messages = pool.FindFileByName("root.proto").message_types_by_name
    return GetMessageClass(messages[schema["message"]])


def clear_json_names(messages):
    """Makes descriptors equal to those in generated code, which an application would register."""
    for message in messages:
        for field in message.field:
            field.ClearField("json_name")
        clear_json_names(message.nested_type)


def with_references(client, schema):
    references = []
    for name, text in schema["references"].items():
        client.register_schema(name, Schema(text, schema["type"]))
        references.append(SchemaReference(name, name, client.get_latest_version(name).version))
    return Schema(schema["text"], schema["type"], references)


def serialize(client, context, schema, items):
    if schema["type"] == "PROTOBUF":
        message_class = compile_message(schema)
        serializer = ProtobufSerializer(message_class, client)
        items = [ParseDict(item, message_class()) for item in items]
    elif schema["type"] == "AVRO":
        serializer = AvroSerializer(client, with_references(client, schema))
    else:
        serializer = JSONSerializer(with_references(client, schema), client)
    return [serializer(item, context) for item in items]


def deserialize(client, context, schema, items):
    if schema["type"] == "PROTOBUF":
        deserializer = ProtobufDeserializer(compile_message(schema))
        messages = [deserializer(item, context) for item in items]
        return [MessageToDict(message, preserving_proto_field_name=True) for message in messages]
    if schema["type"] == "AVRO":
        deserializer = AvroDeserializer(client)
    else:
        deserializer = JSONDeserializer(None, schema_registry_client=client)
    return [deserializer(item, context) for item in items]


def handle(config, action, topic, part, schema, items):
    convert = {"serialize": serialize, "deserialize": deserialize}[action]
    with SchemaRegistryClient(config) as client:
        return convert(client, SerializationContext(topic, part), schema, items)


def main():
    while sys.stdin.buffer.peek():
        try:
            response = handle(*pickle.load(sys.stdin.buffer)), None
        except Exception:
            response = None, traceback.format_exc()
        pickle.dump(response, sys.stdout.buffer)
        sys.stdout.buffer.flush()


if __name__ == "__main__":
    main()
