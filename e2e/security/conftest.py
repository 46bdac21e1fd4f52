"""The servers that the security tests share. Each test uses its own topics and users."""

from contextlib import closing, contextmanager

import pytest
from harness.security import SecuredCluster, jaas_config, listener_settings, plain_users

from .keycloak import Keycloak
from .listeners import ListenerBroker


@contextmanager
def running(cluster):
    with closing(cluster):
        cluster.start()
        yield cluster


@pytest.fixture(scope="session")
def keycloak(tmp_path_factory):
    with running(Keycloak(tmp_path_factory.mktemp("keycloak"))) as server:
        yield server


@pytest.fixture(scope="session")
def shared_broker(system, keycloak, tmp_path_factory):
    with running(ListenerBroker(system, tmp_path_factory.mktemp("broker"), keycloak)) as broker:
        yield broker


@pytest.fixture
def broker(shared_broker):
    """A `ListenerBroker`, which denies access to a resource without ACLs."""
    yield shared_broker
    shared_broker.print_logs()


@pytest.fixture(scope="session")
def shared_cluster(system, tmp_path_factory):
    plain = {
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "plain.sasl.jaas.config": jaas_config("PLAIN", plain_users("mallory")),
    }
    settings = {"allow.everyone.if.no.acl.found": "true"} | listener_settings("CLIENT", plain)
    directory = tmp_path_factory.mktemp("cluster")
    cluster = SecuredCluster(system, directory, nodes=3, users=["alice"], settings=settings)
    with running(cluster):
        yield cluster


@pytest.fixture
def cluster(shared_cluster):
    """Three nodes that allow access to a resource without ACLs.

    A node that served requests before loading its ACLs would therefore allow everything. The user
    "mallory" logs in with PLAIN, which needs no cluster metadata either.
    """
    yield shared_cluster
    shared_cluster.print_logs()
