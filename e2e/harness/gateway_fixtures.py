"""The fixtures of e2e/gateway and e2e/registry. Tests share the servers and use their own names."""

import re
from contextlib import closing

import pytest

from .cluster import Cluster
from .gateway import Gateway
from .security import SecuredCluster, acl, create_acls, password
from .tokens import TokenIssuer
from .wait import wait_until


@pytest.fixture
def name(request):
    """A name for the test's topics, groups, subjects and users."""
    return re.sub(r"[^A-Za-z0-9]+", "_", request.node.name).strip("_")


@pytest.fixture(scope="session")
def cluster(system, tmp_path_factory):
    settings = {"auto.create.topics.enable": "false"}
    with closing(Cluster(system, tmp_path_factory.mktemp("cluster"), settings=settings)) as cluster:
        cluster.start()
        yield cluster


@pytest.fixture(scope="session")
def gateway(cluster, tmp_path_factory):
    with Gateway(cluster, tmp_path_factory.mktemp("gateway"), metrics=True) as gateway:
        yield gateway


@pytest.fixture(scope="session")
def issuer(tmp_path_factory):
    return TokenIssuer(tmp_path_factory.mktemp("issuer"))


@pytest.fixture(scope="session")
def secured_cluster(system, issuer, tmp_path_factory):
    directory = tmp_path_factory.mktemp("secured-cluster")
    with closing(SecuredCluster(system, directory, settings=issuer.broker_settings())) as cluster:
        cluster.start()
        yield cluster


@pytest.fixture(scope="session")
def secured_gateway(secured_cluster, tmp_path_factory):
    """Serves HTTPS. Its own principal is a super user, whose rights no caller may gain."""
    directory = tmp_path_factory.mktemp("secured-gateway")
    with Gateway(secured_cluster, directory, tls=True, metrics=True) as gateway:
        yield gateway


@pytest.fixture
def new_user(secured_cluster, secured_gateway, name):
    """Returns a function that creates a user and returns the user's name.

    Each argument of the function is a tuple of a resource type, a resource name and an operation.
    """
    users = []

    def create(*rights):
        user = f"{name}_{len(users)}"
        users.append(user)
        if rights:
            create_acls(secured_cluster, *(acl(user, *right) for right in rights))
        # A broker that knows the password also knows the earlier ACLs.
        secured_gateway.rest.call("PUT", f"/api/users/{user}", {"password": password(user)})
        api = secured_gateway.rest.as_user(user)
        wait_until(f"{user} can log in", lambda: api.request("GET", "/topics").status == 200)
        return user

    return create
