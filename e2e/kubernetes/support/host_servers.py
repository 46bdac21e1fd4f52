"""Web servers on the host that pods connect to: a file server and an OpenID Connect provider."""

import http.server
import json
import ssl
import threading

from harness.tokens import AUDIENCE, TokenIssuer

from .commands import run


class FileServer(http.server.ThreadingHTTPServer):
    """A context manager that serves `pages`, which maps paths to bytes."""

    def __init__(self, host, pages):
        super().__init__((host, 0), _Handler)
        self.pages, self.url = pages, f"http://{host}:{self.server_port}"

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class IdentityProvider(FileServer):
    """Serves its metadata and its keys over HTTPS, with the self-signed `certificate`."""

    def __init__(self, host, directory):
        super().__init__(host, {})
        self._issuer = TokenIssuer(directory)
        key, self.certificate = directory / "tls.key", directory / "tls.crt"
        run(
            *("openssl", "req", "-x509", "-nodes", "-newkey", "rsa:2048", "-subj", "/CN=login"),
            *("-addext", f"subjectAltName=IP:{host}", "-addext", "basicConstraints=CA:false"),
            *("-keyout", key, "-out", self.certificate),
        )
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, key)
        # A handshake in `accept` would let one stopped pod block all others.
        self.socket = context.wrap_socket(
            self.socket, server_side=True, do_handshake_on_connect=False
        )
        self.url = f"https://{host}:{self.server_port}"
        metadata = {
            "issuer": self.url,
            "authorization_endpoint": f"{self.url}/authorize",
            "token_endpoint": f"{self.url}/token",
            "jwks_uri": f"{self.url}/keys",
        }
        self.pages["/.well-known/openid-configuration"] = json.dumps(metadata).encode()
        self.pages["/keys"] = (directory / "jwks.json").read_bytes()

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
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        self.wfile.write(page)

    def log_message(self, *_):
        pass
