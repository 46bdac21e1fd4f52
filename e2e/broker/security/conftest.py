"""The servers that the security tests share. Each test uses its own topics and users."""

import pytest
from harness.keycloak import Keycloak
from harness.security import SecuredCluster, jaas_config, listener_settings, plain_users

from .listeners import ListenerBroker

# test_secrets.py searches the broker logs that the other three files have filled with logins.
LOGIN_TESTS = ("test_clients", "test_oauth", "test_sasl", "test_secrets")


def pytest_itemcollected(item):
    """Runs each file in one xdist process. The login tests share a process, and its Keycloak."""
    module = item.path.stem
    item.add_marker(pytest.mark.xdist_group("logins" if module in LOGIN_TESTS else module))


@pytest.fixture(scope="session")
def broker(start_session_cluster, issuer):
    """A `ListenerBroker` that needs no JVM: openssl makes its stores and signs its tokens."""
    return start_session_cluster(ListenerBroker, issuer=issuer)


@pytest.fixture(scope="session")
def keycloak(tmp_path_factory):
    with Keycloak(tmp_path_factory.mktemp("keycloak")) as keycloak:
        yield keycloak


@pytest.fixture(scope="session")
def keycloak_broker(keycloak, start_session_cluster):
    """A `ListenerBroker` with tokens from Keycloak, and with PKCS#12 and JKS stores."""
    broker = start_session_cluster(ListenerBroker, issuer=keycloak, java_stores=True)
    yield broker
    # The broker polls Keycloak for signing keys, so it must stop first.
    broker.close()


@pytest.fixture(scope="module")
def cluster(start_module_cluster):
    """Three nodes that allow access to a resource without ACLs.

    A node that served requests before loading its ACLs would therefore allow everything. The user
    "mallory" logs in with PLAIN, which needs no cluster metadata either.
    """
    plain = {
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "plain.sasl.jaas.config": jaas_config("PLAIN", plain_users("mallory")),
    }
    settings = {"allow.everyone.if.no.acl.found": "true"} | listener_settings("CLIENT", plain)
    return start_module_cluster(SecuredCluster, nodes=3, users=["alice"], settings=settings)
