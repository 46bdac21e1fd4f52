"""A gateway on a broker that the tests share."""

import itertools
from contextlib import ExitStack

import pytest
from harness.clients import create_topic
from harness.gateway import Gateway
from harness.gateway_fixtures import *  # noqa: F403


@pytest.fixture
def rest(gateway):
    yield gateway.rest
    print(gateway.log()[-2000:])


@pytest.fixture
def v3(rest, cluster):
    return rest.below(f"/v3/clusters/{cluster.id}")


@pytest.fixture
def topic(cluster, name):
    """An empty topic with two partitions."""
    create_topic(cluster, name, partitions=2)
    return name


@pytest.fixture
def start_gateway(cluster, tmp_path):
    """Returns a function that starts another gateway, by default on the shared broker."""
    numbers = itertools.count(1)
    with ExitStack() as gateways:

        def start(settings=None, cluster=cluster, registry=False, **options):
            directory = tmp_path / f"gateway-{next(numbers)}"
            gateway = Gateway(cluster, directory, settings, registry, **options)
            return gateways.enter_context(gateway)

        yield start
