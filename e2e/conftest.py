"""Fixtures shared by all end-to-end tests."""

import itertools
from contextlib import ExitStack

import pytest
from harness import SYSTEMS, Cluster
from harness.connect import ConnectWorker
from harness.sql import SqlRunner


def pytest_addoption(parser):
    parser.addoption(
        "--system",
        action="append",
        choices=sorted(SYSTEMS),
        help="the broker to test (default: millrace); repeat the option to test both",
    )


def pytest_generate_tests(metafunc):
    if "system" in metafunc.fixturenames:
        names = metafunc.config.getoption("system") or ["millrace"]
        metafunc.parametrize("system", names, indirect=True, scope="session")


def pytest_collection_modifyitems(items):
    for item in items:
        marker = item.get_closest_marker("millrace_only")
        if marker and item.callspec.params["system"] != "millrace":
            item.add_marker(pytest.mark.skip(reason=marker.args[0]))


@pytest.fixture(scope="session")
def system(request):
    """The broker implementation under test: Millrace or Apache Kafka."""
    return SYSTEMS[request.param]()


@pytest.fixture
def start_cluster(system, tmp_path):
    """Returns a function that starts a cluster and waits until every broker serves clients.

    The function takes the arguments of `Cluster`: `nodes`, `controllers`, `settings` and
    `node_settings`. A subclass such as `SecuredCluster` may come first. When the test ends, the
    brokers are killed and the end of each log is added to the report of a failure.
    """
    clusters = []
    numbers = itertools.count(1)

    def start(kind=Cluster, **options):
        cluster = kind(system, tmp_path / f"cluster-{next(numbers)}", **options)
        clusters.append(cluster)
        cluster.start()
        return cluster

    yield start
    for cluster in clusters:
        cluster.close()
        cluster.print_logs()


@pytest.fixture
def sql_runner(start_cluster, tmp_path):
    """Returns a function that creates a `SqlRunner` from a cluster and optional client settings.

    The dependency on `start_cluster` closes the runner before the brokers are killed.
    """
    runners = []

    def create(cluster, config=None):
        runners.append(SqlRunner(cluster, tmp_path / f"sql-{len(runners) + 1}", config))
        return runners[-1]

    yield create
    for runner in runners:
        runner.close()


@pytest.fixture
def connect_worker(start_cluster, tmp_path):
    """Returns a function that starts a `ConnectWorker` from a cluster and its other arguments.

    The dependency on `start_cluster` kills the workers before the brokers.
    """
    numbers = itertools.count(1)
    with ExitStack() as workers:

        def start(cluster, *arguments, **options):
            directory = tmp_path / f"connect-{next(numbers)}"
            return workers.enter_context(ConnectWorker(cluster, directory, *arguments, **options))

        yield start
