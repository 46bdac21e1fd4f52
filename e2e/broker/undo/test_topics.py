"""An undeleted topic has everything that it had, and a kept one does not exist for Kafka's APIs."""

import base64

import pytest
from confluent_kafka import ShareConsumer, TopicPartition
from harness import wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, consume, create_topic
from harness.share_groups import create_share_group, start_offsets
from harness.topic_data import commit, committed, messages, open_consumer, write
from harness.wire_admin import WireAdmin
from harness.wire_client import WireClient
from services.millracectl.runner import row

from .support import (
    MILLRACE_ONLY,
    RECORDS,
    create_filled,
    delete,
    values,
    wait_for_removal_reason,
)

pytestmark = MILLRACE_ONLY
UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID = 3, 100


def create_with_groups(cluster, topic, records, position):
    """The consumer group has the topic's name, and the share group has that with a suffix."""
    create_filled(cluster, topic, records)
    commit(cluster, topic, topic, position)
    create_share_group(cluster.bootstrap, f"{topic}-queue", topic, 1, position)


def state(cluster, topic, group):
    """Returns a topic's records, and the positions of the groups of `create_with_groups`."""
    share_start = start_offsets(cluster.bootstrap, f"{group}-queue").get((topic, 0))
    return values(cluster, topic), committed(cluster, group, topic), share_start


@pytest.mark.quick
def test_topic_comes_back_with_its_id_records_settings_and_positions(cluster, ctl, name):
    create_with_groups(cluster, name, RECORDS, 2)
    ctl.run(f"topic alter {name} --config max.message.bytes=5000")
    topic_id = ctl.json(f"topic describe {name}")["id"]

    delete(cluster, name)
    kept = ctl.wait_until_measured(name)
    assert (kept["id"], kept["deleted_by"]) == (topic_id, "User:ANONYMOUS")
    assert kept["size_bytes"] > 0 and kept["kept_until"] > kept["deleted_at"]

    ctl.run(f"topic undelete {name}")
    assert state(cluster, name, name) == (RECORDS, 2, 2)
    described = ctl.json(f"topic describe {name}")
    assert described["id"] == topic_id
    assert row(described["config"], name="max.message.bytes", value="5000")

    write(cluster, name, [b"f"])
    with open_consumer(cluster, name) as consumer:
        consumer.subscribe([name])
        assert [value for _, value in consume(consumer, 4)] == [b"c", b"d", b"e", b"f"]


def test_positions_follow_a_topic_to_another_name_and_leave_its_namesake_alone(cluster, ctl, name):
    create_with_groups(cluster, name, RECORDS, 4)
    delete(cluster, name)
    create_topic(cluster, name)
    assert committed(cluster, name, name) is None
    write(cluster, name, [b"x", b"y"])
    commit(cluster, name, name, 1)
    create_share_group(cluster.bootstrap, f"{name}-queue", name, 1, 1)

    ctl.run(f"topic undelete {name} --as {name}-old")
    assert state(cluster, f"{name}-old", name) == (RECORDS, 4, 4)
    assert state(cluster, name, name) == ([b"x", b"y"], 1, 1)


def test_share_consumer_gets_the_renamed_topic_by_its_new_name(cluster, ctl, name):
    create_filled(cluster, name)
    create_share_group(cluster.bootstrap, name, name, 1, start=2)
    delete(cluster, name)
    ctl.run(f"topic undelete {name} --as {name}-old")

    consumer = ShareConsumer(cluster.client_config() | {"group.id": name})
    consumer.subscribe([f"{name}-old"])
    received = wait_until("records are delivered", lambda: list(consumer.poll(0.5)))
    consumer.close()
    assert [message.value() for message in received] == RECORDS[2:]


def test_replaced_namesake_is_kept_with_its_own_positions(cluster, ctl, name):
    create_with_groups(cluster, name, RECORDS, 4)
    delete(cluster, name)
    create_with_groups(cluster, name, [b"x", b"y"], 1)

    ctl.run(f"topic undelete {name} --replace --yes")
    assert state(cluster, name, name) == (RECORDS, 4, 4)

    ctl.run(f"topic undelete {name} --as {name}-new")
    assert state(cluster, f"{name}-new", name) == ([b"x", b"y"], 1, 1)
    assert state(cluster, name, name) == (RECORDS, 4, 4)


def test_position_that_a_running_consumer_overwrites_can_be_restored(cluster, ctl, name):
    create_filled(cluster, name)
    commit(cluster, name, name, 4)
    delete(cluster, name)
    create_filled(cluster, name, [b"x"])

    with open_consumer(cluster, name, {"auto.offset.reset": "earliest"}) as consumer:
        consumer.subscribe([name])
        consume(consumer, 1)
        ctl.run(f"topic undelete {name} --replace --yes")
        consumer.commit(offsets=[TopicPartition(name, 0, 1)], asynchronous=False)
    assert committed(cluster, name, name) == 1

    undone = ctl.json(f"group undo {name} --yes")
    assert [save["cause"] for save in undone["saves"]] == ["topic undeleted"]
    assert committed(cluster, name, name) == 4


def test_kept_topic_is_unknown_to_kafka_apis_by_name_and_by_id(cluster, ctl, name):
    create_with_groups(cluster, name, RECORDS, 2)
    delete(cluster, name)
    topic_id = base64.urlsafe_b64decode(ctl.wait_until_measured(name)["id"] + "==")
    client = WireClient(cluster.bootstrap)

    for node in cluster.nodes.values():

        def send(api, version, body, node=node):
            return client.send(node.address, api, version, body)

        assert name not in [
            topic["Name"] for topic in send("Metadata", 12, {"Topics": None})["Topics"]
        ]
        by_id = {"Topics": [{"TopicId": topic_id, "Name": None}]}
        assert send("Metadata", 12, by_id)["Topics"][0]["ErrorCode"] == UNKNOWN_TOPIC_ID
        assert send("DeleteTopics", 6, by_id)["Responses"][0]["ErrorCode"] == UNKNOWN_TOPIC_ID

        partitions = [{"Partition": 0, "PartitionMaxBytes": 1 << 20}]
        for version, topic, error in [
            (12, {"Topic": name}, UNKNOWN_TOPIC_OR_PARTITION),
            (13, {"TopicId": topic_id}, UNKNOWN_TOPIC_ID),
        ]:
            fetched = send("Fetch", version, {"Topics": [topic | {"Partitions": partitions}]})
            assert fetched["Responses"][0]["Partitions"][0]["ErrorCode"] == error

        directories = send("DescribeLogDirs", 4, {"Topics": None})["Results"]
        assert name not in [topic["Name"] for each in directories for topic in each["Topics"]]

    (error,) = WireAdmin(cluster).reassign({(name, 0): [1, 2, 3]})
    assert f"'ErrorCode': {UNKNOWN_TOPIC_OR_PARTITION}," in error
    offsets = Admin(cluster).run("kafka-consumer-groups.sh", "--describe", "--group", name)
    assert not [line for line in offsets.splitlines() if line.split()[:2] == [name, name]]
    assert ctl.deleted(name)


def test_compacted_topic_comes_back_with_its_offsets_and_gaps(cluster, ctl, name):
    config = {"cleanup.policy": "compact", "max.compaction.lag.ms": "100"}
    records = [{"key": key, "value": value} for key, value in ("a1", "b1", "a2", "b2")]
    create_filled(cluster, name, records, config=config)

    def first_offset():
        with open_consumer(cluster) as consumer:
            consumer.assign([TopicPartition(name, 0, 0)])
            return consumer.poll(TIMEOUT_S).offset()

    wait_until("the topic is compacted", lambda: first_offset() == 2)
    delete(cluster, name)
    ctl.wait_until_measured(name)
    ctl.run(f"topic undelete {name}")

    with open_consumer(cluster) as consumer:
        consumer.assign([TopicPartition(name, 0, 2)])
        assert consume(consumer, 2) == [(b"a", b"2"), (b"b", b"2")]
    assert row(ctl.json(f"topic describe {name}")["config"], name="cleanup.policy", value="compact")


def test_trimmed_records_do_not_come_back(cluster, ctl, name):
    create_filled(cluster, name)
    ctl.run(f"topic trim {name} --before 3 --yes")
    delete(cluster, name)
    ctl.run(f"topic undelete {name}")
    assert [message.offset() for message in messages(cluster, name)] == [3, 4]


def test_topic_without_records_is_not_kept(cluster, ctl, name):
    create_topic(cluster, name, partitions=3)
    delete(cluster, name)
    ctl.wait_until_removed(name)
    wait_for_removal_reason(cluster, name, "it had no records")
