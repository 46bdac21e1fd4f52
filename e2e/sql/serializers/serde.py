"""Runs Confluent's serializers for ../schemas.py. The input and the output are pickles."""

import pickle
import sys
import tempfile
from functools import cache
from importlib import import_module
from importlib.resources import files
from pathlib import Path

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf.json_format import MessageToDict, ParseDict
from grpc_tools import protoc

config, action, topic, part, schema, items = pickle.load(sys.stdin.buffer)
client = SchemaRegistryClient(config)
context = SerializationContext(topic, part)


@cache
def message_class():
    with tempfile.TemporaryDirectory() as directory:
        sources = schema["references"] | {"root.proto": schema["text"]}
        for name, text in sources.items():
            Path(directory, name).write_text(text)
        site = Path(files("grpc_tools")).parent
        includes = [f"-I{path}" for path in (directory, site / "grpc_tools" / "_proto", site)]
        assert protoc.main(["protoc", *includes, f"--python_out={directory}", *sources]) == 0
        sys.path.append(directory)
        return getattr(import_module("root_pb2"), schema["message"])


def with_references():
    references = []
    for name, text in schema["references"].items():
        client.register_schema(name, Schema(text, schema["type"]))
        references.append(SchemaReference(name, name, client.get_latest_version(name).version))
    return Schema(schema["text"], schema["type"], references)


def serialize():
    if schema["type"] == "PROTOBUF":
        serializer = ProtobufSerializer(message_class(), client)
        return [serializer(ParseDict(item, message_class()()), context) for item in items]
    if schema["type"] == "AVRO":
        serializer = AvroSerializer(client, with_references())
    else:
        serializer = JSONSerializer(with_references(), client)
    return [serializer(item, context) for item in items]


def deserialize():
    if schema["type"] == "PROTOBUF":
        deserializer = ProtobufDeserializer(message_class())
        messages = [deserializer(item, context) for item in items]
        return [MessageToDict(message, preserving_proto_field_name=True) for message in messages]
    if schema["type"] == "AVRO":
        deserializer = AvroDeserializer(client)
    else:
        deserializer = JSONDeserializer(None, schema_registry_client=client)
    return [deserializer(item, context) for item in items]


pickle.dump({"serialize": serialize, "deserialize": deserialize}[action](), sys.stdout.buffer)
