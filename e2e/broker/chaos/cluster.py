"""The cluster of a chaos run. Failure detection keeps its default settings."""

import shutil

from harness import Cluster, logs
from harness.disk import Disk

REPLICATION_FACTOR = 3
SETTINGS = {
    "auto.create.topics.enable": "false",
    # Lets a consumer that sets client.rack fetch from the follower in that rack.
    "replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector",
    "log.retention.check.interval.ms": 10_000,
    # Lets the balancer act between two faults.
    "millrace.balancer.interval.ms": 1000,
    # This is the default with twelve cores.
    "millrace.raft.workers": 3,
    # The smallest possible shared log, so that few writes force records into column families.
    "millrace.log.budget.bytes": 128 << 20,
    "millrace.log.limit.bytes": 192 << 20,
}
# The smallest shared log that has room for indexed runs.
INDEXED_SETTINGS = {
    "millrace.log.replay.bytes": 128 << 20,
    "millrace.log.budget.bytes": 256 << 20,
    "millrace.log.limit.bytes": 384 << 20,
}
TIERED_SETTINGS = {
    "remote.log.manager.task.interval.ms": 500,
    "log.retention.check.interval.ms": 500,
    "millrace.remote.storage.delete.delay.ms": 2000,
}


class ChaosCluster(Cluster):
    """A cluster in which each node has its own rack and its own `Disk`.

    `store` is the `S3Server` for tiered storage, if there is one. `disk_options` are further
    arguments of `Disk`.
    """

    def __init__(self, system, directory, settings, store=None, disk_options=None, **options):
        tiered = TIERED_SETTINGS | store.broker_settings if store else {}
        super().__init__(system, directory, settings=SETTINGS | tiered | settings, **options)
        self.disks, self.store = {}, store
        self._disk_options = disk_options or {}
        for node in self.nodes.values():
            node.environment |= store.environment if store else {}
            node.settings["broker.rack"] = f"rack-{node.id}"
            node.settings["log.dirs"] = node.directory / "disk" / "data"

    def start(self):
        for node in self.nodes.values():
            self.disks[node.id] = Disk(node.directory / "disk", **self._disk_options)
        super().start()

    def wipe(self, node):
        """Simulates the replacement of a stopped node's disk. The node keeps its ID."""
        shutil.rmtree(node.settings["log.dirs"])
        node.format(self.id)

    def close(self):
        for node in self.nodes.values():
            logs.unwatch(node.checked_log)
        # The disks come first, because a process that waits for a frozen disk cannot be killed.
        for disk in self.disks.values():
            disk.close()
        super().close()
