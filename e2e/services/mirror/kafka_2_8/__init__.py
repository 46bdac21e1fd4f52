"""Apache Kafka 2.8, the oldest supported source, with ZooKeeper."""

import socket
from pathlib import Path

from harness import Cluster
from harness.cluster import write_properties
from harness.installed import maven_jars
from harness.server import Server
from harness.systems import FAST_STARTUP, Kafka, java

VERSION = "2.8.2"
KRAFT_SETTINGS = "node.id process.roles controller.listener.names controller.quorum.voters".split()


class OldKafka(Kafka):
    def __init__(self):
        self.jars = maven_jars(Path(__file__).with_name("pom.xml"), VERSION)
        self._server_options = FAST_STARTUP

    def storage_command(self):
        # With ZooKeeper, a broker formats its own log directory.
        return ["true"]


class ZooKeeper(Server):
    def __init__(self, directory, jars):
        super().__init__(directory)
        self.port = self.ports.take()
        settings = {
            "dataDir": directory / "data",
            "clientPortAddress": self.host,
            "clientPort": self.port,
            "admin.enableServer": "false",
        }
        path = write_properties(directory / "zookeeper.properties", settings)
        self.command = java("org.apache.zookeeper.server.ZooKeeperServerMain", path, jars=jars)

    def probe(self):
        socket.create_connection((self.host, self.port), timeout=2).close()


class ZooKeeperCluster(Cluster):
    def __init__(self, system, directory, zookeeper, **options):
        self._zookeeper = zookeeper
        super().__init__(system, directory, **options)

    def _default_settings(self, node):
        return super()._default_settings(node) | {
            **dict.fromkeys(KRAFT_SETTINGS),
            "broker.id": node.id,
            "listeners": f"PLAINTEXT://{node.address}",
            "zookeeper.connect": f"{self._zookeeper.host}:{self._zookeeper.port}",
        }
