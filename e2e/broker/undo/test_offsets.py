"""`group undo` goes back to the offsets from before a change that Kafka's tools have made."""

import pytest
from confluent_kafka import TopicPartition
from harness.admin import Admin
from harness.clients import consume
from harness.share_groups import create_share_group, start_offsets
from harness.topic_data import commit, committed, open_consumer

from .support import MILLRACE_ONLY, create_filled, delete

pytestmark = MILLRACE_ONLY

# The options of Kafka's tools for each cause of a save. TOPIC stands for the topic.
MISTAKES = {
    "reset": "--reset-offsets --topic TOPIC --to-latest --execute",
    "offsets deleted": "--delete-offsets --topic TOPIC",
    "group deleted": "--delete",
}


def make_mistake(cluster, tool, name, cause):
    Admin(cluster).run(tool, "--group", name, *MISTAKES[cause].replace("TOPIC", name).split())


@pytest.mark.parametrize("cause", MISTAKES)
def test_consumer_group_goes_back(cluster, ctl, name, cause):
    create_filled(cluster, name)
    commit(cluster, name, name, 2)
    make_mistake(cluster, "kafka-consumer-groups.sh", name, cause)
    assert committed(cluster, name, name) == (5 if cause == "reset" else None)

    undone = ctl.json(f"group undo {name} --yes")
    assert [save["cause"] for save in undone["saves"]] == [cause]
    assert committed(cluster, name, name) == 2


@pytest.mark.parametrize("cause", MISTAKES)
def test_share_group_goes_back(cluster, ctl, name, cause):
    create_filled(cluster, name)
    create_share_group(cluster.bootstrap, name, name, 1, start=2)
    make_mistake(cluster, "kafka-share-groups.sh", name, cause)

    undone = ctl.json(f"group undo {name} --yes")
    assert [save["cause"] for save in undone["saves"]] == [cause]
    assert start_offsets(cluster.bootstrap, name) == {(name, 0): 2}


@pytest.mark.parametrize("is_share_group", [False, True], ids=["consumer", "share"])
def test_group_that_was_deleted_after_its_topic_comes_back_too(cluster, ctl, name, is_share_group):
    create_filled(cluster, name)
    if is_share_group:
        create_share_group(cluster.bootstrap, name, name, 1, start=2)
    else:
        commit(cluster, name, name, 2)
    delete(cluster, name)
    ctl.run(f"group delete {name} --yes")
    assert "undelete them first" in ctl.error_of(f"group undo {name} --yes")

    ctl.run(f"topic undelete {name}")
    ctl.run(f"group undo {name} --yes")
    (position,) = ctl.json(f"group describe {name}")["offsets"]
    assert position["start_offset" if is_share_group else "committed"] == 2


def test_undo_says_that_it_leaves_out_a_deleted_topic(cluster, ctl, name):
    for topic in (name, f"{name}-deleted"):
        create_filled(cluster, topic)
        commit(cluster, name, topic, 2)
    ctl.run(f"group delete {name} --yes")
    delete(cluster, f"{name}-deleted")

    assert "leaves out 1 of the save's partitions" in ctl.run(f"group undo {name} --yes").stderr
    assert committed(cluster, name, name) == 2


def test_undo_removes_the_offsets_that_a_reset_has_added(cluster, ctl, name):
    create_filled(cluster, name, partitions=2)
    commit(cluster, name, name, 2)
    make_mistake(cluster, "kafka-consumer-groups.sh", name, "reset")
    assert committed(cluster, name, name, partition=1) == 0

    ctl.run(f"group undo {name} --yes")
    assert [committed(cluster, name, name, partition) for partition in (0, 1)] == [2, None]


def test_undo_goes_to_the_start_if_the_saved_position_is_gone(cluster, ctl, name):
    create_filled(cluster, name)
    commit(cluster, name, name, 2)
    ctl.run(f"group reset {name} --to end --yes")
    ctl.run(f"topic trim {name} --before 3 --yes")

    ctl.run(f"group undo {name} --yes")
    assert committed(cluster, name, name) == 3


def test_group_keeps_its_three_latest_saves(cluster, ctl, name):
    create_filled(cluster, name)
    for offset in range(1, 6):
        commit(cluster, name, name, offset)

    saves = ctl.saves(name)
    assert len(saves) == 3
    ctl.run(f"group undo {name} --save {saves[-1]['id']} --yes")
    assert committed(cluster, name, name) == 2


def test_application_that_commits_as_a_non_member_makes_one_save(cluster, ctl, name):
    create_filled(cluster, name)
    commit(cluster, name, name, 1)
    with open_consumer(cluster, name) as consumer:
        for offset in range(2, 30):
            consumer.commit(offsets=[TopicPartition(name, 0, offset)], asynchronous=False)

    undo = ctl.json(f"group undo {name} --dry-run")
    assert len(undo["saves"]) == 1
    assert [(each["old_offset"], each["new_offset"]) for each in undo["offsets"]] == [(29, 1)]


def test_commits_of_a_member_make_no_save(cluster, ctl, name):
    create_filled(cluster, name)
    commit(cluster, name, name, 1)
    with open_consumer(cluster, name) as consumer:
        consumer.subscribe([name])
        consume(consumer, 4)
        consumer.commit(asynchronous=False)

    assert committed(cluster, name, name) == 5
    assert "has no saved offsets" in ctl.error_of(f"group undo {name} --dry-run")
