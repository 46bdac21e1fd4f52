"""Registries on a broker that the tests share."""

import pytest
from harness.gateway import Gateway
from harness.gateway_fixtures import *  # noqa: F403


@pytest.fixture
def registry(gateway):
    """An `HttpApi` of the shared registry. Tests use their own subjects and no global settings."""
    yield gateway.registry
    print(gateway.log()[-2000:])


@pytest.fixture
def empty_gateway(cluster, name, tmp_path):
    """A gateway whose registry has its own topic, and therefore its own ids and global settings."""
    with Gateway(cluster, tmp_path / "gateway", {"kafkastore.topic": f"_{name}"}) as gateway:
        yield gateway
