"""aiokafka's group membership, offset commits and group administration."""

import pytest
from aiokafka import ConsumerRebalanceListener, TopicPartition, errors
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from aiokafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from aiokafka.coordinator.assignors.sticky.sticky_assignor import StickyPartitionAssignor
from aiokafka.structs import OffsetAndMetadata
from harness import wait_until

from .client import numbered_records, only

pytestmark = only("aiokafka")

ASSIGNORS = [RangePartitionAssignor, RoundRobinPartitionAssignor, StickyPartitionAssignor]


class RecordingListener(ConsumerRebalanceListener):
    def __init__(self):
        self.events = []

    async def on_partitions_revoked(self, revoked):
        self.events.append(f"revoked {len(revoked)}")

    async def on_partitions_assigned(self, assigned):
        self.events.append(f"assigned {len(assigned)}")


def wait_until_each_owns(count, *consumers):
    def is_balanced():
        for consumer in consumers:
            consumer.getmany(timeout_ms=50)
        return all(len(consumer.assignment()) == count for consumer in consumers)

    wait_until(f"each member owns {count} partitions", is_balanced)


def describe(client, group_id):
    (response,) = client.admin.describe_consumer_groups([group_id])
    (group,) = response.to_object()["groups"]
    return group


def test_commit_keeps_its_metadata_and_a_later_member_resumes_from_it(client, group_id):
    topic = client.new_topic(2)
    partition = TopicPartition(topic, 0)
    client.send(topic, numbered_records(10))
    consumer = client.subscriber(topic, group_id)
    assert [record.offset for record in client.poll(consumer, 10)] == list(range(10))
    consumer.commit({partition: OffsetAndMetadata(7, "schön ✓")})
    consumer.close()
    assert client.committed(group_id) == {partition: (7, "schön ✓")}

    consumer = client.subscriber(topic, group_id)
    assert [record.offset for record in client.poll(consumer, 3)] == [7, 8, 9]
    assert [consumer.committed(TopicPartition(topic, n)) for n in (0, 1)] == [7, None]
    consumer.seek_to_committed(partition)
    assert consumer.position(partition) == 7


def test_auto_commit_stores_the_position_when_the_member_leaves(client, topic, group_id):
    client.send(topic, numbered_records(20))
    settings = {"enable_auto_commit": True, "auto_commit_interval_ms": 100_000}
    consumer = client.subscriber(topic, group_id, **settings)
    client.poll(consumer, 20)
    consumer.close()
    assert client.committed(group_id) == {(topic, 0): (20, "")}


@pytest.mark.parametrize("assignor", ASSIGNORS)
def test_second_member_owns_half_of_the_partitions_until_it_leaves(client, group_id, assignor):
    topic, listener = client.new_topic(4), RecordingListener()
    first = client.consumer(group_id=group_id, partition_assignment_strategy=[assignor])
    first.subscribe([topic], listener=listener)
    wait_until_each_owns(4, first)
    second = client.subscriber(topic, group_id, partition_assignment_strategy=[assignor])
    wait_until_each_owns(2, first, second)
    assert len(first.assignment() | second.assignment()) == 4

    client.send(topic, [record for n in range(4) for record in numbered_records(5, partition=n)])
    records = client.poll(first, 10) + client.poll(second, 10)
    expected = {(partition, offset) for partition in range(4) for offset in range(5)}
    assert {(record.partition, record.offset) for record in records} == expected

    second.close()
    wait_until_each_owns(4, first)
    expected = ["assigned 4", "revoked 4", "assigned 2", "revoked 2", "assigned 4"]
    assert listener.events[-5:] == expected


def test_pattern_matches_a_topic_that_is_created_later(client, topic, group_id):
    consumer = client.consumer(group_id=group_id, metadata_max_age_ms=500)
    consumer.subscribe(pattern=f"^{topic}.*$")
    wait_until_each_owns(1, consumer)
    client.create_topic(f"{topic}-later")
    wait_until_each_owns(2, consumer)


def test_no_partition_moves_when_a_static_member_rejoins(client, group_id):
    topic = client.new_topic(2)
    one = client.subscriber(topic, group_id, group_instance_id="one")
    two = client.subscriber(topic, group_id, group_instance_id="two")
    wait_until_each_owns(1, one, two)
    before = one.assignment(), two.assignment()
    one.close()
    one = client.member(topic, group_id, group_instance_id="one")
    assert (one.assignment(), two.assignment()) == before


def test_group_is_described_and_listed_and_an_unknown_group_is_dead(client, group_id):
    settings = {"client_id": "described", "partition_assignment_strategy": [RangePartitionAssignor]}
    consumer = client.subscriber(client.new_topic(3), group_id, **settings)
    wait_until_each_owns(3, consumer)
    group = describe(client, group_id)
    assert (group["error_code"], group["group"], group["state"]) == (0, group_id, "Stable")
    assert (group["protocol_type"], group["protocol"]) == ("consumer", "range")
    (member,) = group["members"]
    assert (member["client_id"], member["client_host"]) == ("described", client.member_host())
    assert (group_id, "consumer") in [entry[:2] for entry in client.admin.list_consumer_groups()]
    consumer.close()
    wait_until("the group is empty", lambda: describe(client, group_id)["state"] == "Empty")
    assert describe(client, "unknown")["state"] == "Dead"


def test_coordinator_is_the_only_broker(client, topic, group_id):
    # The admin client does not retry while the offsets topic is created, but a consumer does.
    client.member(topic, f"{group_id}-other")
    broker = client.admin.describe_cluster()["controller_id"]
    assert client.admin.find_coordinator(group_id) == broker


def test_member_that_exceeds_the_poll_interval_cannot_commit(client, topic, group_id):
    slow = client.member(topic, group_id, max_poll_interval_ms=1_500)
    client.send(topic, numbered_records(3))
    # The second member takes over the only partition, while the first one does not poll.
    client.member(topic, group_id)
    # Either the broker rejects the commit, or the client knows that it has lost the partition.
    with pytest.raises((errors.CommitFailedError, errors.IllegalStateError)):
        slow.commit({TopicPartition(topic, 0): 1})
    assert client.committed(group_id) == {}
