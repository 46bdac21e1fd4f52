"""Fixtures that the tests of several connectors share."""

import pytest
from harness.artemis import ArtemisServer
from harness.installed import service_class_path
from harness.opensearch import OpenSearchServer
from harness.postgres import PostgresServer
from harness.s3 import S3Server
from harness.systems import FAST_FRAMEWORK_STARTUP

from .outages import Outages

# The fixtures of the servers that are slow to start.
SLOW_SERVERS = ("opensearch", "artemis", "s3")


def pytest_itemcollected(item):
    """Runs the tests of a slow server in one xdist process, so that the others do not start it."""
    if servers := [name for name in SLOW_SERVERS if name in item.fixturenames]:
        item.add_marker(pytest.mark.xdist_group(servers[0]))


@pytest.fixture
def outages(start_cluster, connect_worker, is_long):
    records, batch_size = (100_000, 200) if is_long else (6000, 30)
    return Outages(start_cluster, connect_worker, records, batch_size)


@pytest.fixture(scope="package")
def postgres_server(tmp_path_factory):
    with PostgresServer(tmp_path_factory.mktemp("postgres")) as server:
        yield server


@pytest.fixture
def postgres(postgres_server):
    """The shared server, without the tables of earlier tests."""
    postgres_server.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    return postgres_server


@pytest.fixture(scope="package")
def s3(tmp_path_factory):
    with S3Server(tmp_path_factory.mktemp("s3"), "archive") as server:
        yield server


@pytest.fixture(scope="package")
def opensearch(tmp_path_factory):
    with OpenSearchServer(tmp_path_factory.mktemp("opensearch")) as server:
        yield server


@pytest.fixture(scope="package")
def artemis(tmp_path_factory):
    with ArtemisServer(tmp_path_factory.mktemp("artemis")) as server:
        yield server


@pytest.fixture
def jvm_runtime(monkeypatch):
    """Installs Apache Kafka Connect, and shortens its startup through the scripts in bin/."""
    service_class_path("connect-jvm")
    monkeypatch.setenv("JAVA_OPTS", f"{FAST_FRAMEWORK_STARTUP} -XX:+UseSerialGC")
