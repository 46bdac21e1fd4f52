"""SCRAM-SHA-256 and PLAIN listeners, and a CA that outlives their cluster."""

import pytest
from harness.faults import BROKER_DOWN

from ..support.host_clients import AUTHENTICATION_FAILED, Credentials, login, wait_for_login
from ..support.kafka import KafkaCluster
from . import tls_listener

LISTENERS = [
    tls_listener("scram", 9094, "nodePort", authentication={"type": "scram-sha-256"}),
    tls_listener("plain", 9095, "nodePort", authentication={"type": "plain"}),
]


@pytest.fixture(scope="module")
def kafka(module_namespace):
    kafka = KafkaCluster(module_namespace, "logins").create(replicas=1, listeners=LISTENERS)
    kafka.add("KafkaTopic", "events")
    return kafka


@pytest.mark.parametrize("method", ["scram-sha-256", "plain"])
def test_new_user_logs_in_without_a_restart(kafka, method):
    with kafka.no_restarts():
        kafka.add("KafkaUser", method, authentication={"type": method})
        credentials = Credentials(kafka.namespace, method)
        config = credentials.client_config()
        assert config["sasl.mechanism"] == method.upper()

        wait_for_login(config)
        credentials.java.produce("events", 1)
        assert login(config | {"sasl.password": "wrong"}) == AUTHENTICATION_FAILED


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_retained_ca_is_not_deleted_with_the_cluster(kafka):
    """Deletes the shared cluster, and therefore comes last."""
    namespace = kafka.namespace
    authority = namespace.secret("logins-cluster-ca")
    kafka.change(clusterCa={"generateSecretOwnerReference": False})
    kafka.wait_until_ready()

    kafka.delete()
    namespace.wait_until_gone("secrets", "logins-clients-ca")
    assert namespace.secret("logins-cluster-ca") == authority
