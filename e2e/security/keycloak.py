"""Keycloak, an OpenID Connect server, with one realm whose clients use client credentials."""

import json
import os
import signal
import subprocess
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import ProxyHandler, Request, build_opener

from harness import wait_until
from harness.ports import PortPool
from harness.security import password

AUDIENCE = "kafka"
START_TIMEOUT_S = 180
REQUEST_TIMEOUT_S = 60
KEY_PROVIDER = "org.keycloak.keys.KeyProvider"
HTTP = build_opener(ProxyHandler({}))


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


class Keycloak:
    def __init__(self, directory):
        self._log_path = directory / "keycloak.log"
        self._ports = PortPool()
        self._port = self._ports.take()
        self._url = f"http://127.0.0.1:{self._port}"
        self._process = None
        self.issuer = f"{self._url}/realms/test"
        self.token_url = f"{self.issuer}/protocol/openid-connect/token"
        self.jwks_url = f"{self.issuer}/protocol/openid-connect/certs"

    def start(self):
        install = Path(__file__).with_name("install-keycloak.sh")
        home = subprocess.check_output([install], text=True).strip()
        command = [
            *(f"{home}/bin/kc.sh", "start", "--optimized", "--cache=local", "--http-enabled=true"),
            *("--http-host=127.0.0.1", f"--http-port={self._port}", "--hostname-strict=false"),
        ]
        environment = {
            "JAVA_OPTS": "-Xmx512M -XX:+UseSerialGC -XX:TieredStopAtLevel=1",
            "KC_BOOTSTRAP_ADMIN_USERNAME": "admin",
            "KC_BOOTSTRAP_ADMIN_PASSWORD": password("keycloak"),
        }
        with self._log_path.open("wb") as log:
            self._process = subprocess.Popen(
                command,
                env=os.environ | environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                # The JVM is a child of kc.sh, so `close` kills the process group.
                start_new_session=True,
            )
        wait_until("Keycloak has started", self._is_serving, START_TIMEOUT_S)
        self._admin("POST", "", {"realm": "test", "enabled": True, "clients": CLIENTS})

    def close(self):
        if self._process:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
        self._ports.close()

    def token(self, client="oauth", host=None):
        """Returns a new access token. Keycloak derives its issuer from the `host` header."""
        form = {"grant_type": "client_credentials", "client_id": client}
        form["client_secret"] = password(client)
        request = Request(self.token_url, urlencode(form).encode(), {"Host": host} if host else {})
        return self._send(request)["access_token"]

    def login(self, client="oauth"):
        """Returns librdkafka's settings for a client that requests its own tokens."""
        return {
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.token.endpoint.url": self.token_url,
            "sasl.oauthbearer.client.id": client,
            "sasl.oauthbearer.client.secret": password(client),
        }

    def public_key(self):
        return self._send(Request(self.issuer))["public_key"]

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
        url = f"{self._url}/realms/master/protocol/openid-connect/token"
        return self._send(Request(url, urlencode(form).encode()))["access_token"]

    def _admin(self, method, path, body=None):
        headers = {"Authorization": f"Bearer {self._admin_token()}"}
        headers["Content-Type"] = "application/json"
        data = body and json.dumps(body).encode()
        return self._send(Request(f"{self._url}/admin/realms{path}", data, headers, method=method))

    def _send(self, request):
        with HTTP.open(request, timeout=REQUEST_TIMEOUT_S) as response:
            return json.loads(response.read() or "null")

    def _is_serving(self):
        if (code := self._process.poll()) is not None:
            raise RuntimeError(f"Keycloak exited with {code}:\n{self._log_path.read_text()}")
        try:
            return self._admin_token()
        except OSError:
            return None
