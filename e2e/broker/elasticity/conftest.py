"""Clusters whose balancer reacts quickly."""

import pytest
from harness.admin import FAST_BALANCER


@pytest.fixture
def start_cluster(system, start_cluster):
    """Extends the fixture of the same name in ../../conftest.py."""
    if system.name != "millrace":
        pytest.skip("Apache Kafka has no balancer")

    def start(*kind, settings=None, **options):
        defaults = FAST_BALANCER | {"auto.create.topics.enable": "false"}
        return start_cluster(*kind, settings=defaults | (settings or {}), **options)

    return start
