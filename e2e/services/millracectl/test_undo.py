"""`topic undelete`, `topic delete --purge` and `group undo`. The suite `undo` tests the brokers."""

import shlex

import pytest
from harness.clients import consume, create_topic
from harness.systems import Kafka
from harness.tools import run
from harness.topic_data import commit, committed, messages, open_consumer, write

from .runner import also_on_kafka, row


@pytest.fixture
def topic(cluster, topic):
    """Has five records, because a deleted topic without records is not kept."""
    write(cluster, topic, list("abcde"))
    return topic


def recreate(ctl, cluster, topic):
    """Deletes a topic, creates it again with one record, and returns both IDs."""
    old_id = ctl.json(f"topic describe {topic}")["id"]
    ctl.run(f"topic delete {topic} --yes")
    create_topic(cluster, topic)
    write(cluster, topic, ["new"])
    return old_id, ctl.json(f"topic describe {topic}")["id"]


def deleted_ids(ctl, topic):
    return [each["id"] for each in ctl.json("topic list --deleted") if each["name"] == topic]


def paste_undo_command(ctl, result):
    """Runs the command that a result has offered in a shell, with another current context."""
    ctl.run("context set elsewhere -b 127.0.0.1:1")
    ctl.run("context use elsewhere")
    command = result.stderr.split("To undo:\n")[1].strip()
    run(ctl.in_environment("bash", "-c", command.replace("millracectl", "millracectl --yes", 1)))
    ctl.run("context use admin")


def test_deleted_topic_is_listed_and_the_offered_command_undeletes_it(ctl, cluster, topic):
    deletion = ctl.run(f"topic delete {topic} --yes")
    listed = row(ctl.json("topic list --deleted"), name=topic, deleted_by="User:admin")
    assert f"kept until {listed['kept_until']}" in deletion.stderr
    heading = ctl.run("topic list --deleted").stdout.splitlines()[0].split()
    assert heading == ["NAME", "ID", "PARTITIONS", "SIZE", "DELETED-BY", "DELETED-AT", "KEPT-UNTIL"]

    paste_undo_command(ctl, deletion)
    assert len(messages(cluster, topic)) == 5
    assert "had no records, was purged" in ctl.error_of(f"topic undelete {topic}")


def test_taken_name_needs_another_name_or_a_confirmed_replacement(ctl, cluster, topic):
    first, second = recreate(ctl, cluster, topic)
    error = ctl.error_of(f"topic undelete {topic}")
    assert "--as NEW" in error and "--replace" in error
    assert "has that ID" in ctl.error_of(f"topic undelete {topic} --id {second}")

    replace = f"topic undelete {topic} --replace"
    assert f"delete the live topic {topic} (ID {second})" in ctl.error_of(replace)
    assert row(ctl.confirm(replace), name=topic, result="undeleted")
    assert ctl.json(f"topic describe {topic}")["id"] == first

    # The latest deletion is the default.
    ctl.run(f"topic delete {topic} --yes")
    assert deleted_ids(ctl, topic) == [first, second]
    ctl.run(f"topic undelete {topic} --id {second} --as {topic}-second")
    assert len(messages(cluster, f"{topic}-second")) == 1
    assert deleted_ids(ctl, topic) == [first]


def test_purge_never_chooses_between_a_live_and_a_deleted_topic(ctl, cluster, topic):
    deleted, live = recreate(ctl, cluster, topic)
    purge = f"topic delete {topic} --purge"
    error = ctl.error_of(f"{purge} --yes")
    assert "--id" in error and deleted in error and live in error

    assert f"purge the deleted topic {topic} (ID {deleted})" in ctl.error_of(
        f"{purge} --id {deleted}"
    )
    assert row(ctl.confirm(f"{purge} --id {deleted}"), result="purged")
    assert f"purge the live topic {topic} (ID {live})" in ctl.error_of(purge)
    assert ctl.run(f"{purge} --yes").stderr == ""
    assert "does not exist, and no deleted topic" in ctl.error_of(f"{purge} --yes")


def test_purge_removes_all_deleted_topics_with_the_name(ctl, cluster, topic):
    ids = recreate(ctl, cluster, topic)
    ctl.run(f"topic delete {topic} --yes")
    question = ctl.error_of(f"topic delete {topic} --purge")
    assert all(topic_id in question for topic_id in ids) and "cannot be undone" in question
    assert len(ctl.confirm(f"topic delete {topic} --purge")) == 2
    assert deleted_ids(ctl, topic) == []


def test_reset_is_undone_once_the_group_has_stopped(ctl, cluster, topic):
    commit(cluster, topic, topic, 2)
    assert "has no saved offsets" in ctl.error_of(f"group undo {topic}")
    assert ctl.run(f"group reset {topic} --to 2 --yes").stderr == ""
    assert "To undo" in ctl.run(f"group reset {topic} --to 4 --yes").stderr

    with open_consumer(cluster, topic) as consumer:
        consumer.subscribe([topic])
        consume(consumer, 1)
        assert "has members" in ctl.error_of(f"group undo {topic} --yes")
        preview = ctl.json(f"group undo {topic} --dry-run")
    assert row(preview["saves"], id=preview["save"], cause="reset", changed_by="User:admin")
    assert row(preview["offsets"], topic=topic, old_offset=4, new_offset=2)
    assert f"only the saves {preview['save']}" in ctl.error_of(f"group undo {topic} --save 1")

    assert ctl.confirm(f"group undo {topic}") == preview
    assert committed(cluster, topic, topic) == 2
    ctl.run(f"group undo {topic} --yes")
    assert committed(cluster, topic, topic) == 4


def test_offered_command_brings_back_a_group_with_a_hostile_name(ctl, cluster, topic):
    group = f"-{topic} '$(touch hacked)"
    commit(cluster, group, topic, 2)
    paste_undo_command(ctl, ctl.run(f"group delete --yes -- {shlex.quote(group)}"))
    assert committed(cluster, group, topic) == 2
    assert not (ctl.directory / "hacked").exists()


@also_on_kafka
def test_undo_is_offered_only_by_millrace(ctl, cluster, topic):
    is_millrace = not isinstance(cluster.system, Kafka)
    commit(cluster, topic, topic, 2)
    for command in (
        f"group reset {topic} --to end",
        f"group delete {topic}",
        f"topic delete {topic}",
    ):
        assert ("To undo" in ctl.run(f"{command} --yes").stderr) == is_millrace

    if not is_millrace:
        for command in ("topic list --deleted", f"topic undelete {topic}", f"group undo {topic}"):
            assert "requires a Millrace cluster" in ctl.error_of(command)
