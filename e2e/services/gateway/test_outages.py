"""The console's API, and the leaders that brokers name, while most brokers are down."""

import socket
import threading
import time
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer

import pytest
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.faults import BROKER_DOWN
from harness.gateway import BROKER_UNREACHABLE
from harness.topic_data import commit, write

pytestmark = pytest.mark.expect_warnings(*BROKER_DOWN, *BROKER_UNREACHABLE)


@pytest.fixture
def cluster(start_cluster):
    """Each broker has the only replica of one partition of "orders"."""
    cluster = start_cluster(nodes=3)
    create_topic(cluster, "orders", 3, replica_assignment=[[1], [2], [3]])
    return cluster


def test_broker_without_a_quorum_names_only_leaders_that_may_be_alive(cluster):
    """A silent broker may serve its clients behind a network partition. A killed one cannot."""
    only_the_last = {"bootstrap.servers": cluster.nodes[3].address}

    def leaders():
        metadata = AdminClient(only_the_last).list_topics("orders", timeout=TIMEOUT_S)
        assert metadata.brokers.keys() == {1, 2, 3}
        partitions = metadata.topics["orders"].partitions
        return [partitions[index].leader for index in sorted(partitions)]

    wait_until("the last broker knows all leaders", lambda: leaders() == [1, 2, 3])
    cluster.nodes[1].kill()
    with cluster.nodes[2].hanging():
        log = cluster.nodes[3].log
        wait_until("both are disconnected", lambda: log().count("broker disconnected") >= 2)
        assert leaders() == [-1, 2, 3]
    cluster.nodes[2].kill()
    wait_until("the second leader is dropped too", lambda: leaders() == [-1, -1, 3])
    write(cluster, "orders", [{"partition": 2}], only_the_last | {"enable.idempotence": False})


def test_overview_reports_the_lost_quorum_to_a_new_gateway(cluster, start_gateway):
    cluster.nodes[2].kill()
    with cluster.nodes[1].hanging():
        rest = start_gateway(cluster).rest

        def overview():
            started = time.monotonic()
            response = rest.request("GET", "/api/cluster")
            assert time.monotonic() - started < 3
            return (
                response.status == 200 and response.json["health"]["quorum"] == "lost" and response
            )

        response = wait_until("the quorum is reported as lost", overview, 30)
    assert "Broker 2 at" in response.headers["X-Millrace-Outage"]
    health, brokers = response.json["health"], response.json["brokers"]
    assert (health["unreachable_brokers"], health["source_broker"]) == ([1, 2], 3)
    assert [(each["is_up"], each["leaders"]) for each in brokers] == [(0, 0), (0, 0), (1, 1)]
    assert (response.json["offline"], response.json["controller"]) == (2, None)


def test_overview_reports_an_outage_that_begins_while_it_waits(cluster, start_gateway):
    rest = start_gateway(cluster).rest
    wait_until("the cluster is healthy", lambda: not rest.get("/api/health")["problems"])
    with cluster.nodes[2].hanging():
        response = rest.request("GET", "/api/cluster")
    assert response.status == 503 or response.json["health"]["unreachable_brokers"] == [2]


def test_dead_dedicated_controller_is_reported(start_cluster, start_gateway):
    cluster = start_cluster(controllers=3)
    rest = start_gateway(cluster).rest
    wait_until("the cluster is healthy", lambda: not rest.get("/api/health")["problems"])
    dead = max(cluster.controllers)
    cluster.controllers[dead].kill()
    expected = [f"Controller {dead} is disconnected from the metadata quorum."]
    wait_until("it is reported", lambda: rest.get("/api/health")["problems"] == expected, 30, 0.2)


def test_lag_history_has_a_gap_while_a_partition_is_offline(cluster, start_gateway):
    write(cluster, "orders", ({"partition": n % 3} for n in range(30)))
    commit(cluster, "billing", "orders", 1, 2, 3)
    group = start_gateway(cluster, metrics=True).rest.below("/api/groups/billing")

    def latest():
        response = group.request("GET", "/lag")
        return response.status == 200 and [each["lag"] for each in response.json["samples"][-1:]]

    wait_until("the lag is known", lambda: latest() == [24], 30, 0.2)
    cluster.nodes[group.get("")["coordinator"] % 3 + 1].kill()
    wait_until("the lag is unknown", lambda: latest() == [None], 60, 0.2)


class SlowProxy(ThreadingTCPServer):
    """Forwards connections to a broker, each after `delay_s`."""

    daemon_threads = True
    delay_s = 0

    def __init__(self, broker):
        super().__init__(("127.0.0.1", 0), SlowConnection)
        self.broker = tuple(broker.rsplit(":", 1))
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class SlowConnection(BaseRequestHandler):
    def handle(self):
        time.sleep(self.server.delay_s)
        with suppress(OSError), socket.create_connection(self.server.broker) as broker:
            threading.Thread(target=forward, args=(broker, self.request), daemon=True).start()
            forward(self.request, broker)


def forward(source, target):
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)


def test_login_that_outlasts_its_page_serves_the_next_request(start_cluster, start_gateway):
    cluster = start_cluster()
    with SlowProxy(cluster.nodes[1].address) as proxy:
        config = {"bootstrap.servers": f"127.0.0.1:{proxy.server_address[1]}"}
        rest = start_gateway(cluster, config=config).rest
        proxy.delay_s = 3
        assert rest.request("GET", "/api/topics").status == 503
        wait_until("a page loads", lambda: rest.request("GET", "/api/topics").status == 200)


def test_slow_login_does_not_postpone_the_report_of_an_outage(cluster, start_gateway):
    with SlowProxy(cluster.nodes[3].address) as proxy:
        config = {"bootstrap.servers": f"127.0.0.1:{proxy.server_address[1]}"}
        rest = start_gateway(cluster, config=config).rest
        proxy.delay_s = 2
        with cluster.nodes[1].hanging(), cluster.nodes[2].hanging():
            started = time.monotonic()
            assert rest.request("GET", "/api/groups/billing").status == 503
            assert time.monotonic() - started < 4


def test_renewed_session_finds_brokers_that_have_all_moved(start_cluster, start_gateway):
    """The session probes the old address until its next login, which is due after 30 seconds."""
    cluster = start_cluster()
    node = cluster.nodes[1]
    with SlowProxy(node.address) as proxy:
        config = {"bootstrap.servers": f"127.0.0.1:{proxy.server_address[1]}"}
        rest = start_gateway(cluster, config=config).rest

        def is_healthy_at_current_port():
            response = rest.request("GET", "/api/cluster")
            return (
                response.status == 200
                and not response.json["health"]["problems"]
                and [broker["port"] for broker in response.json["brokers"]] == [node.port]
            )

        wait_until("the cluster is healthy", is_healthy_at_current_port)
        assert node.stop() == 0
        old_address, node.port = node.address, cluster.ports.take()
        node.address = f"{node.host}:{node.port}"
        for name in ("listeners", "advertised.listeners"):
            node.settings[name] = node.settings[name].replace(old_address, node.address)
        node.start()
        # A slow renewal loses the race against the probe, which reports that no broker responds.
        proxy.broker, proxy.delay_s = (node.host, node.port), 0.5
        wait_until("the moved broker is found", is_healthy_at_current_port, 90, 0.5)
