"""A cluster that another region reaches over a slow link, which a test can cut."""

import socket
import threading
import time
from contextlib import ExitStack, suppress
from queue import SimpleQueue
from socketserver import BaseRequestHandler, ThreadingTCPServer

from harness import Cluster


class Region(Cluster):
    """Local clients use `bootstrap`, and those in the other region use `remote_bootstrap`.

    Each broker has a second listener, which advertises a proxy. Unlike netem, the proxy needs
    neither root nor a kernel module.
    """

    one_way_delay_s = 0.05

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        # While this event is clear, connections stay open and carry nothing.
        self.link_is_up = threading.Event()
        self.link_is_up.set()
        self._proxies = ExitStack()
        self.remote_bootstrap = ",".join(map(self._add_remote_listener, self.nodes.values()))

    def close(self):
        super().close()
        self.link_is_up.set()
        self._proxies.close()

    def _start_proxy(self, host, port):
        """Returns an address at which the port is reachable over the link."""
        proxy = self._proxies.enter_context(Proxy((host, 0), DelayedConnection))
        proxy.broker_address = host, port
        proxy.link_is_up = self.link_is_up
        proxy.delay_s = self.one_way_delay_s
        threading.Thread(target=proxy.serve_forever, args=[0.05]).start()
        self._proxies.callback(proxy.shutdown)
        return "%s:%d" % proxy.server_address

    def _add_remote_listener(self, node):
        port = self.ports.take()
        address = self._start_proxy(node.host, port)
        node.settings["listeners"] += f",REMOTE://{node.host}:{port}"
        node.settings["advertised.listeners"] += f",REMOTE://{address}"
        node.settings["listener.security.protocol.map"] += ",REMOTE:PLAINTEXT"
        return address


class Proxy(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 64


class DelayedConnection(BaseRequestHandler):
    def handle(self):
        with suppress(OSError), socket.create_connection(self.server.broker_address) as broker:
            responses = _start_thread(self._forward, broker, self.request)
            self._forward(self.request, broker)
            responses.join()

    def _forward(self, sender, receiver):
        """Delays each chunk from its arrival, so that the delay does not limit the throughput."""
        in_flight = SimpleQueue()
        _start_thread(_receive, sender, in_flight, self.server.delay_s)

        with suppress(OSError):
            receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, chunk in iter(in_flight.get, None):
                time.sleep(max(0, due - time.monotonic()))
                self.server.link_is_up.wait()
                receiver.sendall(chunk)
            receiver.shutdown(socket.SHUT_RDWR)


def _receive(sender, in_flight, delay_s):
    with suppress(OSError):
        while chunk := sender.recv(1 << 16):
            in_flight.put((time.monotonic() + delay_s, chunk))
    in_flight.put(None)


def _start_thread(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread
