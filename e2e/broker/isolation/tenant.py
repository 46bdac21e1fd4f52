"""A user's raw connections to the brokers and the gateway, from its own loopback address.

Client libraries cannot choose their address, and would hide errors by retrying.
"""

import functools
import threading
import time

from broker.security.raw_client import connect
from harness.http_api import HttpApi
from harness.protocol import batch
from harness.security import sasl_login
from harness.wire_client import GROUP_KEY, TRANSACTION_KEY

GROUP_RESOURCE = 32
MAX_TRANSACTION_TIMEOUT_MS = 900_000


@functools.cache
def batch_of(size):
    """Returns a batch with one value. It is cached, because Python computes checksums slowly."""
    return batch([bytes(size)], int(time.time() * 1000))


class Tenant:
    """Owns the topic `topic`, whose partition N is led by node N + 1."""

    def __init__(self, gateway, user, host, timeout_s):
        cluster, login = gateway.cluster, sasl_login(user) | {"source.host": host}
        self.topic, self.timeout_s = f"{user}-events", timeout_s
        self.nodes = {
            n: cluster.client_config(login, node=node) for n, node in cluster.nodes.items()
        }
        self.rest = HttpApi(gateway.url, timeout_s=timeout_s, source=(host, 0)).as_user(user)
        self._connections = {}

    def connect(self, node):
        connection = connect(self.nodes[node])
        connection.socket.settimeout(self.timeout_s)
        return connection

    def disconnect(self):
        while self._connections:
            self._connections.popitem()[1].socket.close()

    def request(self, node, api, version, body):
        """Sends a request on the calling thread's connection to a node."""
        key = (threading.get_ident(), node)
        if key not in self._connections:
            self._connections[key] = self.connect(node)
        try:
            return self._connections[key].request(api, version, body)
        except OSError as error:
            self._connections.pop(key).socket.close()
            raise OSError(f"{api} to node {node}: {error!r}") from error

    def find_coordinator(self, key_type, key):
        return self.request(1, "FindCoordinator", 3, {"Key": key, "KeyType": key_type})

    def to_coordinator(self, key_type, key, *request):
        """Returns the coordinator's response, or that of a failed lookup."""
        found = self.find_coordinator(key_type, key)
        return found if found["ErrorCode"] else self.request(found["NodeId"], *request)

    def produce(self, node, records):
        """Writes a batch, and returns its offset."""
        topic = {"Name": self.topic, "PartitionData": [{"Index": node - 1, "Records": records}]}
        body = {"Acks": -1, "TimeoutMs": self.timeout_s * 1000, "TopicData": [topic]}
        result = self.request(node, "Produce", 9, body)["Responses"][0]["PartitionResponses"][0]
        assert result["ErrorCode"] == 0, result
        return result["BaseOffset"]

    def init_producer(self, name):
        """Returns the error code, and the fields that identify the transactional producer."""
        body = {"TransactionalId": name, "TransactionTimeoutMs": MAX_TRANSACTION_TIMEOUT_MS}
        response = self.to_coordinator(TRANSACTION_KEY, name, "InitProducerId", 4, body)
        identity = {field: response.get(field) for field in ("ProducerId", "ProducerEpoch")}
        return response["ErrorCode"], identity | {"TransactionalId": name}

    def begin_transaction(self, producer, topics):
        """Adds partition 0 of each topic, and returns the largest error code."""
        fields = producer | {"Topics": [{"Name": topic, "Partitions": [0]} for topic in topics]}
        body = {f"V3AndBelow{name}": value for name, value in fields.items()}
        name = producer["TransactionalId"]
        response = self.to_coordinator(TRANSACTION_KEY, name, "AddPartitionsToTxn", 3, body)
        results = response["ResultsByTopicV3AndBelow"]
        return max(topic["ResultsByPartition"][0]["PartitionErrorCode"] for topic in results)

    def configure_groups(self, groups):
        """Stores a config for each group, and returns the set of error codes."""
        configs = [{"Name": "consumer.session.timeout.ms", "Value": "50000"}]
        resources = [
            {"ResourceType": GROUP_RESOURCE, "ResourceName": group, "Configs": configs}
            for group in groups
        ]
        response = self.request(1, "IncrementalAlterConfigs", 1, {"Resources": resources})
        return {result["ErrorCode"] for result in response["Responses"]}

    def join_group(self, group, pattern):
        """Subscribes to a regular expression (KIP-848), and returns the response."""
        body = {"GroupId": group, "MemberId": "member", "RebalanceTimeoutMs": 60_000}
        body |= {"SubscribedTopicRegex": pattern, "TopicPartitions": []}
        return self.to_coordinator(GROUP_KEY, group, "ConsumerGroupHeartbeat", 1, body)
