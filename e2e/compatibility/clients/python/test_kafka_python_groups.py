"""kafka-python's offset commits and group administration."""

import pytest
from kafka import TopicPartition, errors
from kafka.admin import MemberToRemove
from kafka.structs import OffsetAndMetadata

from .client import numbered_records, only

pytestmark = only("kafka-python")


def commit(consumer, topic, offset, metadata=""):
    consumer.commit({TopicPartition(topic, 0): OffsetAndMetadata(offset, metadata, -1)})


def describe(client, group_id):
    return client.admin.describe_groups([group_id])[group_id]


def listed(client, **filters):
    return [group["group_id"] for group in client.admin.list_groups(**filters)]


def test_commit_keeps_its_metadata_and_a_consumer_resumes_from_it(client, group_id):
    topic = client.new_topic(2)
    client.send(topic, numbered_records(10))
    commit(client.reader(topic, group_id=group_id), topic, 7, "schön ✓")
    assert client.committed(group_id) == {(topic, 0): (7, "schön ✓")}
    consumer = client.subscriber(topic, group_id)
    assert [consumer.committed(TopicPartition(topic, n)) for n in (0, 1)] == [7, None]
    assert [record.offset for record in client.poll(consumer, 3)] == [7, 8, 9]


def test_oversized_commit_metadata_is_rejected(client, topic, group_id):
    consumer = client.reader(topic, group_id=group_id)
    commit(consumer, topic, 1, "m" * 4096)
    with pytest.raises(errors.OffsetMetadataTooLargeError):
        commit(consumer, topic, 2, "m" * 4097)
    assert client.committed_offset(group_id, topic) == 1


def test_group_is_described_and_listed_by_state_and_type(client, group_id):
    consumer = client.member(client.new_topic(3), group_id, client_id="described")
    group = describe(client, group_id)
    assert group["group_state"] == "Stable"
    assert (group["protocol_type"], group["protocol_data"]) == ("consumer", "range")
    (member,) = group["members"]
    assert (member["client_id"], member["client_host"]) == ("described", client.member_host())
    assert member["member_id"] == consumer.group_metadata().member_id
    assert group_id in listed(client, states_filter=["Stable"], types_filter=["classic"])
    assert group_id not in listed(client, states_filter=["Empty"])
    consumer.close()
    assert describe(client, group_id)["group_state"] == "Empty"


def test_offsets_can_be_altered_and_deleted_only_in_an_empty_group(client, group_id):
    admin, topic = client.admin, client.new_topic(2)
    one, two = TopicPartition(topic, 0), TopicPartition(topic, 1)
    offsets = dict.fromkeys([one, two], OffsetAndMetadata(3, "manual", -1))
    assert admin.alter_group_offsets(group_id, offsets) == dict.fromkeys(offsets, errors.NoError)
    consumer = client.member(topic, group_id)
    assert admin.alter_group_offsets(group_id, offsets)[one] == errors.UnknownMemberIdError
    assert admin.delete_group_offsets(group_id, [one])[one] == errors.GroupSubscribedToTopicError
    consumer.close()
    assert admin.delete_group_offsets(group_id, [one]) == {one: errors.NoError}
    assert client.committed(group_id) == {two: (3, "manual")}


def test_only_an_empty_group_is_deleted_with_its_offsets(client, topic, group_id):
    consumer = client.member(topic, group_id)
    commit(consumer, topic, 0)
    assert client.admin.delete_groups([group_id]) == {group_id: "NonEmptyGroupError"}
    consumer.close()
    assert client.admin.delete_groups([group_id]) == {group_id: "OK"}
    assert client.committed(group_id) == {}
    assert client.admin.delete_groups([group_id]) == {group_id: "GroupIdNotFoundError"}


def test_closed_static_member_stays_until_it_is_removed(client, topic, group_id):
    client.member(topic, group_id, group_instance_id="one").close()
    (member,) = describe(client, group_id)["members"]
    assert member["group_instance_id"] == "one"
    client.admin.remove_group_members(group_id, [MemberToRemove(group_instance_id="one")])
    assert describe(client, group_id)["group_state"] == "Empty"
