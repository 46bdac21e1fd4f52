"""A topic's usage and replicas, and the settings of topics, brokers and the cluster."""

import re
from urllib.parse import urlsplit

import pytest
from broker.elasticity.slow_moves import PAUSED, STALLABLE, THROTTLE, fill
from harness import wait_until
from harness.clients import create_topic, read_from_start
from harness.faults import MOVE_CANCELLED
from harness.security import SecuredCluster, acl, create_acls, password
from harness.topic_data import commit, write

from .runner import also_on_kafka, row


@also_on_kafka
def test_settings_have_units_defaults_and_descriptions(ctl, topic):
    def retention():
        return row(ctl.json(f"topic settings {topic} retention"), name="retention.ms")

    ctl.confirm(f"topic alter {topic} -c retention.ms=48h")
    wait_until("the retention has changed", lambda: retention()["value"] == "172800000")
    assert row([retention()], default="604800000", unit="milliseconds")["description"]
    assert {"2d", "7d"} <= set(ctl.run(f"topic settings {topic} retention.ms").stdout.split())
    assert row(ctl.json(f"topic describe {topic}")["config"], value="172800000")
    assert "milliseconds" in ctl.run(f"topic alter {topic} -c retention.ms=1GB", code=2).stderr


def test_usage_and_changes_follow_the_acls(ctl, cluster, topic, name):
    other = f"{topic}-other"
    create_topic(cluster, other)
    for each in (topic, other):
        write(cluster, each, [{"value": "old", "timestamp": 1000}, "a", "b"])
        commit(cluster, name, each, 1)
    commit(cluster, other, other, 0)
    ctl.run(f"user create {name}", password(name))
    create_acls(cluster, acl(name, "TOPIC", topic, "READ", pattern="PREFIXED"))

    usage = ctl.json(f"topic usage {topic}")
    assert row(usage["traffic"], last_minutes=60, records=2)
    assert [(group["name"], group["lag"]) for group in usage["groups"]] == [(name, 2)]
    assert row(usage["acls"], principal=f"User:{name}")

    ctl.log_in(cluster, name).run(f"context use {name}")
    usage = ctl.json(f"topic usage {topic}", code=1)
    assert row(usage["traffic"], last_minutes=60, records=2)
    assert (usage["groups"], usage["acls"]) == ([], None)
    for command in (
        f"topic settings {topic}",
        f"topic alter {topic} --replicas 3",
        f"topic move {topic} -p 0 --to 1",
        "broker alter 1 -c message.max.bytes=2MiB",
        "cluster alter -c message.max.bytes=2MiB",
    ):
        assert re.search("authoriz|permission", ctl.error_of(f"{command} --yes"), re.I)


@pytest.mark.expect_warnings(*MOVE_CANCELLED)
def test_replicas_and_broker_settings_change(new_ctl, start_cluster):
    cluster = start_cluster(SecuredCluster, nodes=3, settings=PAUSED)
    ctl = new_ctl.log_in(cluster)
    create_topic(cluster, "orders", 1, STALLABLE, replica_assignment=[[1]])
    records = fill(cluster, "orders", mib=1)

    def wait_for_replicas(*expected):
        wait_until(
            f"the replicas are {expected}",
            lambda: ctl.json("topic describe orders")["partitions"][0]["replicas"] == [*expected],
        )

    ctl.confirm("broker alter 2 -c log.retention.ms=30d")
    assert "spec.config" in ctl.run(f"cluster alter -c {THROTTLE}=1B").stderr
    assert row(ctl.json("broker settings 2"), name="log.retention.ms", value="2592000000")
    wait_until("moves stall", lambda: row(ctl.json(f"cluster settings {THROTTLE}"))["value"] == "1")

    assert "expected 1 to 3" in ctl.error_of("topic alter orders --replicas 4 --yes")
    ctl.confirm("topic move orders -p 0 --to 3 --no-wait")
    assert row(ctl.json("topic moves orders"), adding=[3], removing=[1])
    assert "already moving" in ctl.error_of("topic alter orders --replicas 3 --yes")
    ctl.confirm("topic moves orders --cancel")
    wait_for_replicas(1)

    with ctl.terminal("topic move orders -p 0 --to 2 --yes") as terminal:
        terminal.expect("0 of 1 partitions moved")
        ctl.run(f"cluster alter --unset {THROTTLE}")
        terminal.expect("topic orders reassigned")
        assert terminal.wait_for_exit() == 0
    ctl.confirm("topic alter orders --replicas 3")
    wait_for_replicas(2, 1, 3)

    ctl.run("topic alter orders -c min.insync.replicas=2")
    assert "min.insync.replicas=2" in ctl.error_of("topic alter orders --replicas 1")
    ctl.run("topic alter orders -c min.insync.replicas=1")
    assert "one failed broker" in ctl.error_of("topic alter orders --replicas 1")
    ctl.confirm("topic alter orders --replicas 1")
    wait_for_replicas(2)
    assert sorted(read_from_start(cluster, "orders", 1, len(records))) == records


def test_topics_of_services_are_listed_only_on_request(ctl, registry):
    assert "_schemas" not in [topic["name"] for topic in ctl.json("topic list")]
    assert row(ctl.json("topic list --all"), name="_schemas")


def test_http_port_is_recognized(ctl, worker):
    assert "is an HTTP server" in ctl.error_of(f"topic list -b {urlsplit(worker.url).netloc}")


def test_spelling_of_another_tool_is_answered_with_ours(new_ctl):
    assert "--from start" in new_ctl.run("consume orders --from-beginning", code=2).stderr
    assert "group reset" in new_ctl.run("group seek billing --to start", code=2).stderr
