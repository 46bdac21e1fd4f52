"""Runs the shell commands of the guides as they are written, with no further wait."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.faults import BROKER_DOWN, DISK_REPLACED, SOLE_VOTER
from harness.installed import REPOSITORY
from harness.markdown import code

from .support.commands import kubectl
from .support.kafka import KafkaCluster
from .support.namespace import TEST_LABEL, Namespace
from .support.shell import Shell
from .support.tools import numbers

pytestmark = pytest.mark.timeout(900)

NAMESPACE = "kafka"
PARTITIONS, RECORDS = 24, 2400
BULK_MB = 300
# These settings make a rebuild several times as long as the start of a pod. The throttle applies
# to the records that no longer fit in the shared log.
SLOW_REBUILD = {
    "millrace.log.budget.bytes": 128 << 20,
    "millrace.catch.up.bytes.per.second": 6 << 20,
}
VOLUME_INSPECTED = ("belongs to cluster",)


@pytest.fixture
def follow(tmp_path):
    """Returns a function that runs the `sh` blocks of a section, with NAMESPACE as the default."""
    shell = Shell(tmp_path, NAMESPACE)
    return lambda page, heading, edit=str: shell.run(
        edit(code(REPOSITORY / "docs" / page, "sh", heading))
    )


@pytest.fixture(scope="module")
def kafka(kind, operator):
    release_volumes(kind)
    with Namespace(kind, NAMESPACE) as namespace:
        kafka = KafkaCluster(namespace, "demo").create(config=SLOW_REBUILD)
        kafka.create_topic("orders", PARTITIONS)
        kafka.clients.produce("orders", RECORDS)
        kafka.create_topic("bulk", PARTITIONS)
        size = ["--num-records", BULK_MB * 100, "--record-size", 10_000, "--throughput", -1]
        kafka.tool("kafka-producer-perf-test", "--topic", "bulk", *size)
        yield kafka
    release_volumes(kind)


def release_volumes(kind):
    """Deletes the retained volumes, which the guide would find in a later run."""
    for volume in kind.api.get("/api/v1/persistentvolumes")["items"]:
        spec, name = volume["spec"], volume["metadata"]["name"]
        is_retained = spec["persistentVolumeReclaimPolicy"] == "Retain"
        if is_retained and spec.get("claimRef", {}).get("namespace") == NAMESPACE:
            kubectl(
                "patch", "pv", name, "-p", '{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}'
            )
            kubectl("delete", "pv", name, "--ignore-not-found")


def assert_intact(kafka):
    assert kafka.tool("kafka-topics", "--describe", "--under-replicated-partitions").strip() == ""
    assert kafka.clients.consume("orders", RECORDS) == numbers(RECORDS)
    ends = kafka.tool("kafka-get-offsets", "--topic", "bulk").split()
    assert sum(int(end.rpartition(":")[2]) for end in ends) == BULK_MB * 100


@pytest.mark.expect_warnings(*DISK_REPLACED)
def test_volumes_are_replaced_in_turn(kafka, follow, is_long):
    def for_each_broker(script):
        return "".join(script.replace("demo-broker-1", pod) for pod in pods)

    # Two volumes are a majority, which is lost unless the guide waits for the first rebuild.
    pods = [kafka.pod_name(broker) for broker in ((1, 2, 0) if is_long else (1, 2))]
    claims = kafka.namespace.uids("persistentvolumeclaims")
    before = {claims[f"data-{pod}"] for pod in pods}

    with ThreadPoolExecutor() as pool:
        heading = "Replace a lost node or volume"
        replaced = pool.submit(follow, "kubernetes/README.md", heading, edit=for_each_broker)
        assert "to go" in kafka.wait_until_not_ready("Rebuilding")
        # Topics and clients do not wait for the rebuild.
        kafka.add("KafkaTopic", "meanwhile")
        kafka.clients.produce("meanwhile", 10)
        assert kafka.namespace.ready_condition("kafkaclusters", "demo")["reason"] == "Rebuilding"
        replaced.result()
    assert_intact(kafka)
    assert before.isdisjoint(kafka.namespace.uids("persistentvolumeclaims").values())


@pytest.mark.expect_warnings(*DISK_REPLACED, *SOLE_VOTER)
def test_cluster_is_recovered_from_one_volume(kafka, follow):
    lost = [kafka.pod_name(0), kafka.pod_name(2)]
    kafka.namespace.kubectl("delete", "pvc", *(f"data-{pod}" for pod in lost), "--wait=false")
    kafka.namespace.kubectl("delete", "pod", *lost, "--force")
    assert "millrace recover" in kafka.wait_until_not_ready("PartitionsOffline")
    assert "this was a dry run" in follow("operations/recover.md", "Recover on Kubernetes")
    assert_intact(kafka)

    preview = follow("operations/recover.md", "Continue partitions in a running cluster")
    assert "have a majority" in preview and "continues" not in preview


# The remaining tests apply the example, which lacks SLOW_REBUILD.
@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_cluster_is_deleted_and_recreated(kafka, follow):
    cluster_id = kafka.status()["clusterId"]
    follow("kubernetes/README.md", "Delete a cluster")
    assert_intact(kafka)
    assert kafka.status()["clusterId"] == cluster_id


@pytest.mark.expect_warnings(*BROKER_DOWN, *VOLUME_INSPECTED)
def test_namespace_is_restored_from_its_volumes(kafka, follow):
    cluster_id = kafka.status()["clusterId"]
    kafka.add("KafkaTopic", "orders", deletionPolicy="Delete")
    follow("kubernetes/gitops.md", "Protect the volumes")
    kubectl("delete", "namespace", NAMESPACE)
    try:
        follow("kubernetes/gitops.md", "Restore a namespace from its volumes")
    finally:
        kubectl("label", "namespace", NAMESPACE, f"{TEST_LABEL}=true")
    assert_intact(kafka)
    assert kafka.status()["clusterId"] == cluster_id
