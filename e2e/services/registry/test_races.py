"""Races that last for one round trip to the broker. A proxy holds the response to extend them."""

import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager

import pytest
from harness import wait_until
from harness.broker_proxy import END_TXN, FETCH, LIST_OFFSETS, PRODUCE, BrokerProxy
from harness.gateway import gateway_replicas

from .subjects import numbered, register

pytestmark = pytest.mark.quick

# The time for a step inside the gateway that a test cannot observe. If the step takes longer, the
# test misses the race and passes.
STEP_S = 0.5


class HoldingProxy(BrokerProxy):
    def __init__(self):
        super().__init__()
        self._holds = {}

    @contextmanager
    def holding(self, api_key, only_first=False):
        """Holds the responses of an API. Yields a function that tells whether one has arrived."""
        arrived, released = threading.Event(), threading.Event()
        self._holds[api_key] = (arrived, released, only_first)
        try:
            yield arrived.is_set
        finally:
            released.set()

    def filter(self, api_key, request, response):
        if hold := self._holds.get(api_key):
            arrived, released, only_first = hold
            if not (only_first and arrived.is_set()):
                arrived.set()
                released.wait()
        return response


@pytest.fixture
def proxy():
    with HoldingProxy() as proxy:
        yield proxy


@pytest.fixture
def cluster(proxy, start_cluster):
    return start_cluster(node_settings=proxy.intercept)


@pytest.mark.expect_warnings("the schema registry is unavailable: its writer failed")
def test_deletion_with_an_unknown_outcome_is_not_repeated(proxy, cluster, tmp_path):
    with gateway_replicas(cluster, tmp_path) as (writer, survivor), ThreadPoolExecutor(1) as pool:
        for number in (1, 2, 3):
            register(writer.registry, "orders", numbered(number))
        registry, versions = survivor.registry, "/subjects/orders/versions"
        with proxy.holding(END_TXN) as has_arrived:
            deletion = pool.submit(registry.request, "DELETE", f"{versions}/latest")
            wait_until("the broker has committed the deletion", has_arrived)
            writer.kill()
        response = deletion.result()
        wait_until("version 3 is deleted", lambda: 3 not in registry.get(versions))
        assert registry.get(versions) == [1, 2]
        response.assert_error(503, 50301)


def test_disconnect_of_a_client_leaves_no_transaction_open(proxy, empty_gateway):
    registry = empty_gateway.registry
    register(registry, "first", numbered(1))
    with proxy.holding(PRODUCE) as has_arrived, closing(registry.connect()) as connection:
        headers = {"Content-Type": "application/json"}
        connection.request("POST", "/subjects/second/versions", json.dumps(numbered(2)), headers)
        wait_until("the transaction is open", has_arrived)
        connection.sock.shutdown(socket.SHUT_WR)
        assert connection.sock.recv(1) == b"", "the gateway did not cancel the request"
    # This change waits for the previous one, which keeps its ID only if it is committed.
    assert register(registry, "third", numbered(3)) == 3


@pytest.mark.expect_warnings("reading its latest changes timed out")
def test_read_does_not_share_an_earlier_lookup_of_the_end_offset(proxy, cluster, start_registry):
    writer, reader = (start_registry(cluster).registry for _ in range(2))
    register(writer, "first", numbered(1))
    for registry in (writer, reader):
        wait_until("the replica has the first schema", lambda: registry.get("/subjects"))
    with ThreadPoolExecutor(2) as pool, proxy.holding(FETCH):
        with proxy.holding(LIST_OFFSETS, only_first=True) as has_arrived:
            pool.submit(reader.get, "/subjects")
            wait_until("the broker has reported the old end offset", has_arrived)
            schema_id = register(writer, "second", numbered(2))
            read = pool.submit(reader.request, "GET", f"/schemas/ids/{schema_id}")
            wait([read], STEP_S)
        # The reader cannot fetch the schema, so it must time out. Clients treat 404 as permanent.
        read.result().assert_error(503, 50301)
