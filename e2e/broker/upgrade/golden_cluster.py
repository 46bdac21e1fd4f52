"""The broker that writes or reads golden data, and the queries that describe its state.

Each release has a directory in golden/, which `tools/golden-data.sh` writes:

    data.tar.xz     a log directory, the bucket and a metadata backup
    expected.jsonl  queries, with the answers of that release before it was killed

A query is a raw request of a fixed version, so its answer does not depend on a tool's output.
"""

import hashlib
import json
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, TopicPartition
from harness import Cluster
from harness.clients import TIMEOUT_S
from harness.protocol import Connection, checked_in_protocol
from harness.security import jaas_config
from harness.topic_data import open_consumer

GOLDEN = Path(__file__).parent / "golden"
CLUSTER_ID = "Z29sZGVuLWNsdXN0ZXIhIQ"
# The state of the first stage is in checkpoints and runs, and that of the second in raft entries.
STAGES = ("sealed", "logged")
CENTURY_MS = 100 * 365 * 86_400_000
MAX_INT = 2**31 - 1

# The data must read the same at any later date.
NO_EXPIRY = {
    "log.retention.ms": -1,
    "offsets.retention.minutes": MAX_INT,
    "delegation.token.expiry.time.ms": CENTURY_MS,
    "delegation.token.max.lifetime.ms": CENTURY_MS,
    "producer.id.expiration.check.interval.ms": MAX_INT,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": MAX_INT,
    "transaction.remove.expired.transaction.cleanup.interval.ms": MAX_INT,
    "millrace.erase.delay.ms": CENTURY_MS,
    "millrace.remote.storage.delete.delay.ms": CENTURY_MS,
    **{
        f"group.{kind}.{limit}session.timeout.ms": 1_800_000
        for kind in ("consumer", "share", "streams")
        for limit in ("", "max.")
    },
}
SETTINGS = NO_EXPIRY | {
    # A relative path keeps the writer's directory out of the files.
    "log.dirs": "data",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "listener.name.sasl.scram-sha-512.sasl.jaas.config": jaas_config("SCRAM-SHA-512"),
    "delegation.token.secret.key": "key-of-the-golden-data-and-no-secret",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "auto.create.topics.enable": "false",
    "remote.log.storage.system.enable": "true",
    "millrace.min.free.bytes": 0,
    # The smallest sizes with which a broker writes indexed runs.
    "millrace.log.replay.bytes": 128 << 20,
    "millrace.log.budget.bytes": 256 << 20,
}
# These fields describe the process, the time or the release, and not the stored state.
UNSTORED_FIELDS = {
    *("Brokers", "CorrelationId", "ErrorMessage", "LeaderEpoch", "Nodes", "ThrottleTimeMs"),
    *("CaughtUpAgeMs", "PromotedAgeMs", "SourceEndAgeMs", "SourceEndOffset"),
    *("ApiKeys", "SupportedFeatures", "FinalizedFeaturesEpoch"),
}


class GoldenCluster(Cluster):
    """One broker, with the bucket in its directory. `prepare` takes the node before it starts."""

    def __init__(self, system, directory, cluster_id=CLUSTER_ID, prepare=None, **options):
        super().__init__(system, directory, **options)
        self.id = cluster_id
        self.node = self.nodes[1]
        self.format_options = ["--ignore-formatted"]
        self._protocol = checked_in_protocol()
        if prepare:
            prepare(self.node)

    def start(self):
        super().start()
        # All requests use one connection, because a share session ends with its connection.
        self._connection = Connection(self.node.address, TIMEOUT_S)

    def sasl_config(self, login):
        address = self.node.settings["listeners"].split("SASL://")[1]
        return {"bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT"} | login

    def send(self, api, version, body):
        self._connection.send(self._protocol.request(api, version, body))
        return self._protocol.decode_response(api, version, self._connection.receive())

    def answer(self, api, version, body):
        """Answers a query. The API "Records" stands for a consumer that reads a partition."""
        if api == "Records":
            return self._digest_records(**body)
        return normalize(self.send(api, version, body))

    def _digest_records(self, topic, isolation):
        count = 0
        digest = hashlib.sha256()
        config = {"enable.partition.eof": True, "isolation.level": isolation, "check.crcs": True}
        config["fetch.queue.backoff.ms"] = 10

        with open_consumer(self, config=config) as consumer:
            consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
            while (record := consumer.poll(TIMEOUT_S)) is not None and not record.error():
                fields = record.offset(), record.timestamp(), record.key(), record.headers()
                digest.update(repr((*fields, record.value() is None)).encode())
                digest.update(record.value() or b"")
                count += 1

        assert record is not None, f"the consumer did not reach the end of {topic}"
        assert record.error().name() == "_PARTITION_EOF", record.error()
        return {"count": count, "sha256": digest.hexdigest()}

    def _default_settings(self, node):
        settings = super()._default_settings(node) | SETTINGS
        sasl_listener = f",SASL://{node.host}:{self.ports.take()}"
        settings["listeners"] += sasl_listener
        settings["listener.security.protocol.map"] += ",SASL:SASL_PLAINTEXT"
        settings["advertised.listeners"] += sasl_listener
        settings["millrace.remote.storage.url"] = (self.nodes[1].directory / "bucket").as_uri()
        return settings


def normalize(value):
    """Converts a response to JSON values, with sorted lists and only the stored fields."""
    if isinstance(value, dict):
        return {key: normalize(item) for key, item in value.items() if key not in UNSTORED_FIELDS}
    if isinstance(value, list):
        return sorted(map(normalize, value), key=json.dumps)
    return value.hex() if isinstance(value, bytes) else value
