"""Most tests share one cluster of three brokers, and use `name` for all that they create."""

import pytest
from harness.admin import FAST_BALANCER

from .support import Ctl

SETTINGS = FAST_BALANCER | {"auto.create.topics.enable": "false", "log.cleaner.backoff.ms": 200}


@pytest.fixture(scope="session")
def cluster(start_session_cluster):
    return start_session_cluster(nodes=3, settings=SETTINGS)


@pytest.fixture
def ctl(cluster, tmp_path):
    return Ctl(tmp_path, cluster)


@pytest.fixture
def start_own(start_cluster, tmp_path):
    """Returns a function that starts a cluster for one test, and returns it with its `Ctl`."""

    def start(settings=None, nodes=3, **options):
        cluster = start_cluster(nodes=nodes, settings=SETTINGS | (settings or {}), **options)
        return cluster, Ctl(tmp_path, cluster)

    return start
