"""Listeners with certificates from the user's intermediate CA, or with the user's certificate."""

import pytest

from ..support.commands import run
from ..support.kafka import KafkaCluster
from ..support.tls import certificates, served_certificate
from ..support.wait import wait_for, wait_for_value
from . import tls_listener

# The operator reads the user's own Secrets every 30 seconds.
RENEWAL_TIMEOUT_S = 90
HOST = "kafka.example.net"
CA = ("basicConstraints=critical,CA:true", "keyUsage=critical,keyCertSign")
SERVER = ("basicConstraints=critical,CA:false", f"subjectAltName=DNS:{HOST}")
OWN_CERTIFICATE = {"brokerCertChainAndKey": {"secretName": "public-certificate"}}
LISTENERS = [
    tls_listener("signed", 9094, "nodePort"),
    tls_listener("custom", 9095, "nodePort", configuration=OWN_CERTIFICATE),
]


class FakeCertManager:
    """Issues certificates from a root CA, and stores them as cert-manager does by default."""

    def __init__(self, namespace, directory):
        self._namespace, self._directory = namespace, directory
        self.root = self._create("root", CA)["tls.crt"]

    def issue(self, secret, name, extensions):
        signer = ["-CA", self._directory / "root.crt", "-CAkey", self._directory / "root.key"]
        values = self._create(name, extensions, *signer) | {"ca.crt": self.root}
        self._namespace.apply_secret(secret, values, type="kubernetes.io/tls")

    def _create(self, name, extensions, *options):
        key, certificate = self._directory / f"{name}.key", self._directory / f"{name}.crt"
        # The traditional format is PKCS#1.
        run("openssl", "genrsa", "-traditional", "-out", key, 2048)
        for extension in extensions:
            options += ("-addext", extension)
        subject = f"/O=Example/CN={name}"
        run("openssl", "req", "-x509", "-key", key, "-subj", subject, "-out", certificate, *options)
        return {"tls.crt": certificate.read_text(), "tls.key": key.read_text()}


@pytest.fixture(scope="module")
def cert_manager(module_namespace, tmp_path_factory):
    return FakeCertManager(module_namespace, tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def new_kafka(module_namespace, cert_manager):
    """The cluster before the Secret of its CA exists. Its test therefore comes first."""
    cert_manager.issue("public-certificate", "server-1", SERVER)
    kafka = KafkaCluster(module_namespace, "own")
    kafka.apply(replicas=1, clusterCa={"secretName": "company-ca"}, listeners=LISTENERS)
    return kafka


@pytest.fixture(scope="module")
def kafka(new_kafka, cert_manager):
    with new_kafka.starting():
        cert_manager.issue("company-ca", "intermediate-1", CA)
    return new_kafka


def served_names(kafka, root):
    """Returns the issuer on the listener "signed" and the subject on the listener "custom"."""

    def common_name(listener, field, host=None):
        certificate = served_certificate(kafka.addresses(listener)[0], root, host)
        return dict(pair for part in certificate[field] for pair in part)["commonName"]

    return common_name("signed", "issuer"), common_name("custom", "subject", HOST)


def test_missing_secret_is_reported_by_name(new_kafka):
    new_kafka.wait_until_not_ready(mentions="company-ca")


def test_client_that_trusts_only_the_root_accepts_both_listeners(kafka, cert_manager):
    names = wait_for("TLS works", lambda: served_names(kafka, cert_manager.root))
    assert names == ("intermediate-1", "server-1")
    for listener in ("signed", "custom"):
        assert certificates(kafka.trusted_certificates(listener)) == certificates(cert_manager.root)


def test_renewed_ca_and_certificate_are_loaded_without_a_restart(kafka, cert_manager):
    with kafka.no_restarts():
        cert_manager.issue("company-ca", "intermediate-2", CA)
        cert_manager.issue("public-certificate", "server-2", SERVER)
        wait_for_value(
            "the served certificates",
            lambda: served_names(kafka, cert_manager.root),
            ("intermediate-2", "server-2"),
            timeout_s=RENEWAL_TIMEOUT_S,
        )
