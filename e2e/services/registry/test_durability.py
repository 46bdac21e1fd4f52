"""The topic that stores the schemas: its creation, compaction and loss, and outages."""

import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic, produce
from harness.faults import BROKER_DOWN
from harness.gateway import BROKER_UNREACHABLE, Gateway
from harness.tools import run

from .subjects import (
    avro,
    field,
    import_command,
    json_schema,
    numbered,
    protobuf,
    purge,
    referring,
    register,
    set_level,
    snapshot,
    submit,
)


def test_state_survives_compaction_and_a_restart(start_cluster, start_gateway):
    cluster = start_cluster(settings={"log.cleaner.backoff.ms": 200})
    gateway = start_gateway(cluster, registry=True)
    registry = gateway.registry
    register(registry, "customer", avro(name="Customer"))
    register(registry, "avro", referring(avro(field("a", "Customer")), "Customer", "customer"))
    register(registry, "protobuf", protobuf("message M {}"))
    register(registry, "json", json_schema({}))
    registry.call("DELETE", "/subjects/json")
    for number in range(4):
        highest_id = register(registry, "orders", numbered(number))
    registry.call("DELETE", "/subjects/orders/versions/2")
    purge(registry, "/subjects/orders/versions/4")
    registry.call("PUT", "/mode/protobuf", {"mode": "READONLY"})
    registry.call("PUT", "/config", {"compatibility": "FULL"})
    set_level(registry, "avro", "NONE")
    registry.call("DELETE", "/config/avro")

    configs = gateway.rest.below(f"/v3/clusters/{cluster.id}/topics/_schemas/configs")
    assert configs.get("/cleanup.policy")["value"] == "compact"
    eager = {"segment.ms": 100, "min.cleanable.dirty.ratio": 0, "delete.retention.ms": 0}
    data = [{"name": name, "value": str(value)} for name, value in eager.items()]
    configs.call("POST", ":alter", {"data": data})

    def is_compacted():
        # A write closes the active segment.
        for level in ("NONE", "FORWARD"):
            set_level(registry, "orders", level)
        page = gateway.rest.get("/api/topics/_schemas/records", limit=10_000, encoding="text")
        values = [record["value"] for record in page["records"]]
        return all(value and "field3" not in value["data"] for value in values)

    wait_until("the deleted schema and its tombstone are removed", is_compacted, 120, 0.5)
    before = snapshot(registry)
    gateway.restart()
    assert snapshot(registry) == before
    assert register(registry, "orders", numbered(9)) > highest_id
    registry.request("DELETE", "/subjects/customer").assert_error(422, 42206)


@pytest.mark.expect_warnings("skipping an invalid record")
@pytest.mark.quick
def test_unreadable_record_in_the_topic_is_skipped(empty_gateway, cluster):
    register(empty_gateway.registry, "orders", numbered(1))
    topic = empty_gateway.settings["kafkastore.topic"]
    produce(cluster, topic, [(b"\xff", b"\xff"), (b'{"keytype":"FUTURE"}', b"{}")])
    empty_gateway.restart()
    assert register(empty_gateway.registry, "orders", numbered(2)) == 2


class UnreadyGateway(Gateway):
    def probe(self):
        self.rest.request("GET", "/healthz")


@pytest.mark.parametrize(
    ("partitions", "policy", "cause"),
    [(1, "delete", "cleanup.policy"), (2, "compact", "one partition")],
)
@pytest.mark.expect_warnings(
    "must have (cleanup.policy|exactly one)",
    "the schema registry is unavailable",
    "cannot read the schemas",
)
@pytest.mark.quick
def test_topic_that_could_lose_schemas_is_rejected(
    cluster, name, tmp_path, partitions, policy, cause
):
    create_topic(cluster, name, partitions, {"cleanup.policy": policy})
    with UnreadyGateway(cluster, tmp_path, {"kafkastore.topic": name}) as gateway:

        def names_the_cause():
            response = submit(gateway.registry, "orders", numbered(1))
            assert response.status >= 500
            return cause in response.json["message"]

        wait_until(f"the error mentions {cause}", names_the_cause)
        message = gateway.registry.request("GET", "/subjects").json["message"]
        Admin(cluster).run(*message.split("`")[1].split())
        wait_until(
            "the advice has helped", lambda: submit(gateway.registry, "o", avro()).status == 200
        )


@pytest.mark.expect_warnings(*BROKER_UNREACHABLE)
def test_reads_continue_while_the_brokers_are_down(start_cluster, start_gateway):
    cluster = start_cluster()
    gateway = start_gateway(cluster, {"client.default.api.timeout.ms": 4000}, registry=True)
    register(gateway.registry, "orders", numbered(1))
    # A write is acknowledged before the gateway has read it back from the topic.
    loaded = gateway.registry.get("/schemas/ids/1")
    cluster.nodes[1].kill()
    assert gateway.registry.get("/schemas/ids/1") == loaded
    with ThreadPoolExecutor() as pool:
        # A consumer may discard a record after a 404, but retries after a 503.
        paths = ("/schemas/ids/2", "/subjects/orders/versions/2")
        lookups = [pool.submit(gateway.registry.request, "GET", path) for path in paths]
        assert submit(gateway.registry, "orders", numbered(2)).status >= 500
        assert [lookup.result().status for lookup in lookups] == [503, 503]
    cluster.nodes[1].start()
    wait_until("a write succeeds", lambda: submit(gateway.registry, "o", avro()).status == 200)


def listed_brokers(node):
    return len(
        AdminClient({"bootstrap.servers": node.address}).list_topics(timeout=TIMEOUT_S).brokers
    )


def assert_topic_gets_three_replicas(cluster, directory, start_missing_brokers):
    with UnreadyGateway(cluster, directory) as gateway:

        def readiness():
            return gateway.rest.request("GET", "/readyz")

        wait_until("the first attempt has ended", lambda: b"starting" not in readiness().content)
        start_missing_brokers()
        wait_until("the registry is ready", lambda: readiness().status == 200)
        assert sorted(Admin(cluster).assignment("_schemas")[0]) == [1, 2, 3]


@pytest.mark.expect_warnings("cannot create _schemas")
@pytest.mark.quick
def test_topic_gets_three_replicas_in_a_cluster_that_is_starting(start_cluster, tmp_path):
    cluster = start_cluster(settings={"default.replication.factor": 3})
    assert_topic_gets_three_replicas(
        cluster, tmp_path, lambda: [cluster.add_node() for _ in range(2)]
    )


@pytest.mark.expect_warnings("cannot read the schemas", *BROKER_DOWN, *BROKER_UNREACHABLE)
def test_topic_gets_three_replicas_while_a_broker_is_down(start_cluster, tmp_path):
    cluster = start_cluster(nodes=3)
    # This waits until all brokers are registered.
    create_topic(cluster, "unused")
    cluster.nodes[3].stop()
    for node in (cluster.nodes[1], cluster.nodes[2]):
        wait_until(
            "broker 3 is no longer listed", lambda: listed_brokers(node) == 2, interval_s=0.2
        )
    assert_topic_gets_three_replicas(cluster, tmp_path, cluster.nodes[3].start)


@pytest.mark.quick
def test_rest_apis_cannot_damage_the_topic(empty_gateway, cluster):
    topic = empty_gateway.settings["kafkastore.topic"]
    path = f"/v3/clusters/{cluster.id}/topics/{topic}"
    v2 = {"Content-Type": "application/vnd.kafka.json.v2+json"}
    for request in [
        ("POST", f"/topics/{topic}", {"records": [{"key": 1, "value": 1}]}, v2),
        ("PUT", f"{path}/configs/cleanup.policy", {"value": "compact,delete"}),
        ("DELETE", f"{path}/configs/cleanup.policy"),
        ("PATCH", path, {"partitions_count": 2}),
        ("DELETE", path),
    ]:
        empty_gateway.rest.request(*request).assert_error(403, mentions="schema registry")


@pytest.mark.parametrize("is_recreated", [False, True], ids=["deleted", "recreated"])
@pytest.mark.expect_warnings(
    "cannot read the schemas", "the schema registry is unavailable", "metadata for topic"
)
def test_lost_topic_stops_changes_and_its_schemas_can_be_rescued(
    start_cluster, start_gateway, is_recreated
):
    cluster = start_cluster(settings={"auto.create.topics.enable": "true"})
    gateway, admin = start_gateway(cluster, registry=True), Admin(cluster)
    register(gateway.registry, "orders", numbered(1))
    register(gateway.registry, "purged", numbered(3))
    purge(gateway.registry, "/subjects/purged")
    before = snapshot(gateway.registry)
    # The pause makes the next change race with the discovery of the loss.
    gateway.process.send_signal(signal.SIGSTOP)
    admin.run("kafka-topics.sh", "--delete", "--topic", "_schemas")
    if is_recreated:
        create_topic(cluster, "_schemas", config={"cleanup.policy": "compact"})
    gateway.process.send_signal(signal.SIGCONT)

    submit(gateway.registry, "orders", numbered(2)).assert_error(503, mentions="mirror schemas")
    topics = AdminClient({"bootstrap.servers": cluster.nodes[1].address}).list_topics(
        timeout=TIMEOUT_S
    )
    assert ("_schemas" in topics.topics) == is_recreated

    rescuer = start_gateway(cluster, registry=True)
    run(import_command(gateway.registry_url, rescuer.registry_url))
    submit(gateway.registry, "orders", numbered(2)).assert_error(503)
    gateway.restart()
    assert snapshot(gateway.registry) == before
    assert register(gateway.registry, "orders", numbered(2)) == 3
