"""Typed records from Confluent's Python serializers, which have their own virtual environment."""

import json
import pickle
import subprocess
from pathlib import Path

from harness.clients import create_topic, produce
from harness.installed import python_environment
from harness.tools import TIMEOUT_S

SERIALIZERS = Path(__file__).with_name("serializers")


def avro(schema, references=None):
    texts = {name: json.dumps(it) for name, it in (references or {}).items()}
    return {"type": "AVRO", "text": json.dumps(schema), "references": texts}


def record(name, /, **fields):
    """Each field is an Avro type, or a tuple of a type and the field's other attributes."""
    pairs = {key: it if isinstance(it, tuple) else (it, {}) for key, it in fields.items()}
    fields = [{"name": key, "type": type_} | rest for key, (type_, rest) in pairs.items()]
    return {"type": "record", "name": name, "fields": fields}


def json_schema(schema, references=None):
    return avro(schema, references) | {"type": "JSON"}


def protobuf(message, text, references=None):
    """Its values are in Protobuf's JSON mapping."""
    header = 'syntax = "proto3"; package shop; '
    texts = {name: header + it for name, it in (references or {}).items()}
    return {"type": "PROTOBUF", "text": header + text, "references": texts, "message": message}


class TypedClient:
    """`config` holds further settings of the registry's client."""

    def __init__(self, cluster, gateway, config=None):
        self.cluster = cluster
        self.config = {"url": gateway.registry_url} | (config or {})

    def serialize(self, topic, schema, values, part="value"):
        """Also registers the schema."""
        return self._run("serialize", topic, part, schema, values)

    def deserialize(self, topic, schema, data, part="value"):
        """Only Protobuf uses more of `schema` than its type."""
        return self._run("deserialize", topic, part, schema, data)

    def send(self, topic, schema, values):
        produce(self.cluster, topic, [(None, it) for it in self.serialize(topic, schema, values)])

    def create(self, topic, schema, values):
        create_topic(self.cluster, topic)
        self.send(topic, schema, values)

    def values(self, reader, schema):
        """Returns the committed values of a topic without keys."""
        return self.deserialize(reader.topic, schema, reader.read_to_the_end()[None])

    def _run(self, *request):
        command = [python_environment(SERIALIZERS) / "python", SERIALIZERS / "serde.py"]
        data = pickle.dumps((self.config, *request))
        result = subprocess.run(command, input=data, capture_output=True, timeout=TIMEOUT_S)
        assert result.returncode == 0, result.stderr.decode()[-2000:]
        return pickle.loads(result.stdout)
