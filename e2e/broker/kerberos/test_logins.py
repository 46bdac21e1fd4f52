"""Logins of the Java client, librdkafka and Millrace's tools, and the tickets that must fail."""

import functools
import time
from contextlib import contextmanager

import pytest
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.clients import TIMEOUT_S
from harness.security import audit_events, sasl_login
from harness.tools import run

from .cluster import KerberosCluster
from .interception import intercept, send
from .kdc import ALICE, BRIEF_TICKET_S, OTHER_REALM, REALM

NONE = 0
SASL_AUTHENTICATION_FAILED = 58
CLOCK_SKEW_S = 3


@pytest.fixture(scope="module")
def brief_cluster(start_module_cluster, programs, kdc):
    """A broker with short-lived tickets, and with the wildcard principal that the operator sets."""
    config = kdc.write_config("strict.conf", CLOCK_SKEW_S)
    return start_module_cluster(
        KerberosCluster, programs, kdc=kdc, principal="*", service="brief", krb5_conf=config
    )


@contextmanager
def failed_login(cluster, reason):
    """Checks that Millrace audits a failure with this reason during the block."""

    def count():
        return sum(reason in event.get("reason", "") for event in audit_events(cluster))

    before = count()
    yield
    if cluster.system.name == "millrace":
        wait_until(f"a login has failed with {reason!r}", lambda: count() > before, 10)


@pytest.mark.parametrize("principal", [ALICE, f"ALICE/partner@{OTHER_REALM}"])
def test_principal_has_the_rights_of_its_user_name(cluster, list_topics, principal):
    output = run(list_topics(cluster.sasl_port, principal)).stdout
    assert "granted" in output
    assert "hidden" not in output


def test_same_name_in_a_wrong_realm_is_rejected(cluster, list_topics):
    with failed_login(cluster, "no rule"):
        result = run(list_topics(cluster.sasl_port, f"alice@{OTHER_REALM}"), check=False)
    assert result.returncode
    assert "granted" not in result.stdout


def test_jaas_file_also_defines_plain_users(cluster):
    config = sasl_login("alice", "PLAIN") | {
        "bootstrap.servers": f"localhost:{cluster.sasl_port}",
        "broker.address.family": "v4",
        "security.protocol": "SASL_PLAINTEXT",
    }
    assert set(AdminClient(config).list_topics(timeout=TIMEOUT_S).topics) == {"granted"}


def test_ticket_for_another_service_in_the_keytab_is_rejected(cluster, brief_cluster, list_topics):
    for port, service in [(cluster.sasl_port, "brief"), (brief_cluster.sasl_port, "kafka")]:
        requests = intercept(functools.partial(list_topics, service=service), port)
        assert send(requests, port) == SASL_AUTHENTICATION_FAILED


def test_expired_ticket_is_rejected(brief_cluster, list_topics):
    port = brief_cluster.sasl_port
    client = functools.partial(list_topics, service="brief")
    assert send(intercept(client, port), port) == NONE

    requests = intercept(client, port)
    expiry = time.time() + BRIEF_TICKET_S + CLOCK_SKEW_S + 1
    wait_until("the ticket has expired", lambda: time.time() > expiry)
    with failed_login(brief_cluster, "Ticket expired"):
        assert send(requests, port) == SASL_AUTHENTICATION_FAILED


@pytest.mark.millrace_only("Kafka keeps its replay cache in memory")
def test_replayed_authenticator_is_rejected_even_after_a_restart(cluster, list_topics):
    port = cluster.sasl_port
    requests = intercept(list_topics, port)
    assert send(requests, port) == NONE
    with failed_login(cluster, "replay"):
        assert send(requests, port) == SASL_AUTHENTICATION_FAILED

    node = cluster.nodes[1]
    node.stop()
    assert (node.directory / "data" / "kerberos.rcache").stat().st_size >= 2**20
    node.start()
    with failed_login(cluster, "replay"):
        assert send(requests, port) == SASL_AUTHENTICATION_FAILED


@pytest.mark.parametrize("list_topics", ["kcat"], indirect=True)
def test_new_key_needs_no_restart(cluster, kdc, list_topics):
    kdc.write_new_key(f"kafka/localhost@{REALM}")
    assert "granted" in run(list_topics(cluster.sasl_port)).stdout


@pytest.mark.expect_warnings("cannot enable GSSAPI")
def test_broker_does_not_start_without_its_key(start_cluster, programs, kdc):
    with pytest.raises(RuntimeError, match="cannot enable GSSAPI on listener CLIENT.*kafka/other"):
        start_cluster(KerberosCluster, programs, kdc=kdc, principal="kafka/other")
