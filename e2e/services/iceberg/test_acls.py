"""The sink on a cluster with ACLs."""

import pytest
from confluent_kafka.admin import AclBindingFilter, AdminClient
from harness.clients import TIMEOUT_S
from harness.security import SecuredCluster, acl, sasl_login

from .lake import CONNECTOR, topic_paused, wait_for_problem

USER = "lake"


@pytest.fixture
def cluster(programs, start_cluster):
    return start_cluster(SecuredCluster, users=[USER])


@pytest.fixture
def worker_login(cluster):
    return cluster.client_config(sasl_login(USER))


def grant(cluster, *bindings):
    admin = AdminClient(cluster.client_config())
    for created in admin.create_acls(list(bindings)).values():
        created.result(TIMEOUT_S)


def revoke(cluster, binding):
    matching = AclBindingFilter(
        binding.restype,
        binding.name,
        binding.resource_pattern_type,
        binding.principal,
        binding.host,
        binding.operation,
        binding.permission_type,
    )
    admin = AdminClient(cluster.client_config())
    admin.delete_acls([matching])[matching].result(TIMEOUT_S)


@pytest.mark.expect_warnings(topic_paused("cannot read private-0"), "(?i)denied")
def test_topic_that_must_not_be_read_pauses_until_it_is_granted(lake, cluster):
    grant(
        cluster,
        acl(USER, "GROUP", "*"),
        acl(USER, "TOPIC", "public", "READ"),
        acl(USER, "TOPIC", "private", "DESCRIBE"),
    )
    for topic in ("private", "public"):
        lake.create_topic(topic, range(5))
    worker = lake.start_sink()

    wait_for_problem(worker, "private", "paused", "permission")
    lake.send("public", [5])
    lake.assert_arrives("public", range(6))

    grant(cluster, acl(USER, "TOPIC", "private", "READ"))
    lake.assert_arrives("private", range(5))


@pytest.mark.expect_warnings(topic_paused("private"), "(?i)denied")
def test_topic_whose_only_acl_is_revoked_does_not_fail_the_task(lake, cluster):
    """Without any ACL, the topic's metadata is denied too."""
    private = acl(USER, "TOPIC", "private", "READ")
    grant(cluster, acl(USER, "GROUP", "*"), acl(USER, "TOPIC", "public", "READ"), private)
    for topic in ("private", "public"):
        lake.create_topic(topic, range(5))
    worker = lake.start_sink({"topics": None, "topics.regex": "private|public"})
    lake.wait_for_commit("private")

    revoke(cluster, private)
    wait_for_problem(worker, "private", "paused", "permission")
    worker.wait_until("the topic is retried", lambda: worker.metric("retries_total", CONNECTOR) > 1)
    lake.send("public", [5])
    lake.assert_arrives("public", range(6))

    grant(cluster, private)
    lake.send("private", [5])
    lake.assert_arrives("private", range(6))
