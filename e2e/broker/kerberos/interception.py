"""Intercepts a real client's ticket, to send it late or twice, which no client does itself."""

import socket
import struct
import subprocess
from contextlib import ExitStack

TIMEOUT_S = 60
SASL_AUTHENTICATE_KEY = 36
FIRST_FLEXIBLE_VERSION = 2


def intercept(command_for_port, broker_port):
    """Returns a client's requests up to the one with its ticket, which the broker does not get."""
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(TIMEOUT_S)
        command = command_for_port(listener.getsockname()[1])
        process = stack.enter_context(subprocess.Popen(command))
        stack.callback(process.kill)

        client = stack.enter_context(listener.accept()[0])
        client.settimeout(TIMEOUT_S)
        broker = stack.enter_context(_connect(broker_port))

        requests = [_read_frame(client)]
        while _int16(requests[-1], 4) != SASL_AUTHENTICATE_KEY:
            broker.sendall(requests[-1])
            client.sendall(_read_frame(broker))
            requests.append(_read_frame(client))
        return requests


def send(requests, broker_port):
    """Sends intercepted requests on a new connection, and returns the ticket's error code."""
    with _connect(broker_port) as broker:
        for request in requests:
            broker.sendall(request)
            response = _read_frame(broker)

    is_flexible = _int16(requests[-1], 6) >= FIRST_FLEXIBLE_VERSION
    return _int16(response, 9 if is_flexible else 8)


def _connect(port):
    return socket.create_connection(("127.0.0.1", port), TIMEOUT_S)


def _int16(frame, offset):
    return struct.unpack_from(">h", frame, offset)[0]


def _read_frame(connection):
    # A login has one frame in flight, so the buffer cannot read ahead.
    with connection.makefile("rb") as stream:
        size = stream.read(4)
        return size + stream.read(struct.unpack(">i", size)[0])
