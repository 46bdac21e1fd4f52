"""One broker and a runner, for the tests that need no other cluster."""

import pytest


@pytest.fixture
def cluster(start_cluster):
    return start_cluster(settings={"auto.create.topics.enable": "false"})


@pytest.fixture
def sql(cluster, sql_runner):
    return sql_runner(cluster)
