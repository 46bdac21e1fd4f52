"""An HTTP proxy in front of the catalog, which injects faults and checks credentials."""

import hashlib
import hmac
import json
import re
import secrets
import threading
from base64 import b64encode
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, quote, urlsplit

from harness import wait_until

TOKEN_PATH = "/v1/oauth/tokens"
TABLE_PATH = re.compile(r"/v1/namespaces/[^/]+/tables(/[^/]+)?")
SIGNATURE = re.compile(
    r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\S+), ?SignedHeaders=(\S+), ?Signature=(\w+)"
)
MAX_DELAY_S = 120


class CommitFault:
    """A fault for one request that adds a snapshot."""

    def __init__(self, is_delayed, drops_response):
        self.drops_response = drops_response
        self.has_arrived, self.released = False, threading.Event()
        # The status of the catalog's response, once the proxy has forwarded the request.
        self.status = None
        if not is_delayed:
            self.released.set()

    def wait_for_arrival(self):
        wait_until("a commit has reached the proxy", lambda: self.has_arrived)

    def finish(self):
        """Lets the commit reach the catalog, and returns the status of the catalog's response."""
        self.released.set()
        return wait_until("the catalog has answered the commit", lambda: self.status)


class OAuth:
    """Issues tokens for the client credentials grant, and accepts each until `revoke_all`."""

    def __init__(self, client, secret, lifetime_s):
        self._login = "Basic " + b64encode(f"{client}:{secret}".encode()).decode()
        self._lifetime_s, self._valid, self.issued = lifetime_s, set(), 0

    def issue(self, request, body):
        grant = dict(parse_qsl(body.decode())).get("grant_type")
        if grant != "client_credentials" or request.headers["Authorization"] != self._login:
            return 401, {"error": "invalid_client"}

        token = secrets.token_hex()
        self._valid.add(f"Bearer {token}")
        self.issued += 1
        return 200, {"access_token": token, "token_type": "bearer", "expires_in": self._lifetime_s}

    def revoke_all(self):
        self._valid.clear()

    def accepts(self, request, _body):
        return request.headers["Authorization"] in self._valid


class SignatureV4:
    """Verifies AWS Signature Version 4, as the services other than S3 do."""

    def __init__(self, key_id, secret, region, service):
        self._key_id, self._secret = key_id, secret
        self._scope = [region, service, "aws4_request"]

    def accepts(self, request, body):
        if not (found := SIGNATURE.fullmatch(request.headers.get("Authorization", ""))):
            return False
        key_id, scope, signed_headers, signature = found.groups()
        time, names = request.headers["x-amz-date"], signed_headers.split(";")
        expected_scope = [time[:8], *self._scope]
        if key_id != self._key_id or scope.split("/") != expected_scope or "host" not in names:
            return False

        # The canonical request encodes the path a second time.
        url = urlsplit(request.path)
        query = sorted(parse_qsl(url.query, keep_blank_values=True))
        canonical = [
            request.command,
            quote(url.path),
            "&".join(f"{quote(name, '')}={quote(value, '')}" for name, value in query),
            "".join(f"{name}:{request.headers[name].strip()}\n" for name in names),
            signed_headers,
            hashlib.sha256(body).hexdigest(),
        ]
        digest = hashlib.sha256("\n".join(canonical).encode()).hexdigest()

        # The signing key is a chain of HMACs over the scope, and the signature is one more link.
        key = f"AWS4{self._secret}".encode()
        for text in [*expected_scope, f"AWS4-HMAC-SHA256\n{time}\n{scope}\n{digest}"]:
            key = hmac.digest(key, text.encode(), "sha256")
        return key.hex() == signature


class CatalogProxy(ThreadingHTTPServer):
    """A context manager that forwards every request, until a test sets one of these attributes:

    - `authentication` is an `OAuth` or a `SignatureV4`.
    - `edit_table` changes the parsed response to each request that creates or loads a table.
    - `forbidden` is a text. Requests whose path contains it get the status 403.
    - `refusal` is a function of a request and its body. It returns an error status, or None.
    - `hanging` is a text. Requests whose path contains it wait until `release_hanging`.
    """

    request_queue_size = 128

    def __init__(self, catalog, host="127.0.0.1"):
        super().__init__((host, 0), _Handler)
        self.url = f"http://{host}:{self.server_port}"
        self.authentication = self.edit_table = self.forbidden = None
        self.refusal = self.hanging = None
        self.hanging_requests, self._released = 0, threading.Event()
        self._api, self._faults, self._lock = catalog.api, [], threading.Lock()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        return self

    def __exit__(self, *_):
        for fault in self._faults:
            fault.released.set()
        self.release_hanging()
        self.shutdown()
        self.server_close()

    def release_hanging(self):
        self.hanging = None
        self._released.set()

    def delay_next_commit(self):
        """The commit reaches the catalog at `finish`, even if its sender has died by then."""
        self._faults.append(CommitFault(is_delayed=True, drops_response=False))
        return self._faults[-1]

    def drop_next_commit_response(self):
        self._faults.append(CommitFault(is_delayed=False, drops_response=True))
        return self._faults[-1]

    def respond(self, request, body):
        """Returns the status and the JSON body for the client, or None to close the connection."""
        path = urlsplit(request.path).path
        if path == TOKEN_PATH:
            return self.authentication.issue(request, body)
        if self.authentication and not self.authentication.accepts(request, body):
            return _error(401, "NotAuthorizedException", "the proxy rejects the credentials")
        if self.forbidden and self.forbidden in path:
            return _error(403, "ForbiddenException", "the proxy forbids this table")
        if self.refusal and (status := self.refusal(request, body)):
            return _error(status, "RESTException", "the proxy refuses this request")
        if self.hanging and self.hanging in path:
            self.hanging_requests += 1
            self._released.wait(MAX_DELAY_S)

        fault = self._take_fault() if b'"add-snapshot"' in body else None
        if fault:
            fault.released.wait(MAX_DELAY_S)
        response = self._api.request(request.command, request.path, body or None)
        if fault:
            fault.status = response.status
            if fault.drops_response:
                return None

        content = response.json
        if self.edit_table and TABLE_PATH.fullmatch(path) and "metadata" in (content or {}):
            self.edit_table(content)
        return response.status, content

    def _take_fault(self):
        with self._lock:
            fault = next((fault for fault in self._faults if not fault.has_arrived), None)
            if fault:
                fault.has_arrived = True
            return fault


class _Handler(BaseHTTPRequestHandler):
    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if not (response := self.server.respond(self, body)):
            return

        status, content = response
        data = b"" if content is None else json.dumps(content).encode()
        # Tests kill workers that wait for a response.
        with suppress(ConnectionError):
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

    do_DELETE = do_GET = do_HEAD = do_POST = forward

    def log_message(self, *_):
        pass


def _error(status, kind, message):
    return status, {"error": {"code": status, "type": kind, "message": message}}
