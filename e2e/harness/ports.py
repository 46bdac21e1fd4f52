"""Ports for brokers that must know each other's addresses before they start."""

import itertools
import random
import socket

# Below the ephemeral range, so that an outgoing connection cannot take a stopped broker's port.
PORTS = range(21_000, 31_000)
# Ports are reused as late as possible. A client of a finished test reconnects until it is garbage
# collected, and would cause warnings in the next server on its port. The random start keeps
# concurrent test processes apart.
_candidates = itertools.islice(itertools.cycle(PORTS), random.randrange(len(PORTS)), None)


class PortPool:
    """Hands out free TCP ports on loopback.

    The UDP port of the same number stays bound until `close`. It reserves the port against other
    test processes, including the Rust tests, which follow the same convention.
    """

    def __init__(self):
        self._reservations = []

    def take(self):
        for port in itertools.islice(_candidates, len(PORTS)):
            reservation = socket.socket(type=socket.SOCK_DGRAM)
            try:
                reservation.bind(("127.0.0.1", port))
                socket.create_server(("127.0.0.1", port)).close()
            except OSError:
                reservation.close()
                continue
            self._reservations.append(reservation)
            return port
        raise OSError(f"no free port in {PORTS}")

    def close(self):
        while self._reservations:
            self._reservations.pop().close()
