"""An OAuth listener whose identity provider is the API server."""

import time

import pytest

from ..support.commands import kubectl
from ..support.host_clients import AUTHENTICATION_FAILED, login, wait_for_login
from ..support.kafka import KafkaCluster
from ..support.wait import wait_for
from . import tls_listener


def oauth_listener(name, port, issuer):
    authentication = {
        "type": "oauth",
        "jwksEndpointUri": "https://kubernetes.default.svc/openid/v1/jwks",
        "validIssuerUri": issuer,
        "audiences": ["kafka"],
        "tlsTrustedCertificates": [{"secretName": "api-server-ca"}],
    }
    return tls_listener(name, port, "nodePort", authentication=authentication)


@pytest.fixture
def kafka(namespace):
    # Brokers fetch the provider's keys without credentials.
    binding = ["clusterrolebinding", "millrace-test-jwks"]
    kubectl("delete", *binding, "--ignore-not-found")
    role = "--clusterrole=system:service-account-issuer-discovery"
    kubectl("create", *binding, role, "--group=system:unauthenticated")
    try:
        root = wait_for(
            "the CA is published", lambda: namespace.get("configmaps", "kube-root-ca.crt")
        )
        namespace.apply_secret("api-server-ca", root["data"])
        listeners = [
            oauth_listener("oauth", 9094, "https://kubernetes.default.svc.cluster.local"),
            oauth_listener("other", 9095, "https://login.example.com"),
        ]
        yield KafkaCluster(namespace, "tokens").create(replicas=1, listeners=listeners)
    finally:
        kubectl("delete", *binding)


def test_token_needs_the_right_signature_audience_and_issuer(namespace, kafka):
    def config(listener, token):
        return {
            "bootstrap.servers": kafka.listener(listener)["bootstrapServers"],
            "security.protocol": "SASL_SSL",
            "ssl.ca.pem": kafka.trusted_certificates(listener),
            "sasl.mechanism": "OAUTHBEARER",
            "oauth_cb": lambda _: (token, time.time() + 600),
        }

    valid, for_mail = (
        namespace.kubectl("create", "token", "default", "--audience", audience).strip()
        for audience in ("kafka", "mail")
    )
    forged = f"{valid.rpartition('.')[0]}.{for_mail.rpartition('.')[2]}"
    wait_for_login(config("oauth", valid))
    assert login(config("oauth", forged)) == AUTHENTICATION_FAILED
    assert login(config("oauth", for_mail)) == AUTHENTICATION_FAILED
    assert login(config("other", valid)) == AUTHENTICATION_FAILED
