"""The secured, tiered cluster on which all features run together, and the faults that hit it."""

import random
import re
import ssl
import time

from broker.chaos.cluster import SETTINGS
from broker.chaos.power import cut_power, restore_power, sealed_bytes, wait_for_uncommitted_files
from broker.chaos.workloads import Queues
from broker.upgrade.versions import MillraceWithTestLevel
from harness import logs, wait_until
from harness.admin import Admin
from harness.disk import Disk, can_limit_disks
from harness.security import SecuredCluster
from harness.tools import connection_options, run

from .samples import MIB
from .scale import FULL

RECOVERY_TIMEOUT_S = 900
# The limits of the benchmarks' volumes.
VOLUME_BYTES_PER_S, VOLUME_WRITES_PER_S = 62.5 * MIB, 1500
RETENTION_CHECK_INTERVAL_S = 3
SOAK_SETTINGS = Queues.BROKER_SETTINGS | {
    "group.min.session.timeout.ms": 3000,
    "remote.log.manager.task.interval.ms": 3000,
    "log.retention.check.interval.ms": RETENTION_CHECK_INTERVAL_S * 1000,
    # The default of eight would make the replacement of a broker take most of the run.
    "millrace.balancer.max.moves.per.broker": 100,
    # With the defaults, the caches and the producer states would grow for longer than the run
    # lasts, which looks like a leak.
    "millrace.memory.bytes": 512 * MIB,
    "producer.id.expiration.ms": 300_000,
    "producer.id.expiration.check.interval.ms": 30_000,
}


class SoakCluster(SecuredCluster):
    """Each broker has a limited volume, and a replica of every partition.

    A restart would hide a leak, so only the upgrade and the power cut stop the node `survivor`.

    The clients of the chaos suite cannot log in. They use the listener at `anonymous_bootstrap`.
    """

    def __init__(self, system, directory, store, scale):
        self.store, self.disks, self._scale = store, {}, scale
        settings = SETTINGS | SOAK_SETTINGS | scale.broker_settings() | store.broker_settings
        listeners = {"ANONYMOUS": "PLAINTEXT"}
        super().__init__(system, directory, ["app"], listeners, settings, nodes=3)

        self.survivor = self.nodes[1]
        self.anonymous_bootstrap = ",".join(self._addresses[n]["ANONYMOUS"] for n in (1, 2))

    def upgrade(self):
        """Restarts each broker as the next version, and finalizes that version's feature level."""
        self.system = MillraceWithTestLevel()
        for node in self.nodes.values():
            assert node.stop() == 0
            node.system = self.system
            node.start()
            self.await_in_sync()

        connection = connection_options(self.directory, self.client_config())
        features = [self.system.tools, "kafka-features", *connection]
        described = run([*features, "describe"]).stdout
        level = re.search(r"millrace\.version .*MaxVersion: (\d+)", described)[1]
        run([*features, "upgrade", "--feature", f"millrace.version={level}"])

    def kill_broker(self, outage_s):
        node = random.choice([node for node in self.nodes.values() if node is not self.survivor])
        _interrupt(node, outage_s)
        self.await_in_sync()

    def kill_store(self, outage_s):
        _interrupt(self.store, outage_s)

    def replace_broker(self):
        """Adds a broker, and then drains and removes the newest of the others."""
        admin, old = Admin(self), self.nodes[max(self.nodes)]
        self.add_node()
        self.await_in_sync()

        with admin.background_drain(old) as drain:
            _, error = drain.communicate(timeout=RECOVERY_TIMEOUT_S)
            assert drain.returncode == 0, error
        admin.decommission(old)
        del self.nodes[old.id]
        logs.unwatch(old.checked_log)
        self.await_in_sync()
        self.disks.pop(old.id).close()

    def interrupt_power(self):
        """Cuts the power of all brokers during sealing, and waits until all of them seal again."""
        wait_for_uncommitted_files(self.survivor)
        cut_power(self)

        restore_power(self)
        self.await_in_sync()
        wait_until(
            "every broker has sealed records since its start",
            lambda: all(map(sealed_bytes, self.nodes.values())),
            RECOVERY_TIMEOUT_S,
            interval_s=1,
        )

    def await_in_sync(self):
        def reports_in_sync(node):
            assert node.process.poll() is None, f"node {node.id} exited:\n{node.log_tail()}"
            admin = Admin(self, self.client_config(node=node))
            options = "--describe", "--under-replicated-partitions"
            result = run(admin.command("kafka-topics.sh", *options), check=False)
            return result.returncode == 0 and not result.stdout

        wait_until(
            "all replicas are in sync",
            lambda: all(map(reports_in_sync, self.nodes.values())),
            RECOVERY_TIMEOUT_S,
            interval_s=1,
        )

    def close(self):
        super().close()
        for disk in self.disks.values():
            disk.close()

    def _configure(self, node):
        super()._configure(node)
        node.settings["broker.rack"] = f"rack-{min(node.id, 3)}"
        node.environment |= self.store.environment
        node.tls = ssl.create_default_context(cafile=self.ca.certificate)

        disk = Disk(node.directory / "disk", self._scale.volume_bytes, is_measured=True)
        self.disks[node.id] = disk
        disk.attach(node)
        # The brief run must also work on a machine without the cgroup I/O controller.
        if self._scale is FULL or can_limit_disks():
            disk.limit(VOLUME_BYTES_PER_S, VOLUME_WRITES_PER_S)


def _interrupt(server, outage_s):
    server.kill()
    time.sleep(outage_s)
    server.start()
