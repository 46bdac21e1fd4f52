"""Clients of a shared gateway. A module overrides `cluster` and `gateway` to use secured ones."""

import pytest
from harness.clients import create_topic


@pytest.fixture
def cluster(plaintext_cluster):
    return plaintext_cluster


@pytest.fixture
def gateway(plaintext_gateway):
    return plaintext_gateway


@pytest.fixture
def rest(gateway):
    return gateway.rest


@pytest.fixture
def v3(rest, cluster):
    return rest.below(f"/v3/clusters/{cluster.id}")


@pytest.fixture
def topic(cluster, name):
    """An empty topic with two partitions."""
    create_topic(cluster, name, partitions=2)
    return name
