"""A TCP proxy that delays bytes or holds them back. Unlike netem, it needs no root."""

import socket
import threading
import time
from contextlib import suppress
from queue import SimpleQueue
from socketserver import BaseRequestHandler, ThreadingTCPServer


class Link:
    """One direction between two endpoints, which a test may change at any time."""

    def __init__(self, delay_s=0):
        self.delay_s = delay_s
        # While this event is clear, connections stay open and carry nothing.
        self.is_up = threading.Event()
        self.is_up.set()


class LinkProxy(ThreadingTCPServer):
    """A context manager that forwards the connections to `address` to a port of the same host.

    `find_links` maps a client's host to the `Link` from that client and the `Link` back to it.
    """

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, host, port, find_links):
        super().__init__((host, 0), ProxiedConnection)
        self.address = "%s:%d" % self.server_address
        self.broker_address = host, port
        self.find_links = find_links

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=[0.05]).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class ProxiedConnection(BaseRequestHandler):
    def handle(self):
        to_broker, to_client = self.server.find_links(self.client_address[0])
        with suppress(OSError), socket.create_connection(self.server.broker_address) as broker:
            responses = _start_thread(_forward, broker, self.request, to_client)
            _forward(self.request, broker, to_broker)
            responses.join()


def _forward(sender, receiver, link):
    """Delays each chunk from its arrival, so that the delay does not limit the throughput."""
    in_flight = SimpleQueue()
    _start_thread(_receive, sender, in_flight, link)

    with suppress(OSError):
        receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for due, chunk in iter(in_flight.get, None):
            time.sleep(max(0, due - time.monotonic()))
            link.is_up.wait()
            receiver.sendall(chunk)
        receiver.shutdown(socket.SHUT_RDWR)


def _receive(sender, in_flight, link):
    with suppress(OSError):
        while chunk := sender.recv(1 << 16):
            in_flight.put((time.monotonic() + link.delay_s, chunk))
    in_flight.put(None)


def _start_thread(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread
