"""One broker and a runner, for the tests that need no other cluster."""

import pytest
from harness.gateway import Gateway
from harness.schemas import TypedClient


@pytest.fixture
def cluster(start_cluster):
    return start_cluster(settings={"auto.create.topics.enable": "false"})


@pytest.fixture
def sql(cluster, sql_runner):
    return sql_runner(cluster)


@pytest.fixture
def gateway(cluster, tmp_path):
    with Gateway(cluster, tmp_path / "gateway") as gateway:
        yield gateway


@pytest.fixture
def client(cluster, gateway):
    return TypedClient(cluster, gateway)


@pytest.fixture
def start(sql, gateway):
    """Like `sql.start`, with the schema registry."""
    return lambda script, *options: sql.start(
        script, "--schema-registry-url", gateway.registry_url, *options
    )
