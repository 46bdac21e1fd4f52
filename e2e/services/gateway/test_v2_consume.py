"""REST Proxy v2: consumer instances."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.topic_data import commit, committed, write

from .rest_proxy import V2, Instance, b64, create_instance, media_type, partitions, post_values

pytestmark = pytest.mark.quick


def test_instance_subscribes_reads_commits_and_is_deleted(rest, cluster, topic):
    write(cluster, topic, [{"key": b'"k"', "value": b'{"n": 9007199254740993}'}, b"2"])
    instance = Instance(rest, topic).subscribe(topic)
    assert instance.api.get("/subscription") == {"topics": [topic]}

    assert instance.read(2) == [
        {"topic": topic, "key": "k", "value": {"n": 2**53 + 1}, "partition": 0, "offset": 0},
        {"topic": topic, "key": None, "value": 2, "partition": 0, "offset": 1},
    ]
    assigned = instance.api.get("/assignments")["partitions"]
    assert sorted(partition["partition"] for partition in assigned) == [0, 1]
    assert committed(cluster, topic, topic) is None
    instance.commit()
    assert committed(cluster, topic, topic) == 2

    instance.delete()
    instance.request_records().assert_error(404, 40403)
    instance.api.request("DELETE", "").assert_error(404, 40403)
    post_values(rest, topic, [3])
    assert Instance(rest, topic).subscribe(topic).values(1) == [3]


def test_defaults_are_a_generated_name_and_the_binary_format(rest, cluster, topic):
    write(cluster, topic, [{"key": b"\xff", "value": b"\0\1"}])
    body = {"auto.offset.reset": "earliest"}
    created = rest.call("POST", f"/consumers/{topic}", body, {"Content-Type": V2})
    path = f"/consumers/{topic}/instances/{created['instance_id']}"
    assert created["base_uri"] == rest.url + path

    rest.call("POST", f"{path}/subscription", {"topics": [topic]}, {"Content-Type": V2})
    binary = rest.with_headers({"Accept": media_type("binary")})
    records = wait_until("a record arrives", lambda: binary.get(f"{path}/records", timeout=200))
    assert [(record["key"], record["value"]) for record in records] == [
        (b64(b"\xff"), b64(b"\0\1"))
    ]
    response = binary.request("GET", f"{path}/records", timeout=10)
    assert response.headers.get_content_type() == media_type("binary")


def test_accept_must_match_the_format(rest, topic):
    instance = Instance(rest, topic).subscribe(topic)
    response = instance.api.request("GET", "/records", headers={"Accept": media_type("binary")})
    response.assert_error(406, 40601)


def test_head_request_does_not_consume_records(rest, topic):
    post_values(rest, topic, [1])
    instance = Instance(rest, topic).assign(topic, 0)
    assert instance.api.request("HEAD", "/records").status == 405
    assert instance.values(1) == [1]


def test_name_is_unique_in_a_group(rest, name):
    Instance(rest, name)
    create_instance(rest, name).assert_error(409, 40902)
    assert create_instance(rest, f"{name}-other").status == 200


@pytest.mark.parametrize("field", ["format", "auto.offset.reset", "auto.commit.enable"])
def test_invalid_setting_is_named(rest, name, field):
    create_instance(rest, name, settings={field: "other"}).assert_error(422, mentions=field)


def test_explicit_commit_names_the_last_consumed_offset(rest, cluster, topic):
    post_values(rest, topic, [0, 1, 2])
    instance = Instance(rest, topic).subscribe(topic)
    instance.read(3)
    position = {"topic": topic, "partition": 0}
    instance.api.call("POST", "/offsets", {"offsets": [position | {"offset": 1}]})

    assert committed(cluster, topic, topic) == 2
    offsets = instance.api.call("GET", "/offsets", partitions(topic, 0))
    assert offsets == {"offsets": [position | {"offset": 2, "metadata": ""}]}


def test_commit_covers_only_returned_records(rest, cluster, topic):
    post_values(rest, topic, [f"{n:0100}" for n in range(100)])
    instance = Instance(rest, topic).subscribe(topic)
    first = wait_until("records arrive", lambda: instance.poll(max_bytes=1000))
    assert len(first) <= 10
    instance.commit()
    assert committed(cluster, topic, topic) == len(first)
    rest_of_topic = instance.read(100 - len(first))
    assert [record["offset"] for record in first + rest_of_topic] == list(range(100))


def test_automatic_commit_is_made_when_the_instance_is_deleted(rest, cluster, topic):
    post_values(rest, topic, [0, 1])
    instance = Instance(rest, topic, settings={"auto.commit.enable": "true"}).subscribe(topic)
    instance.read(2)
    instance.delete()
    assert committed(cluster, topic, topic) == 2


def test_assigned_instance_seeks(rest, cluster, topic):
    post_values(rest, topic, [0, 1, 2, 3])
    post_values(rest, topic, ["other partition"], partition=1)
    instance = Instance(rest, topic).assign(topic, 0)
    assert instance.api.get("/assignments") == partitions(topic, 0)
    assert instance.values(4) == [0, 1, 2, 3]

    instance.post("/positions", {"offsets": [{"topic": topic, "partition": 0, "offset": 2}]})
    assert instance.values(2) == [2, 3]
    instance.post("/positions/beginning", partitions(topic, 0))
    assert instance.values(4) == [0, 1, 2, 3]
    post_values(rest, topic, ["skipped"])
    instance.post("/positions/end", partitions(topic, 0))
    assert instance.poll() == []
    post_values(rest, topic, [5])
    assert instance.values(1) == [5]
    instance.commit()
    assert committed(cluster, topic, topic) == 6


def test_position_survives_assignments_without_a_fetch_between_them(rest, topic):
    post_values(rest, topic, [0, 1])
    instance = Instance(rest, topic).assign(topic, 0)
    instance.read(2)
    instance.assign(topic, 0).assign(topic, 0)
    post_values(rest, topic, [2])
    assert instance.values(1) == [2]


def test_instance_that_never_fetched_commits_nothing(rest, cluster, topic):
    post_values(rest, topic, [0, 1])
    commit(cluster, topic, topic, 2)
    instance = Instance(rest, topic, settings={"auto.commit.enable": "true"}).assign(topic, 0)
    commit(cluster, topic, topic, 1)
    instance.delete()
    assert committed(cluster, topic, topic) == 1


def test_subscribed_instance_seeks(rest, topic):
    post_values(rest, topic, [0, 1, 2])
    instance = Instance(rest, topic).subscribe(topic)
    instance.read(3)
    instance.post("/positions", {"offsets": [{"topic": topic, "partition": 0, "offset": 1}]})
    assert instance.values(2) == [1, 2]


def test_subscription_and_assignment_exclude_each_other(rest, topic):
    instance = Instance(rest, topic).subscribe(topic)
    instance.api.request("POST", "/assignments", partitions(topic, 0)).assert_error(409, 40903)
    assert instance.api.request("DELETE", "/subscription").status == 204
    assert instance.api.get("/subscription") == {"topics": []}
    instance.assign(topic, 0)
    instance.api.request("POST", "/subscription", {"topics": [topic]}).assert_error(409, 40903)


def test_seek_on_an_unassigned_partition_is_rejected(rest, topic):
    instance = Instance(rest, topic).assign(topic, 0)
    body = {"offsets": [{"topic": topic, "partition": 1, "offset": 0}]}
    instance.api.request("POST", "/positions", body).assert_error(409, 40903)


def test_pattern_subscribes_to_the_topics_that_match_in_full(rest, cluster, name):
    for suffix in ("a", "b", "ab"):
        create_topic(cluster, f"{name}-{suffix}")
        post_values(rest, f"{name}-{suffix}", [suffix])
    instance = Instance(rest, name).post("/subscription", {"topic_pattern": f"{name}-[ab]"})
    assert sorted(instance.values(2)) == ["a", "b"]
    assert instance.poll() == []


def test_two_instances_share_the_partitions(rest, topic):
    instances = [Instance(rest, topic, label).subscribe(topic) for label in ("first", "second")]

    def assignments():
        for instance in instances:
            instance.poll()
        return [instance.api.get("/assignments")["partitions"] for instance in instances]

    wait_until("each has one partition", lambda: list(map(len, assignments())) == [1, 1])
    for partition in (0, 1):
        post_values(rest, topic, [partition], partition)
    assert sorted(instance.values(1) for instance in instances) == [[0], [1]]


def test_poll_waits_for_the_timeout_or_for_a_record(rest, topic):
    instance = Instance(rest, topic).assign(topic, 0)
    started = time.monotonic()
    assert instance.poll(timeout=500) == []
    assert time.monotonic() - started >= 0.45
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(instance.poll, timeout=20_000)
        post_values(rest, topic, ["late"])
        assert [record["value"] for record in waiting.result(15)] == ["late"]


def test_record_that_is_not_json_is_not_skipped_silently(rest, cluster, topic):
    write(cluster, topic, [b"not json", b"1"])
    instance = Instance(rest, topic).assign(topic, 0)

    def first_result():
        response = instance.request_records()
        return response.json != [] and response

    response = wait_until("the first record is reached", first_result)
    assert response.status >= 400 and "offset 0" in response.json["message"], response.content
    instance.post("/positions", {"offsets": [{"topic": topic, "partition": 0, "offset": 1}]})
    assert instance.values(1) == [1]
