"""The secured cluster that all tests of this package share."""

from functools import partial

import pytest

from ..support.host_clients import Credentials
from ..support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from ..support.namespace import Namespace
from .users import SCRAM, TLS, read_and_write

SPEC = {
    "listeners": [
        {"name": "scram", "port": 9094, "type": "nodePort", "tls": True, "authentication": SCRAM},
        {"name": "pods", "port": 9095, "tls": True, "authentication": TLS},
        # Lets the Java client on the host use a certificate.
        {"name": "mutual", "port": 9096, "type": "nodePort", "tls": True, "authentication": TLS},
    ],
    "authorization": {"type": "simple", "superUsers": ["shop.root", "CN=shop.admin"]},
    "allowedNamespaces": ["shop"],
    "config": NO_REBALANCE_DELAY,
}
# Each user may use the topics and groups whose names start with "app.".
USERS = {
    "app": {},
    "worker": {"authentication": TLS},
    "scanner": {"authentication": TLS, "listener": "mutual"},
}


@pytest.fixture(scope="package")
def kafka(kind, operator):
    """The cluster with the USERS and the topic app.shared."""
    with Namespace(kind, "secured") as namespace:
        kafka = KafkaCluster(namespace, "vault", is_secured=True)
        with kafka.starting():
            kafka.apply(**SPEC)
            kafka.declare("KafkaTopic", "app.shared", partitions=3)
            for name, spec in USERS.items():
                kafka.declare("KafkaUser", name, authorization=read_and_write("app."), **spec)
        namespace.wait_until_ready("kafkatopics", "app.shared")
        namespace.wait_until_ready("kafkausers", *USERS)
        yield kafka


@pytest.fixture(scope="package")
def credentials(kafka):
    """Returns a function from a user's name to the user's current `Credentials`."""
    return partial(Credentials, kafka.namespace)
