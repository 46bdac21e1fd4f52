"""Keycloak, an OpenID Connect server, with one realm."""

import json
import shutil
from urllib.parse import urlencode

from .installed import cached, execute, maven_archive
from .security import password
from .server import Server, http
from .systems import FAST_FRAMEWORK_STARTUP, FAST_STARTUP
from .tokens import AUDIENCE, oauth_settings, token_login

# The newest release whose archive Maven could download.
DISTRIBUTION = "org.keycloak:keycloak-quarkus-dist:26.7.3:tar.gz"
KEY_PROVIDER = "org.keycloak.keys.KeyProvider"
GROUPS_MAPPER = {
    "name": "groups",
    "protocol": "openid-connect",
    "protocolMapper": "oidc-group-membership-mapper",
    "config": {"claim.name": "groups", "full.path": "false", "access.token.claim": "true"},
}


def _build(directory):
    shutil.copytree(maven_archive(DISTRIBUTION), directory, dirs_exist_ok=True)
    execute(directory / "bin" / "kc.sh", "build", "--db=dev-mem")


def _client(name, audience=AUDIENCE, lifetime_s=3600):
    mapper = {
        "name": "audience",
        "protocol": "openid-connect",
        "protocolMapper": "oidc-audience-mapper",
        "config": {"included.custom.audience": audience, "access.token.claim": "true"},
    }
    return {
        "clientId": name,
        "secret": password(name),
        "serviceAccountsEnabled": True,
        "attributes": {"access.token.lifespan": str(lifetime_s)},
        "protocolMappers": [mapper],
    }


CLIENTS = [
    _client("oauth"),
    _client("short-lived", lifetime_s=4),
    _client("other-audience", audience="billing"),
]


class Keycloak(Server):
    def __init__(self, directory):
        home = cached("keycloak", [DISTRIBUTION], _build)
        super().__init__(directory)
        port = self.ports.take()
        self.url = f"http://{self.host}:{port}"
        self.issuer = f"{self.url}/realms/test"
        self.token_url = f"{self.issuer}/protocol/openid-connect/token"
        self.jwks_url = f"{self.issuer}/protocol/openid-connect/certs"
        self.command = [
            *(home / "bin/kc.sh", "start", "--optimized", "--cache=local", "--http-enabled=true"),
            *(f"--http-host={self.host}", f"--http-port={port}", "--hostname-strict=false"),
        ]
        self.environment = {
            "JAVA_OPTS": " ".join([*FAST_STARTUP, FAST_FRAMEWORK_STARTUP]),
            "KC_BOOTSTRAP_ADMIN_USERNAME": "admin",
            "KC_BOOTSTRAP_ADMIN_PASSWORD": password("keycloak"),
        }

    def start(self):
        super().start()
        self._admin("POST", "", {"realm": "test", "enabled": True, "clients": CLIENTS})

    def probe(self):
        self._admin_token()

    def broker_settings(self, principal_claim="azp"):
        """Keycloak's subject is a UUID, so the default principal is the name of the client."""
        return oauth_settings(self.jwks_url, self.issuer, principal_claim)

    def add_browser_client(self, name, redirect_url):
        """Adds a client that uses the authorization code flow with PKCE, and the claim `groups`."""
        client = _client(name) | {"redirectUris": [redirect_url]}
        client["attributes"] = {"pkce.code.challenge.method": "S256"}
        client["protocolMappers"].append(GROUPS_MAPPER)
        self._admin("POST", "/test/clients", client)

    def add_user(self, name, new_groups=()):
        for group in new_groups:
            self._admin("POST", "/test/groups", {"name": group})

        user = {"username": name, "enabled": True, "email": f"{name}@example.com"}
        user |= {"firstName": name, "lastName": "Example", "groups": list(new_groups)}
        user["credentials"] = [{"type": "password", "value": password(name)}]
        self._admin("POST", "/test/users", user)

    def token(self, client="oauth", host=None):
        """Returns a new access token. Keycloak derives its issuer from the `host` header."""
        form = {"grant_type": "client_credentials", "client_id": client}
        form["client_secret"] = password(client)
        return _request_token(self.token_url, form, {"Host": host} if host else {})

    def login(self, client):
        """Returns a token, and librdkafka's settings for a client that requests its own."""
        return token_login(self.token(client)) | {
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.token.endpoint.url": self.token_url,
            "sasl.oauthbearer.client.id": client,
            "sasl.oauthbearer.client.secret": password(client),
        }

    def public_key(self):
        return json.loads(http(self.issuer))["public_key"]

    def add_signing_key(self):
        """Signs all further tokens with a new key, and returns the IDs of the earlier keys."""
        providers = self._admin("GET", f"/test/components?type={KEY_PROVIDER}")
        earlier = [each["id"] for each in providers if each["providerId"] == "rsa-generated"]
        provider = {"name": "rotated", "providerId": "rsa-generated", "providerType": KEY_PROVIDER}
        config = {"priority": [str(1000 + len(providers))]}
        self._admin("POST", "/test/components", provider | {"config": config})
        return earlier

    def remove_signing_key(self, key_id):
        self._admin("DELETE", f"/test/components/{key_id}")

    def _admin_token(self):
        form = {"grant_type": "password", "client_id": "admin-cli", "username": "admin"}
        form["password"] = password("keycloak")
        return _request_token(f"{self.url}/realms/master/protocol/openid-connect/token", form)

    def _admin(self, method, path, body=None):
        headers = {"Authorization": f"Bearer {self._admin_token()}"}
        headers["Content-Type"] = "application/json"
        data = body and json.dumps(body).encode()
        return json.loads(http(f"{self.url}/admin/realms{path}", method, data, headers) or "null")


def _request_token(url, form, headers=None):
    return json.loads(http(url, "POST", urlencode(form).encode(), headers))["access_token"]
