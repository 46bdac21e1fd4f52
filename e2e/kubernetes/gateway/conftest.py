"""The example cluster and its gateway, which all tests of this package share."""

import pytest
from harness import logs
from harness.gateway import CONNECTION_RETRIED

from ..support.examples import example
from ..support.images import load_images
from ..support.kafka import KafkaCluster
from ..support.namespace import Namespace
from ..support.wait import wait_for
from .client import NAMESPACE, REGISTRY, Gateway, eventually, register


@pytest.fixture(scope="package")
def kafka(kind, operator):
    load_images(kind, "gateway", "connect")
    with Namespace(kind, NAMESPACE) as namespace:
        kafka = KafkaCluster(namespace, "events", is_secured=True)
        with logs.expecting(*CONNECTION_RETRIED), kafka.starting():
            namespace.apply(example("gateway/cluster"))
            Gateway(kafka).wait_until_ready()
        for plural in ("kafkatopics", "kafkausers"):
            namespace.wait_until_ready(plural, *namespace.list(plural))
        Gateway(kafka).expose()
        yield kafka
        # The gateway and its user must not block an ordinary deletion of their namespace.
        namespace.delete(is_graceful=True)


@pytest.fixture
def gateway(kafka):
    """Two replicas with the example's settings, and a schema for the topic orders."""
    kafka.change(gateway={"replicas": 2, "oidc": None, "readOnly": None})
    gateway = Gateway(kafka)
    gateway.wait_until_ready()
    wait_for("the old pods are gone", gateway.pods, lambda pods: len(pods) == 2)
    eventually("the node port works", lambda: register(gateway.service(REGISTRY)))
    return gateway
