"""The secured, tiered cluster on which all features run together, and the faults that hit it."""

import random
import re
import shutil
import ssl
import time

from broker.chaos.cluster import INDEXED_SETTINGS, SETTINGS
from broker.chaos.workloads import Queues
from broker.upgrade.versions import MillraceWithTestLevel
from harness import logs, wait_until
from harness.admin import Admin
from harness.security import SecuredCluster
from harness.tools import connection_options, run

RECOVERY_TIMEOUT_S = 180
SOAK_SETTINGS = Queues.BROKER_SETTINGS | {
    "group.min.session.timeout.ms": 3000,
    "remote.log.manager.task.interval.ms": 3000,
    "log.retention.check.interval.ms": 3000,
}


class SoakCluster(SecuredCluster):
    """A restart would hide a leak, so no fault hits the node `survivor` after its upgrade.

    The clients of the chaos suite cannot log in. They use the listener at `anonymous_bootstrap`.
    """

    def __init__(self, system, directory, store):
        self.store = store
        settings = SETTINGS | INDEXED_SETTINGS | SOAK_SETTINGS | store.broker_settings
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
        shutil.rmtree(old.settings["log.dirs"])
        self.await_in_sync()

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

    def _configure(self, node):
        super()._configure(node)
        node.settings["broker.rack"] = f"rack-{min(node.id, 3)}"
        node.environment |= self.store.environment
        node.tls = ssl.create_default_context(cafile=self.ca.certificate)


def _interrupt(server, outage_s):
    server.kill()
    time.sleep(outage_s)
    server.start()
