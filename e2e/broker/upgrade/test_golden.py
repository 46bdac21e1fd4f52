"""This version reads the log directory, the bucket and the metadata backup of every release.

A failure is a break of docs/reference/compatibility.md. Fix the code, and never the golden data.
"""

import json
import tarfile
from contextlib import suppress

import pytest
from broker.tiered.commands import millrace
from broker.tiered.support import Partition
from harness import wait_until
from harness.admin import Admin
from harness.security import sasl_login

from .golden_cluster import CLUSTER_ID, GOLDEN, STAGES, GoldenCluster

pytestmark = [
    pytest.mark.quick,
    pytest.mark.millrace_only("the data has Millrace's formats"),
    pytest.mark.parametrize("release", sorted(path.name for path in GOLDEN.iterdir())),
]

USER_APIS = ("DescribeAcls", "DescribeClientQuotas", "DescribeUserScramCredentials")


def extract(release, node, *names):
    with tarfile.open(GOLDEN / release / "data.tar.xz") as tar:
        tar.extractall(node.directory, (member for member in tar if member.name.startswith(names)))


def assert_answer(cluster, query, expected):
    # Replicas and coordinators may still be loading. After a timeout, show the difference.
    with suppress(TimeoutError):
        wait_until("the answer matches", lambda: cluster.answer(*query) == expected, 30)
        return
    assert cluster.answer(*query) == expected, query


def assert_answers(cluster, release, *keywords):
    """Checks the queries that mention one of the keywords, or all queries if there are none."""
    lines = (GOLDEN / release / "expected.jsonl").read_text().splitlines()
    for query, expected in map(json.loads, lines):
        if not keywords or any(keyword in str(query) for keyword in keywords):
            assert_answer(cluster, query, expected)


def assert_has_schema(gateway):
    assert gateway.registry.get("/subjects/golden/versions/1")["schema"] == '"string"'
    assert gateway.registry.get("/config/golden")["compatibilityLevel"] == "FULL"


def test_broker_continues_from_the_log_directory(start_cluster, start_gateway, release):
    def prepare(node):
        extract(release, node, "data", "bucket")

    cluster = start_cluster(GoldenCluster, prepare=prepare)
    assert_answers(cluster, release)
    assert_has_schema(start_gateway(cluster, registry=True))

    for stage in STAGES:
        user = Admin(cluster, cluster.sasl_config(sasl_login(f"{stage}-user")))
        assert f"User:{stage}-user" in user.run("kafka-delegation-tokens.sh", "--describe")

        partition = Partition(cluster, f"{stage}-records")
        before = partition.read()
        partition.write([b"new"])
        assert partition.read() == [*before, (before[-1].offset + 1, b"new")]


def test_new_cluster_is_restored_from_the_bucket(start_cluster, start_gateway, release):
    def prepare(node):
        extract(release, node, "bucket")

    cluster = start_cluster(GoldenCluster, cluster_id="cmVzdG9yZWQtY2x1c3Rlcg", prepare=prepare)
    millrace(cluster.node, f"restore server.properties --cluster {CLUSTER_ID} --at newest-records")
    assert_answers(cluster, release, "-tiered", *USER_APIS)
    assert_has_schema(start_gateway(cluster, registry=True))


def test_metadata_is_restored_from_the_backup(start_cluster, release):
    def prepare(node):
        extract(release, node, "metadata.backup")
        node.format(CLUSTER_ID)
        millrace(node, "metadata restore server.properties metadata.backup --without-records")

    cluster = start_cluster(GoldenCluster, prepare=prepare)
    assert_answers(cluster, release, "DescribeConfigs", *USER_APIS)
