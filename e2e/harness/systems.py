"""The command lines and settings that differ between Millrace and Apache Kafka."""

import os
from pathlib import Path

from .installed import KAFKA_FILES, KAFKA_VERSION, REPOSITORY, kafka_jars

# The serial collector and a single compiler tier halve the startup time, but lower the throughput.
FAST_STARTUP = ("-Xmx512M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
# Shortens the startup of a large framework or server that chooses its own heap and collector.
FAST_FRAMEWORK_STARTUP = (
    "-XX:TieredStopAtLevel=1 -XX:MetaspaceSize=256M"
    " -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote"
)

# Kafka's codecs use native code and sun.misc.Unsafe, and the JVM would warn on standard error.
ALLOW_NATIVE_ACCESS = (
    "--enable-native-access=ALL-UNNAMED",
    "--sun-misc-unsafe-memory-access=allow",
)


class Millrace:
    """Runs the binaries in `programs` or $PROGRAMS, by default those of `make programs`."""

    name = "millrace"

    def __init__(self, programs=None):
        target = Path(os.environ.get("CARGO_TARGET_DIR", "target"))
        self.programs = REPOSITORY / (programs or os.environ.get("PROGRAMS") or target / "debug")
        self.broker, self.tools = self.program("millrace"), self.program("millrace-tools")

    def program(self, name):
        if not (path := self.programs / name).exists():
            raise FileNotFoundError(f"{path} does not exist: run `make programs`")
        return path

    def node_settings(self, host, ports):
        return {
            "millrace.metrics.listener": f"{host}:{ports.take()}",
            "millrace.control.listener": f"127.0.0.1:{ports.take()}",
        }

    def peer_secret_settings(self, path):
        return {"millrace.peer.secret.files": path}

    def storage_command(self):
        return [self.tools, "kafka-storage"]

    def server_command(self, properties):
        return [self.broker, "server", properties]


class Kafka:
    """Runs Apache Kafka, by default the version of kafka/pom.xml. It is downloaded on first use.

    `server_options` are the JVM options of the brokers. A benchmark must not use the default.
    """

    name = "kafka"

    def __init__(self, server_options=FAST_STARTUP, version=KAFKA_VERSION):
        self.jars, self._server_options = kafka_jars(version), server_options

    def node_settings(self, host, ports):
        return {}

    def peer_secret_settings(self, path):
        return {}

    def storage_command(self):
        return java("kafka.tools.StorageTool", jars=self.jars)

    def server_command(self, properties):
        options = self._server_options
        return java("kafka.Kafka", properties, options=options, log="server", jars=self.jars)


def java(main_class, *arguments, classes=None, options=FAST_STARTUP, log="tools", jars=None):
    """Returns the command that runs a class from Apache Kafka or from the class path `classes`."""
    jars = jars or kafka_jars()
    class_path = f"{classes}:{jars}/*" if classes else f"{jars}/*"
    logging = f"-Dlog4j2.configurationFile={KAFKA_FILES / f'log4j2-{log}.yaml'}"
    options = [*options, *ALLOW_NATIVE_ACCESS, logging]
    return ["java", *options, "-cp", class_path, main_class, *map(str, arguments)]


SYSTEMS = {system.name: system for system in (Millrace, Kafka)}
