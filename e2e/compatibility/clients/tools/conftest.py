"""The tools under test. librdkafka prepares their topics, because it starts faster than a JVM."""

import json

import pytest
from harness.clients import TIMEOUT_S
from harness.installed import KAFKA_VERSION

from ..python.client import numbered_records
from ..python.librdkafka_client import Librdkafka
from .kafka_tools import KafkaTools


@pytest.fixture(scope="module")
def module_tools(bootstrap):
    return KafkaTools(bootstrap)


@pytest.fixture
def tools(request, module_tools):
    request.node.user_properties.append(("client", f"Kafka's command-line tools {KAFKA_VERSION}"))
    return module_tools


@pytest.fixture(scope="module")
def client(bootstrap):
    with Librdkafka(bootstrap) as client:
        yield client


@pytest.fixture
def broker_id(client):
    (broker_id,) = client.admin.list_topics(timeout=TIMEOUT_S).brokers
    return broker_id


@pytest.fixture
def topic(client):
    """An empty topic with two partitions and one config."""
    return client.new_topic(2, retention_ms=990_000)


@pytest.fixture
def filled_topic(client, topic):
    """A topic with the values v0 to v999 in partition 0."""
    client.send(topic, numbered_records(1_000), enable_idempotence=True)
    return topic


@pytest.fixture
def json_file(tmp_path):
    """Returns a function that writes a tool's input file and returns its path."""

    def write(**fields):
        path = tmp_path / "input.json"
        path.write_text(json.dumps({"version": 1} | fields))
        return path

    return write
