"""millrace-principals.sh against a cluster whose coordinators fail over."""

from collections import Counter

import pytest
from confluent_kafka import Producer
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.faults import BROKER_DOWN
from harness.security import SecuredCluster, acl, create_acls, sasl_login
from harness.tools import connection_options, run, script

pytestmark = pytest.mark.millrace_only("Apache Kafka has no such tool")

TRANSACTIONS = 4


def begin_transaction(cluster, user, number):
    settings = {"transactional.id": f"{user}-{number}", "transaction.timeout.ms": 600_000}
    producer = Producer(cluster.client_config(sasl_login(user)) | settings)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("events", b"value", partition=number)
    assert producer.flush(TIMEOUT_S) == 0
    return producer


def run_for_mallory(cluster, action):
    """Returns the tool's result, and its counts of stored state summed over the brokers."""
    tool = script(cluster.directory, "millrace-principals.sh")
    options = connection_options(cluster.directory, cluster.client_config())
    result = run([*tool, *options, "--principal", "User:mallory", action], check=False)
    counts = Counter()
    for _, resource, count in map(str.split, result.stdout.splitlines()[1:]):
        counts[resource] += int(count)
    del counts["connections"]
    return result, counts


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_release_works_after_a_failover_and_reports_the_missing_broker(start_cluster):
    cluster = start_cluster(SecuredCluster, nodes=3, users=["alice", "mallory"])
    create_acls(cluster, acl("*", "TOPIC", "*"), acl("*", "TRANSACTIONAL_ID", "*"))
    create_topic(cluster, "events", TRANSACTIONS)
    alice = begin_transaction(cluster, "alice", 0)
    for number in range(TRANSACTIONS):
        begin_transaction(cluster, "mallory", number)
    held = {"transactional-ids": TRANSACTIONS, "open-transactions": TRANSACTIONS}

    cluster.nodes[3].kill()
    wait_until(
        "the coordinators have moved", lambda: run_for_mallory(cluster, "--describe")[1] == held
    )
    result, released = run_for_mallory(cluster, "--release")
    assert released == held
    assert result.returncode == 1 and "Broker 3 did not answer" in result.stderr

    cluster.nodes[3].start()
    wait_until(
        "all brokers confirm the release",
        lambda: "holds nothing" in run_for_mallory(cluster, "--describe")[0].stdout,
    )
    alice.commit_transaction(TIMEOUT_S)
