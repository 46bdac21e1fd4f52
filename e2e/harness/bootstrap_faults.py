"""Faults of a service's bootstrap broker, and planned moves of its group's coordinator."""

from contextlib import suppress

from .clients import create_topic, partition_leader
from .topic_data import commit
from .wait import wait_until
from .wire_admin import WireAdmin
from .wire_client import WireClient

TOPIC = "orders"
OFFSETS_TOPIC = "__consumer_offsets"
SETTINGS = {
    "millrace.balancer.enabled": "false",
    "auto.leader.rebalance.enable": "false",
    "offsets.topic.num.partitions": 1,
}
# Below the request timeout of 30 s, for which a service must not wait.
RECOVERY_TIMEOUT_S = 25


class BootstrapFaults:
    """Three brokers with replicas of `TOPIC`. `leader` leads it, and is the coordinator of `group`.

    `kind` is the class of the cluster.
    """

    def __init__(self, start_cluster, kind, group):
        self.cluster = cluster = start_cluster(kind, nodes=3, settings=SETTINGS)
        self._admin, self._group = WireAdmin(cluster), group

        # The first commit creates the offsets topic, and with it the coordinator.
        create_topic(cluster, "other")
        commit(cluster, group, "other", 0)
        self.leader = cluster.nodes[self._admin.coordinator(group)]
        self.followers = [node for node in cluster.nodes.values() if node is not self.leader]

        replicas = [node.id for node in (self.leader, *self.followers)]
        create_topic(cluster, TOPIC, replica_assignment=[replicas])
        self._admin.wait_until_in_sync([TOPIC, OFFSETS_TOPIC])
        wait_until(
            "the first replica leads", lambda: partition_leader(cluster, TOPIC, 0) is self.leader
        )

    def config(self, *nodes):
        """Returns the settings of a client that has these bootstrap servers, in this order."""
        return {"bootstrap.servers": ",".join(node.address for node in nodes)}

    def cut_off_leader(self):
        """Cuts the leader of a `ProxiedCluster` off from its peers. Clients still reach it."""
        for follower in self.followers:
            self.cluster.cut(self.leader.id, follower.id)

        def has_new_leader():
            request = {"Topics": [{"Name": TOPIC}], "AllowAutoTopicCreation": False}
            with suppress(OSError):
                response = client.send(self.followers[0].address, "Metadata", 9, request)
                leader_id = response["Topics"][0]["Partitions"][0]["LeaderId"]
                return self.cluster.nodes.get(leader_id) in self.followers

        client = WireClient(self.cluster.bootstrap)
        wait_until("another broker leads", has_new_leader)

    def move_coordinator(self, target):
        """Makes `target` the preferred leader of the offsets topic, and elects it."""
        replicas = sorted(self.cluster.nodes, key=lambda node_id: node_id != target.id)
        assert self._admin.reassign({(OFFSETS_TOPIC, 0): replicas}) == []

        def has_moved():
            self._admin.elect_preferred()
            return self._admin.coordinator(self._group) == target.id

        wait_until("the coordinator has moved", has_moved, interval_s=0.2)
