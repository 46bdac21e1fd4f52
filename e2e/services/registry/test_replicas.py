"""Replicas lose no acknowledged schema and reuse no ID, even if replicas and brokers fail."""

import http.client
import itertools
import json
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from harness import wait_until
from harness.clients import create_topic, partition_leader
from harness.faults import BROKER_DOWN
from harness.gateway import BROKER_UNREACHABLE, gateway_replicas
from harness.http_api import HttpApi

from .subjects import (
    avro,
    field,
    numbered,
    register,
    submit,
)

CLIENTS_PER_REPLICA = 3
SUBJECTS = 5
REQUEST_TIMEOUT_S = 15


@pytest.mark.parametrize("peers", [True, False], ids=["peers", "no-peers"])
def test_write_is_visible_on_the_other_replica_at_once(cluster, name, tmp_path, peers):
    settings = {"kafkastore.topic": f"_{name}"}
    with gateway_replicas(cluster, tmp_path, peers=peers, settings=settings) as replicas:
        for number in range(1, 21):
            first, second = (replica.registry for replica in replicas[:: 1 if number % 2 else -1])
            assert register(first, "orders", numbered(number)) == number
            # A consumer may receive a record right after its producer has registered the schema.
            assert f'"field{number}"' in second.get(f"/schemas/ids/{number}")["schema"]
            assert first.get("/subjects/orders/versions/latest")["id"] == number


@pytest.mark.quick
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
        stored = registry.get("/schemas")
        subjects, ids = ([entry[key] for entry in stored] for key in ("subject", "id"))
        names = [json.loads(entry["schema"])["fields"][0]["name"] for entry in stored]
        expected = set(itertools.chain(*self.acknowledged.values()))
        assert expected - set(zip(subjects, ids, names)) == set()
        assert len(set(ids)) == len(set(names)) == len(stored)
        for subject in set(subjects):
            versions = sorted(entry["version"] for entry in stored if entry["subject"] == subject)
            assert versions == list(range(1, len(versions) + 1))

    def _run(self, replica):
        registry, number = HttpApi(replica.registry_url, timeout_s=REQUEST_TIMEOUT_S), None
        while not self._stopping.wait(0.02):
            # A retry of a request with an unknown outcome must not create a second version.
            number = next(self._numbers) if number is None else number
            subject = f"subject-{number % SUBJECTS}"
            try:
                response = submit(registry, subject, numbered(number))
            except OSError, http.client.HTTPException:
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
@pytest.mark.parametrize(
    "fault",
    [
        pytest.param(
            kill_replica_and_broker,
            marks=pytest.mark.expect_warnings(*BROKER_DOWN, *BROKER_UNREACHABLE),
        ),
        pytest.param(
            pause_replica, marks=pytest.mark.expect_warnings("the schema registry is unavailable")
        ),
    ],
)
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
