"""An OpenID Connect provider on the host. It serves its metadata and its keys over HTTPS."""

import http.server
import json
import ssl
import threading

from host_clients import new_directory
from kubernetes import host_address, run

# isort: split
from harness.tokens import AUDIENCE, TokenIssuer


class IdentityProvider:
    """`certificate` is the path of its self-signed certificate."""

    def __init__(self):
        directory, host = new_directory(), host_address()
        self._issuer = TokenIssuer(directory)
        key, self.certificate = directory / "tls.key", directory / "tls.crt"
        run(
            *("openssl", "req", "-x509", "-nodes", "-newkey", "rsa:2048", "-subj", "/CN=login"),
            *("-addext", f"subjectAltName=IP:{host}", "-addext", "basicConstraints=CA:false"),
            *("-keyout", str(key), "-out", str(self.certificate)),
        )
        server = http.server.ThreadingHTTPServer((host, 0), _Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, key)
        # A handshake in `accept` would let one stopped pod block all others.
        server.socket = context.wrap_socket(
            server.socket, server_side=True, do_handshake_on_connect=False
        )
        self.url = f"https://{host}:{server.server_port}"
        metadata = {
            "issuer": self.url,
            "authorization_endpoint": f"{self.url}/authorize",
            "token_endpoint": f"{self.url}/token",
            "jwks_uri": f"{self.url}/keys",
        }
        server.pages = {
            "/.well-known/openid-configuration": json.dumps(metadata).encode(),
            "/keys": (directory / "jwks.json").read_bytes(),
        }
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def authentication(self, secret):
        """Returns a listener's `authentication`. `secret` holds the certificate as ca.crt."""
        return {
            "type": "oauth",
            "jwksEndpointUri": f"{self.url}/keys",
            "validIssuerUri": self.url,
            "audiences": [AUDIENCE],
            "tlsTrustedCertificates": [{"secretName": secret}],
        }

    def token(self, user):
        return self._issuer.token(user, iss=self.url)


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if not (page := self.server.pages.get(self.path)):
            return self.send_error(404)
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        self.wfile.write(page)

    def log_message(self, *_):
        pass
