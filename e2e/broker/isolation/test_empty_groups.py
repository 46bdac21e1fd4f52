"""An empty group is charged very little, so it must not keep the memory of its former members."""

import functools

from harness.clients import create_topic
from harness.streams_groups import FAST_TASK_ASSIGNMENT, StreamsMember, join_request, subtopology
from harness.wire_client import GROUP_KEY, WireClient

from .administrator import peak_memory_mib


def test_empty_streams_groups_release_the_memory_of_their_tasks(start_cluster, optimized_build):
    cluster = start_cluster(system=optimized_build, settings=FAST_TASK_ASSIGNMENT)
    (broker,) = cluster.nodes.values()
    create_topic(cluster, "input", partitions=1_000)
    client = WireClient(cluster.bootstrap)

    def join_and_leave(group):
        send = functools.partial(
            client.to_coordinator, GROUP_KEY, group, "StreamsGroupHeartbeat", 0
        )
        member = StreamsMember(send, join_request(group, "thread", [subtopology(0, ["input"])]))
        member.wait_for_tasks()
        assert not member.heartbeat(MemberEpoch=-1)["ErrorCode"]

    join_and_leave("first")
    before_mib = peak_memory_mib(broker)
    for number in range(800):
        join_and_leave(f"group-{number}")

    # Keeping the owners of 1,000 tasks for each group would take about 95 MiB.
    assert peak_memory_mib(broker) - before_mib < 50
