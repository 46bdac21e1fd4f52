"""The examples of tiered storage, with SeaweedFS on the host as the bucket."""

import json
from datetime import UTC, datetime, timedelta

import pytest
from harness import logs
from harness.faults import BROKER_DOWN
from harness.installed import REPOSITORY
from harness.markdown import code_blocks
from harness.s3 import CREDENTIALS, S3Server

from .support.examples import example
from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.namespace import condition
from .support.shell import Shell
from .support.tools import numbers
from .support.wait import wait_for, wait_for_value

pytestmark = pytest.mark.timeout(600)

GUIDE = REPOSITORY / "docs" / "operations" / "backup.md"
TOPIC, GROUP = "history", "history-readers"
UNTIERED_TOPIC = "orders"
RECORDS, CONSUMED = 1000, 400
SHORT_INTERVALS = NO_REBALANCE_DELAY | {
    "remote.log.manager.task.interval.ms": 500,
    "log.retention.check.interval.ms": 1000,
    "millrace.remote.storage.backup.interval.ms": 1000,
}
QUICK_UPLOADS = {"segment.bytes": 1 << 20, "segment.ms": 1000, "local.retention.ms": 1000}
ACCESS_DENIED = ("(?i)bucket|object store|(remote|tiered) storage",)


@pytest.fixture(scope="module")
def s3(kind, tmp_path_factory):
    with S3Server(tmp_path_factory.mktemp("s3"), "my-bucket", kind.host_address()) as server:
        yield server


@pytest.fixture(scope="module")
def kafka(s3, module_namespace):
    module_namespace.apply_secret("s3", CREDENTIALS)
    kafka = KafkaCluster(module_namespace, "archive")
    # With one partition, each record's value is its offset.
    start_example(kafka, s3, "cluster", {"partitions: 6": "partitions: 1"})
    return kafka


def start_example(kafka, s3, name, replacements):
    section = "  tieredStorage:\n"
    adapted = f"  config: {json.dumps(SHORT_INTERVALS)}\n{section}    endpoint: {s3.endpoint}\n"
    with kafka.starting():
        kafka.namespace.apply(example(f"tiered-storage/{name}", {section: adapted} | replacements))


def wait_for_condition(kafka, name, status):
    return wait_for(
        f"the cluster reports {name}={status}",
        lambda: condition(kafka.status(), name),
        lambda found: found.get("status") == status,
    )


def offset(kafka, time):
    """Returns an offset of the topic's only partition, or -1 if there is no such offset."""
    output = kafka.tool("kafka-get-offsets", "--topic", TOPIC, "--time", time)
    return int(output.strip().rpartition(":")[2] or -1)


def wait_for_later_point(kafka):
    """Returns the time of a restore point that was begun after this call."""
    after = datetime.now(UTC) + timedelta(seconds=2)

    def newest():
        kafka.namespace.trigger_reconcile("kafkaclusters", kafka.name)
        return kafka.status()["lastRestorePoint"]

    return wait_for(
        "a new restore point", newest, lambda time: datetime.fromisoformat(time) > after
    )


def change_secret(kafka, values):
    """Changes the credentials, and waits for the rolling restart."""
    before = kafka.incarnations()
    kafka.namespace.apply_secret("s3", values)
    # The operator would otherwise take up to 30 seconds to read the Secret.
    kafka.namespace.trigger_reconcile("kafkaclusters", kafka.name)
    assert kafka.wait_for_rolling_restart(before) <= 1


@pytest.mark.expect_warnings(*BROKER_DOWN, *ACCESS_DENIED)
def test_wrong_credentials_are_reported_until_the_secret_is_corrected(kafka):
    wait_for_condition(kafka, "TieredStorageReady", "True")
    try:
        change_secret(kafka, CREDENTIALS | {"AWS_SECRET_ACCESS_KEY": "wrong"})
        denied = wait_for_condition(kafka, "TieredStorageReady", "False")
        assert denied["reason"] == "BucketInaccessible"
        assert "cannot use s3://my-bucket/kafka" in denied["message"]
    finally:
        change_secret(kafka, CREDENTIALS)
    wait_for_condition(kafka, "TieredStorageReady", "True")


def test_group_continues_in_a_cluster_that_is_restored_to_a_time(kafka, s3, tmp_path):
    namespace = kafka.namespace
    commands = code_blocks(GUIDE, "Use restore points on Kubernetes")[0].text
    assert Shell(tmp_path, namespace.name).run(commands).endswith("Z")
    namespace.change("kafkatopics", TOPIC, config=QUICK_UPLOADS)
    namespace.wait_until_ready("kafkatopics", TOPIC)
    kafka.clients.produce(TOPIC, RECORDS)
    wait_for_value("the last uploaded offset", lambda: offset(kafka, "latest-tiered"), RECORDS - 1)
    assert kafka.clients.consume(TOPIC, CONSUMED, GROUP) == numbers(CONSUMED)
    kafka.tool("kafka-topics", "--create", "--topic", UNTIERED_TOPIC)
    kafka.clients.produce(UNTIERED_TOPIC, CONSUMED)
    point = wait_for_later_point(kafka)

    # The restore must undo this.
    kafka.clients.produce(TOPIC, RECORDS)
    kafka.tool("kafka-topics", "--delete", "--topic", UNTIERED_TOPIC)
    wait_for_later_point(kafka)
    cluster_id = kafka.status()["clusterId"]
    topic_id = namespace.status("kafkatopics", TOPIC)["topicId"]

    with logs.expecting(*BROKER_DOWN):
        kafka.delete()
    namespace.kubectl("delete", "pvc", "--selector", f"millrace.dev/cluster={kafka.name}")
    source = {
        "MkU3OEVBNTcwNTJENDM2Qg": json.dumps(cluster_id),
        '# at: "2027-01-31T12:00:00Z"': f'at: "{point}"',
    }
    start_example(kafka, s3, "restore", source)
    wait_for_condition(kafka, "Restored", "True")
    assert kafka.status()["clusterId"] != cluster_id

    wait_for(
        "the KafkaTopic manages the restored topic",
        lambda: namespace.status("kafkatopics", TOPIC).get("topicId"),
        lambda current: current not in (None, topic_id),
    )
    namespace.wait_until_ready("kafkatopics", TOPIC)
    remaining = numbers(RECORDS) - numbers(CONSUMED)
    assert kafka.clients.consume(TOPIC, len(remaining), GROUP) == remaining
    assert kafka.clients.consume(TOPIC, RECORDS) == numbers(RECORDS)
    assert offset(kafka, "latest") == RECORDS
    assert kafka.clients.consume(UNTIERED_TOPIC, CONSUMED) == numbers(CONSUMED)
    wait_for_condition(kafka, "BackedUp", "True")
