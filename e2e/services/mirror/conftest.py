"""Fixtures of the mirroring tests."""

import pytest
from harness.systems import Kafka

from .guide import Administrator


@pytest.fixture(scope="session")
def kafka():
    return Kafka()


@pytest.fixture
def administrator(start_cluster, tmp_path):
    """The dependency on `start_cluster` stops the copiers before the brokers."""
    administrator = Administrator(tmp_path)
    yield administrator
    administrator.stop_copiers()
    print(f"--- {administrator.copier_log}\n{administrator.copier_log.read_text()[-4000:]}")
