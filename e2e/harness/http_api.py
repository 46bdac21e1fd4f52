"""A client of an HTTP API with JSON bodies and server-sent events."""

import base64
import http.client
import json
import time
from contextlib import closing, contextmanager
from typing import NamedTuple
from urllib.parse import urlencode, urlsplit

from .security import password

TIMEOUT_S = 90


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    content: bytes

    @property
    def json(self):
        """The parsed body, or None if the body is empty."""
        return json.loads(self.content or "null")

    def assert_error(self, status, error_code=None, mentions=""):
        """Checks the status, and the `error_code` and `message` of the body."""
        assert self.status == status, f"expected {status}, got {self.status}: {self.content[:500]}"
        body = self.json
        assert isinstance(body["error_code"], int) and body["message"], body
        assert error_code in (None, body["error_code"]), f"expected {error_code}: {body}"
        assert mentions in body["message"], f"expected a mention of {mentions}: {body}"


class Event(NamedTuple):
    name: str
    data: dict
    id: str | None


class HttpApi:
    """Opens one connection for each request, follows no redirects and keeps no cookies.

    `url` may end with a path prefix. `tls` is an ssl.SSLContext. `source` is the local host and
    port to connect from.
    """

    def __init__(self, url, tls=None, headers=None, timeout_s=TIMEOUT_S, source=None):
        self.url, self.tls, self.headers, self.timeout_s = url, tls, headers or {}, timeout_s
        self.source = source

    def with_headers(self, headers):
        """Returns a client that also sends these headers. None removes a header."""
        return HttpApi(self.url, self.tls, self.headers | headers, self.timeout_s, self.source)

    def below(self, prefix):
        return HttpApi(self.url + prefix, self.tls, self.headers, self.timeout_s, self.source)

    def as_user(self, user, secret=None):
        login = base64.b64encode(f"{user}:{secret or password(user)}".encode()).decode()
        return self.with_headers({"Authorization": f"Basic {login}"})

    def with_token(self, token):
        return self.with_headers({"Authorization": f"Bearer {token}"})

    def anonymous(self):
        return self.with_headers({"Authorization": None})

    def request(self, method, path, body=None, headers=None, **query):
        """Sends `body` as JSON, or unchanged if it is bytes or an iterator of chunks."""
        with self._send(method, path, body, headers, query) as response:
            return Response(response.status, response.headers, response.read())

    def call(self, method, path, body=None, headers=None, **query):
        """Sends a request that must succeed, and returns the parsed body of the response."""
        response = self.request(method, path, body, headers, **query)
        assert 200 <= response.status < 300, (
            f"{method} {path} returned {response.status}: {response.content[:1000]}"
        )
        return response.json

    def get(self, path, **query):
        return self.call("GET", path, **query)

    @contextmanager
    def events(self, path, headers=None, **query):
        """Yields an iterator of the server-sent events, which fails after the client's timeout."""
        with self._send("GET", path, None, headers, query) as response:
            assert response.status == 200, f"{path} returned {response.status}: {response.read()}"
            assert response.headers.get_content_type() == "text/event-stream"
            yield _parse_events(response, time.monotonic() + self.timeout_s)

    def connect(self):
        address = urlsplit(self.url).netloc
        options = {"timeout": self.timeout_s, "source_address": self.source}
        if self.tls:
            return http.client.HTTPSConnection(address, context=self.tls, **options)
        return http.client.HTTPConnection(address, **options)

    @contextmanager
    def _send(self, method, path, body, headers, query):
        defaults = {} if body is None else {"Content-Type": "application/json"}
        headers = defaults | self.headers | (headers or {})
        if isinstance(body, dict | list):
            body = json.dumps(body).encode()
        target = urlsplit(self.url).path + path
        if query:
            target += "?" + urlencode(
                {_name(name): _text(value) for name, value in query.items()}, True
            )
        with closing(self.connect()) as connection:
            sent = {name: value for name, value in headers.items() if value is not None}
            connection.request(method, target, body, sent)
            with connection.getresponse() as response:
                yield response


def _name(parameter):
    """Allows `from_` for a query parameter whose name is a keyword."""
    return parameter.removesuffix("_")


def _text(value):
    return json.dumps(value) if isinstance(value, bool) else value


def _parse_events(lines, deadline):
    fields = {}
    for line in lines:
        assert time.monotonic() < deadline, "timed out waiting for the end of the events"
        name, _, value = line.decode().rstrip("\r\n").partition(":")
        if name:
            fields[name] = value.removeprefix(" ")
        elif not line.strip():
            if "data" in fields:
                yield Event(fields.get("event"), json.loads(fields["data"]), fields.get("id"))
            fields = {}
