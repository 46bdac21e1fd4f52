"""A task's connections to Kafka, which break while it commits in the background."""

import threading

import pytest
from harness import wait_until
from harness.broker_proxy import API_VERSIONS, METADATA, BrokerProxy
from harness.wait import assert_stays

from .lake import CONNECTOR, topic_paused


class SlowReconnectionProxy(BrokerProxy):
    """Once armed, breaks the task's next lookup, and delays new connections until `released`."""

    def __init__(self):
        super().__init__()
        self.is_armed = self.has_broken = False
        self.released = threading.Event()

    def filter(self, api_key, request, response):
        if f"connector-consumer-{CONNECTOR}".encode() not in request:
            return response

        if api_key == METADATA and self.is_armed and not self.has_broken:
            self.has_broken = True
            raise ConnectionError
        if api_key == API_VERSIONS and self.has_broken:
            self.released.wait()
        return response


@pytest.fixture
def broker_proxy():
    with SlowReconnectionProxy() as proxy:
        yield proxy
        proxy.released.set()


@pytest.fixture
def cluster(programs, start_cluster, broker_proxy):
    return start_cluster(node_settings=broker_proxy.intercept)


@pytest.mark.expect_warnings(topic_paused("closed by the broker"))
def test_task_does_not_wait_for_a_connection_that_its_own_commit_is_opening(lake, broker_proxy):
    for topic in ("events", "transactions"):
        lake.create_topic(topic, range(5))
    lake.start_sink(worker_settings={"bootstrap.servers": "%s:%d" % broker_proxy.server_address})
    for topic in ("events", "transactions"):
        lake.wait_for_commit(topic)

    def assert_commit_waits(duration_s):
        assert_stays(
            "the commit waits", lambda: lake.stored_offsets("events") == {0: 5}, duration_s
        )

    # A commit begins with a lookup of the topic's ID. Its retry must open a new connection.
    broker_proxy.is_armed = True
    lake.send("events", [5])
    wait_until("a lookup has failed", lambda: broker_proxy.has_broken)
    assert_commit_waits(3)

    # The task itself looks up offsets when it skips a transaction's markers.
    lake.send_in_transactions("transactions", [5])
    assert_commit_waits(1)
    broker_proxy.released.set()

    for topic in ("events", "transactions"):
        lake.assert_arrives(topic, range(6))
