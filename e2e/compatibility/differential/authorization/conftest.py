"""Replaces the brokers of the differential tests with brokers that enforce ACLs."""

import pytest

from .settings import SaslCluster


@pytest.fixture(scope="session")
def clusters(start_session_cluster, systems):
    return [start_session_cluster(SaslCluster, each) for each in systems]
