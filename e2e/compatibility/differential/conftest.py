"""Starts the two brokers, and compares the cases that a test yields for them."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from harness.systems import Kafka

from .broker import REFERENCE_VERSION, BrokerClient
from .cases import ByPrincipal
from .compare import abbreviate, compare, merge_principals
from .errors import error_codes
from .explained import explain, load_explanations

MAX_DIFFERENCES_SHOWN = 10


def pytest_itemcollected(item):
    """Runs each directory in one xdist process, because its tests share a pair of brokers."""
    item.add_marker(pytest.mark.xdist_group(item.path.parent.name))


@pytest.fixture(scope="session")
def systems(system):
    """The reference and the system under test. With --system kafka, both are the reference."""
    reference = Kafka(version=REFERENCE_VERSION)
    return reference, (reference if system.name == "kafka" else system)


@pytest.fixture(scope="session")
def clusters(start_session_cluster, systems):
    """Apache Kafka and the system under test, each with one broker."""
    settings = {
        # A topic's configs are compared with their sources, and these must be the defaults.
        "min.insync.replicas": None,
        "default.replication.factor": None,
        "num.partitions": 1,
        "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
    }
    return [start_session_cluster(system=each, settings=settings) for each in systems]


@pytest.fixture
def brokers(clusters, request):
    scope = request.node.originalname.removeprefix("test_")
    with ExitStack() as cleanup:
        yield [BrokerClient(cluster.nodes[1], scope, cleanup) for cluster in clusters]


@pytest.fixture
def explanations(system, request):
    """The known differences of this test. Two Apache Kafka brokers must agree without any."""
    entries = load_explanations(request.path.parent) if system.name == "millrace" else []
    return [entry for entry in entries if request.node.originalname in entry.tests]


@pytest.fixture
def compare_brokers(brokers, explanations, subtests):
    def run(generate_cases):
        count = 0
        for kafka, other in zip_concurrently([generate_cases(broker) for broker in brokers]):
            count += 1
            with subtests.test(kafka.name):
                assert_same_response(kafka, other, explanations)
                assert_expected_response(kafka)
        assert count, "the test has no cases"
        outdated = [entry for entry in explanations if not entry.is_used]
        assert not outdated, f"these entries of explained.toml match no difference: {outdated}"

    return run


def zip_concurrently(generators):
    """Advances the generators at the same time, so that their waits overlap."""
    with ThreadPoolExecutor(len(generators)) as pool:
        while any(cases := list(pool.map(lambda generator: next(generator, None), generators))):
            assert all(cases), "the test has more cases for one broker than for the other"
            yield cases


def assert_same_response(kafka, other, explanations):
    assert kafka.name == other.name
    differences = compare(kafka.response, other.response)
    unexplained = [each for each in differences if not explain(explanations, kafka.name, each)]
    if isinstance(kafka.response, ByPrincipal):
        unexplained = merge_principals(unexplained)
    if unexplained:
        shown = "\n".join(unexplained[:MAX_DIFFERENCES_SHOWN])
        pytest.fail(f"{len(unexplained)} unexplained differences:\n{shown}", pytrace=False)


def assert_expected_response(kafka):
    _, response, expected = kafka
    if expected is None:
        return
    if isinstance(response, ByPrincipal):
        assert set(response.allowed) == set(expected), "unexpected decision from Kafka itself"
    else:
        actual = response if isinstance(response, str) else error_codes(response)
        assert actual == expected, f"unexpected response from Kafka itself: {abbreviate(response)}"
