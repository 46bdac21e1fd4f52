"""Reads everything that a tool can change, with raw requests, so that no tool judges itself."""

import itertools
from contextlib import closing

from confluent_kafka import Consumer, TopicPartition
from harness import wait_until
from harness.wire_client import GROUP_KEY, WireClient

TOPIC, BROKER, CLIENT_METRICS, GROUP = 2, 4, 16, 32
# The source that DescribeConfigs reports for a value that is set on the resource itself.
OWN_SOURCE = {TOPIC: 1, BROKER: 2, CLIENT_METRICS: 7, GROUP: 8}
DEFAULT_BROKER_SOURCE = 3
DELETE_CONFIG = 1
# In these filters, 1 stands for any value.
ALL_ACLS = {
    "ResourceTypeFilter": 1,
    "ResourceNameFilter": None,
    "PatternTypeFilter": 1,
    "PrincipalFilter": None,
    "HostFilter": None,
    "Operation": 1,
    "PermissionType": 1,
}
BARRIER_ENTITY = [{"EntityType": "client-id", "EntityName": "barrier"}]
_barrier_values = itertools.count(1_000_000)


class ClusterState:
    """The cluster-wide settings, and the topics, groups and users whose names have a prefix.

    The end of a topic's name selects details. Those of other topics are random or slow to read:

    - `placed`: the brokers of each partition, instead of their number.
    - `elected`: the brokers and the leader of each partition.
    - `written`: the records.
    """

    def __init__(self, cluster, prefix):
        self._cluster, self._prefix = cluster, prefix
        self.wire = WireClient(cluster.bootstrap)

    def read(self):
        """Returns a dict from the name of a fact to its value, with "@" in place of the prefix."""
        self._await_metadata()
        sources = (self._topics, self._groups, self._configs, self._security, self._membership)
        return {
            name.replace(self._prefix, "@"): repr(value).replace(self._prefix, "@")
            for source in sources
            for name, value in source()
            if value
        }

    def reset(self):
        """Removes the quotas, ACLs and broker configs, whose names may lack the prefix."""
        for entry in self._quotas():
            removals = [{"Key": value["Key"], "Remove": True} for value in entry["Values"]]
            self._alter_quotas(entry["Entity"], removals)
        self.send("DeleteAcls", 3, {"Filters": [ALL_ACLS]})
        for name in self._broker_names():
            keys = self._own_configs(BROKER, name)
            configs = [{"Name": key, "ConfigOperation": DELETE_CONFIG} for key in keys]
            resource = {"ResourceType": BROKER, "ResourceName": name, "Configs": configs}
            self.send("IncrementalAlterConfigs", 1, {"Resources": [resource]}, int(name or 1))

    def send(self, api, version, body, node_id=1):
        return self.wire.send(self._cluster.nodes[node_id].address, api, version, body)

    def reassignments(self):
        topics = self.send("ListPartitionReassignments", 0, {})["Topics"]
        return {topic["Name"]: topic["Partitions"] for topic in topics}

    def voters(self):
        """Maps the ID of each voter to its directory ID."""
        topic = {"TopicName": "__cluster_metadata", "Partitions": [{"PartitionIndex": 0}]}
        (quorum,) = self.send("DescribeQuorum", 2, {"Topics": [topic]})["Topics"][0]["Partitions"]
        return {v["ReplicaId"]: v["ReplicaDirectoryId"] for v in quorum["CurrentVoters"]}

    def _await_metadata(self):
        """Appends a change to the metadata log. A broker that has it also has all earlier ones."""
        value = {"Key": "producer_byte_rate", "Value": next(_barrier_values)}
        self._alter_quotas(BARRIER_ENTITY, [value])
        expected = {"Entity": BARRIER_ENTITY, "Values": [value]}
        wait_until(
            "every broker has applied the metadata",
            lambda: all(expected in self._quotas(node_id) for node_id in self._running()),
            interval_s=0.01,
        )

    def _running(self):
        return [node.id for node in self._cluster.nodes.values() if node.process.poll() is None]

    def _broker_names(self):
        return ["", *map(str, self._running())]

    def _quotas(self, node_id=1):
        return self.send("DescribeClientQuotas", 1, {"Components": []}, node_id)["Entries"]

    def _alter_quotas(self, entity, operations):
        self.send("AlterClientQuotas", 1, {"Entries": [{"Entity": entity, "Ops": operations}]})

    def _topics(self):
        for topic in self.send("Metadata", 9, {"Topics": None})["Topics"]:
            name = topic["Name"]
            if not name.startswith(self._prefix):
                continue
            yield f"configs of {name}", self._own_configs(TOPIC, name)
            for described in topic["Partitions"]:
                partition = name, described["PartitionIndex"]
                yield f"partition {name}-{partition[1]}", self._partition(partition, described)
        for name, moves in self.reassignments().items():
            moves = sorted((move["PartitionIndex"], move["AddingReplicas"]) for move in moves)
            yield f"moves of {name}", name.startswith(self._prefix) and moves

    def _partition(self, partition, described):
        name, replicas = partition[0], described["ReplicaNodes"]
        start, stable, end = (self._offset(partition, *query) for query in ((-2,), (-1, 1), (-1,)))
        facts = {"start": start, "stable": stable, "end": end, "replicas": len(replicas)}
        if name.endswith(("placed", "elected")):
            facts["replicas"] = replicas
        if name.endswith("elected"):
            facts["leader"] = described["LeaderId"]
        if name.endswith("written") and end:
            facts["records"] = self._records(partition, end)
        return facts

    def _offset(self, partition, timestamp, isolation_level=0):
        query = {"PartitionIndex": partition[1], "Timestamp": timestamp}
        topics = [{"Name": partition[0], "Partitions": [query]}]
        body = {"ReplicaId": -1, "IsolationLevel": isolation_level, "Topics": topics}

        def result():
            response = self.wire.to_leader(partition, "ListOffsets", 7, body)
            (found,) = response["Topics"][0]["Partitions"]
            return not found["ErrorCode"] and found

        return self.retry(f"{partition} has a leader", result)["Offset"]

    def retry(self, description, attempt):
        """Repeats a request to a leader or a coordinator until its result is truthy."""

        def result():
            try:
                if found := attempt():
                    return found
            except OSError:
                pass
            self.wire.forget_addresses()

        return wait_until(description, result)

    def _records(self, partition, count):
        config = {"group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 10}
        with closing(Consumer(self._cluster.client_config() | config)) as consumer:
            consumer.assign([TopicPartition(*partition, 0)])
            records = consumer.consume(count, timeout=60)
            assert len(records) == count
            return [(record.headers(), record.key(), record.value()) for record in records]

    def _groups(self):
        for node_id in self._running():
            for group in self.send("ListGroups", 4, {}, node_id)["Groups"]:
                if (name := group["GroupId"]).startswith(self._prefix):
                    yield f"group {name}", (group["GroupState"], self._committed(name))
            body = {"StateFilters": [], "ProducerIdFilters": []}
            for state in self.send("ListTransactions", 0, body, node_id)["TransactionStates"]:
                if (name := state["TransactionalId"]).startswith(self._prefix):
                    yield f"transaction {name}", state["TransactionState"]

    def _committed(self, group):
        body = {"GroupId": group, "Topics": None}
        response = self.wire.to_coordinator(GROUP_KEY, group, "OffsetFetch", 7, body)
        return sorted(
            (topic["Name"], partition["PartitionIndex"], partition["CommittedOffset"])
            for topic in response["Topics"]
            for partition in topic["Partitions"]
        )

    def _configs(self):
        for name in self._broker_names():
            yield f"configs of broker {name or 'default'}", self._own_configs(BROKER, name)
        listed = self.send("ListConfigResources", 1, {"ResourceTypes": [CLIENT_METRICS, GROUP]})
        for resource in listed["ConfigResources"]:
            kind, name = resource["ResourceType"], resource["ResourceName"]
            if name.startswith(self._prefix):
                yield f"configs of {name} of type {kind}", self._own_configs(kind, name)
        for entry in self._quotas():
            if entry["Entity"] != BARRIER_ENTITY:
                entity = sorted(tuple(part.values()) for part in entry["Entity"])
                yield f"quotas of {entity}", sorted(tuple(v.values()) for v in entry["Values"])

    def _own_configs(self, kind, name):
        resource = {"ResourceType": kind, "ResourceName": name, "ConfigurationKeys": None}
        node_id = int(name or 1) if kind == BROKER else 1
        (result,) = self.send("DescribeConfigs", 4, {"Resources": [resource]}, node_id)["Results"]
        source = OWN_SOURCE[kind] if name else DEFAULT_BROKER_SOURCE
        own = [config for config in result["Configs"] if config["ConfigSource"] == source]
        return dict(sorted((config["Name"], config["Value"]) for config in own))

    def _security(self):
        for resource in self.send("DescribeAcls", 3, ALL_ACLS)["Resources"]:
            acls = sorted(tuple(acl.values()) for acl in resource.pop("Acls"))
            yield f"ACLs of {resource}", acls
        for user in self.send("DescribeUserScramCredentials", 0, {"Users": None})["Results"]:
            if user["User"].startswith(self._prefix):
                credentials = sorted(tuple(info.values()) for info in user["CredentialInfos"])
                yield f"credentials of {user['User']}", credentials

    def _membership(self):
        body = {"ClientSoftwareName": "test", "ClientSoftwareVersion": "1"}
        for feature in self.send("ApiVersions", 4, body)["FinalizedFeatures"]:
            yield f"feature {feature['Name']}", feature["MaxVersionLevel"]
        brokers = self.send("DescribeCluster", 2, {"IncludeFencedBrokers": True})["Brokers"]
        yield "brokers", sorted(broker["BrokerId"] for broker in brokers)
        yield "voters", sorted(self.voters())
