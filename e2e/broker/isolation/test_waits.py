"""A request that waits for other requests holds no memory that they need."""

import struct
import time

import pytest
from broker.security.raw_client import protocol
from harness import wait_until
from harness.protocol import batch

pytestmark = pytest.mark.millrace_only("Apache Kafka has no limits for each principal")

GROUP = "mallory-static"
INVALID_TIMESTAMP = 32


def join_request(instance, protocols, metadata=b"", member_id=""):
    body = {"GroupId": GROUP, "GroupInstanceId": instance, "MemberId": member_id}
    body |= {"SessionTimeoutMs": 300_000, "RebalanceTimeoutMs": 300_000, "ProtocolType": "test"}
    body["Protocols"] = [{"Name": name, "Metadata": metadata} for name in protocols]
    return "JoinGroup", 6, body


def test_static_member_holds_no_response_memory_during_a_rebalance(start_shared_cluster):
    administrator, tenant, _ = start_shared_cluster(nodes=1)
    leader, follower = tenant.connect(1), tenant.connect(1)

    def is_rebalancing():
        [group] = tenant.request(1, "DescribeGroups", 5, {"Groups": [GROUP]})["Groups"]
        return group["GroupState"] == "PreparingRebalance"

    member_id = leader.request(*join_request("leader", "ab"))["MemberId"]
    follower.send(*join_request("follower", "ab"))
    wait_until("the follower has joined", is_rebalancing)
    joined = leader.request(*join_request("leader", "ab", bytes(100_000), member_id))
    sync = {"GroupId": GROUP, "MemberId": member_id, "GenerationId": joined["GenerationId"]}
    assert leader.request("SyncGroup", 4, sync)["ErrorCode"] == 0

    # The new protocol requires a rebalance, which the leader never joins.
    follower.send(*join_request("follower", "b"))
    wait_until("the follower has rejoined", is_rebalancing)
    wait_until(
        "the join holds no memory",
        lambda: "responses" not in administrator.pools_held_by("User:mallory"),
        10,
    )


def test_pipelined_requests_with_many_invalid_records_are_answered(start_shared_cluster):
    _, _, tenant = start_shared_cluster(nodes=1)
    now_ms = int(time.time() * 1000)
    valid, invalid = batch([b""], now_ms), batch([b""] * 1000, now_ms * 1000)
    connections = [tenant.connect(1) for _ in range(20)]
    # The first response of a connection is the last to be ready, because it waits for a commit.
    frames = []
    for batches in [[valid, invalid], *[[invalid]] * 4]:
        partitions = [{"Index": 0, "Records": records} for records in batches]
        topics = [{"Name": tenant.topic, "PartitionData": partitions}]
        body = {"Acks": -1, "TimeoutMs": 5000, "TopicData": topics}
        request = protocol().request("Produce", 9, body)
        frames.append(struct.pack(">i", len(request)) + request)
    for _ in range(10):
        for connection in connections:
            connection.socket.sendall(b"".join(frames))
        for connection in connections * len(frames):
            [topic] = connection.receive("Produce", 9)["Responses"]
            assert topic["PartitionResponses"][-1]["ErrorCode"] == INVALID_TIMESTAMP
