"""The admin operations that the driver performs on a cluster."""

import subprocess
import time
from concurrent.futures import TimeoutError as FutureTimeout

import raw
from confluent_kafka import KafkaException, TopicCollection
from confluent_kafka.admin import AdminClient, NewTopic

REQUEST_TIMEOUT_S = 10
# The tools retry for a minute.
TOOL_TIMEOUT_S = 90


class AdminError(OSError):
    """An admin request timed out or was rejected."""


def result_of(future):
    try:
        return future.result(REQUEST_TIMEOUT_S + 5)
    except (KafkaException, FutureTimeout) as error:
        raise AdminError(str(error) or "timed out") from error


class Admin:
    def __init__(self, cluster):
        self.cluster = cluster
        self.client = AdminClient(
            {
                "bootstrap.servers": cluster.bootstrap,
                "log_level": 0,
                "socket.timeout.ms": REQUEST_TIMEOUT_S * 1000,
                "topic.metadata.refresh.interval.ms": 5000,
            }
        )

    def create(self, topics, replication, min_insync, retention_bytes=-1):
        """Creates topics. `topics` maps each name to its number of partitions."""
        config = {
            "min.insync.replicas": str(min_insync),
            "retention.ms": "-1",
            "retention.bytes": str(retention_bytes),
        }
        if retention_bytes >= 0:
            config["segment.bytes"] = str(max(1 << 20, retention_bytes // 4))
        futures = self.client.create_topics(
            [NewTopic(t, n, replication, config=config) for t, n in topics.items()],
            request_timeout=REQUEST_TIMEOUT_S,
        )
        for future in futures.values():
            result_of(future)

    def topics(self, names):
        """Maps (topic, partition) to (leader, replicas, in-sync replicas), all as node IDs."""
        if not names:
            return {}
        described = self.client.describe_topics(
            TopicCollection(list(names)), request_timeout=REQUEST_TIMEOUT_S
        )
        state = {}
        for topic, future in described.items():
            for p in result_of(future).partitions:
                leader = p.leader.id if p.leader is not None else -1
                state[topic, p.id] = leader, [n.id for n in p.replicas], sorted(n.id for n in p.isr)
        return state

    def brokers(self):
        return sorted(
            n.id
            for n in result_of(
                self.client.describe_cluster(request_timeout=REQUEST_TIMEOUT_S)
            ).nodes
        )

    def metadata_leader(self):
        return raw.metadata_leader(self.addresses())

    def coordinator(self, group):
        return raw.coordinator(self.addresses(), group)

    def sync_problem(self, names):
        """Returns None if all nodes are up and all replicas are in sync, otherwise the reason."""
        try:
            # A node that restarts within the session timeout stays in the metadata even while it is
            # not serving yet, so probe each node directly.
            for node in self.cluster.nodes:
                if not raw.is_serving(self.cluster.network.address(node)):
                    return f"node {node} does not respond"
            registered = self.brokers()
            if registered != sorted(self.cluster.nodes):
                return f"only nodes {registered} are registered"
            for (topic, partition), (leader, replicas, isr) in self.topics(names).items():
                if leader < 0 or sorted(replicas) != isr:
                    return f"{topic}-{partition} has leader {leader}, replicas {replicas}, in sync {isr}"
        except AdminError as error:
            return str(error)
        return None

    def await_in_sync(self, names, timeout_s):
        """Waits until `sync_problem` returns None. On a timeout, returns the remaining problem."""
        deadline = time.monotonic() + timeout_s
        while (problem := self.sync_problem(names)) and time.monotonic() < deadline:
            time.sleep(0.5)
        return problem

    def elect_preferred(self):
        return raw.elect_preferred(self.addresses())

    def reassign(self, moves):
        return raw.reassign(self.addresses(), moves)

    def tool(self, name, *arguments):
        """Runs one of Millrace's tools, and returns its output."""
        command = [self.cluster.system.tools, name, "--bootstrap-server", self.cluster.bootstrap]
        command += map(str, arguments)
        try:
            result = subprocess.run(command, capture_output=True, text=True, timeout=TOOL_TIMEOUT_S)
        except subprocess.TimeoutExpired as error:
            raise AdminError(f"{name} did not finish within {TOOL_TIMEOUT_S} s") from error
        if result.returncode:
            raise AdminError(f"{name}: {(result.stderr or result.stdout).strip()}")
        return result.stdout

    def addresses(self):
        return [self.cluster.network.address(n) for n in self.cluster.nodes]
