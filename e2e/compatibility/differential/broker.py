"""A test's client for one of the two brokers under comparison."""

import itertools
import uuid
from contextlib import suppress

from harness import wait_until
from harness.protocol import CLOSED, NO_RESPONSE, Connection, batch, kafka_protocol

from .cases import Case
from .errors import codes, error_codes, succeeded

# The release of Apache Kafka whose protocol Millrace implements.
REFERENCE_VERSION = "4.4.0"
RESPONSE_TIMEOUT_S = 20
RETRY_TIMEOUT_S = 10
READY_TIMEOUT_S = 60
RETRIABLE = codes(
    "COORDINATOR_LOAD_IN_PROGRESS",
    "COORDINATOR_NOT_AVAILABLE",
    "NOT_COORDINATOR",
    "NOT_ENOUGH_REPLICAS",
    "CONCURRENT_TRANSACTIONS",
)
NAME_PREFIX = "diff-"
CLUSTER_METADATA = "__cluster_metadata"
UNKNOWN_ID, UNKNOWN_BROKER = b"unknown-topic-id", 99
CLIENT_INFO = {"ClientSoftwareName": "differential", "ClientSoftwareVersion": "1"}
_barrier_values = itertools.count(1_000_000_000)


def poll(request, is_done, timeout_s=RETRY_TIMEOUT_S):
    """Repeats a request until `is_done` or the timeout, and returns the last response.

    A timeout is not raised, because the last response then shows up as a difference.
    """
    response = None

    def is_final():
        nonlocal response
        response = request()
        return not isinstance(response, dict) or is_done(response)

    with suppress(TimeoutError):
        wait_until("the response is final", is_final, timeout_s, interval_s=0.01)
    return response


class BrokerClient:
    """A connection to `node`, which the ExitStack `cleanup` closes.

    Tests share the brokers. They refer to resources by short labels, and the real names and the
    client id contain the test's `scope`.

    A timeout, a closed connection or an undecodable response is returned as a string rather than
    raised, so that it can be compared like any other response.
    """

    def __init__(self, node, scope, cleanup, listener="PLAINTEXT"):
        self.node, self.scope, self.cleanup, self._listener = node, scope, cleanup, listener
        self.client_id = NAME_PREFIX + scope
        self.protocol = kafka_protocol(REFERENCE_VERSION).with_client_id(self.client_id)
        self.ids = {}  # Maps a topic's label to its id.
        self.producer_labels = {}  # Maps a producer id to its transactional id.
        self.connect()

    def __str__(self):
        return f"{self.node.system.name} at {self.node.address}"

    def open_connection(self, listener):
        entries = self.node.settings["advertised.listeners"].split(",")
        address = dict(entry.split("://") for entry in entries)[listener]
        return self.cleanup.enter_context(Connection(address, RESPONSE_TIMEOUT_S))

    def connect(self):
        self.connection = self.open_connection(self._listener)

    def reconnect(self):
        self.connection.socket.close()
        self.connect()

    def name(self, label):
        return f"{NAME_PREFIX}{self.scope}-{label}"

    def versions(self, api):
        """Returns the stable versions of an API in Apache Kafka."""
        message = self.protocol.messages[api + "Request"]
        low, _, high = message["validVersions"].partition("-")
        versions = range(int(low), int(high or low) + 1)
        return versions[:-1] if message.get("latestVersionUnstable") else versions

    def case(self, api, version, description, body, expected=None):
        """Sends a request, and returns the case that compares its whole response."""
        return Case(f"{api} v{version}: {description}", self.request(api, version, body), expected)

    def request(self, api, version, body):
        return self.send_frame(self.protocol.request(api, version, body), api, version)

    def request_with_retries(self, api, version, body, timeout_s=RETRY_TIMEOUT_S):
        """Repeats a request while a coordinator is loading or busy, as a real client does."""
        return poll(
            lambda: self.request(api, version, body),
            lambda response: set(error_codes(response)).isdisjoint(RETRIABLE),
            timeout_s,
        )

    def send_frame(self, frame, api, version):
        """Sends a frame, which may be malformed, and returns the decoded response."""
        self.connection.send(frame)
        return self.receive(api, version)

    def receive(self, api, version, timeout_s=RESPONSE_TIMEOUT_S):
        self.connection.socket.settimeout(timeout_s)
        data = self.connection.receive()
        if data in (CLOSED, NO_RESPONSE):
            self.reconnect()
            return data
        try:
            return self.protocol.decode_response(api, version, data)
        except (ValueError, IndexError) as error:
            return f"cannot decode as {api} version {version}: {error}: {data[:40].hex()}"

    def wait_for(self, description, api, version, body, condition=succeeded):
        def is_met():
            return condition(self.request(api, version, body))

        wait_until(f"{self} {description}", is_met, READY_TIMEOUT_S, interval_s=0.01)

    def set_quota(self, client_id, key, value):
        """Sets a quota, or removes it if `value` is None."""
        entity = [{"EntityType": "client-id", "EntityName": client_id}]
        operation = {"Key": key, "Value": value or 0.0, "Remove": value is None}
        body = {"Entries": [{"Entity": entity, "Ops": [operation]}]}
        response = self.request("AlterClientQuotas", 1, body)
        assert succeeded(response), f"{self} failed to set {key}: {response}"

    def wait_for_metadata(self):
        """Waits until the broker has applied all metadata changes, by changing a client quota.

        Kafka describes the quotas of a metadata update before it has applied the rest, such as
        ACLs. The first change is therefore completely applied only when the second one is visible.
        """
        query = {"Components": [{"EntityType": "client-id", "MatchType": 0, "Match": "barrier"}]}
        for value in itertools.islice(_barrier_values, 2):
            self.set_quota("barrier", "producer_byte_rate", value)

            def is_visible(response, value=value):
                return any(entry["Values"][0]["Value"] == value for entry in response["Entries"])

            self.wait_for("applies a change", "DescribeClientQuotas", 1, query, is_visible)

    def create(self, label, partitions=1, **configs):
        """Creates a topic, waits for its leaders and returns its name."""
        name = self.name(label)
        topic = {"Name": name, "NumPartitions": partitions, "ReplicationFactor": 1}
        topic["Configs"] = [
            {"Name": key.replace("_", "."), "Value": str(value)} for key, value in configs.items()
        ]
        response = self.request("CreateTopics", 7, {"Topics": [topic], "timeoutMs": 30_000})
        assert succeeded(response), f"{self} failed to create {name}: {response}"
        self.ids[label] = uuid.UUID(response["Topics"][0]["TopicId"]).bytes
        entries = [{"PartitionIndex": index, "Timestamp": -1} for index in range(partitions)]
        body = {"ReplicaId": -1, "Topics": [{"Name": name, "Partitions": entries}]}
        self.wait_for(f"leads all partitions of {name}", "ListOffsets", 5, body)
        return name

    def create_filled(self, label):
        """Creates a topic with 20 records in 4 batches.

        The third batch is compressed, and timestamps increase by 100 from batch to batch.
        """
        self.create(label, 2, retention_ms=-1)
        values = [b"record %d" % number for number in range(5)]
        for index in range(4):
            records = batch(values, 1_000_000 + 100 * index, attributes=index == 2)
            (result,) = self.produce(label, records)["Responses"][0]["PartitionResponses"]
            assert result["BaseOffset"] == 5 * index, f"{self} did not append the batch: {result}"

    def topic(self, label, name_field="Name", **fields):
        """Returns a request's topic entry. The request's version selects the name or the id."""
        return {name_field: self.name(label), "TopicId": self.ids.get(label, UNKNOWN_ID), **fields}

    def produce_frame(self, label, records, version=9, acks=-1, partition=0, timeout_ms=30_000):
        topic = self.topic(label, PartitionData=[{"Index": partition, "Records": records}])
        body = {"Acks": acks, "TimeoutMs": timeout_ms, "TopicData": [topic]}
        return self.protocol.request("Produce", version, body)

    def produce(self, label, records, version=9, acks=-1, partition=0):
        frame = self.produce_frame(label, records, version, acks, partition)
        return self.send_frame(frame, "Produce", version)

    def fetch(
        self,
        version,
        label,
        offset,
        partition=0,
        partition_max=1_000_000,
        session=(0, -1),
        max_wait_ms=0,
        forgotten=(),
        topics=None,
        request_fields=None,
        **partition_fields,
    ):
        """Fetches one partition, or else `topics`. `session` is a session's id and epoch."""
        item = {"Partition": partition, "FetchOffset": offset, "PartitionMaxBytes": partition_max}
        if topics is None:
            topics = [self.topic(label, "Topic", Partitions=[item | partition_fields])]
        removed = [self.topic(label, "Topic", Partitions=[index]) for index in forgotten]
        body = {
            "MaxWaitMs": max_wait_ms,
            "MinBytes": 1,
            "MaxBytes": 10_000_000,
            "SessionId": session[0],
            "SessionEpoch": session[1],
            "Topics": topics,
            "ForgottenTopicsData": removed,
        }
        return self.request("Fetch", version, body | (request_fields or {}))
