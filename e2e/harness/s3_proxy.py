"""A proxy between the brokers and an S3 server."""

import re
import select
import socket
import threading
from contextlib import contextmanager, suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer

from .wait import wait_until

REQUEST_LINE = re.compile(rb"(GET|HEAD|PUT|POST|DELETE) (\S+) HTTP/1")
# This is shorter than the timeout of a request, after which a broker would continue anyway.
HOLD_TIMEOUT_S = 20


class StoreProxy(ThreadingTCPServer):
    """Forwards connections to an S3 server, records the requests, and can hold some back."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, store):
        super().__init__(("127.0.0.1", 0), StoreConnection)
        self.store = store
        self.endpoint = f"http://127.0.0.1:{self.server_address[1]}"
        # The method and the target of each request so far.
        self.requests = []
        self.pattern = None
        self.held = []
        self.released = threading.Event()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    @contextmanager
    def holding(self, pattern):
        """Holds the requests that contain `pattern` until the block ends."""
        self.pattern = pattern
        try:
            yield
        finally:
            self.released.set()

    def wait_until_held(self, count):
        wait_until(f"{count} requests are held", lambda: len(self.held) >= count, HOLD_TIMEOUT_S)


class StoreConnection(BaseRequestHandler):
    def handle(self):
        proxy = self.server
        address = proxy.store.host, proxy.store.port
        with suppress(OSError), socket.create_connection(address) as store:
            receivers = {self.request: store, store: self.request}
            while True:
                sender = select.select(list(receivers), [], [])[0][0]
                if not (data := sender.recv(1 << 16)):
                    return
                if sender is self.request and (line := REQUEST_LINE.match(data)):
                    proxy.requests.append((line[1].decode(), line[2].decode()))
                if sender is self.request and proxy.pattern and proxy.pattern in data:
                    proxy.held.append(data)
                    proxy.released.wait()
                receivers[sender].sendall(data)
