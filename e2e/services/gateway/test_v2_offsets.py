"""REST Proxy v2: commits, seeks by time, and requests that wait for their instance."""

import time
from contextlib import ExitStack, closing
from datetime import UTC, datetime

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.topic_data import committed, write

from .rest_proxy import Instance, create_instance, partitions, paused, post_values

pytestmark = pytest.mark.quick

EPOCH_S = int(time.time()) - 3600


@pytest.mark.parametrize("is_subscribed", [False, True])
def test_only_a_commit_without_a_body_commits_all_records(rest, cluster, topic, is_subscribed):
    post_values(rest, topic, [0, 1, 2])
    instance = Instance(rest, topic)
    instance = instance.subscribe(topic) if is_subscribed else instance.assign(topic, 0)
    instance.read(3)

    result = instance.api.call("POST", "/offsets", {"offsets": []})
    assert (result, committed(cluster, topic, topic)) == ([], None)
    for body in ({}, {"offsets": None}):
        instance.api.request("POST", "/offsets", body).assert_error(422, mentions="send no body")
    for body in (partitions(topic, 0), []):
        instance.api.request("POST", "/offsets", body).assert_error(422)
    assert committed(cluster, topic, topic) is None

    first = {"offsets": [{"topic": topic, "partition": 0, "offset": 0}]}
    for body, expected in ((first, 1), (None, 3)):
        assert instance.api.call("POST", "/offsets", body) == []
        assert committed(cluster, topic, topic) == expected
    assert instance.api.call("GET", "/offsets", {"partitions": []}) == {"offsets": []}
    assert instance.api.get("/offsets")["offsets"]


def test_other_spellings_of_settings_and_async_commits_are_accepted(rest, cluster, topic):
    post_values(rest, topic, [0, 1])
    settings = {"responseMinBytes": 1, "requestWaitMs": 100}
    instance = Instance(rest, topic, settings=settings).assign(topic, 0)
    for offset, flag in enumerate(("true", "false")):
        body = {"offsets": [{"topic": topic, "partition": 0, "offset": offset}]}
        instance.api.call("POST", f"/offsets?async={flag}", body)
        assert committed(cluster, topic, topic) == offset + 1


def test_instance_seeks_to_the_first_record_at_a_time(rest, cluster, topic):
    def at(seconds):
        text = datetime.fromtimestamp(EPOCH_S + seconds, UTC).isoformat()
        return {"timestamps": [{"topic": topic, "partition": 0, "timestamp": text}]}

    records = [{"value": b"%d" % n, "timestamp": (EPOCH_S + n) * 1000} for n in (0, 10, 20)]
    write(cluster, topic, records)
    instance = Instance(rest, topic).assign(topic, 0)
    assert instance.post("/positions", at(5)).values(2) == [10, 20]
    assert instance.post("/positions", at(0)).values(3) == [0, 10, 20]

    instance.post("/positions", at(0)).post("/positions", at(21))
    both = at(0) | {"offsets": [{"topic": topic, "partition": 0, "offset": 0}]}
    instance.api.request("POST", "/positions", both).assert_error(422, mentions="timestamps[0]")
    post_values(rest, topic, ["new"])
    assert instance.values(1) == ["new"]

    other = at(0)["timestamps"][0] | {"partition": 1}
    instance.api.request("POST", "/positions", {"timestamps": [other]}).assert_error(409, 40903)
    invalid = {"timestamps": [other | {"timestamp": "noon"}]}
    instance.api.request("POST", "/positions", invalid).assert_error(422, None, "[0].timestamp")


def test_waiting_request_does_not_reach_a_successor_with_the_same_name(
    start_cluster, start_gateway, name
):
    cluster = start_cluster()
    rest = start_gateway(cluster).rest
    create_topic(cluster, name)
    post_values(rest, name, [0])
    instance = Instance(rest, name, settings={"auto.commit.enable": True}).assign(name, 0)
    instance.read(1)

    with ExitStack() as stack:
        poll, *deletions = (stack.enter_context(closing(rest.connect())) for _ in range(3))
        # Both deletions wait for the poll. The stopped broker then delays the first one's commit.
        poll.request("GET", f"{instance.path}/records?timeout=2000")
        rest.get("/topics")
        for deletion in deletions:
            deletion.request("DELETE", instance.path)
        with paused(cluster):
            wait_until("the name is free", lambda: create_instance(rest, name).status == 200, 20)
        assert sorted(deletion.getresponse().status for deletion in deletions) == [204, 404]
    assert instance.api.get("/subscription") == {"topics": []}
