"""A proxy in front of one broker, with which a test delays or changes responses."""

import socket
import threading
from contextlib import suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer

PRODUCE = 0
FETCH = 1
LIST_OFFSETS = 2
METADATA = 3
API_VERSIONS = 18
END_TXN = 26
DESCRIBE_CONFIGS = 32
DESCRIBE_CLUSTER = 60


class BrokerProxy(ThreadingTCPServer):
    """Use it as a context manager. A subclass implements `filter`."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), ProxyConnection)
        self.broker_address = None

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=[0.05]).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def intercept(self, node):
        """Returns the settings that make a node's clients connect to the proxy."""
        self.broker_address = (node.host, node.port)
        return {"advertised.listeners": "PLAINTEXT://%s:%d" % self.server_address}

    def filter(self, api_key, request, response):
        """Returns the frame that the client receives. The broker has handled the request."""
        raise NotImplementedError


class ProxyConnection(StreamRequestHandler):
    def handle(self):
        with (
            suppress(ConnectionError),
            socket.create_connection(self.server.broker_address) as broker,
            broker.makefile("rb") as responses,
        ):
            while request := read_frame(self.rfile):
                broker.sendall(request)
                api_key = int.from_bytes(request[4:6])
                self.wfile.write(self.server.filter(api_key, request, read_frame(responses)))


def read_frame(stream):
    size = stream.read(4)
    return size + stream.read(int.from_bytes(size))
