"""Leader election between two replicas of the operator, and the requests of an idle leader."""

import json
from datetime import UTC, datetime

import pytest
from harness import assert_stays
from harness.faults import CLUSTER_STARTING

from .support.kafka import KafkaCluster
from .support.wait import wait_for

OWNED_RESOURCES = (
    *("kafkaclusters", "statefulsets", "services", "configmaps", "networkpolicies"),
    *("poddisruptionbudgets", "serviceaccounts", "secrets"),
)
LEASE_LOST = (
    "lost the lease to another operator",
    "the lease was not renewed in time",
    "write blocked: this operator does not hold the lease",
)


@pytest.fixture(scope="module")
def kafka(operator, module_namespace):
    with operator.configured(replicas=2):
        yield KafkaCluster(module_namespace, "events").create()


def operator_requests(kind, since):
    """Returns the verb and the resource of each request in the audit log; see audit.yaml."""
    log = kind.shell(kind.control_plane, "tail --lines=10000 /var/log/kubernetes/audit.log")
    return {
        (event["verb"], event.get("objectRef", {}).get("resource", event["requestURI"]))
        for event in map(json.loads, log.split("\n")[:-1])
        if datetime.fromisoformat(event["requestReceivedTimestamp"]) > since
    }


def test_standby_operator_writes_nothing(operator, kafka):
    (standby,) = set(operator.pods()) - {operator.leader()}
    assert operator.writes(standby) == 0


@pytest.mark.timeout(600)
def test_idle_operator_only_watches_and_renews_its_lease(kind, operator, kafka, is_long):
    def resource_versions():
        return {
            (plural, name): item["metadata"]["resourceVersion"]
            for plural in OWNED_RESOURCES
            for name, item in kafka.namespace.list(plural).items()
        }

    operator.wait_until_idle()
    versions, leader, started = resource_versions(), operator.leader(), datetime.now(UTC)
    assert_stays("the leader stays", lambda: operator.leader() == leader, 300 if is_long else 20)
    assert resource_versions() == versions
    requests = operator_requests(kind, started)
    assert ("update", "leases") in requests
    assert {resource for verb, resource in requests if verb != "watch"} == {"leases"}


@pytest.mark.expect_warnings(*LEASE_LOST, *CLUSTER_STARTING)
def test_operator_suspended_past_its_lease_changes_nothing_when_it_resumes(kind, operator, kafka):
    old_leader = operator.leader()

    def restarts():
        return operator.pods()[old_leader]["status"]["containerStatuses"][0]["restartCount"]

    with kafka.no_restarts():
        kind.signal(operator.pods()[old_leader], "STOP")
        try:
            wait_for("the standby takes the lease", lambda: operator.leader() != old_leader)
            # Make the suspended operator's view of the cluster stale.
            kafka.scale(4)
            kafka.wait_until_ready()
        finally:
            kind.signal(operator.pods()[old_leader], "CONT")
        wait_for("the old leader has restarted", restarts)
        assert operator.leader() != old_leader
        kafka.wait_until_ready()
    assert len(kafka.pods()) == 4
