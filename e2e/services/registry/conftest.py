"""Registries on a broker that the tests share."""

import pytest


@pytest.fixture
def cluster(plaintext_cluster):
    return plaintext_cluster


@pytest.fixture
def gateway(plaintext_gateway):
    return plaintext_gateway


@pytest.fixture
def registry(gateway):
    """An `HttpApi` of the shared registry. Tests use their own subjects and no global settings."""
    return gateway.registry


@pytest.fixture
def start_registry(start_gateway, name):
    """Like `start_gateway`. The registry has its own topic, and so its own IDs and settings."""

    def start(cluster, settings=None, **options):
        settings = {"kafkastore.topic": f"_{name}"} | (settings or {})
        return start_gateway(cluster, settings, registry=True, **options)

    return start


@pytest.fixture
def empty_gateway(start_registry, cluster):
    return start_registry(cluster)
