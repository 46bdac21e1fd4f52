"""Clusters with a bucket, and a client that watches one tiered partition."""

import json
import os
import random
import shutil
import time
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, TopicPartition
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic
from harness.server import http
from harness.topic_data import open_consumer, write
from harness.wire_client import WireClient

LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, PENDING_UPLOAD = range(-1, -7, -1)
KAFKA_STORAGE_ERROR = 56
FAST_TASKS = {
    "remote.log.manager.task.interval.ms": 100,
    "log.initial.task.delay.ms": 0,
    "log.retention.check.interval.ms": 100,
    "millrace.remote.storage.backup.interval.ms": 100,
    "millrace.remote.storage.delete.delay.ms": 500,
    "millrace.deleted.topic.retention.ms": 500,
}
# The only restore point is then that of the empty cluster, which adds no objects to the topics.
RARE_POINTS = {"millrace.remote.storage.backup.interval.ms": 3_600_000}
# Every record is uploaded, and then dropped from the disks, within a few tasks.
TIERED = {
    "remote.storage.enable": "true",
    "segment.bytes": 1 << 20,
    "local.retention.bytes": 0,
    "retention.ms": -1,
}


class DirectoryBucket:
    """A `file://` bucket, with the interface of `S3Server`."""

    def __init__(self, directory):
        self.directory, self.environment = directory, {}
        self.broker_settings = {
            "remote.log.storage.system.enable": "true",
            "millrace.remote.storage.url": f"file://{directory}",
        }

    def keys(self, prefix=""):
        # The store writes an object to NAME#1 first.
        paths = (self.directory / prefix).rglob("*")
        names = (str(path.relative_to(self.directory)) for path in paths if path.is_file())
        return sorted(name for name in names if "#" not in name)


def cluster_options(bucket, settings=None, environment=None):
    """Returns the options of `start_cluster` for a cluster that uses a bucket."""

    def give_credentials(node):
        node.environment |= bucket.environment | (environment or {})
        return {}

    settings = FAST_TASKS | bucket.broker_settings | (settings or {})
    return {"settings": settings, "node_settings": give_credentials}


def values(count, size=1000, seed=0):
    """Returns values that do not compress."""
    generator = random.Random(seed)
    return [generator.randbytes(size) for _ in range(count)]


def health(node):
    url = f"http://{node.settings['millrace.metrics.listener']}/cluster-health"
    return json.loads(http(url))["remoteStorage"]


def problems(node):
    return " ".join(problem["reason"] for problem in health(node)["problems"])


def alter_topic(cluster, topic, configs):
    arguments = "--alter", "--topic", topic, "--add-config", configs
    Admin(cluster).run("kafka-configs.sh", *arguments)


def end_delete_delay(cluster):
    """Restarts a single broker, so that it purges the objects of deleted topics at once."""
    node = cluster.nodes[1]
    node.stop()
    node.settings["millrace.remote.storage.delete.delay.ms"] = 0
    node.start()


def backdate_heartbeats(bucket, cluster):
    """Makes a cluster look as if it had been gone for long enough to be taken over."""
    for heartbeat in bucket.directory.glob(f"{cluster.id}*/brokers/*"):
        os.utime(heartbeat, (time.time() - 100,) * 2)


def replace_brokers(cluster, nodes):
    """Starts brokers that were killed again, with empty log directories."""
    for node in nodes:
        shutil.rmtree(node.directory / "data")
        node.format(cluster.id)
        node.start(wait=False)
    for node in nodes:
        node.wait_until_serving()


def topic_keys(bucket):
    return {key for key in bucket.keys() if "/topics/" in key}  # noqa: SIM118


def wait_for_backup(bucket, text, directory):
    def has_text(key):
        path = bucket.directory / key
        try:
            return directory in key and text in path.read_bytes()
        except FileNotFoundError:
            return False

    wait_until(f"the bucket has {text}", lambda: any(map(has_text, bucket.keys())))


class Record(NamedTuple):
    offset: int
    value: bytes


class Partition:
    def __init__(self, cluster, topic, number=0):
        self.cluster, self.topic, self.number = cluster, topic, number

    @classmethod
    def create(cls, cluster, topic="events", config=None, **options):
        create_topic(cluster, topic, config=TIERED | (config or {}), **options)
        return cls(cluster, topic)

    def send(self, api, version, body):
        """Sends a request to the leader, and waits for one if there is none."""

        def attempt():
            running = [node for node in self.cluster.nodes.values() if node.process.poll() is None]
            client = WireClient(",".join(node.address for node in running))
            try:
                return client.to_leader((self.topic, self.number), api, version, body)
            except OSError:
                return None

        return wait_until(f"the leader of {self.topic} responds", attempt)

    def lookup(self, timestamp, timeout_ms=0):
        return self.lookup_many([(self.number, timestamp)], timeout_ms)[0]

    def lookup_many(self, timestamps, timeout_ms=0):
        """Sends one ListOffsets request with these (partition, timestamp) pairs."""
        partitions = [{"PartitionIndex": index, "Timestamp": at} for index, at in timestamps]
        topics = [{"Name": self.topic, "Partitions": partitions}]
        body = {"ReplicaId": -1, "Topics": topics, "TimeoutMs": timeout_ms}
        return self.send("ListOffsets", 11, body)["Topics"][0]["Partitions"]

    def offset(self, timestamp):
        """Returns the result of ListOffsets, or None if it fails."""
        found = self.lookup(timestamp)
        return None if found["ErrorCode"] else found["Offset"]

    def fetch(self, offset, isolation=0, max_wait_ms=1000, min_bytes=1, others=()):
        """Sends one Fetch request, which may also name other (topic, offset) pairs."""
        topics = [
            {
                "Topic": topic,
                "Partitions": [
                    {"Partition": self.number, "FetchOffset": at, "PartitionMaxBytes": 1 << 20}
                ],
            }
            for topic, at in [(self.topic, offset), *others]
        ]
        limits = {"MaxWaitMs": max_wait_ms, "MinBytes": min_bytes, "MaxBytes": 8 << 20}
        body = {"ReplicaId": -1, "IsolationLevel": isolation, "Topics": topics, **limits}
        responses = [topic["Partitions"][0] for topic in self.send("Fetch", 12, body)["Responses"]]
        return responses if others else responses[0]

    def write(self, records):
        fields = (each if isinstance(each, dict) else {"value": each} for each in records)
        write(self.cluster, self.topic, [each | {"partition": self.number} for each in fields])

    def wait_for(self, timestamp, offset):
        wait_until(
            f"ListOffsets {timestamp} returns {offset}", lambda: self.offset(timestamp) == offset
        )

    def wait_until_remote(self):
        """Waits until all records are only in the bucket."""
        end = wait_until("the end is known", lambda: self.offset(LATEST))
        self.wait_for(EARLIEST_LOCAL, end)

    def write_objects(self, count, records_each=3, seed=0):
        """Writes small objects, one after the other, and returns their values."""
        written = values(count * records_each, 50, seed)
        for start in range(0, len(written), records_each):
            self.write(written[start : start + records_each])
            self.wait_for(PENDING_UPLOAD, self.offset(LATEST))
        self.wait_until_remote()
        return written

    def read(self, start=OFFSET_BEGINNING, config=None):
        """Returns the records up to the end. An offset that is out of range fails the test."""
        defaults = {"enable.partition.eof": True, "auto.offset.reset": "error"}
        records, deadline = [], time.monotonic() + TIMEOUT_S
        with open_consumer(self.cluster, config=defaults | (config or {})) as consumer:
            consumer.assign([TopicPartition(self.topic, self.number, start)])
            while time.monotonic() < deadline:
                for message in consumer.consume(1000, 0.1):
                    if error := message.error():
                        assert error.name() == "_PARTITION_EOF", error
                        return records
                    records.append(Record(message.offset(), message.value()))
        raise TimeoutError(f"the consumer did not reach the end after {len(records)} records")

    def read_values(self, **options):
        return [record.value for record in self.read(**options)]

    def delete_records(self, offset):
        admin = AdminClient(self.cluster.client_config())
        (result,) = admin.delete_records([TopicPartition(self.topic, self.number, offset)]).values()
        result.result(TIMEOUT_S)

    def directory(self, bucket):
        """Returns the partition's directory in the bucket."""
        text = Admin(self.cluster).run("kafka-topics.sh", "--describe", "--topic", self.topic)
        topic_id = text.split("TopicId: ")[1].split()[0]
        suffix = f"/topics/{topic_id}/{self.number}"
        directories = {key.rpartition("/")[0] for key in bucket.keys()}  # noqa: SIM118
        (found,) = [directory for directory in directories if directory.endswith(suffix)]
        return found + "/"
