"""Connections that never finish authenticating."""

import resource
import ssl
import struct
import time
from contextlib import ExitStack, suppress

import pytest
from harness.security import sasl_login

from .administration import new_topic
from .raw_client import NONE, Connection, connect, is_closed, open_socket, tls_context

STALLED_CONNECTIONS = 1000
# The default of millrace.authentication.timeout.ms.
AUTHENTICATION_TIMEOUT_S = 10
# A client that had to wait for a stalled connection to time out would exceed this limit.
DELAY_LIMIT_S = 2


def only_tcp(config):
    return open_socket(config)


def half_a_client_hello(config):
    output = ssl.MemoryBIO()
    tls = tls_context(config).wrap_bio(ssl.MemoryBIO(), output, server_hostname="127.0.0.1")
    with suppress(ssl.SSLWantReadError):
        tls.do_handshake()
    connection = open_socket(config)
    connection.sendall(output.read(output.pending // 2))
    return connection


def half_a_sasl_exchange(config):
    connection = Connection(config)
    connection.sasl_handshake("SCRAM-SHA-512")
    connection.sasl_step("n,,n=alice,r=nonce")
    return connection.socket


STALLS = (only_tcp, half_a_client_hello, half_a_sasl_exchange)


@pytest.fixture
def config(cluster):
    return cluster.client_config(sasl_login("alice"), node=cluster.nodes[1])


def duration_s(action):
    start = time.monotonic()
    action()
    return time.monotonic() - start


def test_thousand_stalled_handshakes_delay_neither_requests_nor_logins(system, cluster, config):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 2 * STALLED_CONNECTIONS), hard))
    topic = new_topic(cluster, "stalled")

    def write(connection):
        assert connection.produce(topic) == NONE

    def log_in_and_write():
        with connect(config) as connection:
            write(connection)

    with connect(config) as established, ExitStack() as stack:
        write(established)
        stalled = []
        # The slowest kind comes first, so that few connections time out before the last is open.
        for number in range(STALLED_CONNECTIONS):
            stall = STALLS[-1 - number * len(STALLS) // STALLED_CONNECTIONS]
            stalled.append(stack.enter_context(stall(config)))
            if number % 50 == 49:
                assert duration_s(lambda: write(established)) < DELAY_LIMIT_S
                assert duration_s(log_in_and_write) < DELAY_LIMIT_S

        if system.name == "millrace":
            deadline = time.monotonic() + AUTHENTICATION_TIMEOUT_S + DELAY_LIMIT_S
            for connection in stalled:
                assert is_closed(connection, max(0.01, deadline - time.monotonic()))
            write(established)


@pytest.mark.millrace_only("Apache Kafka has no authentication timeout")
def test_authentication_timeout_is_not_extended_by_slow_input(config):
    with ExitStack() as stack:
        start = time.monotonic()
        stalled = [stack.enter_context(stall(config)) for stall in STALLS]
        slow = stack.enter_context(Connection(config)).socket
        slow.sendall(struct.pack(">i", 1000))
        while time.monotonic() < start + AUTHENTICATION_TIMEOUT_S - DELAY_LIMIT_S:
            slow.sendall(b"\0")
            assert not any(is_closed(connection, 0.1) for connection in (*stalled, slow))

        assert all(is_closed(connection, 2 * DELAY_LIMIT_S) for connection in (slow, *stalled))
