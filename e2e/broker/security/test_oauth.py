"""OAUTHBEARER with tokens from Keycloak."""

import base64
import hmac
import json
import time

import pytest
from harness.tokens import token_login

from .administration import wait_for_login
from .raw_client import SASL_AUTHENTICATION_FAILED, LoginRejected, connect, is_accepted


@pytest.fixture
def broker(keycloak_broker):
    return keycloak_broker


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def decode(token):
    """Returns the header and the claims."""
    return [json.loads(base64.urlsafe_b64decode(part + "==")) for part in token.split(".")[:2]]


def signing_input(header, claims):
    return ".".join(encode(json.dumps(part).encode()) for part in (header, claims))


def unsigned(keycloak):
    header, claims = decode(keycloak.token())
    return signing_input(header | {"alg": "none"}, claims) + "."


def without_signature(keycloak):
    return keycloak.token().rsplit(".", 1)[0] + "."


def altered_claims(keycloak):
    token = keycloak.token()
    header, claims, signature = token.split(".")
    claims = encode(json.dumps(decode(token)[1] | {"azp": "admin"}).encode())
    return f"{header}.{claims}.{signature}"


def public_key_as_hmac_secret(keycloak):
    header, claims = decode(keycloak.token())
    signed = signing_input(header | {"alg": "HS256"}, claims)
    key = base64.b64decode(keycloak.public_key())
    return f"{signed}.{encode(hmac.digest(key, signed.encode(), 'sha256'))}"


def wrong_audience(keycloak):
    return keycloak.token("other-audience")


def wrong_issuer(keycloak):
    return keycloak.token(host="localhost")


INVALID_TOKENS = [
    unsigned,
    without_signature,
    altered_claims,
    public_key_as_hmac_secret,
    wrong_audience,
    wrong_issuer,
]


def assert_rejected(broker, token):
    with pytest.raises(LoginRejected) as rejection:
        connect(broker.client_config(token_login(token)))
    assert rejection.value.code == SASL_AUTHENTICATION_FAILED


@pytest.mark.parametrize("make_token", INVALID_TOKENS)
def test_invalid_token_is_rejected(broker, keycloak, make_token):
    assert_rejected(broker, make_token(keycloak))


def test_token_is_rejected_once_it_has_expired(broker, keycloak):
    token = keycloak.token("short-lived")
    assert is_accepted(broker.client_config(token_login(token)))

    time.sleep(max(0, decode(token)[1]["exp"] + 1 - time.time()))

    assert_rejected(broker, token)


def test_session_does_not_outlive_its_token(broker, keycloak):
    token = keycloak.token("short-lived")
    time.sleep(1)
    remaining_ms = (decode(token)[1]["exp"] - time.time()) * 1000
    with connect(broker.client_config(token_login(token), "REAUTH")) as connection:
        assert 0 < connection.session_lifetime_ms <= remaining_ms + 1


def test_signing_key_rotates_without_a_restart(broker, keycloak):
    old = keycloak.token()
    earlier_keys = keycloak.add_signing_key()
    new = keycloak.token()
    assert decode(old)[0]["kid"] != decode(new)[0]["kid"]

    # CLIENT refreshes its keys once an hour, so the unknown key ID must trigger the refresh.
    for listener in ("CLIENT", "SASL"):
        wait_for_login(broker, token_login(new), listener)
        assert is_accepted(broker.client_config(token_login(old), listener))

    for key in earlier_keys:
        keycloak.remove_signing_key(key)

    # SASL refreshes its keys every two seconds.
    wait_for_login(broker, token_login(old), "SASL", accepted=False)
    # Later tests use the new key on every listener.
    for listener in ("SASL", "SASL_TLS12", "REAUTH"):
        wait_for_login(broker, token_login(new), listener)
