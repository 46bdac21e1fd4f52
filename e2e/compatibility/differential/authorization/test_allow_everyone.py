"""The scenarios of test_patterns.py, on brokers that allow access to a resource without ACLs."""

import pytest

from ..cases import differential
from .settings import SaslCluster
from .test_patterns import decisions


@pytest.fixture
def clusters(start_cluster, systems):
    settings = {"allow.everyone.if.no.acl.found": "true"}
    return [start_cluster(SaslCluster, each, settings=settings) for each in systems]


@differential
def test_patterns_allowing_everyone(broker):
    yield from decisions(broker, allow_everyone=True)
