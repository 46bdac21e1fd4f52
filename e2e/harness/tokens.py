"""OAuth tokens that are signed with openssl, for tests that need no identity provider."""

import base64
import json
import subprocess
import time

from .security import SCRAM_MECHANISMS, jaas_config, listener_settings

AUDIENCE = "kafka"
ISSUER = "https://login.example.com"


def oauth_settings(jwks_url, issuer, principal_claim="sub"):
    """Returns the settings with which a `SecuredCluster` accepts the tokens of clients."""
    listener = {
        "sasl.enabled.mechanisms": ",".join([*SCRAM_MECHANISMS, "OAUTHBEARER"]),
        "oauthbearer.sasl.jaas.config": jaas_config("OAUTHBEARER"),
    }
    return listener_settings("CLIENT", listener) | {
        "sasl.oauthbearer.jwks.endpoint.url": jwks_url,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "sasl.oauthbearer.expected.issuer": issuer,
        "sasl.oauthbearer.sub.claim.name": principal_claim,
        "sasl.oauthbearer.clock.skew.seconds": 0,
    }


def token_login(token):
    return {"sasl.mechanism": "OAUTHBEARER", "token": token}


def _encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def _openssl(*arguments, stdin=b""):
    command = ["openssl", *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, check=True, timeout=60).stdout


class TokenIssuer:
    def __init__(self, directory):
        self._key, self._jwks = directory / "issuer.key", directory / "jwks.json"
        self.jwks_url = self._jwks.as_uri()
        _openssl("genrsa", "-out", self._key, "2048")
        modulus = _openssl("rsa", "-in", self._key, "-noout", "-modulus").decode().split("=")[1]
        key = {"kty": "RSA", "kid": "1", "use": "sig", "alg": "RS256", "e": "AQAB"}
        self._jwks.write_text(json.dumps({"keys": [key | {"n": _encode(bytes.fromhex(modulus))}]}))

    def broker_settings(self):
        return oauth_settings(self.jwks_url, ISSUER)

    def login(self, user):
        """Returns the settings of a client that presents a token of `user`."""
        return token_login(self.token(user))

    def token(self, user, lifetime_s=3600, **claims):
        now = int(time.time())
        defaults = {"sub": user, "aud": AUDIENCE, "iss": ISSUER, "iat": now - 60}
        parts = {"alg": "RS256", "kid": "1"}, defaults | {"exp": now + lifetime_s} | claims
        signed = ".".join(_encode(json.dumps(part).encode()) for part in parts)
        signature = _openssl("dgst", "-sha256", "-sign", self._key, stdin=signed.encode())
        return f"{signed}.{_encode(signature)}"
