"""Request bodies and requests of the schema registry API."""

import json
from urllib.parse import quote

from harness.systems import Millrace


def field(name, kind="int", **attributes):
    return {"name": name, "type": kind} | attributes


def avro(*fields, name="Order"):
    return {"schema": json.dumps({"type": "record", "name": name, "fields": fields})}


def numbered(number):
    """Returns one of a series of distinct schemas that are all compatible with each other."""
    return avro(field(f"field{number}", default=0))


def protobuf(text):
    return {"schemaType": "PROTOBUF", "schema": f'syntax = "proto3";\n{text}'}


def json_schema(schema):
    return {"schemaType": "JSON", "schema": json.dumps(schema)}


def referring(body, name, subject, version=1):
    reference = {"name": name, "subject": subject, "version": version}
    return body | {"references": [*body.get("references", []), reference]}


def submit(registry, subject, body, **query):
    return registry.request("POST", f"/subjects/{quote(subject, '')}/versions", body, **query)


def register(registry, subject, body, **query):
    """Returns the id."""
    response = submit(registry, subject, body, **query)
    assert response.status == 200, response.content
    return response.json["id"]


def set_level(registry, subject, level):
    body = {"compatibility": level}
    assert registry.call("PUT", f"/config/{subject}", body).items() >= body.items()


def purge(registry, path):
    """Deletes a subject or a version permanently."""
    registry.call("DELETE", path)
    registry.call("DELETE", path, permanent=True)


def snapshot(registry):
    """Returns the versions and settings of all subjects, including those that are soft-deleted."""
    state = {path: registry.get(path) for path in ("/config", "/mode", "/subjects")}
    for subject in registry.get("/subjects", deleted=True):
        subject = quote(subject, "")
        versions = f"/subjects/{subject}/versions"
        for path in (versions, f"/config/{subject}", f"/mode/{subject}"):
            response = registry.request("GET", path)
            state[path] = response.json if response.status == 200 else response.status
        for version in registry.get(versions, deleted=True):
            state[f"{versions}/{version}"] = registry.get(f"{versions}/{version}", deleted=True)
    return state


def import_command(source_url, target_url, *options):
    urls = ["--source-schema-registry-url", source_url, "--schema-registry-url", target_url]
    return [Millrace().program("millracectl"), "mirror", "schemas", *urls, *options]
