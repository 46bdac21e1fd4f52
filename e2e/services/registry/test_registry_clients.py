"""Confluent's Python and JavaScript clients and franz-go, with references in every format.

Each program in clients/ takes `URL FORMAT SCHEMAS COMMAND ARGUMENT...` and prints JSON:

- `write ORDER ORDER` registers order-1 and order-2 from SCHEMAS, and serialises one order with
  each. It prints the records in hex, and the HTTP status with which order-3 is rejected.
- `read RECORD...` deserialises records with the schemas that it gets from the registry.
"""

import json
import shutil
from pathlib import Path

import pytest
from harness.clients import create_topic, produce
from harness.installed import go_program, node_modules, python_environment
from harness.tools import run

CLIENTS = Path(__file__).with_name("clients")
FIRST = {"id": 7, "customer": {"name": "Ada"}, "placed": "2023-11-14T22:13:20Z"}
ORDERS = [FIRST, FIRST | {"note": "by noon"}]


@pytest.fixture(scope="session")
def programs():
    modules = node_modules(CLIENTS / "node")
    return {
        "python": [python_environment(CLIENTS / "python") / "python", CLIENTS / "python/main.py"],
        "javascript": ["env", f"NODE_PATH={modules}", "node", CLIENTS / "node/main.cjs"],
        "franz-go": [go_program(CLIENTS / "go")],
    }


@pytest.fixture(scope="session")
def schemas(programs, tmp_path_factory):
    """The schemas, and the descriptors that stand in for generated Protobuf code."""
    directory = shutil.copytree(CLIENTS / "schemas", tmp_path_factory.mktemp("clients") / "schemas")
    for source in directory.glob("order-*.proto"):
        options = [f"-I{directory}", "--include_imports", f"-o{source.with_suffix('.desc')}"]
        run([programs["python"][0], "-m", "grpc_tools.protoc", *options, source.name])
    return directory


@pytest.mark.parametrize("data_format", ["avro", "protobuf", "json"])
@pytest.mark.parametrize("writer", ["python", "javascript", "franz-go"])
def test_client_evolves_a_schema_and_every_client_reads_its_records(
    empty_gateway, cluster, name, programs, schemas, writer, data_format
):
    def call(client, *arguments):
        command = [*programs[client], empty_gateway.registry_url, data_format, schemas, *arguments]
        return json.loads(run(command).stdout)

    written = call(writer, "write", *map(json.dumps, ORDERS))
    assert written["rejected"] == 409
    registry = empty_gateway.registry
    assert registry.get("/subjects/orders-value/versions") == [1, 2]
    assert len(registry.get("/subjects/orders-value/versions/2")["references"]) == 1
    # A restarted producer must find the same ids.
    assert call(writer, "write", *map(json.dumps, ORDERS)) == written

    for reader in programs:
        assert call(reader, "read", *written["records"]) == ORDERS, reader
    create_topic(cluster, name)
    produce(cluster, name, [(None, bytes.fromhex(record)) for record in written["records"]])
    records = empty_gateway.rest.get(f"/api/topics/{name}/records")["records"]
    assert [json.loads(record["value"]["data"]) for record in records] == ORDERS
