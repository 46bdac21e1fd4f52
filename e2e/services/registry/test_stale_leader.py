"""No ID is reused while the registry reads from a partition leader that has been replaced.

Until such a broker learns of its successor, it reports its old high watermark and delivers no new
records. A writer that trusted it would miss the latest schemas, and assign their IDs again. In a
real failover that period is too short to hit, so a proxy in front of one broker imitates it.
"""

import threading
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from harness.broker_proxy import FETCH, LIST_OFFSETS, BrokerProxy

from .subjects import numbered, register

pytestmark = pytest.mark.quick

# A writer that does not wait for the missing records would have responded within this time.
STALE_PERIOD_S = 1


class StaleLeaderProxy(BrokerProxy):
    """While `is_current` is clear, holds Fetch responses and repeats old ListOffsets responses."""

    def __init__(self):
        super().__init__()
        self.is_current = threading.Event()
        self.is_current.set()
        self._offsets = {}

    def filter(self, api_key, request, response):
        if api_key == FETCH:
            self.is_current.wait()
        elif api_key == LIST_OFFSETS:
            # The correlation ID ends at byte 12 of a request, and at byte 8 of a response.
            if self.is_current.is_set():
                self._offsets[request[12:]] = response[8:]
            return response[:8] + self._offsets[request[12:]]
        return response


@pytest.fixture
def proxy():
    with StaleLeaderProxy() as proxy:
        yield proxy
        proxy.is_current.set()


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
