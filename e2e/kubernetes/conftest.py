"""The kind cluster, the operator and the namespaces. The kind cluster keeps running afterwards."""

import pytest
from harness import logs

from .support.images import load_images
from .support.kind import KindCluster
from .support.namespace import Namespace, leftover_namespaces
from .support.operator import Operator
from .support.pod_logs import OperatorLogs
from .support.sharing import ClusterLease, unique

KIND, LAST_ERROR = pytest.StashKey(), pytest.StashKey()


@pytest.fixture(scope="session")
def lease():
    return ClusterLease()


@pytest.fixture(scope="session")
def kind(pytestconfig, lease):
    cluster = KindCluster()
    if lease.is_first:
        cluster.start()
    else:
        cluster.connect()
    pytestconfig.stash[KIND] = cluster
    return cluster


@pytest.fixture(scope="session")
def operator(kind, lease):
    """An operator with the default values. It is newly started, unless another suite is using it."""
    operator = Operator(kind)
    if lease.is_first:
        load_images(kind, "broker", "operator")
        reset_installation(kind, operator)

        # A new pod has the current image, and no metrics or log lines from earlier tests.
        log = OperatorLogs(kind, operator.namespace.name)
        operator.restart()
    else:
        log = OperatorLogs(kind, operator.namespace.name)
        log.include_running_pods()
    lease.finish_preparation()

    logs.watch(log)
    yield operator
    logs.unwatch(log)


def reset_installation(kind, operator):
    # Leftover namespaces reveal an interrupted run, which may have modified the release's objects.
    leftovers = leftover_namespaces(kind)
    if leftovers or not operator.has_default_installation():
        operator.discard_installation()
        operator.install()
    for namespace in leftovers:
        namespace.delete()


@pytest.fixture
def namespace(kind, operator):
    """A namespace for one test."""
    with Namespace(kind, unique("test")) as namespace:
        yield namespace


@pytest.fixture(scope="module")
def module_namespace(kind, operator):
    """A namespace for the Kafka cluster that the tests of a module share."""
    with Namespace(kind, unique("shared")) as namespace:
        yield namespace


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    """Saves the state of the cluster after a failure, before the fixtures clean up."""
    report = yield
    stash = item.config.stash
    if report.failed and call.excinfo and KIND in stash:
        # pytest raises the error of a shared fixture again for each of its tests.
        if call.excinfo.value is not stash.get(LAST_ERROR, None):
            stash[LAST_ERROR] = call.excinfo.value
            directory = stash[KIND].save_diagnostics(f"{item.name}-{report.when}")
            report.sections.append(("objects, events and logs", str(directory)))
    return report
