"""Inspects the brokers' certificates and advertised addresses over plain TLS sockets."""

import re
import socket
import ssl
import struct
from contextlib import contextmanager

TIMEOUT_S = 10


def certificates(pem):
    """Returns the set of certificates in PEM text."""
    return set(re.findall(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", pem, re.S))


@contextmanager
def tls_connection(address, trusted, name=None, credentials=None):
    """Yields a TLS socket.

    The broker's certificate must chain to the PEM text `trusted`, unless that is None, and must be
    valid for `name`, which defaults to the address's host. `credentials` has a client certificate.
    """
    host, _, port = address.rpartition(":")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if trusted is None:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    else:
        context.load_verify_locations(cadata=trusted)
    if credentials:
        context.load_cert_chain(credentials.path("user.crt"), credentials.path("user.key"))
    with socket.create_connection((host, int(port)), TIMEOUT_S) as plain:
        with context.wrap_socket(plain, server_hostname=name or host) as connection:
            yield connection


def served_certificate(address, trusted, name=None):
    with tls_connection(address, trusted, name) as connection:
        return connection.getpeercert()


def advertised_addresses(connection):
    """Sends a Metadata request. Returns each broker's address by its ID, or None if the broker
    ends the connection instead, which is how TLS 1.3 rejects a client certificate.
    """
    # Version 4, without a client ID and without topics.
    request = struct.pack(">hhihi?", 3, 4, 1, -1, 0, False)
    try:
        connection.sendall(struct.pack(">i", len(request)) + request)
        with connection.makefile("rb") as stream:
            size = stream.read(4)
            response = stream.read(int.from_bytes(size))
    except ssl.SSLError, ConnectionError:
        return None
    if not response:
        return None
    # The brokers follow the correlation ID and the throttle time.
    addresses, offset = {}, 12
    for _ in range(int.from_bytes(response[8:12])):
        broker, length = struct.unpack_from(">ih", response, offset)
        host, port, rack_length = struct.unpack_from(f">{length}sih", response, offset + 6)
        addresses[broker] = f"{host.decode()}:{port}"
        offset += 12 + length + max(rack_length, 0)
    return addresses


def accepts_certificate(address, credentials):
    """Returns whether a broker serves a client, which does not verify the broker in turn."""
    with tls_connection(address, None, credentials=credentials) as connection:
        return advertised_addresses(connection) is not None
