"""Fixtures shared by all end-to-end tests."""

import itertools
import os
import signal
from contextlib import ExitStack, contextmanager

import pytest
from harness import SYSTEMS, Cluster
from harness.connect import ConnectWorker
from harness.sql import SqlRunner

pytest_plugins = ["harness.gateway_fixtures", "harness.log_plugin", "pytester"]

IS_LONG = os.environ.get("LONG") == "1"


def pytest_addoption(parser):
    parser.addoption(
        "--system",
        action="append",
        choices=sorted(SYSTEMS),
        help="the broker to test (default: millrace); repeat the option to test both",
    )


def pytest_configure():
    # SIGTERM then runs the fixtures' clean-up, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_generate_tests(metafunc):
    if "system" in metafunc.fixturenames:
        names = metafunc.config.getoption("system") or ["millrace"]
        metafunc.parametrize("system", names, indirect=True, scope="session")


def pytest_collection_modifyitems(config, items):
    if not IS_LONG:
        long_tests = [item for item in items if item.get_closest_marker("long")]
        config.hook.pytest_deselected(items=long_tests)
        items[:] = [item for item in items if item not in long_tests]

    for item in items:
        marker = item.get_closest_marker("millrace_only")
        if marker and item.callspec.params["system"] != "millrace":
            item.add_marker(pytest.mark.skip(reason=marker.args[0]))


@pytest.fixture(scope="session")
def system(request):
    """The broker implementation under test: Millrace or Apache Kafka."""
    return SYSTEMS[request.param]()


@pytest.fixture(scope="session")
def is_long():
    """Whether LONG=1 asks for the full length of the tests whose length is a parameter."""
    return IS_LONG


@contextmanager
def _cluster_starter(default_system, new_directory):
    with ExitStack() as clusters:

        def start(kind=Cluster, system=default_system, **options):
            cluster = kind(system, new_directory(), **options)
            if os.environ.get("KEEP") != "1":
                clusters.callback(cluster.delete_data)
            clusters.callback(cluster.print_logs)
            return clusters.enter_context(cluster)

        yield start


@pytest.fixture
def start_cluster(system, tmp_path):
    """Returns a function that starts a cluster and waits until every broker serves clients.

    The function takes the arguments of `Cluster`, such as `nodes` and `settings`. A subclass such
    as `SecuredCluster` may come first, and `system=Kafka()` overrides the --system option. When the
    test ends, the brokers are killed and the end of each log is added to the report of a failure.
    """
    numbers = itertools.count(1)
    with _cluster_starter(system, lambda: tmp_path / f"cluster-{next(numbers)}") as start:
        yield start


@pytest.fixture(scope="module")
def start_module_cluster(system, tmp_path_factory):
    """Like `start_cluster`, for a fixture that the tests of one module share."""
    with _cluster_starter(system, lambda: tmp_path_factory.mktemp("cluster")) as start:
        yield start


@pytest.fixture(scope="session")
def start_session_cluster(system, tmp_path_factory):
    """Like `start_cluster`, for a fixture that several modules share."""
    with _cluster_starter(system, lambda: tmp_path_factory.mktemp("cluster")) as start:
        yield start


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
