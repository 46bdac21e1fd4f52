"""A new connection whose responses are recorded, for the cases of the SASL state machine."""

import base64
import hashlib
import hmac

from harness.protocol import CLOSED

from ..errors import codes
from .sandbox import plain_token

# The last request of a conversation is denied if an ordinary user has logged in.
AUTHENTICATED = codes("CLUSTER_AUTHORIZATION_FAILED")
FAILED, ILLEGAL_STATE = codes("SASL_AUTHENTICATION_FAILED"), codes("ILLEGAL_SASL_STATE")
UNSUPPORTED = codes("UNSUPPORTED_SASL_MECHANISM")
SCRAM_HASHES = {"SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512"}


def salted_password(mechanism, password, salt, iterations):
    return hashlib.pbkdf2_hmac(SCRAM_HASHES[mechanism], password.encode(), salt, iterations)


class Conversation:
    """Each step returns the conversation, and does nothing once the connection is closed."""

    def __init__(self, broker, listener="CLIENT"):
        self.protocol, self.connection = broker.protocol, broker.open_connection(listener)
        self.steps, self.last = {}, None

    def exchange(self, name, frame, decode):
        if self.last != CLOSED:
            self.connection.send(frame)
            data = self.connection.receive()
            self.last = data if isinstance(data, str) else decode(data)
            self.steps[f"{len(self.steps) + 1} {name}"] = summary(self.last)
        return self

    def request(self, api, version, **body):
        frame = self.protocol.request(api, version, body)
        return self.exchange(
            api, frame, lambda data: self.protocol.decode_response(api, version, data)
        )

    def raw(self, token):
        return self.exchange("token", token, lambda data: {"AuthBytes": data})

    def handshake(self, mechanism="PLAIN", version=1):
        return self.request("SaslHandshake", version, Mechanism=mechanism)

    def authenticate(self, token, version=2):
        return self.request("SaslAuthenticate", version, AuthBytes=token)

    def plain(self, user="alice", version=2):
        return self.handshake().authenticate(plain_token(user), version)

    def scram(self, mechanism, user, password, raw=False, nonce=None, extensions=""):
        """Runs the exchange of RFC 5802. `nonce` replaces the server's in the final message."""
        send, digest = self.raw if raw else self.authenticate, SCRAM_HASHES[mechanism]
        first = f"n={user.replace('=', '=3D').replace(',', '=2C')},r=clientnonce{extensions}"
        self.handshake(mechanism, 0 if raw else 1)
        send(f"n,,{first}".encode())
        if isinstance(self.last, str) or self.last.get("ErrorCode"):
            return self
        challenge = self.last["AuthBytes"].decode()
        fields = dict(part.split("=", 1) for part in challenge.split(","))
        salted = salted_password(
            mechanism, password, base64.b64decode(fields["s"]), int(fields["i"])
        )
        final = f"c=biws,r={nonce or fields['r']}"
        message = f"{first},{challenge},{final}".encode()
        key = hmac.digest(salted, b"Client Key", digest)
        signature = hmac.digest(hashlib.new(digest, key).digest(), message, digest)
        proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature)))
        send(final.encode() + b",p=" + proof)
        expected = hmac.digest(hmac.digest(salted, b"Server Key", digest), message, digest)
        if isinstance(self.last, dict) and not self.last.get("ErrorCode"):
            self.steps["ServerIsVerified"] = self.last["AuthBytes"] == b"v=" + base64.b64encode(
                expected
            )
        return self

    def finish(self):
        """Returns the steps. A last request shows whether the connection is open and authorized."""
        self.request("ListConfigResources", 0)
        self.connection.socket.close()
        return self.steps


def summary(response):
    if isinstance(response, str):
        return response
    fields = {f: response[f] for f in ("ErrorCode", "SessionLifetimeMs") if f in response}
    if "Mechanisms" in response:
        fields["Mechanisms"] = sorted(response["Mechanisms"])
    if "AuthBytes" in response:
        fields["HasAuthBytes"] = bool(response["AuthBytes"])
    return fields
