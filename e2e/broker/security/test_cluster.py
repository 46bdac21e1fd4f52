"""ACLs, users and quotas on three nodes."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from confluent_kafka.admin import AclBindingFilter, AdminClient
from harness import wait_until
from harness.clients import TIMEOUT_S, produce
from harness.cluster import START_TIMEOUT_S
from harness.faults import BROKER_DOWN
from harness.security import acl, create_acls, sasl_login

from .administration import create_user, new_topic, request, wait_for_login
from .raw_client import NONE, TOPIC_AUTHORIZATION_FAILED, connect

MALLORY = sasl_login("mallory", "PLAIN")
REVOCATION_LIMIT_S = 1


def matching(binding):
    resource = (binding.restype, binding.name, binding.resource_pattern_type)
    entry = (binding.principal, binding.host, binding.operation, binding.permission_type)
    return AclBindingFilter(*resource, *entry)


def write_results(connections, topic):
    return {connection.produce(topic, index) for index, connection in enumerate(connections)}


def test_revoked_acl_takes_effect_on_open_connections_within_a_second(cluster):
    topic = new_topic(cluster, "revoked")
    grant = acl("alice", "TOPIC", topic, "WRITE")
    # The second ACL remains, because a topic without ACLs would be open to everyone.
    create_acls(cluster, grant, acl("auditor", "TOPIC", topic, "READ"))
    admin = AdminClient(cluster.client_config())
    with ExitStack() as stack:
        connections = [
            stack.enter_context(connect(cluster.client_config(sasl_login("alice"), node=node)))
            for node in cluster.nodes.values()
        ]
        wait_until("alice can write", lambda: write_results(connections, topic) == {NONE})

        (deletion,) = admin.delete_acls([matching(grant)]).values()
        assert deletion.result(TIMEOUT_S) == [grant]
        time.sleep(REVOCATION_LIMIT_S)

        assert write_results(connections, topic) == {TOPIC_AUTHORIZATION_FAILED}


@pytest.mark.quick
def test_user_quota_applies_to_the_authenticated_principal(cluster):
    create_user(cluster, "limited")
    topic = new_topic(cluster, "quota")
    entry = {
        "Entity": [{"EntityType": "user", "EntityName": "limited"}],
        "Ops": [{"Key": "producer_byte_rate", "Value": 1024}],
    }
    response = request(cluster, "AlterClientQuotas", 1, {"Entries": [entry]})
    assert response["Entries"][0]["ErrorCode"] == NONE

    def is_throttled(user, node):
        # Both users have the same client ID and address.
        with connect(cluster.client_config(sasl_login(user), node=node)) as connection:
            assert connection.produce(topic, node.id - 1, bytes(50_000)) == NONE
            return connection.throttle_time_ms > 0

    for node in cluster.nodes.values():
        wait_until("the user is throttled", lambda node=node: is_throttled("limited", node))
        assert not is_throttled("alice", node)


def first_responses(cluster, node, topic):
    """Connects as soon as a starting node allows it, and returns the error codes of a second."""
    config = cluster.client_config(MALLORY, node=node)
    deadline = time.monotonic() + START_TIMEOUT_S
    codes = set()
    while time.monotonic() < deadline:
        try:
            with connect(config) as connection:
                codes.add(connection.topic_error(topic))
                deadline = min(deadline, time.monotonic() + 1)
                codes.add(connection.produce(topic, node.id - 1))
        except OSError:
            time.sleep(0.005)
    return codes


def assert_denied_from_the_start(cluster, nodes, topic):
    with ThreadPoolExecutor(len(nodes)) as pool:
        probes = [pool.submit(first_responses, cluster, node, topic) for node in nodes]
        for node in nodes:
            node.start(wait=False)
    assert [probe.result() for probe in probes] == [{TOPIC_AUTHORIZATION_FAILED}] * len(nodes)


@pytest.mark.expect_warnings(*BROKER_DOWN)
@pytest.mark.quick
def test_restarting_node_enforces_an_acl_that_was_created_while_it_was_down(cluster):
    topic = new_topic(cluster, "missed")
    node = cluster.nodes[3]
    with connect(cluster.client_config(MALLORY, node=node)) as connection:
        assert connection.produce(topic, node.id - 1) == NONE
    node.stop()

    create_acls(cluster, acl("mallory", "TOPIC", topic, permission="DENY"))

    assert_denied_from_the_start(cluster, [node], topic)


@pytest.mark.expect_warnings(*BROKER_DOWN)
@pytest.mark.quick
def test_acls_and_scram_users_survive_a_crash_of_all_nodes(cluster):
    topic = new_topic(cluster, "durable")
    create_user(cluster, "survivor")
    create_acls(cluster, acl("survivor", "TOPIC", topic))
    for node in cluster.nodes.values():
        node.kill()

    assert_denied_from_the_start(cluster, list(cluster.nodes.values()), topic)

    for user in ("survivor", "alice"):
        wait_for_login(cluster, sasl_login(user))
    produce(cluster, topic, [(b"%d" % n, b"value") for n in range(30)], sasl_login("survivor"))
