"""One broker and a runner, for the tests that need no other cluster."""

import pytest
from harness.gateway import Gateway
from harness.schemas import TypedClient

from . import class_archive


@pytest.fixture(scope="session")
def class_archive_options(start_session_cluster, tmp_path_factory):
    return class_archive.java_options(start_session_cluster, tmp_path_factory.mktemp("training"))


@pytest.fixture
def sql_runner(sql_runner, class_archive_options):
    """Extends the shared fixture, so that Flink starts faster."""

    def create(cluster, config=None):
        runner = sql_runner(cluster, config)
        runner.java_options += class_archive_options
        return runner

    return create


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
