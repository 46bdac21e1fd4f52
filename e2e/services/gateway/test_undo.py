"""Deleted topics and saved offsets below /api."""

import time

import pytest
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.topic_data import commit, committed, messages, write

from .rest_proxy import Instance, assert_has

pytestmark = pytest.mark.quick

DELETED = "/api/deleted-topics"
DAY_MS = 86_400_000


def deleted_topics(rest, name):
    return [topic for topic in rest.get(DELETED)["topics"] if topic["name"] == name]


def create_and_delete(rest, cluster, name, value=b"old"):
    """Returns the ID of a new deleted topic with one record."""
    create_topic(cluster, name)
    write(cluster, name, [value])
    admin = AdminClient(cluster.client_config())
    admin.delete_topics([name])[name].result(TIMEOUT_S)
    return deleted_topics(rest, name)[0]["id"]


def values(cluster, topic):
    return [message.value() for message in messages(cluster, topic)]


def reset(group, to):
    group.call("POST", "/reset", {"to": to, "preview": False})


def restore_latest(group):
    return group.request("POST", f"/saves/{group.get('/saves')['saves'][0]['id']}/restore")


@pytest.fixture
def group(rest, cluster, topic):
    """The API of a group that has consumed 4 of the 10 records in partition 0 of its topic."""
    write(cluster, topic, [b"1"] * 10)
    commit(cluster, topic, topic, 4)
    return rest.below(f"/api/groups/{topic}")


def test_deleted_topic_is_listed_and_undeleted(rest, cluster, name):
    topic_id = create_and_delete(rest, cluster, name)
    wait_until("the topic is measured", lambda: deleted_topics(rest, name)[0]["size_bytes"])
    [listed] = deleted_topics(rest, name)
    assert_has(listed, partitions=1, deleted_by="User:ANONYMOUS")
    assert abs(listed["deleted_at_ms"] / 1000 - time.time()) < TIMEOUT_S
    assert listed["kept_until_ms"] == listed["deleted_at_ms"] + DAY_MS
    assert_has(rest.get(DELETED), retention_ms=DAY_MS, may_undelete=True)

    rest.call("POST", f"{DELETED}/{topic_id}/undelete", {})
    assert values(cluster, name) == [b"old"]
    assert rest.get(f"/api/topics/{name}")["id"] == topic_id
    assert deleted_topics(rest, name) == []


def test_namesake_is_replaced_only_by_its_id(rest, cluster, name):
    old_id = create_and_delete(rest, cluster, name)
    create_topic(cluster, name)
    write(cluster, name, [b"new"])
    new_id = rest.get(f"/api/topics/{name}")["id"]

    undelete = f"{DELETED}/{old_id}/undelete"
    for body in ({}, {"replaced_topic_id": old_id}):
        rest.request("POST", undelete, body).assert_error(409, mentions=name)
    rest.call("POST", undelete, {"replaced_topic_id": new_id})
    assert values(cluster, name) == [b"old"]

    rest.call("POST", f"{DELETED}/{new_id}/undelete", {"name": f"{name}-2"})
    assert values(cluster, f"{name}-2") == [b"new"]


def test_purge_removes_only_a_deleted_topic(rest, cluster, name):
    old_id = create_and_delete(rest, cluster, name)
    create_topic(cluster, name)
    live_id = rest.get(f"/api/topics/{name}")["id"]
    rest.request("DELETE", f"{DELETED}/{live_id}").assert_error(404)
    rest.request("DELETE", f"{DELETED}/orders").assert_error(422, mentions="topic_id")

    rest.call("DELETE", f"{DELETED}/{old_id}")
    rest.request("POST", f"{DELETED}/{old_id}/undelete", {"name": "unused"}).assert_error(404)
    assert rest.get(f"/api/topics/{name}")["id"] == live_id


def test_undelete_cannot_replace_the_topic_of_the_registry(rest, cluster, name):
    topic_id = create_and_delete(rest, cluster, name)
    body = {"name": "_schemas", "replaced_topic_id": rest.get("/api/topics/_schemas")["id"]}
    response = rest.request("POST", f"{DELETED}/{topic_id}/undelete", body)
    response.assert_error(403, mentions="schema registry")


def test_deleted_topics_follow_the_acls(secured_gateway, secured_cluster, new_user, name):
    rest = secured_gateway.rest
    topic_id = create_and_delete(rest, secured_cluster, name)
    stranger = rest.as_user(new_user())
    reader = rest.as_user(new_user(("TOPIC", name, "READ")))
    owner = rest.as_user(new_user(("TOPIC", name, "ALL")))

    assert deleted_topics(stranger, name) == []
    stranger.request("DELETE", f"{DELETED}/{topic_id}").assert_error(404)
    assert deleted_topics(reader, name)[0]["deleted_by"] == "User:admin"
    reader.request("DELETE", f"{DELETED}/{topic_id}").assert_error(403)

    assert not owner.get(DELETED)["may_undelete"]
    owner.request("POST", f"{DELETED}/{topic_id}/undelete", {}).assert_error(403)
    owner.call("DELETE", f"{DELETED}/{topic_id}")


def test_each_reset_and_restore_is_saved(group, cluster, topic):
    reset(group, "latest")
    reset(group, "earliest")
    newer, older = group.get("/saves")["saves"]
    assert_has(older, cause="reset", principal="User:ANONYMOUS", is_share_group=False)
    assert older["offsets"] == [{"topic": topic, "partition": 0, "offset": 4}]
    assert newer["offsets"][0]["offset"] == 10

    group.call("POST", f"/saves/{older['id']}/restore")
    assert committed(cluster, topic, topic) == 4
    assert restore_latest(group).status == 204
    assert committed(cluster, topic, topic) == 0
    group.request("POST", "/saves/1/restore").assert_error(404)


def test_restore_removes_an_offset_that_the_reset_added(group, cluster, topic):
    group.call("POST", "/reset", {"topic": topic, "to": "latest", "preview": False})
    assert [saved["offset"] for saved in group.get("/saves")["saves"][0]["offsets"]] == [4, None]
    assert restore_latest(group).status == 204
    assert [committed(cluster, topic, topic, partition) for partition in (0, 1)] == [4, None]


def test_restore_brings_back_a_deleted_group(group, cluster, topic):
    group.call("DELETE", "")
    assert group.get("/saves")["saves"][0]["cause"] == "group_deleted"
    assert restore_latest(group).status == 204
    assert committed(cluster, topic, topic) == 4


def test_group_with_members_is_not_restored(rest, group, topic):
    reset(group, "earliest")
    Instance(rest, topic).subscribe(topic).read(1)
    restore_latest(group).assert_error(409, mentions="members")


def test_save_of_a_deleted_topic_is_not_restored(v3, group, topic):
    reset(group, "earliest")
    v3.call("DELETE", f"/topics/{topic}")
    restore_latest(group).assert_error(409, mentions="deleted")


def test_restore_needs_the_permissions_of_a_reset(secured_gateway, secured_cluster, new_user, name):
    create_topic(secured_cluster, name)
    commit(secured_cluster, name, name, 4)
    group = secured_gateway.rest.below(f"/api/groups/{name}")
    reset(group, "earliest")

    group.as_user(new_user()).request("GET", "/saves").assert_error(403)
    observer = new_user(("GROUP", name, "DESCRIBE"), ("TOPIC", name, "DESCRIBE"))
    restore_latest(group.as_user(observer)).assert_error(403)
    consumer = new_user(("GROUP", name, "READ"), ("TOPIC", name, "READ"))
    assert restore_latest(group.as_user(consumer)).status == 204
    assert committed(secured_cluster, name, name) == 4
