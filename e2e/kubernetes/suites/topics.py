"""Topics as code: made, changed, adopted, put right, refused, deleted, from other namespaces; and every example of manifests/examples, used."""

import os
import re

from kubernetes import HERE, Logs, Namespace, expect, install, kubectl, step, until

EXAMPLES = os.path.join(HERE, "..", "..", "..", "manifests", "examples")
BOOTSTRAP = "events-bootstrap.data:9092"
# The operator looks at a topic again after two minutes at most, for nobody tells it what changes in Kafka.
PUT_RIGHT_S = 150

logs = Logs()
data, shop = Namespace("data"), Namespace("shop")


def cluster(allowed):
    return f"{{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {{name: events}}, spec: {{allowedNamespaces: {allowed}}}}}"


def topic(name, spec="", namespace=""):
    return f"{{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {{name: {name}}}, spec: {{clusterRef: {{name: events{namespace}}}, {spec}}}}}"


def tool(name, *arguments):
    return data.tool("events-broker-0", name, *arguments)


def described(name):
    """How many partitions and replicas there are, and what is set."""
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


def says(namespace, name, part):
    """Waits for a topic that cannot be as it is asked for to say why."""
    until(
        f"{name} says: {part}",
        lambda: (
            part in namespace.ready("kafkatopic", name).get("message", "")
            or f"not yet: {namespace.ready('kafkatopic', name)}"
        ),
    )


@step("a topic is made as it is asked for, before its cluster is there")
def _():
    install()
    until(
        "a KafkaTopic is taken",
        lambda: data.apply(topic("orders", "partitions: 3, config: {retention.ms: 3600000}")),
    )
    says(data, "orders", "there is no KafkaCluster data/events")
    data.apply(cluster([]))
    data.await_ready("kafkacluster", "events")
    data.await_ready("kafkatopic", "orders")
    expect("partitions, replicas, settings", (3, 3, {"retention.ms=3600000"}), described("orders"))


@step("it gets more partitions, fewer replicas and other settings, and keeps its records")
def _():
    expect("records acknowledged", 500, data.produce("orders", 500, BOOTSTRAP))
    data.apply(topic("orders", "partitions: 5, replicas: 2, config: {cleanup.policy: compact}"))
    data.await_ready("kafkatopic", "orders")
    expect(
        "partitions, replicas, settings", (5, 2, {"cleanup.policy=compact"}), described("orders")
    )
    status = data.get("kafkatopic", "orders")["status"]
    expect("status", (5, 2), (status["partitions"], status["replicas"]))
    data.apply(topic("orders", "partitions: 5, replicas: 3"))
    data.await_ready("kafkatopic", "orders")
    expect("partitions, replicas, settings", (5, 3, set()), described("orders"))
    expect(
        "records read", {str(n) for n in range(500)}, set(data.consume("orders", 500, BOOTSTRAP))
    )


@step("a topic that exists is adopted with its records")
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
    says(
        data, "old-events", "retention.ms: 7200000; write them there, or delete them from the topic"
    )
    data.apply(topic("old-events", "topicName: Old_Events, config: {retention.ms: 7200000}"))
    data.await_ready("kafkatopic", "old-events")
    expect(
        "partitions, replicas, settings", (2, 3, {"retention.ms=7200000"}), described("Old_Events")
    )
    expect(
        "records read",
        {str(n) for n in range(500)},
        set(data.consume("Old_Events", 500, BOOTSTRAP)),
    )


@step("what cannot be done is said with what to do, and the topic stays as it was")
def _():
    data.apply(topic("orders", "replicas: 7"))
    says(data, "orders", "replicas: 7 needs as many brokers, and the cluster has 3")
    data.apply(
        topic("old-events", "topicName: Old_Events, partitions: 1, config: {retention.ms: 7200000}")
    )
    says(data, "old-events", "the topic has 2 partitions and cannot have fewer")
    data.apply(topic("again", "topicName: Old_Events"))
    says(
        data,
        "again",
        "the topic Old_Events belongs to the KafkaTopic data/old-events, which was there first",
    )
    expect(
        "partitions, replicas",
        [(5, 3), (2, 3)],
        [described("orders")[:2], described("Old_Events")[:2]],
    )


@step("topics of another namespace are taken once the cluster allows it")
def _():
    shop.apply(topic("carts", "partitions: 2", ", namespace: data"))
    says(shop, "carts", "add shop to its spec.allowedNamespaces")
    data.apply(cluster(["shop"]))
    shop.await_ready("kafkatopic", "carts")
    expect("partitions", 2, described("carts")[0])
    expect("records acknowledged", 100, shop.produce("carts", 100, BOOTSTRAP))


@step("deleted objects leave their topics, unless they are to go with them")
def _():
    shop.apply(topic("gone", "deletionPolicy: Delete", ", namespace: data"))
    shop.await_ready("kafkatopic", "gone")
    shop.kubectl("delete", "kafkatopic", "gone", "carts", "--wait=true", "--timeout=60s")
    there = tool("kafka-topics", "--list").split()
    expect("topics", (True, False), ("carts" in there, "gone" in there))


@step("what somebody changes by hand is put back")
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
    expect("settings", {"retention.ms=1000", "cleanup.policy=compact"}, described("orders")[2])
    until(
        "the settings are back",
        lambda: described("orders")[2] == {"retention.ms=3600000"},
        PUT_RIGHT_S,
        every_s=3,
    )


@step("a namespace goes with its topics, also when their cluster went before them")
def _():
    data.apply(topic("late", "deletionPolicy: Delete"))
    data.await_ready("kafkatopic", "late")
    for namespace in (shop, data):
        kubectl("delete", "namespace", namespace.name, "--wait=false")
    until(
        "both namespaces are gone",
        lambda: not kubectl("get", "namespace", shop.name, data.name, "--ignore-not-found"),
        120,
    )


def use(name):
    """Each topic of an example takes and gives records; where there is none the first record makes one."""
    place = Namespace(f"example-{name}")
    with open(os.path.join(EXAMPLES, f"{name}.yaml")) as manifest:
        # The volumes of a test are small.
        place.apply(re.sub(r"size: \d+[GT]i", "size: 1Gi", manifest.read()))
    (of,) = place.get("kafkaclusters")
    cluster = of["metadata"]["name"]
    place.await_ready("kafkacluster", cluster)
    topics = [topic["metadata"]["name"] for topic in place.get("kafkatopics")]
    for topic in topics:
        place.await_ready("kafkatopic", topic)
    names = [topic["status"]["topicName"] for topic in place.get("kafkatopics")]
    if not names and of["spec"].get("config", {}).get("auto.create.topics.enable") == "false":
        place.tool(f"{cluster}-broker-0", "kafka-topics", "--create", "--topic", "first")
    for topic in names or ["first"]:
        expect(
            f"records that {topic} acknowledged",
            50,
            place.produce(topic, 50, f"{cluster}-bootstrap:9092"),
        )
        expect(
            f"records of {topic}",
            {str(n) for n in range(50)},
            set(place.consume(topic, 50, f"{cluster}-bootstrap:9092")),
        )
    kubectl("delete", "namespace", place.name, "--wait=false")


for file in sorted(os.listdir(EXAMPLES)):
    example = file.removesuffix(".yaml")
    step(f"the example {example} works")(lambda: use(example))


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.judge()
