"""TLS versions, key stores and client certificates."""

from ssl import TLSVersion

import pytest
from harness.certificates import CertificateAuthority
from harness.security import acl, certificate_login, create_acls

from .administration import new_topic
from .listeners import CLIENT_SUBJECT, TLS_OVERRIDES, ListenerBroker
from .raw_client import NONE, TOPIC_AUTHORIZATION_FAILED, Connection, connect, is_accepted

MUTUAL_TLS = ["MTLS", "MTLS12"]


@pytest.fixture(scope="module", params=[pytest.param("pem", marks=pytest.mark.quick), "keytool"])
def broker(request, start_module_cluster, issuer):
    java_stores = request.param == "keytool"
    return start_module_cluster(ListenerBroker, issuer=issuer, java_stores=java_stores)


@pytest.mark.parametrize("listener", TLS_OVERRIDES)
def test_listener_serves_the_certificate_of_its_own_key_store(broker, listener):
    with Connection(broker.client_config(broker.login("certificate"), listener)) as connection:
        served = connection.socket.getpeercert(binary_form=True)
    assert served == broker.server_identities[listener].der()


@pytest.mark.parametrize(
    "listener, enabled",
    [("TLS", ["TLSv1_2", "TLSv1_3"]), ("MTLS", ["TLSv1_3"]), ("MTLS12", ["TLSv1_2"])],
)
def test_listener_accepts_only_its_enabled_tls_versions(broker, listener, enabled):
    config = broker.client_config(broker.login("certificate"), listener)
    versions = (TLSVersion.TLSv1_2, TLSVersion.TLSv1_3)
    assert [v.name for v in versions if is_accepted(config | {"tls.version": v})] == enabled


@pytest.mark.parametrize(
    "subject, principal",
    [
        ("/O=Example/OU=People/CN=Ada", "person-Ada"),
        ("/O=Example/OU=Services/CN=Billing", "billing"),
        ("/O=Example/OU=Other/CN=mtls", "CN=mtls,OU=Other,O=Example"),
    ],
)
def test_first_matching_rule_maps_the_subject_to_the_principal(broker, subject, principal):
    prefix = subject.split("=")[-1] + "-mapped"
    create_acls(broker, acl(principal, "TOPIC", prefix, pattern="PREFIXED"))
    own, foreign = new_topic(broker, prefix), new_topic(broker, "mtls")
    login = certificate_login(broker.ca.issue("mapped", "client", subject))

    with connect(broker.client_config(login, "MTLS")) as connection:
        assert connection.produce(own) == NONE
        assert connection.produce(foreign) == TOPIC_AUTHORIZATION_FAILED


@pytest.mark.parametrize("listener", MUTUAL_TLS)
def test_expired_certificate_is_rejected(broker, listener):
    identity = broker.ca.issue("expired", "client", CLIENT_SUBJECT, expired=True)
    assert not is_accepted(broker.client_config(certificate_login(identity), listener))


@pytest.mark.parametrize("listener", MUTUAL_TLS)
def test_certificate_from_a_foreign_ca_with_the_same_name_is_rejected(broker, tmp_path, listener):
    identity = CertificateAuthority(tmp_path / "ca").issue("client", "client", CLIENT_SUBJECT)
    assert not is_accepted(broker.client_config(certificate_login(identity), listener))


@pytest.mark.parametrize("listener", MUTUAL_TLS)
def test_client_without_a_certificate_is_rejected(broker, listener):
    assert not is_accepted(broker.client_config({}, listener))
