"""`topic`. Kafka's brokers learn of a change after the response, so the checks wait for it."""

import pytest
from confluent_kafka.admin import ConfigResource
from harness import wait_until
from harness.clients import TIMEOUT_S
from harness.systems import Kafka
from harness.topic_data import messages, write

from .runner import also_on_kafka, row

pytestmark = also_on_kafka


def test_topic_is_created_altered_and_deleted(ctl, admin, name):
    def partitions():
        topic = admin.list_topics(timeout=TIMEOUT_S).topics.get(name)
        return len(topic.partitions) if topic else 0

    def setting(key):
        (future,) = admin.describe_configs([ConfigResource("topic", name)]).values()
        return future.result(TIMEOUT_S)[key]

    ctl.run(f"topic create {name} -p 2 -r 1 -c retention.ms=3600000")
    wait_until("the topic exists", lambda: partitions() == 2)
    assert setting("retention.ms").value == "3600000"
    assert row(ctl.json("topic list"), name=name, partitions=2)
    assert row(ctl.json(f"topic describe {name}")["config"], name="retention.ms", value="3600000")

    ctl.error_of(f"topic alter {name} -p 1 -c segment.ms=7200000 --yes")
    ctl.run(f"topic alter {name} -c max.message.bytes=5000")
    ctl.confirm(f"topic alter {name} --unset retention.ms")
    ctl.confirm(f"topic alter {name} -p 3")
    wait_until("the topic has grown", lambda: partitions() == 3)
    assert setting("max.message.bytes").value == "5000"
    assert setting("retention.ms").is_default and setting("segment.ms").is_default

    assert "absent does not exist" in ctl.error_of(f"topic delete {name} absent --yes")
    ctl.confirm(f"topic delete {name}")
    wait_until("the topic is gone", lambda: partitions() == 0)


@pytest.mark.expect_warnings("has no effect")
def test_ignored_setting_is_explained_only_if_the_cluster_ignores_it(ctl, cluster, name):
    unclean = "unclean.leader.election.enable"
    created = ctl.run(f"topic create {name} -c flush.ms=10 -c retention.ms=3600000").stderr
    altered = ctl.run(f"topic alter {name} -c {unclean}=true").stderr
    config = ctl.json(f"topic describe {name}")["config"]

    if isinstance(cluster.system, Kafka):
        assert "no effect" not in f"{created}{altered}{config}"
    else:
        reason = "no effect: every record is synced to disk before it is acknowledged"
        assert created == f"warning: flush.ms has {reason}\n"
        assert altered.startswith(f"warning: {unclean} has no effect: unclean elections")
        assert row(config, name="flush.ms", note=reason)
        assert row(config, name="retention.ms", note=None)


def test_partial_failure_is_reported_for_each_topic(ctl, topic):
    results = ctl.json(f"topic create {topic} {topic}-new", code=1)
    assert [result["result"] for result in results] == ["failed", "created"]
    assert ctl.json(f"topic create {topic} --if-not-exists") == []


def test_trim_deletes_only_the_records_before_the_position(ctl, cluster, topic):
    write(cluster, topic, list("01234"))
    assert "ends at offset 5" in ctl.error_of(f"topic trim {topic} --before 50 --yes")
    ctl.confirm(f"topic trim {topic} --before -2")
    assert [message.value() for message in messages(cluster, topic)] == [b"3", b"4"]
    assert row(ctl.json(f"topic describe {topic}")["partitions"], start_offset=3, end_offset=5)
