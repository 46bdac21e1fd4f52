"""A pytest plugin with the fixtures of the gateway, registry and console suites.

Tests share the servers, and keep apart by using `name` for all that they create. A gateway lasts
for one module, so that the consumer instances that tests leave behind never expire during a test.
"""

import itertools
import re
from contextlib import ExitStack

import pytest

from .gateway import Gateway, create_user
from .security import SecuredCluster
from .tokens import TokenIssuer


@pytest.fixture
def name(request):
    """A name for the test's topics, groups, subjects and users."""
    return re.sub(r"[^A-Za-z0-9]+", "_", request.node.name).strip("_")


@pytest.fixture(scope="session")
def plaintext_cluster(start_session_cluster):
    return start_session_cluster(settings={"auto.create.topics.enable": "false"})


@pytest.fixture(scope="module")
def plaintext_gateway(plaintext_cluster, tmp_path_factory):
    with Gateway(plaintext_cluster, tmp_path_factory.mktemp("gateway"), metrics=True) as gateway:
        yield gateway


@pytest.fixture(scope="session")
def issuer(tmp_path_factory):
    return TokenIssuer(tmp_path_factory.mktemp("issuer"))


@pytest.fixture(scope="session")
def secured_cluster(start_session_cluster, issuer):
    return start_session_cluster(SecuredCluster, settings=issuer.broker_settings())


@pytest.fixture(scope="module")
def secured_gateway(secured_cluster, tmp_path_factory):
    """Serves HTTPS. Its own principal is a super user, whose rights no caller may gain."""
    directory = tmp_path_factory.mktemp("secured-gateway")
    with Gateway(secured_cluster, directory, tls=True, metrics=True) as gateway:
        yield gateway


@pytest.fixture
def new_user(secured_gateway, name):
    """Returns a function that takes the rights of `create_user`, and returns a new user's name."""
    numbers = itertools.count()
    return lambda *rights: create_user(secured_gateway, f"{name}_{next(numbers)}", *rights)


@pytest.fixture
def start_gateway(start_cluster, tmp_path):
    """Returns a function that starts a `Gateway` from a cluster and its other arguments.

    The registry is off by default. The dependency on `start_cluster` kills the gateways before the
    brokers.
    """
    numbers = itertools.count(1)
    with ExitStack() as gateways:

        def start(cluster, settings=None, registry=False, **options):
            directory = tmp_path / f"gateway-{next(numbers)}"
            gateway = Gateway(cluster, directory, settings, registry, **options)
            return gateways.enter_context(gateway)

        yield start
