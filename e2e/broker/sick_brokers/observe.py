"""Reads the leaders, the health and the readiness of a cluster from a broker of the test's choice.

A sick broker's own view may be stale, so `WireAdmin`, which asks any broker, is of no use here.
"""

import json
from contextlib import suppress
from typing import NamedTuple
from urllib.error import HTTPError

from harness import assert_stays, wait_until
from harness.metrics import metric
from harness.protocol import CLOSED, Connection, checked_in_protocol
from harness.server import http
from harness.wire_admin import WireAdmin
from harness.wire_client import GROUP_KEY, TIMEOUT_S, WireClient
from services.millracectl.runner import Millracectl

POLL_INTERVAL_S = 0.5
ALL_TOPICS = {"Topics": None, "AllowAutoTopicCreation": False}


class Leader(NamedTuple):
    broker: int
    epoch: int


def peers(cluster, node):
    return [other for other in cluster.nodes.values() if other is not node]


def pick_broker(cluster, role="follower"):
    """Returns the active controller for the role "controller", and otherwise another broker."""
    admin = WireAdmin(cluster)

    def active_controller():
        with suppress(OSError):
            return cluster.nodes.get(admin.active_controller())

    controller = wait_until("a controller is active", active_controller)
    return controller if role == "controller" else peers(cluster, controller)[-1]


def leaders(observer):
    """Maps all partitions, including the internal ones, to their `Leader`."""
    metadata = WireClient(observer.address).send(observer.address, "Metadata", 9, ALL_TOPICS)
    return {
        (topic["Name"], partition["PartitionIndex"]): Leader(
            partition["LeaderId"], partition["LeaderEpoch"]
        )
        for topic in metadata["Topics"]
        for partition in topic["Partitions"]
    }


def led_by(node, observer):
    return {
        partition for partition, leader in leaders(observer).items() if leader.broker == node.id
    }


def wait_until_others_lead(cluster, node, timeout_s=60):
    """Waits until both peers of the node report that each partition is led by one of them."""
    others = peers(cluster, node)

    def remaining():
        return {
            partition
            for observer in others
            for partition, leader in leaders(observer).items()
            if leader.broker in (node.id, -1)
        }

    try:
        description = f"brokers other than {node.id} lead all partitions"
        wait_until(description, lambda: not remaining(), timeout_s, POLL_INTERVAL_S)
    except TimeoutError as error:
        raise TimeoutError(f"{error}: {sorted(remaining())}") from None


def assert_leads_nothing(cluster, node, duration_s):
    observer = peers(cluster, node)[0]
    assert_stays(f"broker {node.id} leads nothing", lambda: not led_by(node, observer), duration_s)


def elections(node):
    """Returns how often the node has become a partition's leader since its start."""
    return metric(node, "millrace_leader_elections_total")


def has_symptom(node, symptom):
    return metric(node, f'millrace_broker_symptom{{symptom="{symptom}"}}') == 1


def is_ready(node):
    try:
        http(f"http://{node.settings['millrace.metrics.listener']}/readyz")
    except HTTPError as error:
        error.close()
        return False
    return True


def turns_clients_away(node):
    """Returns whether the node closes a connection that asks for metadata or for a coordinator."""
    protocol = checked_in_protocol()
    requests = [
        protocol.request("Metadata", 9, ALL_TOPICS),
        protocol.request("FindCoordinator", 3, {"Key": "any", "KeyType": GROUP_KEY}),
    ]
    for request in requests:
        with Connection(node.address, TIMEOUT_S) as connection:
            connection.send(request)
            if connection.receive() == CLOSED:
                return True
    return False


def health(cluster, bootstrap):
    """Returns the report of `millracectl cluster health`, which knows only the node `bootstrap`."""
    command = f"cluster health -b {bootstrap.address} --timeout 10s -o json"
    result = Millracectl(cluster.directory).attempt(command)
    assert result.stdout, result.stderr
    return json.loads(result.stdout)


def wait_until_healthy(cluster, bootstrap):
    def is_healthy():
        return health(cluster, bootstrap)["status"] == "healthy"

    wait_until("the cluster is healthy", is_healthy, interval_s=POLL_INTERVAL_S)
