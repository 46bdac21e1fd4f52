"""The well-behaved tenant. It never retries, so any error or missed deadline fails the test."""

import itertools
import multiprocessing
import time
import uuid
from contextlib import contextmanager

from harness.server import http
from harness.wire_client import TRANSACTION_KEY
from services.gateway.rest_proxy import Instance, post_values

from .tenant import Tenant, batch_of

# The victim must not have to wait until a stalled request times out, which takes 30 seconds.
TIMEOUT_S = 15
PAUSE_S = 0.01
# A broker rewrites the offset and the leader epoch at the beginning of a batch.
REWRITTEN_BYTES = 16


class Victim(Tenant):
    def __init__(self, gateway):
        super().__init__(gateway, "alice", "127.0.0.3", TIMEOUT_S)
        nodes = gateway.cluster.nodes.values()
        self._probes = [
            f"http://{node.settings['millrace.metrics.listener']}/healthz" for node in nodes
        ]

    def round_trip(self, node, size):
        """Produces a record and consumes it."""
        offset = self.produce(node, batch_of(size))
        partition = {"Partition": node - 1, "FetchOffset": offset, "PartitionMaxBytes": 2**20}
        topics = [{"Topic": self.topic, "Partitions": [partition]}]
        body = {"MaxWaitMs": TIMEOUT_S * 1000, "MinBytes": 1, "Topics": topics}
        result = self.request(node, "Fetch", 12, body)["Responses"][0]["Partitions"][0]
        assert result["ErrorCode"] == 0, result
        assert result["Records"].startswith(batch_of(size)[REWRITTEN_BYTES:], REWRITTEN_BYTES)

    def use_every_pool(self):
        """Logs in again, and does everything that one of the attacks tries to prevent."""
        name = f"alice-{uuid.uuid4()}"
        try:
            self._use_brokers(name)
            self._use_gateway(name)
        finally:
            self.disconnect()

    def _use_brokers(self, name):
        topics = [{"Name": f"alice-{number}-".ljust(249, "x")} for number in range(500)]
        for node, probe in zip(self.nodes, self._probes, strict=True):
            http(probe, timeout_s=TIMEOUT_S)
            self.round_trip(node, 200_000)
            assert len(self.request(node, "Metadata", 9, {"Topics": topics})["Topics"]) == len(
                topics
            )
        code, producer = self.init_producer(name)
        assert code == 0, f"InitProducerId failed with {code}"
        assert self.begin_transaction(producer, [self.topic]) == 0
        commit = producer | {"Committed": True}
        assert self.to_coordinator(TRANSACTION_KEY, name, "EndTxn", 3, commit)["ErrorCode"] == 0
        assert self.configure_groups([name]) == {0}
        assert self.join_group(name, "alice-.*")["ErrorCode"] == 0

    def _use_gateway(self, name):
        post_values(self.rest, self.topic, ["x" * 40_000])
        assert self.rest.get(f"/api/topics/{self.topic}/records", partition=0, offset=0, limit=1)[
            "records"
        ]
        Instance(self.rest, f"{name}-rest").subscribe(self.topic).delete()

    @contextmanager
    def steady_load(self):
        """Makes round trips during the block. Yields a list that then receives their durations.

        They run in another process, where the attacker's threads cannot hold the interpreter lock.
        """
        context = multiprocessing.get_context("spawn")
        pipe, child_pipe = context.Pipe()
        process = context.Process(target=self._make_round_trips, args=[child_pipe])
        process.start()
        child_pipe.close()
        try:
            durations_s = pipe.recv()
            yield durations_s
            assert process.is_alive(), "a round trip failed; see the standard error"
            pipe.send("stop")
            durations_s += pipe.recv()
        finally:
            process.kill()
            process.join()

    def _make_round_trips(self, pipe):
        for node in self.nodes:
            self.round_trip(node, 1000)
        pipe.send(durations_s := [])
        for node in itertools.cycle(self.nodes):
            started = time.monotonic()
            self.round_trip(node, 1000)
            durations_s.append(time.monotonic() - started)
            if pipe.poll(PAUSE_S):
                break
        pipe.recv()
        pipe.send(durations_s)
