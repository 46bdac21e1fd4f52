"""ActiveMQ Artemis with an AMQP acceptor, and a JMS client for it."""

import socket
from pathlib import Path

from .installed import java_classes, maven_archive
from .program import Program
from .server import Server
from .systems import FAST_FRAMEWORK_STARTUP, java
from .tools import run

# The newest release whose archive Maven could download.
ARTEMIS = "org.apache.activemq:apache-artemis:2.40.0:tar.gz:bin"
USER, PASSWORD = "connect", "artemis-password-83be"
# The distribution includes Qpid JMS and the libraries that it needs.
CLIENT_LIBRARIES = ("qpid-jms-client", "proton-j", "jakarta.jms-api", "netty", "slf4j-api")


class ArtemisServer(Server):
    """Queues and topics are created on first use. A destination is `queue:NAME` or `topic:NAME`."""

    def __init__(self, directory):
        super().__init__(directory)
        home, instance = maven_archive(ARTEMIS), directory / "broker"
        self.port = self.ports.take()
        self.url = f"amqp://{self.host}:{self.port}"
        self.environment = {"JAVA_TOOL_OPTIONS": FAST_FRAMEWORK_STARTUP}
        # The default acceptor speaks all protocols, so the others need no ports.
        unused = [f"--no-{name}-acceptor" for name in ("amqp", "hornetq", "mqtt", "stomp")]
        create = [home / "bin" / "artemis", "create", instance, "--silent", *unused]
        create += ["--user", USER, "--password", PASSWORD, "--require-login"]
        create += ["--host", self.host, "--default-port", self.port, "--java-memory", "512M"]
        # Tests kill processes only, so the page cache survives.
        run([*create, "--no-autotune", "--nio", "--no-web", "--no-fsync"], self.environment)
        # By default, the broker blocks producers when its disk is 90% full.
        (instance / "etc" / "broker.properties").write_text("maxDiskUsage=-1\n")
        self.command = [instance / "bin" / "artemis", "run"]
        jars = [jar for name in CLIENT_LIBRARIES for jar in (home / "lib").glob(f"{name}-*.jar")]
        libraries = ":".join(map(str, sorted(jars)))
        classes = java_classes([Path(__file__).with_name("JmsClient.java")], libraries)
        self._class_path = f"{classes}:{libraries}"

    def probe(self):
        with socket.create_connection((self.host, self.port), timeout=5) as connection:
            connection.sendall(b"AMQP\x03\x01\x00\x00")
            if not connection.recv(4):
                raise ConnectionError("the broker closed the connection")

    def send(self, destination, lines):
        """Sends messages in the format of JmsClient.java, and waits until they are durable."""
        run(self._client("send", destination), stdin="".join(f"{line}\n" for line in lines))

    def start_receiver(self, destination, path):
        """Returns a `Program` that prints each message, and reconnects after an outage."""
        return Program(self._client("receive", destination), path)

    def _client(self, action, destination):
        url = f"failover:({self.url})?failover.maxReconnectDelay=500"
        return java("JmsClient", url, USER, PASSWORD, action, destination, classes=self._class_path)
