"""Each command that changes something leaves the cluster as Apache Kafka's tool does."""

from contextlib import closing

import pytest
from harness.cluster import write_peer_secret
from harness.faults import BROKER_DECOMMISSIONED, MOVE_CANCELLED

from . import admin_scenarios as admin
from . import record_scenarios as records
from .comparison import Run, compare
from .kafka_tools import SharedJvm

pytestmark = pytest.mark.millrace_only("only Millrace can stall a move and change static voters")

SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "min.insync.replicas": 1,
    # Only the tools may move replicas and leaders.
    "millrace.balancer.enabled": "false",
    "auto.leader.rebalance.enable": "false",
}
SCENARIOS = [
    admin.topics,
    admin.configs,
    admin.quotas,
    admin.credentials,
    admin.client_metrics,
    admin.acls,
    admin.finished_reassignment,
    admin.leader_election,
    records.console_producer,
    records.other_producers,
    records.consumers,
    records.offset_resets,
    records.group_deletions,
    records.record_deletions,
    records.application_resets,
    records.transactions,
    admin.features,
]


@pytest.fixture(scope="module")
def jvm(tmp_path_factory):
    with closing(SharedJvm(tmp_path_factory.mktemp("jvm") / "tools.log")) as jvm:
        yield jvm


@pytest.fixture(scope="module")
def settings(system, tmp_path_factory):
    secret = write_peer_secret(tmp_path_factory.mktemp("secret"))
    return SETTINGS | system.peer_secret_settings(secret)


@pytest.fixture(scope="module")
def cluster(start_module_cluster, settings):
    return start_module_cluster(nodes=3, settings=settings)


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_both_tools_make_the_same_changes(scenario, cluster, jvm, tmp_path):
    compare(scenario, lambda: Run(cluster, tmp_path), jvm)


@pytest.mark.expect_warnings(*MOVE_CANCELLED)
def test_both_tools_cancel_a_stalled_reassignment(start_cluster, settings, jvm, tmp_path):
    # A throttled transfer notices the cancellation only when it sends again, seconds later. In the
    # shared cluster, its warning would fail the next test.
    cluster = start_cluster(nodes=3, settings=settings)
    compare(admin.stalled_reassignment, lambda: Run(cluster, tmp_path), jvm)


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_both_tools_make_the_same_changes_to_the_membership(start_cluster, settings, jvm, tmp_path):
    compare(admin.membership, lambda: Run(start_cluster(nodes=3, settings=settings), tmp_path), jvm)
