"""A client that sends single requests, so that a test controls every step of a connection."""

import base64
import functools
import hashlib
import hmac
import secrets
import socket
import ssl
import struct
import time

from harness.protocol import Protocol, batch

TIMEOUT_S = 60
NONE, TOPIC_AUTHORIZATION_FAILED, UNSUPPORTED_SASL_MECHANISM = 0, 29, 33
SASL_AUTHENTICATION_FAILED = 58


class LoginRejected(Exception):
    """The broker responded to a SASL request with an error code."""

    def __init__(self, code, message=None):
        super().__init__(code, message)
        self.code, self.message = code, message


protocol = functools.cache(Protocol)


def tls_context(config):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(config["ssl.ca.location"])
    if "ssl.key.location" in config:
        context.load_cert_chain(config["ssl.certificate.location"], config["ssl.key.location"])
    if "tls.version" in config:
        context.minimum_version = context.maximum_version = config["tls.version"]
    return context


def open_socket(config):
    host, port = config["bootstrap.servers"].split(",")[0].split(":")
    source = (config["source.host"], 0) if "source.host" in config else None
    connection = socket.create_connection((host, int(port)), TIMEOUT_S, source)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def is_closed(connection, timeout_s):
    """Discards input, and returns whether the broker closes the socket within the timeout."""
    connection.settimeout(timeout_s)
    try:
        while connection.recv(4096):
            pass
    except TimeoutError:
        return False
    except OSError:
        pass
    return True


def connect(config):
    """Returns a connection that has logged in, if the settings include a SASL mechanism."""
    connection = Connection(config)
    try:
        if "sasl.mechanism" in config:
            connection.login(config)
    except BaseException:
        connection.socket.close()
        raise
    return connection


def is_accepted(config):
    """Returns whether a client with these settings can log in and get a response."""
    try:
        with connect(config) as connection:
            return connection.is_served()
    except LoginRejected, ssl.SSLError, ConnectionError:
        return False


class Connection:
    """A connection to the first bootstrap server that has completed only the TLS handshake."""

    def __init__(self, config):
        self.socket = open_socket(config)
        if config["security.protocol"].endswith("SSL"):
            self.socket = tls_context(config).wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.sasl_messages = []
        self.session_lifetime_ms = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def send(self, api, version, body):
        frame = protocol().request(api, version, body)
        try:
            self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        except ssl.SSLEOFError as error:
            raise ConnectionError("the broker closed the connection") from error

    def request(self, api, version, body):
        """Returns the response, or raises ConnectionError if the broker closes the connection."""
        self.send(api, version, body)
        return self.receive(api, version)

    def receive(self, api, version):
        (size,) = struct.unpack(">i", self._receive(4))
        return protocol().decode_response(api, version, self._receive(size))

    def topic_error(self, topic):
        body = {"Topics": [{"Name": topic}], "AllowAutoTopicCreation": False}
        return self.request("Metadata", 9, body)["Topics"][0]["ErrorCode"]

    def is_served(self):
        """Sends a request that needs no rights, and returns whether the broker responds."""
        try:
            return bool(self.request("Metadata", 9, {"Topics": []})["Brokers"])
        except ssl.SSLError, ConnectionError:
            return False

    def send_fetch(self, topic, max_wait_ms=0, replica=-1):
        """Asks for the records of partition 0. `receive_fetch` returns the result."""
        partition = {"Partition": 0, "FetchOffset": 0, "PartitionMaxBytes": 2**20}
        topics = [{"Topic": topic, "Partitions": [partition]}]
        body = {"ReplicaId": replica, "MaxWaitMs": max_wait_ms, "MinBytes": 1, "Topics": topics}
        self.send("Fetch", 11, body)

    def receive_fetch(self):
        return self.receive("Fetch", 11)["Responses"][0]["Partitions"][0]

    def fetch_error(self, topic):
        self.send_fetch(topic)
        return self.receive_fetch()["ErrorCode"]

    def produce(self, topic, partition=0, value=b"value"):
        """Writes one record. Returns the error code, and sets `throttle_time_ms`."""
        data = {"Index": partition, "Records": batch([value], int(time.time() * 1000))}
        topics = [{"Name": topic, "PartitionData": [data]}]
        response = self.request("Produce", 9, {"Acks": -1, "TimeoutMs": 20000, "TopicData": topics})
        self.throttle_time_ms = response["ThrottleTimeMs"]
        return response["Responses"][0]["PartitionResponses"][0]["ErrorCode"]

    def login(self, config):
        """Authenticates, or re-authenticates (KIP-368)."""
        mechanism = config["sasl.mechanism"]
        self.sasl_handshake(mechanism)
        if mechanism == "OAUTHBEARER":
            # A broker that rejects a token sends a challenge, and then the error (RFC 7628).
            if challenge := self.sasl_step(f"n,,\1auth=Bearer {config['token']}\1\1"):
                self.sasl_step("\1")
                raise AssertionError(f"no error followed the challenge {challenge}")
        elif mechanism == "PLAIN":
            self.sasl_step(f"\0{config['sasl.username']}\0{config['sasl.password']}")
        else:
            digest = f"sha{mechanism[-3:]}"
            extensions = ",tokenauth=true" if config.get("tokenauth") else ""
            self._scram(digest, config["sasl.username"], config["sasl.password"], extensions)

    def sasl_handshake(self, mechanism):
        if code := self.request("SaslHandshake", 1, {"Mechanism": mechanism})["ErrorCode"]:
            raise LoginRejected(code)

    def sasl_step(self, message):
        self.sasl_messages.append(message)
        response = self.request("SaslAuthenticate", 2, {"AuthBytes": message.encode()})
        if response["ErrorCode"]:
            raise LoginRejected(response["ErrorCode"], response["ErrorMessage"])
        self.session_lifetime_ms = response["SessionLifetimeMs"]
        return response["AuthBytes"].decode()

    def _scram(self, digest, user, password, extensions):
        """Runs the exchange of RFC 5802."""
        first = f"n={user},r={secrets.token_hex(12)}{extensions}"
        challenge = self.sasl_step(f"n,,{first}")
        fields = dict(field.split("=", 1) for field in challenge.split(","))
        salt = base64.b64decode(fields["s"])
        salted = hashlib.pbkdf2_hmac(digest, password.encode(), salt, int(fields["i"]))
        final = f"c=biws,r={fields['r']}"
        transcript = f"{first},{challenge},{final}".encode()
        client_key = hmac.digest(salted, b"Client Key", digest)
        signature = hmac.digest(hashlib.new(digest, client_key).digest(), transcript, digest)
        proof = bytes(a ^ b for a, b in zip(client_key, signature, strict=True))
        verifier = self.sasl_step(f"{final},p={base64.b64encode(proof).decode()}")
        expected = hmac.digest(hmac.digest(salted, b"Server Key", digest), transcript, digest)
        assert verifier == f"v={base64.b64encode(expected).decode()}"

    def _receive(self, count):
        data = b""
        while len(data) < count:
            if not (part := self.socket.recv(count - len(data))):
                raise ConnectionError("the broker closed the connection")
            data += part
        return data
