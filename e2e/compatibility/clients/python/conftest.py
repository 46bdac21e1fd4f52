import pytest

from .aiokafka_client import Aiokafka
from .kafka_python_client import KafkaPython
from .librdkafka_client import Librdkafka

ADAPTERS = {adapter.name: adapter for adapter in (Librdkafka, KafkaPython, Aiokafka)}


@pytest.fixture(params=list(ADAPTERS))
def client(request, bootstrap):
    """The adapter of one library. See client.py."""
    with ADAPTERS[request.param](bootstrap) as client:
        request.node.user_properties.append(("client", f"{client.name} {client.version}"))
        yield client


@pytest.fixture
def topic(client):
    """An empty topic with one partition."""
    return client.new_topic()
