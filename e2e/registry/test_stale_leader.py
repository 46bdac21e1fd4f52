"""No ID is reused while the registry reads from a partition leader that has been replaced.

Until such a broker learns of its successor, it reports its old high watermark and delivers no new
records. A writer that trusted it would miss the latest schemas, and assign their IDs again. In a
real failover that period is too short to hit, so a proxy in front of one broker imitates it.
"""

import socket
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer

import pytest

from .subjects import numbered, register

pytestmark = pytest.mark.quick

FETCH, LIST_OFFSETS = 1, 2
# A writer that does not wait for the missing records would have responded within this time.
STALE_PERIOD_S = 1


class StaleLeaderProxy(ThreadingTCPServer):
    """While `is_current` is clear, holds Fetch responses and repeats old ListOffsets responses."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), ProxyConnection)
        self.broker_address = None
        self.is_current = threading.Event()
        self.is_current.set()
        self._offsets = {}

    def intercept(self, node):
        """Returns the settings that make a node's clients connect to the proxy."""
        self.broker_address = (node.host, node.port)
        return {"advertised.listeners": "PLAINTEXT://%s:%d" % self.server_address}

    def filter(self, request, response):
        api_key = int.from_bytes(request[4:6])
        if api_key == FETCH:
            self.is_current.wait()
        elif api_key == LIST_OFFSETS:
            # The correlation ID ends at byte 12 of a request, and at byte 8 of a response.
            if self.is_current.is_set():
                self._offsets[request[12:]] = response[8:]
            return response[:8] + self._offsets[request[12:]]
        return response


class ProxyConnection(StreamRequestHandler):
    def handle(self):
        with (
            suppress(ConnectionError),
            socket.create_connection(self.server.broker_address) as broker,
            broker.makefile("rb") as responses,
        ):
            while request := read_frame(self.rfile):
                broker.sendall(request)
                self.wfile.write(self.server.filter(request, read_frame(responses)))


def read_frame(stream):
    size = stream.read(4)
    return size + stream.read(int.from_bytes(size))


@pytest.fixture
def proxy():
    with StaleLeaderProxy() as proxy:
        threading.Thread(target=proxy.serve_forever, args=[0.05]).start()
        yield proxy
        proxy.is_current.set()
        proxy.shutdown()


@pytest.mark.parametrize("replicas", [1, 2], ids=["same-writer", "new-writer"])
def test_id_is_not_reused_after_a_leader_change(proxy, start_cluster, start_registry, replicas):
    cluster = start_cluster(node_settings=proxy.intercept)
    registries = [start_registry(cluster).registry for _ in range(replicas)]
    writer, next_writer = registries[0], registries[-1]
    assert register(writer, "first", numbered(1)) == 1
    assert next_writer.get("/subjects") == writer.get("/subjects") == ["first"]

    proxy.is_current.clear()
    assert register(writer, "second", numbered(2)) == 2
    assert next_writer.get("/subjects") == ["first"], "the proxy did not hide the second schema"
    with ThreadPoolExecutor(1) as pool:
        third = pool.submit(register, next_writer, "third", numbered(3))
        wait([third], STALE_PERIOD_S)
        proxy.is_current.set()
        assert third.result() == 3
