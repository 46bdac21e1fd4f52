"""Measures the time from the start of a broker process to its first acknowledged record."""

import time
from contextlib import suppress

from harness import Cluster, wait_until
from harness.cluster import START_TIMEOUT_S
from harness.protocol import CLOSED, NO_RESPONSE, Connection, Protocol, batch

TOPIC = "first"
RETRY_INTERVAL_S = 0.005


class TimedCluster(Cluster):
    """One broker, whose first client is a producer that retries without backoff."""

    def start(self):
        node, self._protocol = self.nodes[1], Protocol()
        # A single Millrace broker formats its own directory, which counts as part of its startup.
        if self.system.name == "kafka":
            node.format(self.id)

        def connect_and_produce():
            assert node.process.poll() is None, f"the broker exited:\n{node.log_tail()}"
            with suppress(ConnectionError), Connection(node.address, START_TIMEOUT_S) as connection:
                return _retry("a record is acknowledged", lambda: self._produce(connection))

        started = time.monotonic()
        node.start(wait=False)
        _retry("the broker accepts connections", connect_and_produce)
        self.startup_ms = round((time.monotonic() - started) * 1000)

    def _produce(self, connection):
        def send(api, version, body):
            connection.send(self._protocol.request(api, version, body))
            if (frame := connection.receive()) in (CLOSED, NO_RESPONSE):
                raise ConnectionError(frame)
            return self._protocol.decode_response(api, version, frame)

        send("Metadata", 4, {"Topics": [{"Name": TOPIC}], "AllowAutoTopicCreation": True})
        partition = {"Index": 0, "Records": batch([b"x"], int(time.time() * 1000))}
        topics = [{"Name": TOPIC, "PartitionData": [partition]}]
        response = send("Produce", 3, {"Acks": -1, "TimeoutMs": 30_000, "TopicData": topics})
        return response["Responses"][0]["PartitionResponses"][0]["ErrorCode"] == 0


def _retry(description, attempt):
    return wait_until(description, attempt, START_TIMEOUT_S, RETRY_INTERVAL_S)
