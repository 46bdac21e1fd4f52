"""Undoing the deletion of a topic or a group, and a reset of offsets."""

import re

import pytest
from harness.clients import TIMEOUT_S, create_topic
from harness.security import acl, create_acls
from harness.systems import Kafka
from harness.tools import release_odd_offsets
from harness.topic_data import commit, committed
from playwright.sync_api import expect

from .kafka_data import member, write_numbers

CONFIRMATION = "Type the topic's name to confirm"
TIME = re.compile(r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d$")


@pytest.fixture
def group(cluster, topic):
    """Has consumed 4 of the 10 records of its topic."""
    write_numbers(cluster, topic, range(10))
    commit(cluster, topic, topic, 4)
    return topic


@pytest.fixture
def deleted_topic(cluster, admin, topic):
    """Had three records."""
    write_numbers(cluster, topic, range(3))
    admin.delete_topics([topic])[topic].result(TIMEOUT_S)
    return topic


def delete_topic(console, topic, outlook):
    console.open(f"/topics/{topic}")
    console.button("Delete topic").click()
    expect(console.dialog).to_contain_text(outlook)
    console.fill({CONFIRMATION: topic})
    console.button("Delete").click()
    expect(console.page.get_by_text(f"Deleted topic {topic}.")).to_be_visible()


def reset_offsets(console, target):
    console.attempt("Reset offsets", "Preview", {"Reset to": [target]})
    console.button("Reset").click()
    console.wait_until_closed()


def expect_no_undo(console, message):
    """The message disappears by itself, so waiting for the button to be absent would always pass."""
    expect(console.page.get_by_text(message)).to_be_visible()
    assert console.button("Undo").count() == 0


def test_deletion_of_a_topic_is_undone_from_its_message(console, cluster, topic):
    write_numbers(cluster, topic, range(3))
    delete_topic(console, topic, "You can undelete it for 1 d")
    console.inspect("undo-message")
    console.change("Undo", "Undelete")
    expect(console.heading()).to_have_text(topic)
    expect(console.rows("records")).to_have_count(3)


def test_deletion_of_an_empty_topic_offers_no_undo(console, topic):
    delete_topic(console, topic, "A topic without records is not kept")
    expect_no_undo(console, "Deleted topic")


def test_user_without_alter_is_offered_no_undelete(open_console, gateway, cluster, topic):
    write_numbers(cluster, topic, range(3))
    create_acls(cluster, acl("reader", "TOPIC", topic, "ALL"))
    console = open_console(gateway, "reader")
    delete_topic(console, topic, "A user with Alter on the cluster can undelete it")
    expect_no_undo(console, "Deleted topic")

    console.link("Deleted").click()
    row = console.rows("deleted topics", topic)
    expect(console.button("Undelete", row)).to_be_disabled()
    expect(console.button("Purge", row)).to_be_enabled()


def test_page_of_a_deleted_topic_leads_to_its_purge(console, deleted_topic):
    console.open(f"/topics/{deleted_topic}")
    expect(console.main).to_contain_text("User:admin deleted this topic")
    console.inspect("deleted-topic")
    console.link("topics that can be undeleted").click()
    expect(console.column("deleted topics", "Deleted by")).to_have_text(["User:admin"])
    expect(console.column("deleted topics", "Size")).to_contain_text(["B"])
    expect(console.column("deleted topics", "Kept until")).to_have_text([TIME])
    console.inspect("deleted-topics")

    console.button("Purge").click()
    expect(console.button("Purge", console.dialog)).to_be_disabled()
    console.fill({CONFIRMATION: deleted_topic})
    console.inspect("purge-dialog")
    console.button("Purge", console.dialog).click()
    expect(console.table("deleted topics")).to_have_count(0)


def test_namesake_is_replaced_and_then_undeleted_under_another_name(
    console, cluster, deleted_topic
):
    name, deleted_topics = deleted_topic, f"/topics?tab=deleted&q={deleted_topic}"
    create_topic(cluster, name)
    write_numbers(cluster, name, range(5))

    console.open(deleted_topics)
    console.button("Undelete").click()
    expect(console.dialog).to_contain_text("Another topic has this name")
    expect(console.button("Undelete", console.dialog)).to_be_disabled()
    console.fill({"Replace the existing topic": True})
    console.inspect("undelete-dialog")
    console.button("Replace").click()
    expect(console.rows("records")).to_have_count(3)

    console.open(deleted_topics)
    console.change("Undelete", "Undelete", {"Name": f"{name}-2"})
    expect(console.heading()).to_have_text(f"{name}-2")
    expect(console.rows("records")).to_have_count(5)


def test_reset_is_undone_from_its_message(console, cluster, group, topic):
    console.open(f"/groups/{group}")
    reset_offsets(console, "Latest offset")
    console.button("Undo").click()
    expect(console.column("new offsets", "Change")).to_have_text(["-6"])
    console.inspect("restore-dialog")
    console.button("Restore").click()
    expect(console.tile("Total lag")).to_have_text("6")
    assert committed(cluster, group, topic) == 4


def test_reset_that_changes_nothing_does_not_offer_an_older_save(console, group):
    console.open(f"/groups/{group}")
    reset_offsets(console, "Latest offset")
    console.page.reload()
    reset_offsets(console, "Latest offset")
    expect_no_undo(console, "Reset 1 offset.")


def test_older_save_is_restored_once_the_group_has_stopped(console, cluster, group, topic):
    commit(cluster, group, topic, 7)
    commit(cluster, group, topic, 9)
    oldest = console.rows("saved offsets").last
    with member(cluster, group, topic, "billing-1"):
        console.open(f"/groups/{group}")
        console.link("Saved offsets").click()
        expect(console.column("saved offsets", "Cause")).to_have_text(["Offsets reset"] * 2)
        console.inspect("saved-offsets")
        console.button("Restore", oldest).click()
        expect(console.dialog).to_contain_text("Stop the group's consumers")
        expect(console.button("Restore", console.dialog)).to_be_disabled()

    console.button("Restore", console.dialog).click()
    console.wait_until_closed()
    assert committed(cluster, group, topic) == 4


def test_deleted_group_comes_back_from_its_message_and_by_name(console, cluster, group, topic):
    console.open(f"/groups/{group}")
    console.button("Delete group").click()
    expect(console.dialog).to_contain_text("you can restore them")
    console.button("Delete").click()
    console.change("Undo", "Restore")
    expect(console.heading()).to_have_text(group)
    assert committed(cluster, group, topic) == 4

    console.change("Delete group", "Delete")
    console.attempt("Restore group", "Show saved offsets", {"Name": "misspelled"})
    console.expect_error("No offsets")
    console.fill({"Name": group}, console.dialog)
    console.button("Show saved offsets").click()
    expect(console.column("saved offsets", "Cause")).to_have_text(["Group deleted"] * 2)
    expect(console.button("Delete group")).to_have_count(0)
    console.inspect("deleted-group")
    console.button("Restore").first.click()
    console.button("Restore", console.dialog).click()
    expect(console.tile("Total lag")).to_have_text("6")


def test_restore_says_that_it_leaves_out_a_deleted_topic(console, cluster, admin, group, topic):
    other_topic = f"{topic}-other"
    create_topic(cluster, other_topic)
    write_numbers(cluster, other_topic, range(10))
    commit(cluster, group, other_topic, 2)
    admin.delete_consumer_groups([group])[group].result(TIMEOUT_S)
    admin.delete_topics([other_topic])[other_topic].result(TIMEOUT_S)

    console.open(f"/groups/{group}?tab=saved+offsets")
    console.button("Restore").first.click()
    expect(console.dialog).to_contain_text("The restore leaves out 1 partition of a deleted topic")
    console.inspect("partial-restore-dialog")

    console.button("Restore", console.dialog).click()
    console.wait_until_closed()
    assert committed(cluster, group, topic) == 4


def test_reset_of_a_share_group_is_undone(console, cluster, topic, tmp_path):
    write_numbers(cluster, topic, range(10))
    release_odd_offsets(tmp_path, cluster, topic, topic, 10)
    console.open(f"/groups/{topic}")
    reset_offsets(console, "Latest offset")
    expect(console.column("offsets", "Start offset")).to_have_text(["10"])
    console.change("Undo", "Restore")
    expect(console.column("offsets", "Start offset")).to_have_text(["1"])


def test_read_only_mode_disables_undo(open_console, start_gateway, cluster, admin, group, topic):
    commit(cluster, group, topic, 7)
    console = open_console(start_gateway(cluster, {"console.read.only": "true"}))
    console.open(f"/groups/{group}?tab=saved+offsets")
    expect(console.button("Restore")).to_be_disabled()

    admin.delete_topics([topic])[topic].result(TIMEOUT_S)
    console.open(f"/topics?tab=deleted&q={topic}")
    for label in ("Undelete", "Purge"):
        expect(console.button(label)).to_be_disabled()


def test_apache_kafka_offers_no_undo(start_cluster, start_gateway, open_console):
    cluster = start_cluster(system=Kafka())
    create_topic(cluster, "orders")
    write_numbers(cluster, "orders", range(10))
    commit(cluster, "billing", "orders", 4)
    console = open_console(start_gateway(cluster), user=None)

    console.open("/groups/billing?tab=saved+offsets")
    expect(console.main).to_contain_text("Only Millrace's brokers save offsets")
    reset_offsets(console, "Latest offset")
    expect_no_undo(console, "Reset 1 offset.")

    delete_topic(console, "orders", "cannot be undone")
    expect_no_undo(console, "Deleted topic")
    console.link("Deleted").click()
    expect(console.main).to_contain_text("Only Millrace's brokers keep deleted topics")
