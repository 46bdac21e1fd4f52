"""KafkaTopics: creation, updates, adoption, invalid specs, drift, grants and deletion."""

import re
from typing import NamedTuple

import pytest
import yaml
from harness.installed import REPOSITORY
from harness.markdown import code

from .support.commands import CommandError, kubectl, run
from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.namespace import Namespace
from .support.tools import numbers, pod_clients
from .support.wait import wait_for, wait_for_value

# Kafka does not notify the operator of changes, so it checks each topic every two minutes.
DRIFT_TIMEOUT_S = 150
RETENTION = {"retention.ms": "3600000"}


class Topic(NamedTuple):
    partitions: int
    replicas: int
    config: dict


@pytest.fixture(scope="module")
def kafka(module_namespace):
    return KafkaCluster(module_namespace, "events").create(config=NO_REBALANCE_DELAY)


@pytest.fixture(scope="module")
def shop(kind, kafka):
    """A tenant's namespace, whose KafkaTopics refer to the shared cluster."""
    with Namespace(kind, "shop") as namespace:
        yield namespace


def describe(kafka, name):
    text = kafka.tool("kafka-topics", "--describe", "--topic", name)
    found = re.search(r"PartitionCount: (\d+)\s+ReplicationFactor: (\d+)\s+Configs:(.*)", text)
    config = dict(re.findall(r"([\w.]+)=(\w+)", found[3]))
    # Every topic inherits this setting from the cluster.
    config.pop("min.insync.replicas", None)
    return Topic(int(found[1]), int(found[2]), config)


def assert_rejected(kafka, name, message, namespace=None, **spec):
    kafka.declare("KafkaTopic", name, namespace, **spec)
    (namespace or kafka.namespace).wait_until_not_ready("kafkatopics", name, mentions=message)


def set_access(kafka, allowed=None, grants=None):
    kafka.change(allowedNamespaces=allowed, grants=grants)
    kafka.wait_until_ready()


def test_topic_may_be_created_before_its_cluster_and_deleted_after_it(kind, namespace):
    kafka = KafkaCluster(namespace, "events")
    spec = {"partitions": 3, "config": {"retention.ms": 3600000}, "deletionPolicy": "Delete"}
    assert_rejected(kafka, "orders", f"KafkaCluster {namespace.name}/events does not exist", **spec)
    kafka.create(allowedNamespaces=["tenant"])
    namespace.wait_until_ready("kafkatopics", "orders")
    assert describe(kafka, "orders") == Topic(3, 3, RETENTION)
    with Namespace(kind, "tenant") as tenant:
        kafka.add("KafkaTopic", "carts", tenant, deletionPolicy="Delete")
        namespace.delete(is_graceful=True)


def test_changing_partitions_replicas_and_config_keeps_the_records(kafka):
    kafka.add("KafkaTopic", "orders", partitions=3, config=RETENTION)
    kafka.clients.produce("orders", 500)
    compacted = {"cleanup.policy": "compact"}
    kafka.add("KafkaTopic", "orders", partitions=5, replicas=2, config=compacted)
    assert describe(kafka, "orders") == Topic(5, 2, compacted)
    status = kafka.namespace.status("kafkatopics", "orders")
    assert (status["partitions"], status["replicas"]) == (5, 2)
    kafka.add("KafkaTopic", "orders", partitions=5, replicas=3)
    assert describe(kafka, "orders") == Topic(5, 3, {})
    assert kafka.clients.consume("orders", 500) == numbers(500)


def test_existing_topic_is_adopted_with_its_records(kafka):
    kafka.create_topic("Old_Events", 2, "--config", "retention.ms=3600000")
    kafka.clients.produce("Old_Events", 500)
    advice = "retention.ms: 3600000; add them to spec.config"
    assert_rejected(kafka, "old-events", advice, topicName="Old_Events")
    kafka.add("KafkaTopic", "old-events", topicName="Old_Events", config=RETENTION)
    assert describe(kafka, "Old_Events") == Topic(2, 3, RETENTION)
    assert kafka.clients.consume("Old_Events", 500) == numbers(500)


def test_impossible_change_is_explained_and_leaves_the_topic_unchanged(kafka):
    kafka.create_topic("fixed", 2)
    kafka.add("KafkaTopic", "fixed")
    assert_rejected(kafka, "fixed", "replicas: 7 exceeds the cluster's 3 brokers", replicas=7)
    with pytest.raises(CommandError, match="partitions cannot be removed"):
        kafka.declare("KafkaTopic", "fixed", partitions=1)
    conflict = f"topic fixed is already managed by KafkaTopic {kafka.namespace.name}/fixed"
    assert_rejected(kafka, "second", conflict, topicName="fixed")
    assert describe(kafka, "fixed") == Topic(2, 3, {})


@pytest.mark.parametrize(
    "reconcile", ["triggered", pytest.param("periodic", marks=pytest.mark.long)]
)
def test_manual_change_to_the_config_is_reverted(operator, kafka, reconcile):
    kafka.add("KafkaTopic", "drifting", config=RETENTION)
    operator.wait_until_idle()
    changes = "retention.ms=1000,cleanup.policy=compact"
    kafka.tool("kafka-configs", "--alter", "--topic", "drifting", "--add-config", changes)

    def config():
        return describe(kafka, "drifting").config

    assert config() == {"retention.ms": "1000", "cleanup.policy": "compact"}
    if reconcile == "triggered":
        kafka.namespace.trigger_reconcile("kafkatopics", "drifting")
    wait_for_value("the config", config, RETENTION, timeout_s=DRIFT_TIMEOUT_S, interval_s=1)


def test_another_namespace_is_accepted_once_the_cluster_allows_it(kafka, shop):
    set_access(kafka)
    assert_rejected(kafka, "carts", "add shop to its spec.allowedNamespaces", shop, partitions=2)
    set_access(kafka, allowed=["shop"])
    shop.wait_until_ready("kafkatopics", "carts")
    assert describe(kafka, "carts").partitions == 2
    pod_clients(shop, kafka.bootstrap).produce("carts", 100)


def test_topic_is_deleted_only_with_the_deletion_policy_delete(kafka, shop):
    set_access(kafka, allowed=["shop"])
    kafka.add("KafkaTopic", "retained", shop)
    kafka.add("KafkaTopic", "deleted", shop, deletionPolicy="Delete")
    topic_id = shop.status("kafkatopics", "deleted")["topicId"]
    assert kafka.claims("kafkatopics")[topic_id] == "shop"
    shop.kubectl("delete", "kafkatopics", "retained", "deleted", "--timeout=60s")
    assert topic_id not in kafka.claims("kafkatopics")
    assert kafka.topics() & {"retained", "deleted"} == {"retained"}


def test_topic_of_a_deleted_object_is_undeleted_as_the_guide_says(kafka, tmp_path):
    kafka.add("KafkaTopic", "pruned", config=RETENTION, deletionPolicy="Delete")
    kafka.clients.produce("pruned", 500)
    resource = kafka.namespace.get("kafkatopics", "pruned")
    manifest = {key: resource[key] for key in ("apiVersion", "kind", "spec")}
    (tmp_path / "pruned.yaml").write_text(yaml.dump(manifest | {"metadata": {"name": "pruned"}}))

    guide = REPOSITORY / "docs" / "guides" / "undo.md"
    script = code(guide, "sh", "Undelete the topic of a KafkaTopic")
    script = script.replace("orders", "pruned").replace("demo-", f"{kafka.name}-")
    script = script.replace("kubectl ", f"kubectl --namespace {kafka.namespace.name} ")
    for commands, expected in re.findall(r"(.+?)(?:^# => (.*?)\n|\Z)", script, re.M | re.S):
        shell = ["env", "-C", tmp_path, "bash", "-eo", "pipefail", "-c", commands]
        assert expected in run(*shell, timeout_s=DRIFT_TIMEOUT_S), commands

    def topic_id():
        return kafka.namespace.status("kafkatopics", "pruned").get("topicId")

    kafka.namespace.trigger_reconcile("kafkatopics", "pruned")
    wait_for_value("the topic's ID", topic_id, resource["status"]["topicId"])
    kafka.namespace.wait_until_ready("kafkatopics", "pruned")
    assert kafka.clients.consume("pruned", 500) == numbers(500)


def test_renamed_object_takes_over_the_topic(kafka, shop):
    set_access(kafka, allowed=["shop"])
    kafka.add("KafkaTopic", "baskets", shop, deletionPolicy="Delete")
    topic_id = shop.status("kafkatopics", "baskets")["topicId"]
    # The operator finds the first successor by spec.topicName, and the second by metadata.name.
    for old, new, spec in [
        ("baskets", "renamed", {"topicName": "baskets"}),
        ("renamed", "baskets", {}),
    ]:
        kafka.declare("KafkaTopic", new, shop, deletionPolicy="Delete", **spec)
        shop.kubectl("delete", "kafkatopic", old, "--timeout=60s")
        shop.wait_until_ready("kafkatopics", new)
        assert shop.status("kafkatopics", new)["topicId"] == topic_id


def test_another_namespace_cannot_adopt_delete_or_block_an_existing_topic(kafka, shop):
    set_access(kafka, allowed=["shop"])
    kafka.create_topic("payments")
    spec = {"partitions": 4, "deletionPolicy": "Delete"}
    assert_rejected(kafka, "payments", "set adoptExisting: true", shop, **spec)
    kafka.add("KafkaTopic", "payments")
    shop.kubectl("delete", "kafkatopic", "payments")
    assert describe(kafka, "payments").partitions == 1


def test_grant_limits_a_namespace_to_its_prefixes_and_can_allow_adoption(kafka, shop):
    grant = {"namespace": "shop", "prefixes": ["shop."]}
    set_access(kafka, grants=[grant])
    kafka.create_topic("shop.old")
    kafka.add("KafkaTopic", "shop.new", shop)
    assert_rejected(kafka, "shop.old", "set adoptExisting: true", shop, partitions=2)
    assert_rejected(kafka, "bank.new", "only topic names that start with shop.", shop)
    set_access(kafka, grants=[grant | {"adoptExisting": True}])
    shop.wait_until_ready("kafkatopics", "shop.old")
    assert describe(kafka, "shop.old").partitions == 2
    assert "bank.new" not in kafka.topics()


def test_forged_status_does_not_let_another_namespace_delete_a_topic(operator, kafka, shop):
    set_access(kafka, grants=[{"namespace": "shop", "prefixes": ["shop."], "adoptExisting": True}])
    kafka.add("KafkaTopic", "victim")
    kafka.add("KafkaTopic", "shop.forged", shop, deletionPolicy="Delete")
    forged = {"topicId": kafka.namespace.status("kafkatopics", "victim")["topicId"]}
    # A running operator would correct the status before the deletion.
    with operator.configured(replicas=0):
        shop.patch("kafkatopics", "shop.forged", {"status": forged}, "--subresource=status")
        shop.kubectl("delete", "kafkatopic", "shop.forged", "--wait=false")
    shop.wait_until_gone("kafkatopics", "shop.forged")
    assert "victim" in kafka.topics()


def test_host_access_in_a_pod_template_needs_the_consent_of_the_installation(operator, namespace):
    kafka, field = KafkaCluster(namespace, "privileged"), "spec.volumes[root].hostPath"
    volumes = [{"name": "root", "hostPath": {"path": "/"}}]
    spec = {"replicas": 1, "template": {"podOverrides": {"spec": {"volumes": volumes}}}}
    with pytest.raises(CommandError, match=re.escape(field)):
        kafka.apply(**spec)
    # Without the admission policy, the operator's own check must reject the cluster.
    kubectl("delete", "validatingadmissionpolicybinding", "millrace-millrace-system-pod-overrides")
    try:
        wait_for("the API server accepts the cluster", lambda: kafka.apply(**spec))
        kafka.wait_until_not_ready(mentions=field)
        assert not namespace.list("statefulsets")
        # The namespace's Pod Security Standard still keeps the pod from being created.
        operator.install(allowPrivilegedPods=True)
        wait_for("the StatefulSet exists", lambda: namespace.list("statefulsets"))
    finally:
        operator.install()
