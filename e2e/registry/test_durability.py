"""No acknowledged schema is lost and no id is reused, whatever stops."""

import http.client
import itertools
import json
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from harness import wait_until
from harness.clients import create_topic, partition_leader, produce
from harness.gateway import Gateway, gateway_replicas
from harness.http_api import HttpApi

from .subjects import (
    avro,
    field,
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

CLIENTS_PER_REPLICA = 3
SUBJECTS = 5
REQUEST_TIMEOUT_S = 15


def test_state_survives_compaction_and_a_restart(start_cluster, tmp_path):
    cluster = start_cluster(settings={"log.cleaner.backoff.ms": 200})
    with Gateway(cluster, tmp_path / "gateway") as gateway:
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
            values = [it["value"] for it in page["records"]]
            return all(value and "field3" not in value["data"] for value in values)

        wait_until("the deleted schema and its tombstone are removed", is_compacted, 120, 0.5)
        before = snapshot(registry)
        gateway.restart()
        assert snapshot(registry) == before
        assert register(registry, "orders", numbered(9)) > highest_id
        registry.request("DELETE", "/subjects/customer").assert_error(422, 42206)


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


def test_reads_continue_while_the_brokers_are_down(start_cluster, tmp_path):
    cluster = start_cluster()
    with Gateway(cluster, tmp_path / "gateway") as gateway:
        register(gateway.registry, "orders", numbered(1))
        # A write is acknowledged before the gateway has read it back from the topic.
        loaded = gateway.registry.get("/schemas/ids/1")
        cluster.nodes[1].kill()
        assert gateway.registry.get("/schemas/ids/1") == loaded
        assert submit(gateway.registry, "orders", numbered(2)).status >= 500
        cluster.nodes[1].start()
        wait_until("a write succeeds", lambda: submit(gateway.registry, "o", avro()).status == 200)


@pytest.mark.parametrize("peers", [True, False], ids=["peers", "no-peers"])
def test_write_is_visible_on_the_other_replica_at_once(cluster, name, tmp_path, peers):
    settings = {"kafkastore.topic": f"_{name}"}
    with gateway_replicas(cluster, tmp_path, peers=peers, settings=settings) as replicas:
        for number in range(1, 21):
            first, second = (it.registry for it in replicas[:: 1 if number % 2 else -1])
            assert register(first, "orders", numbered(number)) == number
            # A consumer may receive a record right after its producer has registered the schema.
            assert f'"field{number}"' in second.get(f"/schemas/ids/{number}")["schema"]
            assert first.get("/subjects/orders/versions/latest")["id"] == number


def test_only_one_of_two_conflicting_schemas_is_accepted(cluster, name, tmp_path):
    settings = {"kafkastore.topic": f"_{name}"}
    with (
        gateway_replicas(cluster, tmp_path, settings=settings) as replicas,
        ThreadPoolExecutor(2) as pool,
    ):
        registries = [replica.registry for replica in replicas]
        bodies = [avro(field("a", kind)) for kind in ("string", "int")]
        for number in range(20):
            responses = pool.map(submit, registries, [f"subject-{number}"] * 2, bodies)
            assert sorted(response.status for response in responses) == [200, 409]


class Registrations:
    """Clients that register distinct schemas. Each client stays with one replica."""

    def __init__(self, replicas):
        self.acknowledged = {replica: [] for replica in replicas}
        self._numbers, self._stopping = itertools.count(), threading.Event()

    @contextmanager
    def running(self):
        clients = list(self.acknowledged) * CLIENTS_PER_REPLICA
        with ThreadPoolExecutor(len(clients)) as pool:
            results = pool.map(self._run, clients)
            try:
                yield self
            finally:
                self._stopping.set()
            list(results)

    def wait_for_progress(self, *replicas):
        for replica in replicas:
            done = self.acknowledged[replica]
            target = len(done) + 3 * CLIENTS_PER_REPLICA
            wait_until(f"{replica.url} acknowledges schemas", lambda: len(done) >= target, 90)

    def check(self, registry):
        stored = [
            (it["subject"], it["version"], it["id"], json.loads(it["schema"])["fields"][0]["name"])
            for it in registry.get("/schemas")
        ]
        expected = set(itertools.chain(*self.acknowledged.values()))
        assert expected - {(subject, id, name) for subject, _, id, name in stored} == set()
        assert len({it[2] for it in stored}) == len({it[3] for it in stored}) == len(stored)
        for subject in {it[0] for it in stored}:
            versions = sorted(it[1] for it in stored if it[0] == subject)
            assert versions == list(range(1, len(versions) + 1))

    def _run(self, replica):
        registry, number = HttpApi(replica.registry_url, timeout_s=REQUEST_TIMEOUT_S), None
        while not self._stopping.wait(0.02):
            # A retry of a request with an unknown outcome must not create a second version.
            number = next(self._numbers) if number is None else number
            subject = f"subject-{number % SUBJECTS}"
            try:
                response = submit(registry, subject, numbered(number))
            except (OSError, http.client.HTTPException):
                continue
            if response.status < 500:
                assert response.status == 200, response.content
                self.acknowledged[replica].append((subject, response.json["id"], f"field{number}"))
                number = None


def kill_replica_and_broker(cluster, replica, while_down):
    broker = partition_leader(cluster, "_schemas", 0)
    replica.kill()
    broker.kill()
    while_down()
    broker.start()
    replica.start()


def pause_replica(cluster, replica, while_down):
    """If the replica was the writer, it resumes unaware that another writer has fenced it."""
    replica.process.send_signal(signal.SIGSTOP)
    while_down()
    replica.process.send_signal(signal.SIGCONT)


@pytest.mark.timeout(600)
@pytest.mark.parametrize("peers", [True, False], ids=["peers", "no-peers"])
@pytest.mark.parametrize("fault", [kill_replica_and_broker, pause_replica])
def test_concurrent_registrations_lose_nothing_and_reuse_no_id(
    start_cluster, tmp_path, fault, peers
):
    cluster = start_cluster(nodes=3)
    # This waits until all brokers are registered, so that _schemas gets three replicas.
    create_topic(cluster, "unused")
    with gateway_replicas(cluster, tmp_path, peers=peers) as replicas:
        with Registrations(replicas).running() as registrations:
            registrations.wait_for_progress(*replicas)
            # The survivor of one round is the writer, and fails in the next round.
            for failing, survivor in (replicas, replicas[::-1], replicas):
                fault(cluster, failing, lambda: registrations.wait_for_progress(survivor))
                registrations.wait_for_progress(*replicas)

        def agree():
            first, second = (replica.registry.get("/schemas") for replica in replicas)
            return first == second

        wait_until("the replicas have the same schemas", agree)
        registrations.check(replicas[0].registry)
        replicas[1].restart()
        registrations.check(replicas[1].registry)
