"""The consumer lag metric while a partition moves to the group's coordinator."""

import re

import pytest
from harness import wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.http_api import HttpApi
from harness.topic_data import commit
from harness.wire_admin import WireAdmin

from .slow_moves import PAUSED, STALLABLE, fill, stall_moves

PARTITION = ("orders", 0)


def samples(node, series):
    url = f"http://{node.settings['millrace.metrics.listener']}"
    page = HttpApi(url).request("GET", "/metrics").content.decode()
    return [int(value) for value in re.findall(rf"^{re.escape(series)} (\d+)$", page, re.M)]


@pytest.mark.expect_warnings("follower is not catching up")
def test_lag_ignores_the_coordinators_replica_while_it_is_out_of_sync(start_cluster):
    # With one replica of the offsets, the coordinator cannot change.
    settings = PAUSED | {"offsets.topic.replication.factor": 1, "min.insync.replicas": 1}
    cluster = start_cluster(nodes=3, settings=settings)
    admin = WireAdmin(cluster)
    create_topic(cluster, "other")
    commit(cluster, "billing", "other", 0)
    coordinator = cluster.nodes[admin.coordinator("billing")]
    leader = coordinator.id % 3 + 1
    create_topic(cluster, "orders", config=STALLABLE, replica_assignment=[[leader]])
    records = fill(cluster, "orders", mib=1)
    commit(cluster, "billing", "orders", 5)

    stall_moves(Admin(cluster))
    assert not admin.reassign({PARTITION: [coordinator.id]})
    replicas = 'millrace_topic_partitions{topic="orders"}'
    wait_until("the coordinator has a replica", lambda: samples(coordinator, replicas) == [1])
    lag = 'millrace_group_lag_records{group="billing",topic="orders"}'
    # The series is missing from a scrape that the leader does not answer in time.
    assert wait_until("the lag is known", lambda: samples(coordinator, lag)) == [len(records) - 5]
    assert admin.partitions(["orders"])[PARTITION].in_sync == [leader]
