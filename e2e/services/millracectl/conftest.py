"""Tests share the clusters, and keep apart by using `name` for all that they create."""

import pytest
from confluent_kafka.admin import AdminClient
from harness.clients import create_topic
from harness.installed import python_environment
from harness.schemas import SERIALIZERS, TypedClient
from harness.security import SecuredCluster, password
from harness.systems import Kafka

from .runner import Millracectl


@pytest.fixture(scope="session")
def kafka_cluster(start_session_cluster):
    return start_session_cluster(SecuredCluster, system=Kafka())


@pytest.fixture
def cluster(request, system):
    """The secured Millrace, or Apache Kafka for the second run of a test with `also_on_kafka`."""
    return request.getfixturevalue(f"{getattr(request, 'param', 'secured')}_cluster")


@pytest.fixture
def admin(cluster):
    return AdminClient(cluster.client_config())


@pytest.fixture
def topic(cluster, name):
    create_topic(cluster, name)
    return name


@pytest.fixture
def new_ctl(tmp_path):
    """A millracectl without any context."""
    return Millracectl(tmp_path)


@pytest.fixture
def ctl(new_ctl, cluster):
    """A millracectl whose current context, "admin", is that of a super user."""
    return new_ctl.log_in(cluster)


@pytest.fixture
def registry(ctl, secured_gateway):
    """Adds the registry to the context, and returns an HTTP client of it."""
    ctl.run(f"context set admin --schema-registry-url {secured_gateway.registry_url}")
    return secured_gateway.registry


@pytest.fixture
def serializers(cluster, secured_gateway, registry):
    python_environment(SERIALIZERS)
    config = {
        "ssl.ca.location": str(cluster.ca.certificate),
        "basic.auth.user.info": f"admin:{password('admin')}",
    }
    return TypedClient(cluster, secured_gateway, config)


@pytest.fixture
def worker(ctl, cluster, connect_worker, tmp_path):
    """Starts a Connect worker that requires a login, and adds it to the context."""
    users, login = tmp_path / "users.properties", ("ops", password("ops"))
    users.write_text("=".join(login))
    worker = connect_worker(cluster, settings={"rest.basic.auth.file": users}, auth=login)
    ctl.run(f"context set admin --connect-url {worker.url} --user ops --for connect", login[1])
    return worker
