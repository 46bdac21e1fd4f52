"""Administers Millrace or Apache Kafka with raw requests, also while brokers are failing.

librdkafka's admin client cannot reassign partitions, and can crash the process when a broker fails
during a call. Kafka's command-line tools take seconds to start.
"""

import time

from .admin import PartitionState
from .wait import wait_until
from .wire_client import GROUP_KEY, TIMEOUT_S, WireClient, only_partition

ELECTION_NOT_NEEDED = 84


class WireAdmin:
    """A partition is a (topic, number) pair. A request that every broker fails raises OSError."""

    def __init__(self, cluster):
        self._cluster, self._client = cluster, WireClient(cluster.bootstrap)
        self._failed_at = {}

    def partitions(self, topics):
        """Maps each partition of the topics to its `PartitionState`."""
        return _partition_states(self._send("Metadata", 9, _metadata_request(topics)))

    def sync_problem(self, topics):
        """Returns None if all brokers are up and all replicas are in sync, otherwise the reason."""
        # A broker that restarts within its session timeout stays in the metadata even while it is
        # not serving yet, so each broker must respond itself.
        for node in self._cluster.nodes.values():
            try:
                metadata = self._client.send(node.address, "Metadata", 9, _metadata_request(topics))
                states = _partition_states(metadata)
            except OSError as error:
                return f"node {node.id}: {error}"
            registered = {broker["NodeId"] for broker in metadata["Brokers"]}
            if registered != set(self._cluster.nodes):
                return f"node {node.id} reports the brokers {registered}"
            for partition, state in states.items():
                if state.leader is None or sorted(state.replicas) != state.in_sync:
                    return f"node {node.id} reports {state} for {partition}"
        return None

    def wait_until_in_sync(self, topics, timeout_s=120):
        description = "all replicas are in sync"
        try:
            wait_until(description, lambda: not self.sync_problem(topics), timeout_s, 0.2)
        except TimeoutError as error:
            raise TimeoutError(f"{error}: {self.sync_problem(topics)}") from None

    def active_controller(self):
        return self._describe_quorum()["LeaderId"]

    def voters(self):
        return [voter["ReplicaId"] for voter in self._describe_quorum()["CurrentVoters"]]

    def _describe_quorum(self):
        topic = {"TopicName": "__cluster_metadata", "Partitions": [{"PartitionIndex": 0}]}
        response = self._send("DescribeQuorum", 0, {"Topics": [topic]})
        return only_partition(response, "the metadata quorum")

    def coordinator(self, group):
        return self._send("FindCoordinator", 3, {"Key": group, "KeyType": GROUP_KEY})["NodeId"]

    def reassign(self, moves):
        """Starts reassignments, and returns an error message for each rejected partition.

        `moves` maps a partition to its new replicas, or to None to cancel its reassignment.
        """
        by_topic = {}
        for (topic, number), replicas in moves.items():
            by_topic.setdefault(topic, []).append({"PartitionIndex": number, "Replicas": replicas})
        topics = [{"Name": topic, "Partitions": moved} for topic, moved in by_topic.items()]
        body = {"Topics": topics, "TimeoutMs": TIMEOUT_S * 1000}
        return [
            f"{topic['Name']}: {result}"
            for topic in self._send("AlterPartitionReassignments", 0, body)["Responses"]
            for result in topic["Partitions"]
            if result["ErrorCode"]
        ]

    def elect_preferred(self):
        """Elects all preferred leaders, and returns an error message for each failed election."""
        body = {"TopicPartitions": None, "TimeoutMs": TIMEOUT_S * 1000}
        return [
            f"{topic['Topic']}: {result}"
            for topic in self._send("ElectLeaders", 2, body)["ReplicaElectionResults"]
            for result in topic["PartitionResult"]
            if result["ErrorCode"] not in (0, ELECTION_NOT_NEEDED)
        ]

    def _send(self, api, version, body):
        """Tries each broker in turn. Those that failed recently come last, as they may time out."""
        errors = {}
        for node_id in sorted(self._cluster.nodes, key=lambda n: self._failed_at.get(n, 0)):
            address = self._cluster.nodes[node_id].address
            try:
                response = self._client.send(address, api, version, body)
                if not response.get("ErrorCode"):
                    return response
                errors[node_id] = response["ErrorCode"]
            except OSError as error:
                errors[node_id] = error
            self._failed_at[node_id] = time.monotonic()
        raise OSError(f"{api} failed on every broker: {errors}")


def _metadata_request(topics):
    return {"Topics": [{"Name": topic} for topic in topics], "AllowAutoTopicCreation": False}


def _partition_states(metadata):
    states = {}
    for topic in metadata["Topics"]:
        if topic["ErrorCode"]:
            raise OSError(f"the metadata of {topic['Name']} has error {topic['ErrorCode']}")
        for partition in topic["Partitions"]:
            leader = partition["LeaderId"] if partition["LeaderId"] >= 0 else None
            state = PartitionState(leader, partition["ReplicaNodes"], sorted(partition["IsrNodes"]))
            states[topic["Name"], partition["PartitionIndex"]] = state
    return states
