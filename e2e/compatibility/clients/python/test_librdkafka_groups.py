"""librdkafka's offset commits and group administration, with the classic protocol."""

from confluent_kafka import (
    OFFSET_INVALID,
    ConsumerGroupState,
    ConsumerGroupType,
    KafkaError,
    TopicPartition,
)
from harness.clients import TIMEOUT_S

from .client import numbered_records, only

pytestmark = only("librdkafka")


def commit(consumer, topic, offset, metadata=""):
    consumer.commit(offsets=[TopicPartition(topic, 0, offset, metadata)], asynchronous=False)


def test_consumer_resumes_from_the_most_recent_commit(client, group_id):
    topic = client.new_topic(2)
    client.send(topic, numbered_records(10))
    for offset in (8, 7):
        commit(client.consumer(group_id=group_id), topic, offset, "schön ✓")
    assert client.committed(group_id) == {0: 7}
    consumer = client.subscriber(topic, group_id)
    assert [record.offset for record in client.poll(consumer, 3)] == [7, 8, 9]
    entries = consumer.committed([TopicPartition(topic, 0), TopicPartition(topic, 1)], TIMEOUT_S)
    assert [entry.offset for entry in entries] == [7, OFFSET_INVALID]


def test_oversized_commit_metadata_is_rejected(client, topic, group_id):
    consumer = client.consumer(group_id=group_id)
    # The limit is 4096, but confluent-kafka 2.17.0 sends one more byte than it is given.
    commit(consumer, topic, 1, "m" * 4095)
    with client.raises(KafkaError.OFFSET_METADATA_TOO_LARGE):
        commit(consumer, topic, 2, "m" * 4097)
    assert client.committed(group_id) == {0: 1}


def test_group_is_described_and_listed_by_state(client, group_id):
    settings = {"group_instance_id": "one", "partition_assignment_strategy": "roundrobin"}
    consumer = client.member(client.new_topic(3), group_id, client_id="described", **settings)
    group = client.describe_group(group_id)
    assert (group.state, group.type) == (ConsumerGroupState.STABLE, ConsumerGroupType.CLASSIC)
    assert group.partition_assignor == "roundrobin"
    (member,) = group.members
    assert (member.client_id, member.group_instance_id) == ("described", "one")
    assert (member.member_id, member.host) == (consumer.memberid(), client.member_host())
    assert {entry.partition for entry in member.assignment.topic_partitions} == {0, 1, 2}
    assert group_id in client.groups(states={group.state}, types={group.type})
    assert group_id not in client.groups(states={ConsumerGroupState.EMPTY})
    consumer.close()
    assert len(client.describe_group(group_id).members) == 1, "a static member must stay"


def test_offsets_can_be_altered_only_in_an_empty_group(client, topic, group_id):
    client.alter_offset(group_id, topic, 42)
    consumer = client.member(topic, group_id)
    with client.raises(KafkaError.UNKNOWN_MEMBER_ID):
        client.alter_offset(group_id, topic, 1)
    consumer.close()
    assert client.committed(group_id) == {0: 42}


def test_only_an_empty_group_is_deleted_with_its_offsets(client, topic, group_id):
    consumer = client.member(topic, group_id)
    commit(consumer, topic, 0)
    with client.raises(KafkaError.NON_EMPTY_GROUP):
        client.delete_group(group_id)
    consumer.close()
    client.delete_group(group_id)
    assert client.committed(group_id) == {}
    with client.raises(KafkaError.GROUP_ID_NOT_FOUND):
        client.delete_group(group_id)
