"""Each process has one bucket, catalog and pair of readers, and each test a broker and namespace."""

from contextlib import closing

import pytest
from harness.s3 import S3Server
from harness.schemas import TypedClient

from .build import build_connect
from .catalog import Catalog
from .engines import Engines
from .lake import SESSION_TIMEOUT_MS, Lake
from .proxy import CatalogProxy


@pytest.fixture(scope="package")
def programs(is_long):
    """The directory of a `millrace-connect` that has the Iceberg sink."""
    return build_connect(is_optimized=is_long)


@pytest.fixture(scope="package")
def s3(tmp_path_factory):
    with S3Server(tmp_path_factory.mktemp("s3"), "lake") as server:
        yield server


@pytest.fixture(scope="package")
def catalog(s3, tmp_path_factory):
    with Catalog(tmp_path_factory.mktemp("catalog"), s3) as server:
        yield server


@pytest.fixture(scope="package")
def engines(catalog):
    with closing(Engines(catalog)) as engines:
        yield engines


@pytest.fixture
def proxy(catalog):
    with CatalogProxy(catalog) as proxy:
        yield proxy


@pytest.fixture
def cluster(programs, start_cluster):
    """The dependency on `programs` finishes the build before a broker starts."""
    return start_cluster(settings={"group.min.session.timeout.ms": SESSION_TIMEOUT_MS})


@pytest.fixture
def gateway(cluster, start_gateway):
    return start_gateway(cluster, registry=True)


@pytest.fixture
def client(cluster, gateway):
    return TypedClient(cluster, gateway)


@pytest.fixture
def worker_login():
    """The client settings of the workers, which a module with a secured cluster overrides."""
    return None


@pytest.fixture
def lake(programs, catalog, engines, proxy, cluster, connect_worker, worker_login, name):
    """The order of the arguments kills the workers before the proxy closes."""

    def start_worker(connector, settings):
        return connect_worker(
            cluster, [connector], settings, config=worker_login, programs=programs
        )

    return Lake(cluster, catalog, engines, proxy, start_worker, namespace=name.lower())
