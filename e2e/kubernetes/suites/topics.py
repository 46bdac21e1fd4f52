"""Tests KafkaTopic resources, and every example in manifests/examples.

Covers creation, updates, adoption, invalid specs, grants, deletion and drift correction.
"""

import os
import re

from kubernetes import (
    HERE,
    SYSTEM,
    CommandError,
    Logs,
    Namespace,
    expect,
    install,
    kubectl,
    step,
    wait_until,
)

EXAMPLES = os.path.join(HERE, "..", "..", "..", "manifests", "examples")
BOOTSTRAP = "events-bootstrap.data:9092"
# Kafka does not notify the operator of changes, so it rechecks each topic within two minutes.
DRIFT_TIMEOUT_S = 150

logs = Logs()
data, shop = Namespace("data"), Namespace("shop")


def cluster(allowed, more=""):
    return f"{{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {{name: events}}, spec: {{allowedNamespaces: {allowed}, {more}}}}}"


def topic(name, spec="", namespace=""):
    return f"{{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {{name: {name}}}, spec: {{clusterRef: {{name: events{namespace}}}, {spec}}}}}"


def tool(name, *arguments):
    return data.tool("events-broker-0", name, *arguments)


def describe(name):
    """Returns a topic's partition count, replication factor and set of configs."""
    first = tool("kafka-topics", "--describe", "--topic", name).splitlines()[0]
    found = re.search(r"PartitionCount: (\d+)\s+ReplicationFactor: (\d+)\s+Configs: ?(.*)", first)
    return (
        int(found[1]),
        int(found[2]),
        {
            part
            for part in found[3].strip().split(",")
            if part and not part.startswith("min.insync.replicas")
        },
    )


def await_message(namespace, name, part):
    """Waits until the message of a KafkaTopic's Ready condition contains `part`."""
    wait_until(
        f"the status of {name} contains: {part}",
        lambda: (
            part in namespace.ready("kafkatopic", name).get("message", "")
            or f"not yet: {namespace.ready('kafkatopic', name)}"
        ),
    )


@step("a topic that is declared before its cluster is created as specified")
def _():
    install()
    wait_until(
        "the API server accepts a KafkaTopic",
        lambda: data.apply(topic("orders", "partitions: 3, config: {retention.ms: 3600000}")),
    )
    await_message(data, "orders", "KafkaCluster data/events does not exist")
    data.apply(cluster([]))
    data.await_ready("kafkacluster", "events")
    data.await_ready("kafkatopic", "orders")
    expect("partitions, replicas, settings", (3, 3, {"retention.ms=3600000"}), describe("orders"))


@step("changing partitions, replicas and configs keeps the topic's records")
def _():
    expect("records acknowledged", 500, data.produce("orders", 500, BOOTSTRAP))
    data.apply(topic("orders", "partitions: 5, replicas: 2, config: {cleanup.policy: compact}"))
    data.await_ready("kafkatopic", "orders")
    expect("partitions, replicas, settings", (5, 2, {"cleanup.policy=compact"}), describe("orders"))
    status = data.get("kafkatopic", "orders")["status"]
    expect("status", (5, 2), (status["partitions"], status["replicas"]))
    data.apply(topic("orders", "partitions: 5, replicas: 3"))
    data.await_ready("kafkatopic", "orders")
    expect("partitions, replicas, settings", (5, 3, set()), describe("orders"))
    expect(
        "records read", {str(n) for n in range(500)}, set(data.consume("orders", 500, BOOTSTRAP))
    )


@step("an existing topic is adopted with its records")
def _():
    tool(
        "kafka-topics",
        "--create",
        "--topic",
        "Old_Events",
        "--partitions",
        2,
        "--config",
        "retention.ms=7200000",
    )
    expect("records acknowledged", 500, data.produce("Old_Events", 500, BOOTSTRAP))
    data.apply(topic("old-events", "topicName: Old_Events"))
    await_message(data, "old-events", "retention.ms: 7200000; add them to spec.config")
    data.apply(topic("old-events", "topicName: Old_Events, config: {retention.ms: 7200000}"))
    data.await_ready("kafkatopic", "old-events")
    expect(
        "partitions, replicas, settings", (2, 3, {"retention.ms=7200000"}), describe("Old_Events")
    )
    expect(
        "records read",
        {str(n) for n in range(500)},
        set(data.consume("Old_Events", 500, BOOTSTRAP)),
    )


@step("an impossible change is explained in the status and leaves the topic unchanged")
def _():
    data.apply(topic("orders", "replicas: 7"))
    await_message(data, "orders", "replicas: 7 exceeds the cluster's 3 brokers")
    data.apply(
        topic("old-events", "topicName: Old_Events, partitions: 1, config: {retention.ms: 7200000}")
    )
    await_message(data, "old-events", "the topic has 2 partitions, and removing any")
    data.apply(topic("again", "topicName: Old_Events"))
    await_message(
        data,
        "again",
        "topic Old_Events is already managed by the older KafkaTopic data/old-events",
    )
    expect(
        "partitions, replicas",
        [(5, 3), (2, 3)],
        [describe("orders")[:2], describe("Old_Events")[:2]],
    )


@step("a KafkaTopic in another namespace is accepted once the cluster allows it")
def _():
    shop.apply(topic("carts", "partitions: 2", ", namespace: data"))
    await_message(shop, "carts", "add shop to its spec.allowedNamespaces")
    data.apply(cluster(["shop"]))
    shop.await_ready("kafkatopic", "carts")
    expect("partitions", 2, describe("carts")[0])
    expect("records acknowledged", 100, shop.produce("carts", 100, BOOTSTRAP))


@step("deleting a KafkaTopic deletes the topic only with deletionPolicy Delete")
def _():
    shop.apply(topic("gone", "deletionPolicy: Delete", ", namespace: data"))
    shop.await_ready("kafkatopic", "gone")
    shop.kubectl("delete", "kafkatopic", "gone", "carts", "--wait=true", "--timeout=60s")
    existing = tool("kafka-topics", "--list").split()
    expect("topics", (True, False), ("carts" in existing, "gone" in existing))


def in_shop(name, spec=""):
    shop.apply(topic(name, spec, ", namespace: data"))


def topics():
    return tool("kafka-topics", "--list").split()


@step("another namespace cannot adopt, delete or block an existing topic")
def _():
    tool("kafka-topics", "--create", "--topic", "payments")
    in_shop("payments", "partitions: 4, deletionPolicy: Delete")
    await_message(shop, "payments", "set adoptExisting: true")
    data.apply(topic("payments"))
    data.await_ready("kafkatopic", "payments")
    shop.kubectl("delete", "kafkatopic", "payments", "--wait=true", "--timeout=60s")
    expect("partitions", 1, describe("payments")[0])


@step("a grant limits a namespace to its prefixes, and can allow adoption")
def _():
    tool("kafka-topics", "--create", "--topic", "shop.old")
    data.apply(cluster([], "grants: [{namespace: shop, prefixes: [shop.]}]"))
    for name in ("shop.new", "shop.old"):
        in_shop(name, "partitions: 2, deletionPolicy: Delete")
    shop.await_ready("kafkatopic", "shop.new")
    await_message(shop, "shop.old", "set adoptExisting: true")
    in_shop("bank.new")
    await_message(shop, "bank.new", "only topic names that start with shop.")
    data.apply(cluster([], "grants: [{namespace: shop, prefixes: [shop.], adoptExisting: true}]"))
    shop.await_ready("kafkatopic", "shop.old")
    expect("partitions", 2, describe("shop.old")[0])
    assert "bank.new" not in topics(), "a topic outside the prefixes was created"


@step("a forged status does not let another namespace delete a topic")
def _():
    victim = data.get("kafkatopic", "payments")["status"]["topicId"]
    # The operator would otherwise correct the status before the deletion.
    install("--set", "replicas=0", "--wait")
    wait_until(
        "the operator has stopped",
        lambda: not kubectl("get", "pods", "--namespace", SYSTEM, "-o", "name"),
    )
    status = f'{{"status": {{"topicId": "{victim}"}}}}'
    shop.kubectl("patch", "kt", "shop.new", "--subresource=status", "--type=merge", "-p", status)
    shop.kubectl("delete", "kafkatopic", "shop.new", "--wait=false")
    install("--set", "replicas=1")
    shop.kubectl("wait", "--for=delete", "kafkatopic/shop.new", "--timeout=90s")
    assert "payments" in topics(), "the topic with the forged ID was deleted"


@step("host access in a pod template needs the installation's consent")
def _():
    volumes = "[{name: root, hostPath: {path: /}}]"
    manifest = (
        "{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: own}, spec: "
        f"{{replicas: 1, template: {{podOverrides: {{spec: {{volumes: {volumes}}}}}}}}}}}"
    )
    try:
        shop.apply(manifest)
    except CommandError as error:
        assert "spec.volumes[root].hostPath" in str(error), f"the field is not named: {error}"
    else:
        raise AssertionError("the admission policy accepted a hostPath volume")
    # Without the admission policy, the operator's own check must still reject the cluster.
    kubectl("delete", "validatingadmissionpolicybinding", f"millrace-{SYSTEM}-pod-overrides")
    wait_until("the API server accepts the cluster", lambda: shop.apply(manifest))
    wait_until(
        "the cluster is rejected",
        lambda: "spec.volumes[root].hostPath" in shop.ready("kafkacluster", "own")["message"],
    )
    expect("StatefulSets", [], shop.get("statefulsets"))
    # The namespace's Pod Security Standard still keeps the pod from being created.
    install("--set", "allowPrivilegedPods=true")
    wait_until("the StatefulSet exists", lambda: shop.get("statefulsets"))
    shop.kubectl("delete", "kafkacluster", "own")
    install("--set", "allowPrivilegedPods=false", "--wait")


@step("manual changes to a topic's configs are reverted")
def _():
    data.apply(topic("orders", "config: {retention.ms: 3600000}"))
    data.await_ready("kafkatopic", "orders")
    tool(
        "kafka-configs",
        "--alter",
        "--entity-type",
        "topics",
        "--entity-name",
        "orders",
        "--add-config",
        "retention.ms=1000,cleanup.policy=compact",
    )
    expect("settings", {"retention.ms=1000", "cleanup.policy=compact"}, describe("orders")[2])
    wait_until(
        "the configs are restored",
        lambda: describe("orders")[2] == {"retention.ms=3600000"},
        DRIFT_TIMEOUT_S,
        interval_s=3,
    )


@step("a namespace with KafkaTopics can be deleted even if their cluster is deleted first")
def _():
    data.apply(topic("late", "deletionPolicy: Delete"))
    data.await_ready("kafkatopic", "late")
    for namespace in (shop, data):
        kubectl("delete", "namespace", namespace.name, "--wait=false")
    wait_until(
        "both namespaces are gone",
        lambda: not kubectl("get", "namespace", shop.name, data.name, "--ignore-not-found"),
        120,
    )


def check_example_users(namespace):
    """Produces and consumes as the two users of the example "secure"."""
    bootstrap = {}
    for user in ("checkout", "billing"):
        namespace.await_ready("kafkauser", user)
        bootstrap[user] = namespace.secret(user)["bootstrap.servers"].decode()
    acknowledged = namespace.produce("orders", 50, bootstrap["checkout"], secret="checkout")
    expect("records acknowledged", 50, acknowledged)
    read = namespace.consume("orders", 50, bootstrap["billing"], secret="billing", group="billing")
    expect("records read", {str(n) for n in range(50)}, set(read))


def check_example(name):
    """Applies an example, and produces to and consumes from each of its topics.

    If the example declares no topic, the test uses a topic named "first".
    """
    namespace = Namespace(f"example-{name}")
    with open(os.path.join(EXAMPLES, f"{name}.yaml")) as manifest:
        # Shrink the volumes to fit the test machine.
        namespace.apply(re.sub(r"size: \d+[GT]i", "size: 1Gi", manifest.read()))
    (resource,) = namespace.get("kafkaclusters")
    cluster = resource["metadata"]["name"]
    namespace.await_ready("kafkacluster", cluster)
    topics = [topic["metadata"]["name"] for topic in namespace.get("kafkatopics")]
    for topic in topics:
        namespace.await_ready("kafkatopic", topic)
    if name == "secure":
        check_example_users(namespace)
    else:
        check_example_topics(namespace, resource)
    kubectl("delete", "namespace", namespace.name, "--wait=false")


def check_example_topics(namespace, resource):
    cluster = resource["metadata"]["name"]
    names = [topic["status"]["topicName"] for topic in namespace.get("kafkatopics")]
    if not names and resource["spec"].get("config", {}).get("auto.create.topics.enable") == "false":
        namespace.tool(f"{cluster}-broker-0", "kafka-topics", "--create", "--topic", "first")
    for topic in names or ["first"]:
        expect(
            f"records acknowledged in {topic}",
            50,
            namespace.produce(topic, 50, f"{cluster}-bootstrap:9092"),
        )
        expect(
            f"records of {topic}",
            {str(n) for n in range(50)},
            set(namespace.consume(topic, 50, f"{cluster}-bootstrap:9092")),
        )


# The examples in subdirectories need other systems, and have their own suites.
for file in sorted(name for name in os.listdir(EXAMPLES) if name.endswith(".yaml")):
    example = file.removesuffix(".yaml")
    step(f"the example {example} works")(lambda: check_example(example))


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
